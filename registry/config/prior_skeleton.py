"""``keypoint_names = "prior"``: a config takes its keypoints and limbs from ``data.prior``.

With ``"labels"``, it takes those of ``data.train``.
"""

import warnings
from collections.abc import Mapping, Sequence
from copy import deepcopy
from typing import Any

from registry.build import build, resolve
from registry.composition.inferences import add_inferences, inference
from registry.composition.misfit import find_parts, get_node
from registry.config.edits import Edit
from registry.errors import ConfigError
from registry.typecheck import is_shipped

FROM_PRIOR, FROM_LABELS = "prior", "labels"
SPLITS = {FROM_PRIOR: "prior", FROM_LABELS: "train"}
# A config that discovers landmarks and then names them counts the named ones in this variable.
KEYPOINTS_VARIABLE = "num_keypoints"


def count_other_keypoints(cfg: Mapping[str, Any]) -> int | None:
    """Return the number of keypoints of the poses, if a config's ``num_keypoints`` is another."""
    prior = _build_quietly(cfg, "prior") if KEYPOINTS_VARIABLE in cfg else None
    count = None if prior is None else len(prior.keypoint_names)
    return None if count == cfg.get(KEYPOINTS_VARIABLE) else count


def _build_quietly(cfg: Mapping[str, Any], split: str) -> Any:
    """Return a dataset of a config; None if it has none, or one whose fault training reports."""
    try:
        with warnings.catch_warnings(action="ignore"):  # the run itself will give these
            return build(get_node(cfg, f"data.{split}"), f"data.{split}", "datasets")
    except ConfigError, OSError:
        return None


def take_skeleton_from_prior(cfg: dict[str, Any], written: Mapping[str, Any]) -> list[Edit]:
    """Write the prior's names and sides into a config, and size its model for them, in place.

    Each ``num_landmarks`` that equals the config's variable, and all empty ``edges``, are replaced.
    So are a transform's empty ``flip_pairs``, if the prior has mirrored its poses. Names among a
    built-in loss's ``landmarks`` become numbers. The saved config then builds without the poses.

    Args:
        cfg: with its options applied.
        written: these options.

    Returns:
        The change, from which the other sizes follow. There is none if the config does not ask for
        it, or if its poses cannot be read, which training reports.

    Raises:
        ConfigError: an option gives another number of landmarks, or a loss an unknown name.
    """
    origin = cfg.get("keypoint_names")
    split = SPLITS.get(origin) if isinstance(origin, str) else None
    prior = _build_quietly(cfg, split) if split else None
    if prior is None or not prior.keypoint_names:
        return []

    names = list(prior.keypoint_names)
    variable = KEYPOINTS_VARIABLE if KEYPOINTS_VARIABLE in cfg else "num_landmarks"
    if written.get(variable, len(names)) != len(names):
        raise ConfigError(
            f"{variable}={written[variable]}, but the poses of data.{split} have "
            f"{len(names)} keypoints. Leave it out, and choose keypoints with data.prior.select."
        )
    rows = [inference("prior_keypoints", "keypoint_names", names=list(names))]
    stated_count = cfg.get(variable, 0)
    for path, part in find_parts(cfg["model"]).items():
        if "num_landmarks" in part and part["num_landmarks"] == stated_count:
            part["num_landmarks"] = len(names)
        if path.endswith("bottleneck.encoder") and part.get("out_channels") == stated_count:
            part["out_channels"] = len(names)  # a regressor has one heatmap for each keypoint
        if "edges" in part and not part["edges"]:
            part["edges"] = [list(edge) for edge in prior.edges]
            rows.append(inference("prior_edges", path, pairs=_spell_pairs(names, prior.edges)))
        if part["type"] == "bottlenecks/near_prior" and part.get("modes"):
            part["modes"] = min(part["modes"], len(names) - 1)  # a shape has no more
        if part.get("flip_pairs") == []:
            part["flip_pairs"] = [list(pair) for pair in prior.flip_pairs]
    for key, loss in (cfg.get("losses") or {}).items():
        if loss and loss.get("landmarks") and is_shipped(resolve(loss["type"], f"losses.{key}")):
            loss["landmarks"] = _to_indices(loss["landmarks"], names, f"losses.{key}.landmarks")
    cfg[variable] = len(names)
    cfg["keypoint_names"] = names
    cfg["flip_pairs"] = [list(pair) for pair in prior.flip_pairs]
    rows.append(inference("prior_sides", "flip_pairs", pairs=_spell_pairs(names, prior.flip_pairs)))
    add_inferences(cfg, rows)
    for transform in cfg["data"].get("transforms", ()):
        # mirrored images need mirrored poses, whereas labels are mirrored with their images
        can_mirror = origin == FROM_LABELS or getattr(prior, "is_mirrored", False)
        if transform.get("flip_pairs") in ((), []) and can_mirror:
            transform["flip_pairs"] = deepcopy(cfg["flip_pairs"])
    # None of these values binds: a decoder's num_landmarks, for one, follows the drawn channels.
    return [Edit(deepcopy(cfg), {"model.type": cfg["model"]["type"]})]


def _to_indices(keypoints: Sequence[int | str], names: list[str], key: str) -> list[int]:
    for keypoint in keypoints:
        if isinstance(keypoint, str) and keypoint not in names:
            loss = key.removesuffix(".landmarks")
            raise ConfigError(
                f"{key}: the poses of data.prior have no keypoint '{keypoint}'. Choose among "
                f"{', '.join(names)}, as in {key}={names[0]},{names[-1]}. If data.prior.select "
                f"leaves it out, add it there, or drop the loss with {loss}=None."
            )
    return [names.index(each) if isinstance(each, str) else each for each in keypoints]


def _spell_pairs(names: Sequence[str], pairs: Sequence[Sequence[int]]) -> list[str]:
    return [f"{names[first]}-{names[second]}" for first, second in pairs]
