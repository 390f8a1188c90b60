"""Make a student, which finds its subject by itself, from any model."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, islice
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from components.data.formats.csv_tables import write_csv
from components.data.formats.labels import make_labels
from components.data.media.files import is_video
from components.data.media.frame import Frame
from components.data.media.images import read_frame
from components.data.media.resize import fit_affine, fit_image, to_normalized, to_pixels
from components.data.media.video import VideoReader
from components.data.motion.cuts import are_photographs, sample_cuts
from components.data.motion.keyframe_choice import FrameId, select_spans
from components.data.motion.windows import box_centers, detection_window, mask_box, window_around
from components.data.pseudo_labels import select_labels
from components.data.store.reader import FrameStore, is_prepared
from registry.config.loader import load_config
from registry.config.own_data import ANY_ROTATION_DEG
from registry.errors import ConfigError
from registry.findings import Finding
from registry.image_size import as_pair
from registry.instances import MIN_SUBJECT_SCORE
from registry.runtime.modules import eval_mode
from registry.runtime.progress import track_progress, write_line
from registry.subject_selection import add_learned
from registry.subjects import STUDENT_FINDER, TRACKED_FINDER
from registry.type_aliases import Array
from zoo.models.architecture import describe_as_part
from zoo.models.model import Model
from zoo.tracking.finders.students.following import Observer
from zoo.tracking.finders.students.rounds import TRAINED_PARTS
from zoo.tracking.finders.students.stored_examples import iter_originals, select_sure
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.mask_following import make_observer
from zoo.tracking.inference.chain.zoom import NUM_ZOOM_FRAMES
from zoo.tracking.inference.people import PERSON, noun_of
from zoo.tracking.inference.predictor import Predictor
from zoo.tracking.training.prepare import prepare

CONFIG = "distilled_student"
CROPS_DIR = "crops"  # in the run's folder; the prepared set of data that are none
POINTS_FILE = "teacher.csv"  # in the same
TEACHER_DIR = "teacher"  # in the same; holds the teacher's weights for train.init
NUM_COMPARED_FRAMES = 5  # which tell the frames of a video from photographs
NUM_SOUGHT_FRAMES = 8  # in which a student looks for its subject in a further recording
MAX_FRAMES = 240  # that the teacher sees, however long the recordings are
DETECTOR_VIEW_SCALE = 2.0  # side of what a detector sees, in lengths of the subject
DETECTOR_VIEW_SIZE = 384  # pixels
MIN_SHARE_ON_SUBJECT = 0.5  # of an instance's points, within the box of the finder's mask
BOX_MARGIN = 0.1  # in lengths of the subject
MIN_RELATIVE_SCORE = 0.5  # of the median; a point with less is not taught
MIN_LABELLED_SHARE = 0.1  # of the frames
UNKNOWN_SUBJECT = (
    "the teacher recognizes the subject in only {count} of {total} frames, so its points may lie "
    "on the wrong parts, and the student will learn them there. For another subject, distil from "
    "the teacher's own teacher, or train on the recordings of both."
)

View = tuple[FrameId, Frame, Array]  # and the affine (2, 3) from the recording to that image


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
    model: Model, ref: str | Path, data: Path, out: Path, options: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the config of the student, whose data `prepare_data` has yet to write.

    A teacher that is a student gives it its network, and the weights in `TEACHER_DIR`.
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
    if model.follows_mask and all(hasattr(model, part) for part in TRAINED_PARTS):
        assert model.preprocess is not None
        defaults |= {"model": node, "image_size": model.preprocess.image_size}
        defaults["train.init"] = dict.fromkeys(TRAINED_PARTS, TEACHER_DIR)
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
    if subject is None and model.needs_own_crops and data.is_file():
        return _locate_largest(model, VideoReader(data))
    if subject is None and model.follows_mask and data.is_file():
        subject = _locate_subject(model, VideoReader(data))
    if noun_of(model) is PERSON and not model.preprocess.subject:
        return add_learned(subject, ["person"], "")
    return model.preprocess.choose_subject(subject)


def _choose_sought_frames(length: int) -> list[int]:
    return sorted({length * i // NUM_SOUGHT_FRAMES for i in range(NUM_SOUGHT_FRAMES)})


def _locate_largest(model: Model, video: VideoReader) -> str | None:
    """Return the box of the largest detection in the first of a few frames that has any."""
    numbers = _choose_sought_frames(len(video))
    for number, frame in zip(numbers, video.pick(numbers)):
        [found] = model.instance_detector.find_instances([frame], MIN_SUBJECT_SCORE, 1.0)
        if len(found):
            largest = found.sides.argmax()
            box = detection_window(found.centers[largest].tolist(), float(found.sides[largest]))
            corner = np.maximum(box[:2], 0)
            sides = np.minimum(np.add(box[:2], box[2:]), frame.shape[1::-1]) - corner
            return f"{','.join(map(str, (*corner, *sides)))}@{number}"
    return None


def _locate_subject(model: Model, video: VideoReader) -> str | None:
    """Return the box of a student's surest detection in a few frames; None if none is sure."""
    numbers = _choose_sought_frames(len(video))
    with eval_mode(model):
        detections = map(make_observer(model).search, video.pick(numbers))
        sure = [(found, t) for found, t in zip(detections, numbers) if found and found.is_sure]
    if not sure:
        return None
    found, number = max(sure, key=lambda pair: pair[0].presence)
    return f"{','.join(f'{value:.0f}' for value in found.box)}@{number}"


def write_teacher_points(model: Model, store: FrameStore, file: Path) -> None:
    """Write a table of a model's confident points on the set's subject, in evenly spaced frames.

    Raises:
        ConfigError: the set has no masks, or the model rarely finds its points on their subject.
    """
    places = select_sure(store, select_spans(store.lengths.tolist(), MAX_FRAMES, 1, 1))
    if not places:
        raise ConfigError(
            f"'{store.root}' has no masks of a subject. Point at it with --subject X,Y, and give "
            "another --out."
        )
    views = track_progress(_iter_views(model, store, places), len(places), "asking the teacher")
    with eval_mode(model):
        rows = list(_iter_points(model, store, views))
    found = {place: points for place, points, is_known in rows if is_known}
    if len(found) < MIN_LABELLED_SHARE * len(rows):
        write_line(Finding("unknown_subject", UNKNOWN_SUBJECT, count=len(found), total=len(rows)))
        found = {place: points for place, points, _ in rows}
    if len(found) < max(MIN_LABELLED_SHARE * len(places), 1):
        raise ConfigError(
            f"the teacher finds its points on the subject in only {len(found)} of {len(places)} "
            f"frames. Check the outlines in '{store.root / 'sheets'}', and choose the subject with "
            "--subject and another --out."
        )
    write_line(f"the teacher has found its points in {len(found)} of {len(places)} frames")
    points = np.stack(list(found.values()))
    scores = points[..., 2]
    usual = np.nanmedian(scores) if np.isfinite(scores).any() else 0
    xy = select_labels(points[None], min_score=MIN_RELATIVE_SCORE * usual)
    names = [f"{store.name(clip)}/{store.frame_name(clip, t)}" for clip, t in found]
    write_csv(file, make_labels(model.keypoints["names"], names, xy))


def _iter_views(model: Model, store: FrameStore, places: Sequence[FrameId]) -> Iterator[View]:
    """Yield what the model is to see of each frame; the stored crop if the recording is gone."""
    assert model.preprocess is not None
    assert store.crop_scale is not None
    preprocess = model.preprocess
    scale = model.ood_detector and model.ood_detector.room
    size = preprocess.crop_size or max(as_pair(preprocess.image_size))
    if model.instance_detector is not None:
        scale, size = DETECTOR_VIEW_SCALE, DETECTOR_VIEW_SIZE
    for place, frame, _ in iter_originals(store, places):
        window = store.window(*place)
        if frame is None:
            yield place, Frame(store.image(*place)), fit_affine((0, 0), crop=window)
        elif scale:
            side = scale / store.crop_scale * window[2]
            window = window_around(box_centers(window).tolist(), (side, side))
            crop, affine = fit_image(frame, size, crop=window, border=cv2.BORDER_REPLICATE)
            yield place, Frame(crop), affine
        else:  # the model has learned from whole frames
            yield place, Frame(frame), fit_affine(frame.shape[1::-1])


def _iter_points(
    model: Model, store: FrameStore, views: Iterator[View]
) -> Iterator[tuple[FrameId, Array, bool]]:
    """Yield x and y in pixels of the recording, and the score, (K, 3), where there are any.

    The flag is false if the teacher is a student, and does not see its own subject there.
    """
    observer = make_observer(model) if model.follows_mask else None
    first = list(islice(views, NUM_ZOOM_FRAMES))
    stages = Predictor(model).make_chain(sample=lambda _: [frame for _, frame, _ in first])
    for place, frame, affine in chain(first, views):
        [estimates] = stages.step([frame]).estimates
        points = _to_recording(estimates, frame, affine)
        shares = _share_on_subject(points, store, place)
        # Without a detector, the model has seen only this subject, wherever its landmarks lie.
        if len(points) and (
            model.instance_detector is None or shares.max() >= MIN_SHARE_ON_SUBJECT
        ):
            yield place, points[shares.argmax()], _is_known(observer, frame.image)


def _is_known(observer: Observer | None, crop: Array) -> bool:
    if observer is None:
        return True
    found = observer.look(crop, (0, 0, crop.shape[1], crop.shape[0]))
    return found is not None and found.is_present


def _to_recording(estimates: Estimates, frame: Frame, affine: Array) -> Array:
    """Return the instances (M, K, 3) of a view in pixels of its recording."""
    points: Array = estimates.peaks[:, :, 0].copy()
    normalized = to_normalized(points[..., :2], fit_affine(frame.image.shape[1::-1]))
    points[..., :2] = to_pixels(normalized, affine)
    return points


def _share_on_subject(points: Array, store: FrameStore, place: FrameId) -> Array:
    """Return the share (M,) of each instance's points that lie in the box of the stored mask."""
    mask = store.subject_mask(*place, size=store.about["image_size"])
    assert mask is not None
    box = np.array(mask_box(mask >= 0.5, store.window(*place)))
    reach = box[2:] / 2 + BOX_MARGIN * box[2:].max()
    is_inside = (np.abs(points[..., :2] - box_centers(box)) <= reach).all(axis=-1)
    return np.asarray(is_inside.mean(axis=1))
