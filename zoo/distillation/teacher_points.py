"""Let any model find its points in some frames of a prepared set, cut as that model expects."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, islice
from pathlib import Path

import cv2
import numpy as np

from components.data.formats.csv_tables import write_csv
from components.data.formats.labels import make_labels
from components.data.media.frame import Frame
from components.data.media.resize import Crop, fit_affine, fit_image, to_normalized, to_pixels
from components.data.pseudo_labels import select_labels
from components.data.store.reader import FrameStore
from components.data.store.student_examples import iter_originals, select_sure
from components.data.tracking.motion.keyframe_choice import FrameId, select_spans
from components.data.tracking.motion.windows import box_centers, mask_box, window_around
from components.data.tracking.students.following import Observer
from registry.errors import ConfigError
from registry.findings import Finding
from registry.image_size import as_pair
from registry.runtime.modules import eval_mode
from registry.runtime.progress import track_progress, write_line
from registry.type_aliases import Array
from zoo.inference.chain.estimates import Estimates
from zoo.inference.chain.zoom import NUM_ZOOM_FRAMES
from zoo.inference.predictor import Predictor
from zoo.inference.student import is_student, make_observer
from zoo.models.model import Model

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
            window = _rescale(window, scale / store.crop_scale)
            crop, affine = fit_image(frame, size, crop=window, border=cv2.BORDER_REPLICATE)
            yield place, Frame(crop), affine
        else:  # the model has learned from whole frames
            yield place, Frame(frame), fit_affine(frame.shape[1::-1])


def _rescale(window: Crop, factor: float) -> Crop:
    side = factor * window[2]
    return window_around(box_centers(window).tolist(), (side, side))


def _iter_points(
    model: Model, store: FrameStore, views: Iterator[View]
) -> Iterator[tuple[FrameId, Array, bool]]:
    """Yield x and y in pixels of the recording, and the score, (K, 3), where there are any.

    The flag is false if the teacher is a student, and does not see its own subject there.
    """
    observer = make_observer(model) if is_student(model) else None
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
