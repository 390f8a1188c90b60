"""Resume a run whose release has taken other names, sides or limbs from the same poses."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from registry._compat.old_records import read_inferences
from registry._compat.stored_sizes import with_stored_inferences, with_stored_sizes
from registry.composition.misfit import find_parts, get_node


def with_stored_skeleton(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``cfg`` with what a run has taken from the same prior, or else unchanged."""
    if not all(read_inferences(each, "prior_keypoints") for each in (cfg, stored)):
        return cfg
    given, restored, stored = json.loads(json.dumps([cfg, cfg, stored]))
    if given["data"]["prior"] != stored["data"]["prior"]:
        # `translate_config` adds this for a run on all landmarks of Holistic
        restored["data"]["prior"].setdefault("keypoint_order", "numbers")
        if restored["data"]["prior"] != stored["data"]["prior"]:
            return cfg
        for node in (restored, *find_parts(restored["model"]).values()):
            if node.get("num_landmarks") == given["num_landmarks"]:
                node["num_landmarks"] = stored["num_landmarks"]
    elif not _has_same_keypoints(given, stored):
        return cfg
    restored |= {key: stored[key] for key in ("keypoint_names", "flip_pairs")}
    if given["data"]["prior"].get("skeleton") in (None, "auto"):  # a file may have been edited
        for path in _find_other_edges(given, stored) & _find_other_edges(stored, given):
            get_node(restored, path)["edges"] = get_node(stored, path)["edges"]
    for new, old in zip(*(each["data"].get("transforms", ()) for each in (restored, stored))):
        if _has_sides_of(new, given) and _has_sides_of(old, stored):
            new["flip_pairs"] = old["flip_pairs"]
    if restored != given:
        return with_stored_inferences(with_stored_sizes(restored, stored), stored)
    return cfg


def _has_same_keypoints(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> bool:
    names, former = cfg["keypoint_names"], stored["keypoint_names"]
    if len(names) != len(former):
        return False
    if "MidHip" in former and "UpperNeck" in names:  # BODY_25B was read as BODY_25
        return True
    was_numbered, is_numbered = (all(n[-1].isdigit() for n in each) for each in (former, names))
    return names == former or (was_numbered and not is_numbered)  # as those of MediaPipe were


def _find_other_edges(cfg: Mapping[str, Any], other: Mapping[str, Any]) -> set[str]:
    """Return the parts to which the prior has given limbs that it has not given in ``other``."""
    theirs = read_inferences(other, "prior_edges")
    return {row["key"] for row in read_inferences(cfg, "prior_edges") if row not in theirs}


def _has_sides_of(transform: Mapping[str, Any], cfg: Mapping[str, Any]) -> bool:
    """Return whether a transform has the prior's sides, or none as the prior is not mirrored."""
    return transform.get("flip_pairs") in ([], cfg["flip_pairs"])
