"""What a shipped config says about its dataset, and how ``--data PICTURES`` replaces all of that.

A config for a benchmark holds two kinds of values. The method's are its networks, losses and
transforms, and how it pairs frames. All others are facts about the benchmark: its crops and splits,
its keypoints with their limbs and sides, and the unit of its scores. They mean nothing for other
pictures, whose own facts take their place:

- The pictures are read by ``datasets/frames``, whole. A prepared set brings its crops and splits.
- Keypoints, limbs and sides are those of the poses, or of the labels if the method learns from any.
- Scores are in percent of the image, on labelled frames that the user names.

A value that the user's own file or option sets always stays.
"""

import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from registry.build import resolve
from registry.composition.misfit import find_parts, get_node
from registry.config.edits import Edit, walk
from registry.config.own_data import names_location
from registry.config.prior_skeleton import FROM_LABELS, FROM_PRIOR
from registry.config.sections import is_recipe
from registry.framing import SCORED_SPLITS
from registry.signatures import find_method

Config = dict[str, Any]

FRAMES = "datasets/frames"
# A config that reads these folders is one for the user's own data, and holds no such facts.
OWN_ROOTS = ("data/video", "data/photos", "data/labelled")
OWN_POSES = {"type": "datasets/poses", "source": "data/poses", "skeleton": "auto"}
WRAPPED_KEYS = ("frame_dataset", "unlabelled")  # of datasets that wrap the user's frames
PAIRING_ARGUMENTS = ("image_size", "pair", "pair_range", "scene")  # of frames; they are a method's

VARIABLE_FACTS = (
    *("root", "face", "face_box", "anchors", "data_command", "presence_frames"),
    *("eyes", "pupils"),
)
SKELETON_VARIABLES = ("keypoint_names", "edges", "flip_pairs", "num_maps")
SKELETON_ARGUMENTS = ("edges", "flip_pairs")
MODEL_FACTS = ("anchors", "same_crop")
WRAPPER_FACTS = ("id_sampling", "classes")
METRIC_FACTS = (
    *("normaliser", "eyes", "radius_px", "accuracy_scale"),
    *("flip_pairs", "landmarks", "keypoints", "activities", "labels"),
)
KEYPOINT_METRICS = {"metrics/regression": "regression", "metrics/keypoint_error": "direct"}
# These need a benchmark's masks, or a network that knows its subject.
BENCHMARK_METRICS = ("metrics/containment", "metrics/mask_iou", "metrics/keypoint_distance")


@dataclass(frozen=True, slots=True)
class OtherPictures:
    """The pictures that take the place of a config's dataset.

    Attributes:
        root: a prepared set, a video or a folder.
        keeps_keypoints: the model starts from trained weights, and so keeps its own keypoints.
    """

    root: str
    keeps_keypoints: bool = False


def find_reader(dataset: Mapping[str, Any] | None, key: str) -> tuple[str, Mapping[str, Any]]:
    """Return the dotted key and the config of the innermost dataset, which reads the pictures."""
    node = dataset or {}
    inner = next((name for name in WRAPPED_KEYS if node.get(name)), None)
    return (key, node) if inner is None else find_reader(node[inner], f"{key}.{inner}")


def takes_pictures(cfg: Mapping[str, Any]) -> bool:
    """Return whether plain pictures can take the place of a config's training set."""
    return _find_pairing(find_reader(get_node(cfg, "data.train"), "data.train")[1]) is not None


def has_other_dataset(cfg: Mapping[str, Any], edits: Sequence[Edit], root: str) -> bool:
    """Return whether a config is written for a dataset of pictures that ``root`` does not hold.

    Args:
        cfg: as its file has it.
        edits: those of the user's files. If they choose the dataset, its facts are the user's.
        root: a prepared set, a video or a folder.
    """
    key, reader = find_reader(get_node(cfg, "data.train"), "data.train")
    is_chosen = any(edit.writes(f"{key}.{name}") for edit in edits for name in ("type", "root"))
    if is_chosen or reader.get("root") in OWN_ROOTS or not takes_pictures(cfg):
        return False
    if is_recipe(cfg) and cfg["data"].get("annotated"):  # each of its parts has labels of its own
        return False
    return not holds_dataset(root, reader)


def holds_dataset(root: str, reader: Mapping[str, Any]) -> bool:
    """Return whether a path holds the benchmark that the config of a dataset names."""
    if os.path.abspath(root) == os.path.abspath(str(reader.get("root"))):
        return True
    if reader.get("type") == FRAMES:
        return read_about(root).get("reader") == Path(str(reader.get("root"))).name
    is_copy = find_method(resolve(reader["type"], "data"), "is_copy") if reader else None
    return bool(is_copy and is_copy(Path(root)))


def move_to_pictures(
    cfg: Mapping[str, Any], pictures: OtherPictures, edits: Sequence[Edit], is_init_config: bool
) -> Config:
    """Return a config without the facts of its dataset, which learns from other pictures.

    Args:
        cfg: as its file has it.
        pictures: what ``--data`` names.
        edits: those of the user's files, whose values stay.
        is_init_config: ``train.init`` names it. It is not scored, and keeps its own data if it
            learns from labels.
    """
    moved: Config = deepcopy(dict(cfg))
    data = moved.get("data", {})
    _, reader = find_reader(data.get("train"), "data.train")
    pairing = _find_pairing(reader)
    if not data or (is_init_config and data.get("annotated")) or (reader and pairing is None):
        return moved

    about = read_about(pictures.root)
    splits = about.get("splits", ())
    if pairing is not None:
        size = reader.get("image_size") or cfg["image_size"]
        frames = {"type": FRAMES, "root": pictures.root, "image_size": size, **pairing}
        frames |= {"labelled_only": True} if data.get("annotated") else {}
        frames |= {"split": "train"} if "train" in splits else {}
        data["train"] = _wrap_like(data["train"], frames)
        _replace_scoring(moved, None if is_init_config else frames, about)
    if not pictures.keeps_keypoints:
        _replace_keypoints(moved, pictures.root if "prior" in splits else None)
    for name in VARIABLE_FACTS:
        moved.pop(name, None)
    return _restore_edits(moved, cfg, edits)


def without_dataset_facts(
    metrics: Mapping[str, Any], keypoint_names: Sequence[str] = ()
) -> dict[str, Any]:
    """Return metrics that suit any dataset, each once.

    A score in eye distances keeps that unit only if ``keypoint_names`` show where the eyes are.
    """
    eyes = find_eyes(keypoint_names)
    general: dict[str, Any] = {}
    for name, metric in metrics.items():
        if metric is None or metric["type"] in BENCHMARK_METRICS:
            continue
        plain = dict(metric)
        if metric["type"] in KEYPOINT_METRICS:
            plain = {key: value for key, value in metric.items() if key not in METRIC_FACTS}
            if plain != metric:  # it is no longer the protocol of that name
                name = KEYPOINT_METRICS[metric["type"]]
            if eyes and metric.get("normaliser") == "eyes":
                plain |= {"normaliser": "eyes", "eyes": list(eyes)}
        general.setdefault(name, plain)
    return general


def find_eyes(keypoint_names: Sequence[str]) -> tuple[int, int] | None:
    """Return the two keypoints whose distance is the unit of scores on faces, if there are any.

    Example:
        >>> find_eyes(["nose", "left_eye", "right_eye"]), find_eyes(["tail_base", "stifle"])
        ((1, 2), None)
    """
    if len(keypoint_names) == 68:  # the points of 300-W, with the eyes' outer corners
        return 36, 45
    eyes = [index for index, name in enumerate(keypoint_names) if "eye" in name.lower()]
    return (eyes[0], eyes[1]) if len(eyes) == 2 else None


def make_scored_splits(
    test: Mapping[str, Any] | None,
    frames: Mapping[str, Any],
    metrics: Mapping[str, Any],
    *,
    needs_fit: bool,
) -> Config:
    """Return the datasets ``fit`` and ``test`` on which some metrics score the given frames.

    Args:
        test: the former test set, whose wrappers stay, such as the clips of a forecast.
        frames: the config of a ``datasets/frames``.
        metrics: their configs, by name.
        needs_fit: one is fitted to labels. It gets the first half of each clip.
    """
    frames = dict(frames)
    if any(metric["type"] in KEYPOINT_METRICS for metric in metrics.values()):
        frames |= {"labelled_only": True, "pair": "same"}
    fit = None
    if needs_fit:
        fit, frames = {**frames, "half": "first"}, {**frames, "half": "second"}
    return {"fit": fit, "test": _wrap_like(test or {}, frames)}


def _find_pairing(reader: Mapping[str, Any]) -> Config | None:
    """Return the arguments with which ``datasets/frames`` pairs pictures as this dataset does.

    Returns None for a dataset that plain pictures cannot replace, such as one of labelled boxes.
    """
    if reader.get("type") == FRAMES:
        return {name: reader[name] for name in PAIRING_ARGUMENTS if name in reader}
    cls = resolve(reader["type"], "data.train") if "type" in reader else None
    get_pairing = find_method(cls, "get_pairing")
    return get_pairing(reader) if get_pairing else None


def read_about(root: str) -> Mapping[str, Any]:
    """Return the ``reader``, ``names`` and ``splits`` of a prepared set; nothing of others."""
    with suppress(OSError, ValueError):  # building the dataset reports a damaged set
        return dict(resolve(FRAMES, "data").read_about(root))
    return {}


def _wrap_like(dataset: Mapping[str, Any], frames: Mapping[str, Any]) -> Config:
    """Return frames within the datasets that wrap the reader of another dataset."""
    inner = next((name for name in WRAPPED_KEYS if dataset.get(name)), None)
    if inner is None:
        return dict(frames)
    wrapper = {key: value for key, value in dataset.items() if key not in WRAPPER_FACTS}
    if isinstance(wrapper.get("flow"), str):  # a folder, or the exact flow of generated clips
        wrapper["flow"] = "dis"
    return {**wrapper, inner: _wrap_like(dataset[inner], frames)}


def _replace_scoring(
    cfg: Config, frames: Mapping[str, Any] | None, about: Mapping[str, Any]
) -> None:
    """Score a config, in place, on the test splits of a set, or else on frames yet to be named."""
    data = cfg["data"]
    former_test = data.get("test")
    for key in ("fit", "val", "test", "optional"):
        data.pop(key, None)
    cfg["train"].pop("evaluate_every", None)
    settings = cfg.pop("evaluate", {})
    metrics = without_dataset_facts(settings.get("metrics", {}), about.get("names", ()))
    if frames is None or not metrics:
        return
    settings.pop("crop", None)
    cfg["evaluate"] = {**settings, "metrics": metrics}
    scored = {"type": FRAMES, "root": None, "image_size": frames["image_size"]}
    former = find_reader(former_test, "data.test")[1]
    kinds = [KEYPOINT_METRICS.get(metric["type"]) for metric in metrics.values()]
    scored |= {"pair": former["pair"]} if "pair" in former else {}
    data |= make_scored_splits(former_test, scored, metrics, needs_fit="regression" in kinds)
    data["optional"] = ["fit", "test"]
    splits = about.get("splits", ())
    held_out = "test" if "test" in splits else [s for s in splits if s not in ("train", "prior")]
    if "train" in splits and held_out and (about["names"] or not any(kinds)):
        for name, split in (("fit", "train"), ("test", held_out)):
            if reader := find_reader(data[name], name)[1]:
                assert isinstance(reader, dict)
                reader.pop("half", None)
                reader |= {"root": frames["root"], "split": split}


def _replace_keypoints(cfg: Config, prepared: str | None) -> None:
    """Let a config take its keypoints from new poses or labels, in place.

    ``prepared`` is a set with the split ``prior``. Without one, the user has to name the poses.
    """
    data = cfg["data"]
    for part in find_parts(cfg["model"]).values():
        for name in MODEL_FACTS:
            part.pop(name, None)
    if data.get("prior"):
        poses = {"source": prepared, "split": "prior"} if prepared else {}
        mirror = {"mirror": True} if data["prior"].get("mirror") else {}
        data["prior"] = OWN_POSES | poses | mirror
        data.pop("prior_size", None)
    elif not data.get("annotated"):
        return
    for name in SKELETON_VARIABLES:
        cfg.pop(name, None)
    cfg["keypoint_names"] = FROM_PRIOR if data.get("prior") else FROM_LABELS
    for part in (*find_parts(cfg["model"]).values(), *data.get("transforms", ())):
        part |= {name: [] for name in SKELETON_ARGUMENTS if part.get(name)}


def _restore_edits(moved: Config, original: Mapping[str, Any], edits: Sequence[Edit]) -> Config:
    """Put back the datasets and metrics that the user's files name, and their other values."""
    written = {key: value for edit in edits for key, value in edit.written.items()}
    for split in ("prior", *SCORED_SPLITS):
        if names_location(written, split) and split in original["data"]:
            moved["data"][split] = original["data"][split]
            moved["data"]["optional"] = [s for s in moved["data"].get("optional", ()) if s != split]
    if "evaluate" in moved and any(key.startswith("evaluate.metrics.") for key in written):
        own = {
            name: metric
            for name, metric in original["evaluate"]["metrics"].items()
            if f"evaluate.metrics.{name}" in written
        }
        inherited = {k: v for k, v in original["evaluate"]["metrics"].items() if k not in own}
        moved["evaluate"]["metrics"] = without_dataset_facts(inherited) | own
    values, nodes = dict(walk(original)), {"": moved, **dict(walk(moved))}
    for key in filter(values.__contains__, written):
        path, _, name = key.rpartition(".")
        parent = nodes.get(path)
        if not isinstance(parent, dict) or isinstance(values[key], Mapping):
            continue
        if parent.get("type") == values.get(f"{path}.type") or name in PAIRING_ARGUMENTS:
            parent[name] = values[key]
    return moved
