"""Distil any trained landmark model into a small, fast network."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from components.data.landmark_cache import fingerprint
from registry.config.loader import load_config
from registry.config.options import parse_options
from registry.config.sections import parse_section
from registry.errors import ConfigError
from registry.io import checkpoint, provenance
from registry.runtime.device import select_device, use_device
from registry.training.job import Job
from registry.training.runner import train_and_evaluate
from registry.training.work_dir import lock_work_dir
from zoo.distillation.adaptation import SUMMARY_FILE, open_whole_frames, prepare_adaptation
from zoo.models.load import load
from zoo.models.model import Model
from zoo.models.publishing.as_part import describe_as_part
from zoo.recordings.recording import check_exists

BASE_CONFIG = "distilled_frames"
TEACHER_DIR = "teacher"  # in the run's folder; holds the teacher's weights for train.init
ADAPTATION_DIR = "adaptation"  # in the same; holds the images that the teacher has labelled
STUDENT_OPTIONS = ("model", "width", "input_size", "image_size")  # ask for a new network
MAX_INPUT_SIZE = 128  # of the student
SIZE_MULTIPLE = 16  # that its U-Net needs


def distill(
    teacher: str | Path,
    data: str | Path,
    out: str | Path = "work_dirs/distilled",
    *,
    options: Sequence[str] | Mapping[str, Any] = (),
    device: str | None = None,
) -> Job:
    """Train a small U-Net to find the landmarks of another model, or adapt one to a recording.

    It needs no labels. The result has the teacher's landmarks, names and limbs, and needs neither
    the teacher nor its backbone. Repeat the call to resume after an interruption.

    Usually, a new network is trained with the config ``distilled_frames``. A teacher with a
    detector, such as ``named-rodent``, is adapted instead if ``data`` shows whole frames: its
    detector and its small network go on learning from the points that it is sure of, the latter
    with the config ``named_frames``. Options that shape a network, such as ``width``, always train
    a new one.

    Args:
        teacher: a model, as for ``zoo.load``.
        data: images like those that the student will see: a folder, a video, or a dataset from
            ``keypoint-zoo prepare``.
        out: folder of the run, for ``zoo.load``, ``zoo.predict`` and ``publish``.
        options: config overrides, as a mapping or as ``KEY=VALUE`` strings. With ``data.fit`` and
            ``data.test``, student and teacher are scored side by side.
        device: cpu, cuda, cuda:N or mps. Default: cuda if available, else cpu.

    Returns:
        The finished job, with its ``work_dir``, the ``rows`` of its scores and its ``summary``.

    Raises:
        ConfigError: the teacher has no landmarks, or is sure of too few animals to be adapted,
            or ``out`` holds another model, or has learned from another teacher or other images.
    """
    model, out = load(teacher), Path(out)
    overrides = dict(options if isinstance(options, Mapping) else parse_options(options))
    check_exists(data := Path(data).absolute())
    is_new_student = (out / "last.pth").is_file() and not (out / ADAPTATION_DIR).is_dir()
    is_new_student |= any(key.partition(".")[0] in STUDENT_OPTIONS for key in overrides)
    recordings = [] if is_new_student else open_whole_frames(model, data)
    if not recordings:
        cfg = _build_config(model, teacher, {"data.train.root": str(data), **overrides})
    with lock_work_dir(out, "--out"):
        provenance.check_owner(out, "distill")
        _save_teacher(model, out)
        if recordings:
            node, outer = describe_as_part(teacher, model.package, "teacher")
            with use_device(device):
                model.to(select_device())
                cfg = prepare_adaptation(model, node, recordings, out / ADAPTATION_DIR, overrides)
            cfg = load_config({**cfg, "plugins": outer["plugins"]})
    return train_and_evaluate(
        cfg, out, resume="auto", device=device, init_root=out, command="distill"
    )


def _build_config(model: Model, ref: str | Path, options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the base config with the model as its teacher."""
    if model.preprocess is None or not hasattr(model, "predict"):
        raise ConfigError(f"'{ref}' finds no landmarks in images, so it cannot teach.")
    size, keypoints = model.preprocess.image_size, model.keypoints
    reduced = size // math.ceil(size / MAX_INPUT_SIZE)
    defaults = {
        "image_size": size,
        "num_landmarks": keypoints["count"],
        "input_size": max(reduced // SIZE_MULTIPLE, 1) * SIZE_MULTIPLE,
        "model.edges": keypoints["edges"],
    }
    cfg = load_config(BASE_CONFIG, {**defaults, **options})
    node, outer = describe_as_part(ref, model.package, "teacher")
    cfg |= outer | {"origins": {}}
    cfg["model"]["teacher"] = node
    cfg["train"]["init"] = {"teacher": f"{TEACHER_DIR}:pipeline"}
    if keypoints["semantics"] == "annotated":
        cfg |= {"keypoint_names": keypoints["names"], "flip_pairs": keypoints["flip_pairs"]}
    _fit_images_as_teacher(cfg, model)
    return load_config(cfg)


def _fit_images_as_teacher(cfg: dict[str, Any], model: Model) -> None:
    """Make the datasets pad or crop their images as the teacher's did, unless they say how."""
    assert model.preprocess is not None
    for split in ("train", "fit", "test"):
        if (dataset := getattr(parse_section(cfg, "data"), split)) is not None:
            if model.preprocess.fit != "stretch":
                dataset.setdefault("fit", model.preprocess.fit)
            if model.preprocess.crop is not None:
                dataset.setdefault("crop", list(model.preprocess.crop))


def _save_teacher(model: Model, out: Path) -> None:
    """Store the teacher's weights as a checkpoint inside the run's folder."""
    file = out / TEACHER_DIR / "last.pth"
    weights = {f"pipeline.{key}": value for key, value in model.state_dict().items()}
    has_learned = (out / "last.pth").is_file() or (out / ADAPTATION_DIR / SUMMARY_FILE).is_file()
    started = has_learned and file.is_file()
    if started and fingerprint(checkpoint.load(file)["model"], "") != fingerprint(weights, ""):
        raise ConfigError(f"'{out}' has learned from another teacher. Give another --out.")
    if not started:
        checkpoint.save({"iteration": 0, "config": json.dumps({}), "model": weights}, file)
