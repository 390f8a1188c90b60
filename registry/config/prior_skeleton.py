"""``keypoint_names = "prior"``: a config takes its keypoints and limbs from ``data.prior``."""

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

FROM_PRIOR = "prior"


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
    if cfg.get("keypoint_names") != FROM_PRIOR or not get_node(cfg, "data.prior"):
        return []
    try:
        with warnings.catch_warnings(action="ignore"):  # the run itself will give these
            prior = build(cfg["data"]["prior"], "data.prior", "datasets")
    except ConfigError, OSError:
        return []

    names = list(prior.keypoint_names)
    if written.get("num_landmarks", len(names)) != len(names):
        raise ConfigError(
            f"num_landmarks={written['num_landmarks']}, but the poses of data.prior have "
            f"{len(names)} keypoints. Leave it out, and choose keypoints with data.prior.select."
        )
    rows = [inference("prior_keypoints", "keypoint_names", names=list(names))]
    stated_count = cfg.get("num_landmarks", 0)
    for path, part in find_parts(cfg["model"]).items():
        if "num_landmarks" in part and part["num_landmarks"] == stated_count:
            part["num_landmarks"] = len(names)
        if path.endswith("bottleneck.encoder") and part.get("out_channels") == stated_count:
            part["out_channels"] = len(names)  # a regressor has one heatmap for each keypoint
        if "edges" in part and not part["edges"]:
            part["edges"] = [list(edge) for edge in prior.edges]
            rows.append(inference("prior_edges", path, pairs=_spell_pairs(names, prior.edges)))
    for key, loss in (cfg.get("losses") or {}).items():
        if loss and loss.get("landmarks") and is_shipped(resolve(loss["type"], f"losses.{key}")):
            loss["landmarks"] = _to_indices(loss["landmarks"], names, f"losses.{key}.landmarks")
    cfg["num_landmarks"] = len(names)
    cfg["keypoint_names"] = names
    cfg["flip_pairs"] = [list(pair) for pair in prior.flip_pairs]
    rows.append(inference("prior_sides", "flip_pairs", pairs=_spell_pairs(names, prior.flip_pairs)))
    add_inferences(cfg, rows)
    for transform in cfg["data"].get("transforms", ()):
        # mirrored images need mirrored poses
        if transform.get("flip_pairs") in ((), []) and getattr(prior, "is_mirrored", False):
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
