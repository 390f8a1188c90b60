"""Make a student, which finds its subject by itself, from any model."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from components.data.media.files import is_video
from components.data.media.images import read_frame
from components.data.media.video import VideoReader
from components.data.store.reader import FrameStore, is_prepared
from components.data.store.view_direction import ANY_ROTATION_DEG
from components.data.tracking.motion.cuts import are_photographs, sample_cuts
from components.data.tracking.students.rounds import TRAINED_PARTS
from components.data.tracking.subjects.find import STUDENT_FINDER, TRACKED_FINDER
from components.data.tracking.subjects.selection import add_learned
from registry.config.loader import load_config
from registry.runtime.modules import eval_mode
from zoo.distillation.teacher_points import write_teacher_points
from zoo.inference.people import PERSON, noun_of
from zoo.inference.student import is_student, make_observer
from zoo.models.model import Model
from zoo.models.publishing.as_part import describe_as_part
from zoo.training.prepare import prepare

CONFIG = "distilled_student"
CROPS_DIR = "crops"  # in the run's folder; the prepared set of data that are none
POINTS_FILE = "teacher.csv"  # in the same
NUM_COMPARED_FRAMES = 5  # which tell the frames of a video from photographs
NUM_SOUGHT_FRAMES = 8  # in which a student looks for its subject in a further recording


def has_masked_video(store: FrameStore) -> bool:
    """Return whether a set has crops and masks of a subject in consecutive frames."""
    clip = int(store.lengths.argmax())
    has_masks = any(store.subject_png(clip, t) for t in range(store.lengths[clip]))
    return bool(store.crop_scale) and has_masks and not store.finding(clip).get("photographs")


def is_filmed(files: Sequence[Path], model: Model) -> bool:
    """Return whether the files of a clip are a video, or its frames from which a model needs crops.

    For a model of whole images, a folder of frames may hold crops already.
    """
    if is_video(files[0]):
        return True
    if not model.takes_crops or len(files) < NUM_COMPARED_FRAMES:
        return False
    cuts = sample_cuts(lambda t: read_frame(files[t]), range(NUM_COMPARED_FRAMES))
    return not are_photographs(*cuts)


def build_student_config(
    model: Model,
    ref: str | Path,
    data: Path,
    out: Path,
    options: Mapping[str, Any],
    teacher_dir: str,
) -> dict[str, Any]:
    """Return the config of the student, whose data `prepare_data` has yet to write.

    A teacher that is a student gives it its network, and the weights in ``out / teacher_dir``.
    """
    keypoints = model.keypoints
    root = data if is_prepared(data) else out.absolute() / CROPS_DIR
    node, outer = describe_as_part(ref, model.package, "teacher")
    defaults: dict[str, Any] = {
        "num_landmarks": keypoints["count"],
        "rotation": ANY_ROTATION_DEG if model.tta_rotations > 1 else None,
        "data.train.edges": keypoints["edges"],
        "data.train.frame_dataset.root": str(root),
        "data.train.frame_dataset.annotations": str(out.absolute() / POINTS_FILE),
    }
    if is_student(model):
        assert model.preprocess is not None
        defaults |= {"model": node, "image_size": model.preprocess.image_size}
        defaults["train.init"] = dict.fromkeys(TRAINED_PARTS, teacher_dir)
    cfg = load_config(CONFIG, {**defaults, **options}) | outer
    if keypoints["semantics"] == "annotated":
        cfg |= {"keypoint_names": keypoints["names"], "flip_pairs": keypoints["flip_pairs"]}
    return load_config(cfg)


def prepare_data(model: Model, data: Path, out: Path, subject: str | None) -> None:
    """Find the subject of the recordings, and write the teacher's points; both resume.

    Raises:
        ConfigError: the data have no subject on which the teacher finds its points.
    """
    if (out / POINTS_FILE).is_file():  # it is written last, and holds also if the data have moved
        return
    if not is_prepared(data):
        assert model.preprocess is not None
        finder = model.preprocess.choose_finder(None, subject)
        is_default = finder and finder["type"] in (TRACKED_FINDER, STUDENT_FINDER)
        subject = _choose_subject(model, data, subject)
        data = prepare(
            data, out / CROPS_DIR, subject=subject, finder=None if is_default else finder
        ).folder
    write_teacher_points(model, FrameStore(data), out / POINTS_FILE)


def _choose_subject(model: Model, data: Path, subject: str | None) -> str | None:
    """Return what the finder is told: the user's word, or else what the teacher knows."""
    assert model.preprocess is not None
    if subject is None and is_student(model) and data.is_file():
        subject = _locate_subject(model, VideoReader(data))
    if noun_of(model) is PERSON and not model.preprocess.subject:
        return add_learned(subject, ["person"], "")
    return model.preprocess.choose_subject(subject)


def _locate_subject(model: Model, video: VideoReader) -> str | None:
    """Return the box of a student's surest sighting in a few frames; None if none is sure."""
    length = len(video)
    numbers = sorted({length * i // NUM_SOUGHT_FRAMES for i in range(NUM_SOUGHT_FRAMES)})
    with eval_mode(model):
        sightings = map(make_observer(model).search, video.pick(numbers))
        sure = [(found, t) for found, t in zip(sightings, numbers) if found and found.is_sure]
    if not sure:
        return None
    found, number = max(sure, key=lambda pair: pair[0].presence)
    return f"{','.join(f'{value:.0f}' for value in found.box)}@{number}"
