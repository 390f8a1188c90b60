"""The number of landmarks that a config states, and whether its model finds that many."""

from collections.abc import Mapping, Set
from typing import Any

from registry.build import resolve
from registry.composition.draft import Draft
from registry.composition.misfit import find_parts, get_node
from registry.findings import Finding
from registry.typecheck import is_shipped

COUNT_ARGUMENTS = ("num_landmarks", "out_channels", "num_keypoints")
DETECTOR_SLOTS = {"encoder", "bottleneck"}


def count_landmarks(cfg: Mapping[str, Any], written: Set[str] = frozenset()) -> int:
    """Return K as a config states it, or 0; a value under a ``written`` key goes first."""
    parts = find_parts(cfg.get("model"))
    keys = [f"{path}.num_landmarks" for path in parts]
    of_bottlenecks = [key for key in keys if "bottleneck" in key.split(".")]
    of_encoders = [key for key in keys if "encoder" in key.split(".")]
    chosen = [key for key in (*of_bottlenecks, *of_encoders) if key in written]
    values = (get_node(cfg, key) for key in (*chosen, *of_bottlenecks, "num_landmarks", *keys))
    return next((value for value in values if isinstance(value, int) and value > 0), 0)


def find_detector_parts(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return the encoder, the bottleneck and all parts within them, by their dotted keys."""
    parts = find_parts(cfg.get("model"))
    return {path: node for path, node in parts.items() if DETECTOR_SLOTS & set(path.split("."))}


def find_chosen_counts(cfg: Mapping[str, Any]) -> set[int]:
    """Return the numbers in a config with which its author may have chosen K for one part.

    A plugin may call that argument anything, so all its integers count.
    """
    counts = set()
    for path, node in (find_detector_parts(cfg) | {"model": cfg["model"]}).items():
        names = COUNT_ARGUMENTS if is_shipped(resolve(node["type"], path)) else node
        counts |= {node[name] for name in names if type(node.get(name)) is int}
    return counts


def find_omitted_counts(draft: Draft) -> list[str]:
    """Return the keys of the arguments that could set K, and which a config leaves out."""
    keys = []
    for path, node in find_detector_parts(draft.cfg).items():
        names = [name for name in COUNT_ARGUMENTS if name in draft.get_arguments(path)]
        if names and node.keys().isdisjoint(names):
            keys.append(f"{path}.{names[0]}")
    return keys


def describe_wrong_count(cfg: Mapping[str, Any], count: int) -> str:
    """Return a warning if a model that finds ``count`` landmarks was meant to have other K."""
    expected = count_landmarks(cfg)
    if expected and not count and not is_shipped(resolve(cfg["model"]["type"], "model")):
        message = (
            "num_landmarks is {expected}, but the model finds no landmarks in images. Unless it "
            "only generates, give it an encoder and a bottleneck, or a method find_landmarks."
        )
        return Finding("no_landmarks", message, expected=expected)
    if not expected or count in (0, expected, *find_chosen_counts(cfg)):
        return ""
    message = (
        "num_landmarks is {expected}, but the model finds {count} landmarks. Give its encoder the "
        "argument that sets the number of its maps, or set num_landmarks={count}."
    )
    return Finding("landmark_count", message, expected=expected, count=count)
