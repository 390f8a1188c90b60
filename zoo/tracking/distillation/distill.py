"""Distil any trained landmark model into a small, fast network."""

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from components.data.landmark_cache import fingerprint
from components.data.media.files import check_exists, is_single_image
from components.data.media.recording import Recording
from components.data.sources.find_clips import find_clips
from components.data.store.database import STORE_FILE
from components.data.store.reader import FrameStore, is_prepared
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
from registry.subject_selection import SubjectLike, format_selection
from registry.subjects import LABEL_FREE_FINDER
from registry.training.job import Job
from registry.training.networks import save_weights, train_network
from zoo.models.architecture import describe_as_part
from zoo.models.load import load
from zoo.models.model import MAX_CROP_ASPECT, Model
from zoo.tracking.distillation.adaptation import (
    SUMMARY_FILE,
    can_be_adapted,
    check_options,
    open_whole_frames,
    prepare_adaptation,
)
from zoo.tracking.distillation.student import (
    CROPS_DIR,
    POINTS_FILE,
    TEACHER_DIR,
    build_student_config,
    has_masked_video,
    is_filmed,
    prepare_data,
)
from zoo.tracking.inference.crops.cropping import Cropping
from zoo.tracking.inference.people import PERSON, noun_of
from zoo.tracking.training.prepare import prepare

BASE_CONFIG = "distilled_frames"
ADAPTATION_DIR = "adaptation"  # in the same; holds the images that the teacher has labelled
MAX_INPUT_SIZE = 128  # of the U-Net
SIZE_MULTIPLE = 16  # that it needs


@public_function
def distill(
    teacher: str | Path,
    data: str | Path,
    out: str | Path = "work_dirs/distilled",
    *,
    options: Sequence[str] | Mapping[str, Any] = (),
    device: str | None = None,
    subject: SubjectLike | None = None,
) -> Job:
    """Train a small network to find the landmarks of another model, or adapt one to a recording.

    It needs no labels. The result has the teacher's landmarks, names and limbs, and needs neither
    the teacher nor its backbone. Repeat the call to resume after an interruption.

    For a video, the result is a *student* of the config ``distilled_student``. It finds and masks
    the subject of ``data`` by itself, so that predicting needs no other network. The teacher sees
    at most 240 frames. If it is a student itself, the new one starts from its weights.

    A model with a detector of animals, such as ``named-rodent-v2``, is adapted instead if ``data``
    shows whole frames and no ``subject`` is chosen. Its detector and its small network go on
    learning from the points that it is sure of, the latter with the config ``named_frames``.

    For photographs and sets without masks, a U-Net is trained with the config ``distilled_frames``.
    It takes what its teacher takes, so photographs are first cropped for a teacher that has learned
    from crops. A model of heads, such as ``keypointgan-faces``, teaches only from a video.

    Args:
        teacher: a model, as for ``zoo.load``.
        data: images like those that the student will see: a folder, a video, or a dataset from
            ``keypoint-zoo prepare``.
        out: folder of the run, for ``zoo.load``, ``zoo.predict`` and ``publish``.
        options: config overrides, as a mapping or as ``KEY=VALUE`` strings. With ``data.fit`` and
            ``data.test``, student and teacher are scored side by side.
        device: cpu, cuda, cuda:N or mps. Default: cuda if available, else cpu.
        subject: the subject of the recording to crop, as for :func:`zoo.prepare`.

    Returns:
        The finished job, with its ``work_dir``, the ``rows`` of its scores and its ``summary``.

    Raises:
        ConfigError: the teacher has no landmarks, or is sure of too few animals, or ``out``
            holds another model, or has learned from another teacher or other images.
    """
    model, out = load(teacher), Path(out)
    overrides = dict(options if isinstance(options, Mapping) else parse_options(options))
    check_exists(data := Path(data).absolute())
    subject = None if subject is None else format_selection(subject)
    if subject is not None and is_prepared(data):
        raise ConfigError(f"'{data}' is cropped already. Give the recording, or no --subject.")
    if model.preprocess is None or not hasattr(model, "predict"):
        raise ConfigError(f"'{teacher}' finds no landmarks in images, so it cannot teach.")
    if Path(teacher).resolve() == out.resolve():
        provenance.check_owner(out, "distill", "--out")
        raise ConfigError(f"'{out}' is the teacher's own folder. Give another --out.")
    clips = [] if is_prepared(data) else find_clips(data, skipped=[], left_out=LeftOut(OSError))
    is_video = any(is_filmed(clip.files, model) for clip in clips)
    is_video = is_video if clips else has_masked_video(FrameStore(data))
    if model.needs_own_crops and not is_video:
        raise ConfigError(
            f"a student of '{teacher}' learns to follow one head in a video, and '{data}' is none. "
            "For photographs, predict with the teacher itself."
        )
    # A student suits one person, whereas the detector of animals also keeps several apart.
    wants_student = is_video and (subject is not None or noun_of(model) is PERSON)
    may_adapt = can_be_adapted(model) and not wants_student
    recordings = open_whole_frames(model, data) if may_adapt else []

    @contextmanager
    def begin(derives_data: bool = True) -> Iterator[None]:
        """Claim the folder, once the options have proved right."""
        with claim_folder(out, owner="distill", reentrant=True), use_device(device):
            _save_teacher(model, out)
            if derives_data:
                _keep_to_data(data, clips, subject, out)
            model.to(select_device())
            yield

    if is_video and not recordings:
        cfg = build_student_config(model, teacher, data, out, overrides)
        with begin():
            prepare_data(model, data, out, subject)
            return train_network(cfg, out, command="distill")
    crops = "data.train.root" not in overrides and _needs_crops(model, data, clips)
    if subject is not None and (recordings or not crops):
        raise ConfigError("--subject has no effect, since nothing is cropped. Leave it out.")
    if recordings:
        check_options(model, overrides)
        with begin():
            cfg = _adapt(model, teacher, recordings, out / ADAPTATION_DIR, overrides)
            return train_network(cfg, out, command="distill")
    root = out.absolute() / CROPS_DIR if crops else data
    cfg = _build_config(model, teacher, {"data.train.root": str(root), **overrides})
    with begin(derives_data=crops):
        # After that file, the crops are whole, wherever the data are now.
        if crops and not (out / "last.pth").is_file():
            write_line(f"{data}: cropping to the subject, as in the teacher's training.")
            cropping = Cropping.of_model(model, subject=subject)
            prepare(
                data,
                root,
                finder=cropping.finder or LABEL_FREE_FINDER,
                subject=cropping.subject,
                size=cropping.size,
                options={"crop_scale": cropping.scale},
                verbose=False,
            )
        return train_network(cfg, out, command="distill")


def _keep_to_data(data: Path, clips: Sequence[Recording], subject: str | None, out: Path) -> None:
    """Raise ConfigError before other data can change the crops or the points that a folder has."""
    files = [file for clip in clips for file in clip.files]
    files = [file for file in files if out.absolute() not in file.parents] or [data / STORE_FILE]
    inputs = {"the data": provenance.digest_files(files), "--subject": subject}
    if any((out / name).exists() for name in (CROPS_DIR, POINTS_FILE, ADAPTATION_DIR)):
        provenance.check_unchanged(out, inputs, "Give another --out.")
    provenance.write_record(out, "distill", inputs)


def _needs_crops(model: Model, data: Path, clips: Sequence[Recording]) -> bool:
    """Return whether the teacher has learned from crops, and the clips are whole frames."""
    if not clips or model.preprocess is None or not model.takes_crops or is_single_image(data):
        return False
    size = clips[0].size_of(0)
    if max(size) <= MAX_CROP_ASPECT * min(size) and model.instance_detector is not None:
        return False  # square images are taken for crops
    return not Cropping.of_model(model).is_crop(clips[0])


def _adapt(
    model: Model,
    ref: str | Path,
    recordings: Sequence[Recording],
    folder: Path,
    options: Mapping[str, Any],
) -> dict[str, Any]:
    """Adapt the model's detector, and return the config that adapts its keypoints."""
    node, outer = describe_as_part(ref, model.package, "teacher")
    cfg = prepare_adaptation(model, node, recordings, folder, options)
    # The adapted model has the teacher's own parts, but for the head on pretrained features.
    rows = [{**row, "part": row["part"].partition(".")[2]} for row in outer["pretrained_backbones"]]
    kept = [row for row in rows if cfg["model"].get(row["part"].partition(".")[0])]
    added = {"plugins": outer["plugins"], **({"pretrained_backbones": kept} if kept else {})}
    return load_config({**cfg, **added})


def _build_config(model: Model, ref: str | Path, options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the base config with the model as its teacher."""
    assert model.preprocess is not None
    size = require_square(model.preprocess.image_size, f"distilling '{ref}'")
    keypoints = model.keypoints
    reduced = size // math.ceil(size / MAX_INPUT_SIZE)
    defaults = {
        "image_size": size,
        "num_landmarks": keypoints["count"],
        "input_size": max(reduced // SIZE_MULTIPLE, 1) * SIZE_MULTIPLE,
    }
    cfg = load_config(BASE_CONFIG, {**defaults, **options})
    node, outer = describe_as_part(ref, model.package, "teacher")
    cfg = cfg | outer | {"origins": {}}
    # As an option, this would make the loader build and try the teacher of the base config.
    cfg["model"].setdefault("edges", keypoints["edges"])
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
        save_weights(file.parent, model.state_dict())
