"""Distil any trained landmark model into a small, fast network."""

from __future__ import annotations

import json
import math
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from components.data.landmark_cache import fingerprint
from components.data.media.files import check_exists, is_single_image
from components.data.media.recording import Recording
from components.data.sources.find_clips import find_clips
from components.data.store.database import STORE_FILE
from components.data.store.reader import is_prepared
from components.data.subjects.find import LABEL_FREE_FINDER
from components.data.subjects.selection import SubjectLike, format_selection
from registry.advice import public_function
from registry.config.loader import load_config
from registry.config.options import parse_options
from registry.config.sections import parse_section
from registry.errors import ConfigError
from registry.findings import Finding
from registry.framing import SCORED_SPLITS, summarize
from registry.image_size import require_square
from registry.io import checkpoint, provenance
from registry.io.folders import LeftOut, claim_folder
from registry.runtime.device import select_device, use_device
from registry.runtime.progress import write_line
from registry.training.job import Job
from registry.training.runner import train_and_evaluate
from zoo.distillation.adaptation import (
    SUMMARY_FILE,
    TooFewAnimalsError,
    can_be_adapted,
    check_options,
    open_whole_frames,
    prepare_adaptation,
)
from zoo.distillation.standalone import (
    CROPS_DIR,
    POINTS_FILE,
    build_standalone_config,
    prepare_data,
)
from zoo.distillation.students import train_student
from zoo.inference.crops.cropping import Cropping
from zoo.models.load import load
from zoo.models.model import MAX_CROP_ASPECT, Model
from zoo.models.publishing.as_part import describe_as_part
from zoo.training.prepare import prepare

BASE_CONFIG = "distilled_frames"
TEACHER_DIR = "teacher"  # in the run's folder; holds the teacher's weights for train.init
ADAPTATION_DIR = "adaptation"  # in the same; holds the images that the teacher has labelled
STUDENT_OPTIONS = ("model", "width", "input_size", "image_size")  # ask for a new network
NEW_STUDENT_NOTE = "A new network is trained instead. It has no detector, and takes crops."
MAX_INPUT_SIZE = 128  # of the student
SIZE_MULTIPLE = 16  # that its U-Net needs


@public_function
def distill(
    teacher: str | Path,
    data: str | Path,
    out: str | Path = "work_dirs/distilled",
    *,
    options: Sequence[str] | Mapping[str, Any] = (),
    device: str | None = None,
    standalone: bool = False,
    subject: SubjectLike | None = None,
) -> Job:
    """Train a small network to find the landmarks of another model, or adapt one to a recording.

    It needs no labels. The result has the teacher's landmarks, names and limbs, and needs neither
    the teacher nor its backbone. Repeat the call to resume after an interruption.

    With ``standalone``, the result is a *student* of the config ``distilled_student``. It finds and
    masks the subject of ``data`` by itself, so that predicting needs no other network. The teacher
    sees at most 240 frames. If it is a student itself, the new one starts from its weights.

    Otherwise a U-Net is trained with the config ``distilled_frames``. It takes what its teacher
    takes, so recordings are first cropped for a teacher that has learned from crops. One with a
    detector, such as ``named-rodent-v2``, is adapted instead if ``data`` shows whole frames: its
    detector and its small network go on learning from the points that it is sure of, the latter
    with the config ``named_frames``. Options that shape a network, such as ``width``, or that
    only ``distilled_frames`` has, always train a new one. So does a teacher that is sure of too few
    animals, unless its detector is made for any size. A line on stderr says why.

    Args:
        teacher: a model, as for ``zoo.load``.
        data: images like those that the student will see: a folder, a video, or a dataset from
            ``keypoint-zoo prepare``.
        out: folder of the run, for ``zoo.load``, ``zoo.predict`` and ``publish``.
        options: config overrides, as a mapping or as ``KEY=VALUE`` strings. With ``data.fit`` and
            ``data.test``, student and teacher are scored side by side.
        device: cpu, cuda, cuda:N or mps. Default: cuda if available, else cpu.
        standalone: make a student that finds its subject by itself.
        subject: which one of a recording to crop, as for :func:`zoo.prepare`.

    Returns:
        The finished job, with its ``work_dir``, the ``rows`` of its scores and its ``summary``.

    Raises:
        ConfigError: the teacher has no landmarks, or is sure of too few animals and so refused,
            or ``out`` holds another model, or has learned from another teacher or other images.
    """
    model, out = load(teacher), Path(out)
    overrides = dict(options if isinstance(options, Mapping) else parse_options(options))
    check_exists(data := Path(data).absolute())
    subject = None if subject is None else format_selection(subject)
    if subject is not None and is_prepared(data):
        raise ConfigError(f"'{data}' is cropped already. Give the recording, or no --subject.")
    _check_kind(out, standalone)
    if standalone:
        return _distill_standalone(model, teacher, data, out, overrides, device, subject)
    recordings = _find_recordings_to_adapt(model, teacher, data, out, overrides)
    crops = "data.train.root" not in overrides and _needs_crops(model, data, out)
    if subject is not None and (recordings or not crops):
        raise ConfigError("--subject has no effect, since nothing is cropped. Add --standalone.")
    root = out.absolute() / CROPS_DIR if crops else data
    student_options = {"data.train.root": str(root), **overrides}
    cfg = None if recordings else _build_config(model, teacher, student_options)
    with claim_folder(out, owner="distill", reentrant=True):
        _save_teacher(model, out)
        if cfg is None:
            try:
                cfg = _adapt(model, teacher, recordings, out / ADAPTATION_DIR, overrides, device)
            except TooFewAnimalsError as error:
                # A detector for any size is made for whole frames, which a student cannot replace.
                if model.instance_detector.any_size:
                    raise
                write_line(f"{error} {NEW_STUDENT_NOTE}")
                shutil.rmtree(out / ADAPTATION_DIR)
                cfg = _build_config(model, teacher, student_options)
        if crops and not (out / ADAPTATION_DIR).is_dir():
            _keep_to_data(data, subject, out)
            # After that file, the crops are whole, wherever the data are now.
            if not (out / "last.pth").is_file():
                with use_device(device):
                    _crop_as_teacher(model, data, out, subject)
        return _train(cfg, out, device)


def _train(cfg: dict[str, Any], out: Path, device: str | None) -> Job:
    options = {"device": device, "init_root": out, "command": "distill"}
    return train_student(cfg, out, train_and_evaluate, **options)


def _check_kind(out: Path, standalone: bool) -> None:
    """Raise ConfigError if a folder was begun with the other choice of ``standalone``."""
    was_standalone = (out / POINTS_FILE).is_file()
    has_begun = was_standalone or (out / "last.pth").is_file() or (out / ADAPTATION_DIR).is_dir()
    if has_begun and was_standalone != standalone and (out / TEACHER_DIR).is_dir():
        how = "with" if was_standalone else "without"
        raise ConfigError(f"'{out}' was begun {how} --standalone. Give another --out.")


def _keep_to_data(data: Path, subject: str | None, out: Path) -> None:
    """Raise ConfigError before other data can change the crops or the points that a folder has."""
    if is_prepared(data):
        files = [data / STORE_FILE]
    else:
        clips = find_clips(data, skipped=[], left_out=LeftOut(OSError))
        files = [file for clip in clips for file in dict.fromkeys(clip.files)]
        files = [file for file in files if out.absolute() not in file.parents]
    inputs = {"the data": provenance.digest_files(files), "--subject": subject}
    if (out / CROPS_DIR).is_dir() or (out / POINTS_FILE).is_file():
        provenance.check_unchanged(out, inputs, "Give another --out.")
    provenance.write_record(out, "distill", inputs)


def _distill_standalone(
    model: Model,
    ref: str | Path,
    data: Path,
    out: Path,
    options: Mapping[str, Any],
    device: str | None,
    subject: str | None,
) -> Job:
    _check_can_teach(model, ref)
    if Path(ref).resolve() == out.resolve():
        raise ConfigError(f"'{out}' is the teacher's own folder. Give another --out.")
    cfg = build_standalone_config(model, ref, data, out, options, TEACHER_DIR)
    with claim_folder(out, owner="distill", reentrant=True):
        _save_teacher(model, out)
        _keep_to_data(data, subject, out)
        with use_device(device):
            prepare_data(model.to(select_device()), data, out, subject)
        return _train(cfg, out, device)


def _needs_crops(model: Model, data: Path, out: Path) -> bool:
    """Return whether the teacher has learned from crops, and the data are whole frames."""
    if is_prepared(data) or model.preprocess is None or not model.takes_crops:
        return False
    if (out / "last.pth").is_file():  # a run goes on as it has begun
        return (out / CROPS_DIR).is_dir()
    if is_single_image(data):
        return False
    if model.preprocess.crop_size:
        return True
    # As in `predict`, such a model takes square images for crops.
    [clip, *_] = find_clips(data, skipped=[], left_out=LeftOut(OSError))
    size = clip.size_of(0)
    return max(size) > MAX_CROP_ASPECT * min(size)


def _crop_as_teacher(model: Model, data: Path, out: Path, subject: str | None) -> None:
    write_line(f"{data}: cropping to the subject, as in the teacher's training.")
    cropping = Cropping.of_model(model, subject=subject)
    search: dict[str, Any] = {
        "finder": cropping.finder or LABEL_FREE_FINDER,
        "subject": cropping.subject,
    }
    options = {"crop_scale": cropping.scale}
    prepare(data, out / CROPS_DIR, size=cropping.size, options=options, verbose=False, **search)


def _check_can_teach(model: Model, ref: str | Path) -> None:
    if model.preprocess is None or not hasattr(model, "predict"):
        raise ConfigError(f"'{ref}' finds no landmarks in images, so it cannot teach.")


def _find_recordings_to_adapt(
    model: Model, ref: str | Path, data: Path, out: Path, options: Mapping[str, Any]
) -> list[Recording]:
    """Return the recordings to adapt a model to; none if it is to teach a new network.

    If the model has a detector, a line on stderr says why it is not adapted.
    """
    has_student = (out / "last.pth").is_file() and not (out / ADAPTATION_DIR).is_dir()
    if model.instance_detector is None or has_student:
        return []
    if not can_be_adapted(model):
        reason = "its detector cannot be trained further"
    elif key := _find_student_option(model, ref, options):
        reason = f"the option {key} is one of {BASE_CONFIG}"
    elif recordings := open_whole_frames(model, data):
        return recordings
    else:
        reason = f"'{data.name}' holds crops or several clips, and no recording of whole frames"
    write_line(f"{ref} is not adapted, since {reason}. {NEW_STUDENT_NOTE}")
    return []


def _find_student_option(model: Model, ref: str | Path, options: Mapping[str, Any]) -> str | None:
    """Return an option that only makes sense for a new network, if there is one.

    Raises:
        ConfigError: neither config takes the options.
    """
    for key in options:
        if key.partition(".")[0] in STUDENT_OPTIONS:
            return key
    earlier: dict[str, Any] = {}
    for key, value in options.items():
        earlier[key] = value
        try:
            check_options(model, earlier)
        except ConfigError as error:
            try:
                _build_config(model, ref, options)
            except ConfigError:
                raise error from None
            return key
    return None


def _adapt(
    model: Model,
    ref: str | Path,
    recordings: Sequence[Recording],
    folder: Path,
    options: Mapping[str, Any],
    device: str | None,
) -> dict[str, Any]:
    """Adapt the model's detector, and return the config that adapts its keypoints."""
    node, outer = describe_as_part(ref, model.package, "teacher")
    with use_device(device):
        model.to(select_device())
        cfg = prepare_adaptation(model, node, recordings, folder, options)
    # The adapted model has the teacher's own parts, but for the head on pretrained features.
    rows = [{**row, "part": row["part"].partition(".")[2]} for row in outer["pretrained_backbones"]]
    kept = [row for row in rows if cfg["model"].get(row["part"].partition(".")[0])]
    added = {"plugins": outer["plugins"], **({"pretrained_backbones": kept} if kept else {})}
    return load_config({**cfg, **added})


def _build_config(model: Model, ref: str | Path, options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the base config with the model as its teacher."""
    _check_can_teach(model, ref)
    assert model.preprocess is not None
    size = require_square(model.preprocess.image_size, f"distilling '{ref}'")
    keypoints = model.keypoints
    reduced = size // math.ceil(size / MAX_INPUT_SIZE)
    defaults = {
        "image_size": size,
        "num_landmarks": keypoints["count"],
        "input_size": max(reduced // SIZE_MULTIPLE, 1) * SIZE_MULTIPLE,
        "model.edges": keypoints["edges"],
    }
    cfg = load_config(BASE_CONFIG, {**defaults, **options})
    node, outer = describe_as_part(ref, model.package, "teacher")
    cfg = cfg | outer | {"origins": {}}
    cfg["model"]["teacher"] = node
    cfg["train"]["init"] = {"teacher": f"{TEACHER_DIR}:pipeline"}
    if keypoints["semantics"] == "annotated":
        cfg |= {"keypoint_names": keypoints["names"], "flip_pairs": keypoints["flip_pairs"]}
    _fit_images_as_teacher(cfg, model)
    return load_config(cfg)


def _fit_images_as_teacher(cfg: dict[str, Any], model: Model) -> None:
    """Make the datasets pad or crop their images as the teacher's did, unless they say how."""
    assert model.preprocess is not None
    record = model.preprocess.to_record()
    if model.preprocess.crop_size:
        cfg["data"].setdefault("crop_at_inference", True)
    is_like_a_set = record.get("padding") == "edge" or record.get("square")
    if is_like_a_set and not is_prepared(cfg["data"]["train"]["root"]):
        message = (
            "the teacher has learned from frames that were {framing}, which only prepare does. "
            "Prepare your data with --fit {fit}, and distil on those."
        )
        finding = Finding("teacher_framing", message, framing=summarize(record), fit=record["fit"])
        write_line(finding)
    for split in ("train", *SCORED_SPLITS):
        if (dataset := getattr(parse_section(cfg, "data"), split)) is not None:
            if model.preprocess.fit != "stretch":
                dataset.setdefault("fit", model.preprocess.fit)
            if model.preprocess.crop is not None:
                dataset.setdefault("crop", list(model.preprocess.crop))


def _save_teacher(model: Model, out: Path) -> None:
    """Store the teacher's weights as a checkpoint inside the run's folder."""
    file = out / TEACHER_DIR / "last.pth"
    weights = {f"pipeline.{key}": value for key, value in model.state_dict().items()}
    marks = "last.pth", POINTS_FILE, f"{ADAPTATION_DIR}/{SUMMARY_FILE}"
    has_learned = any((out / mark).is_file() for mark in marks)
    started = has_learned and file.is_file()
    if started and fingerprint(checkpoint.load(file)["model"], "") != fingerprint(weights, ""):
        raise ConfigError(f"'{out}' has learned from another teacher. Give another --out.")
    if not started:
        checkpoint.save({"iteration": 0, "config": json.dumps({}), "model": weights}, file)
