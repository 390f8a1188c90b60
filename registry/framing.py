"""The record of how a run's training frames were made, by which its model reads all others.

The record is plain data. A checkpoint holds it as ``preprocess``, a package in the section of that
name, and ``zoo.models.preprocess.Preprocess`` applies it and describes its keys.
"""

from collections.abc import Mapping
from typing import Any

from registry.roles import DATASETS
from registry.typecheck import is_shipped

Framing = dict[str, Any]

FRAMING_KEY = "preprocess"  # of a checkpoint
CROP_SIZE_KEY = "crop_size"  # of the record
SUBJECT_KEY = "subject"  # of the record
WHITE = (255, 255, 255)  # behind transparent pixels, unless a model has learned otherwise
STORED = "stored"  # as a background: the colours that a file holds under its transparent pixels
FIT_MODES = ("stretch", "pad", "crop")
GEOMETRY_KEYS = ("fit", "crop", "frame_size", "padding", "square")
SCORED_SPLITS = ("fit", "val", "test")
SPLITS = ("train", "fit", "test")  # those of a small network of prepare, fit or distill
PATH_KEYS = ("root", "annotations")  # the arguments of a dataset that are paths


def stated_framing(cfg: Mapping[str, Any]) -> Framing:
    """Return ``fit`` and ``crop`` as a config states them for its training set, or its test set."""
    data = cfg.get("data", {})
    stated = stated_options(data.get("train"))
    # in a user's class, what only the training set has may be an augmentation
    is_binding = not data.get("test") or is_built_in_dataset(data.get("train"))
    return stated if stated and is_binding else stated_options(data.get("test"))


def is_built_in_dataset(node: Mapping[str, Any] | None) -> bool:
    """Return whether one of our classes reads the frames of a dataset's config."""
    return unwrap_node(node).get("type") in DATASETS.built_in()


def stated_options(node: Mapping[str, Any] | None) -> Framing:
    """Return ``fit`` and ``crop`` of the config of one dataset, if they have our meaning."""
    node = unwrap_node(node)
    options = {"fit": node["fit"]} if node.get("fit") in FIT_MODES else {}
    match node.get("crop"):
        case [int(), int(), int(width), int(height)] if min(width, height) > 0:
            options["crop"] = list(node["crop"])
    return options


def unwrap_node(node: Mapping[str, Any] | None) -> Mapping[str, Any]:
    """Return the config of the innermost dataset, which reads the frames."""
    node = node or {}
    inner = node.get("frame_dataset", node.get("labelled"))
    return unwrap_node(inner) if isinstance(inner, Mapping) else node


def unwrap_dataset(dataset: Any) -> Any:
    """Return the innermost dataset, which reads the frames."""
    while hasattr(dataset, "frame_dataset"):
        dataset = dataset.frame_dataset
    return dataset


def describe_dataset(dataset: Any) -> Framing:
    """Return what a dataset knows of its frames; nothing unless a built-in class reads files."""
    frames = unwrap_dataset(dataset)
    # a user's class may mean something else by the name
    for base in filter(is_shipped, type(frames).__mro__):
        if describe := vars(base).get("describe_framing"):
            return dict(describe(frames))
    return {}


def summarize(record: Mapping[str, Any]) -> str:
    """Return a record in words.

    Example:
        >>> summarize({"fit": "pad", "crop": [8, 0, 32, 48]})
        'cropped to (8, 0, 32, 48), padded with its surroundings in the frame and then with black'
    """
    steps = []
    if crop := record.get("crop"):
        size = record.get("frame_size")
        steps.append(f"cropped to {tuple(crop)}" + (" of {} x {}".format(*size) if size else ""))
    shape = " to a square" if record.get("square") else ""
    padding = "their edges" if record.get("padding") == "edge" else "black"
    padding = f"its surroundings in the frame and then with {padding}" if crop else padding
    fits = {"pad": f"padded{shape} with {padding}", "crop": f"cropped{shape} at the centre"}
    steps.append(fits.get(record.get("fit", "stretch"), "stretched"))
    background = record.get("background")
    if background == STORED:
        steps.append("with the stored colours where transparent")
    elif background is not None and tuple(background) != WHITE:
        steps.append(f"with the colour {tuple(background)} where transparent")
    return ", ".join(steps)


def has_details(record: Mapping[str, Any]) -> bool:
    """Return whether `summarize` tells more of a record than its ``fit`` does."""
    return summarize(record) != summarize({"fit": record["fit"]})


def has_same_geometry(one: Mapping[str, Any], other: Mapping[str, Any]) -> bool:
    """Return whether two records crop and pad alike; the size of frames counts if both know it."""
    first, second = ({"fit": "stretch", **record} for record in (one, other))
    knows_sizes = "frame_size" in first and "frame_size" in second
    keys = [key for key in GEOMETRY_KEYS if key != "frame_size" or knows_sizes]
    return all(first.get(key) == second.get(key) for key in keys)
