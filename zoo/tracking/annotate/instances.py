"""Gather a frame's instances: from its repetitions, a backup, a near frame or a detector."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise

import cv2
import numpy as np

from components.data.media.frame import Frame
from components.data.media.resize import cut_window, fit_affine, to_normalized
from components.data.motion.point_tracking import track_or_hold, track_points
from components.data.store.reader import FrameStore
from registry.assignment import match
from registry.type_aliases import Array
from zoo.models.model import Model
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.predictor import Predictor
from zoo.tracking.training.labels.label_table import FrameId, labelled_instances

MAX_SHIFT = 0.5  # of an instance's extent; if its points are farther away, it is another one
MAX_ROUND_TRIP_ERROR = 0.1  # of that extent, for a point that is tracked there and back
_NO_MATCH = 1e6  # a cost above any distance in [-1, 1]


def first_copies(store: FrameStore, frames: Iterable[FrameId]) -> dict[FrameId, FrameId]:
    """Map each frame to itself or, if its clip repeats another one's frames, to the one there."""
    repeated = store.repeated_clips()
    positions = {
        clip: {name: t for t, name in enumerate(store.frame_names(clip))}
        for clip in set(repeated.values())
    }
    copies = {frame: frame for frame in frames}
    for clip, t in copies:
        if clip in repeated and (name := store.frame_name(clip, t)) in positions[repeated[clip]]:
            copies[clip, t] = repeated[clip], positions[repeated[clip]][name]
    return copies


def merged_instances(store: FrameStore) -> dict[FrameId, Array]:
    """Return the instances (N, J, 2) of each labelled frame, with those of its repetitions."""
    labels = labelled_instances(store)
    groups: dict[FrameId, list[Array]] = {}
    for frame, first in first_copies(store, labels).items():
        groups.setdefault(first, []).append(labels[frame])
    return {frame: np.concatenate(group).astype(np.float64) for frame, group in groups.items()}


def restore_point(instances: Array, backup: Array) -> Array:
    """Append a removed keypoint to a frame's instances, each of which gets its own label back.

    Instances are recognized by where their points are, as some may have been added or deleted
    since. One that had no other point is added again; a deleted one is not.

    Shapes: instances (N, J, 2), backup (M, K, 2) -> (N or more, J + 1, 2).

    Args:
        instances: as they are now, each with at least one keypoint.
        backup: as they were: the removed keypoint and, unless K is 1, the others.
    """
    is_alone = backup.shape[1] == 1
    costs = np.full((len(backup), len(instances)), _NO_MATCH)
    for row, saved in enumerate(backup):
        anchors = saved if is_alone else saved[1:]
        if len(anchors := anchors[np.isfinite(anchors[:, 0])]):
            offsets = anchors[:, None] - instances[:, None]  # (N, anchors, J, 2)
            distances = np.nanmin(np.linalg.norm(offsets, axis=-1), axis=2).mean(axis=1)
            extent = np.linalg.norm(np.nanmax(saved, axis=0) - np.nanmin(saved, axis=0))
            costs[row] = np.where(
                is_alone | (distances <= MAX_SHIFT * extent), distances, _NO_MATCH
            )
    rows, columns = match(costs, _NO_MATCH)
    is_gone = np.asarray(np.isnan(backup[:, 1:]).all(axis=(1, 2)))
    is_gone[rows] = False
    restored = np.full((len(instances) + is_gone.sum(), instances.shape[1] + 1, 2), np.nan)
    restored[: len(instances), :-1] = instances
    restored[columns, -1] = backup[rows, 0]
    restored[len(instances) :, -1] = backup[is_gone, 0]
    return restored


def track_instances(images: Sequence[Array], instances: Array, *, drop_lost: bool) -> Array:
    """Return where the instances (N, J, 2) of the first grey image (H, W) are in the last one.

    With ``drop_lost``, those are left out of which most points do not return when they are tracked
    back, as they may have jumped to a neighbour. If that is most of them, the images are not
    consecutive, and none is kept.
    """
    start = held = returned = instances.reshape(-1, 2)
    for before, after in pairwise(images):
        held = track_or_hold(before, after, held)
    if not drop_lost:
        return held.reshape(instances.shape)
    for before, after in pairwise([*images, *images[-2::-1]]):
        returned = track_points(before, after, returned)
    errors = np.linalg.norm(returned - start, axis=-1).reshape(instances.shape[:2])
    extents = np.linalg.norm(np.nanmax(instances, axis=1) - np.nanmin(instances, axis=1), axis=-1)
    tolerances = np.maximum(MAX_ROUND_TRIP_ERROR * extents, 2 / len(images[0]))  # at least a pixel
    num_returned = (errors <= tolerances[:, None]).sum(axis=1)
    is_kept = 2 * num_returned > np.isfinite(instances[..., 0]).sum(axis=1)
    is_kept &= is_kept.mean() >= 0.5
    kept: Array = held.reshape(instances.shape)[is_kept]
    return kept


def read_window(data: FrameStore, frame: FrameId) -> Array | None:
    """Return a frame's window (H, W, 3) in the recording's own pixels; None if that is gone."""
    image, window = data.source_frame(*frame), data.window(*frame)
    if image is None or window == (0, 0, *image.shape[1::-1]):
        return image
    # the set was padded or cropped to squares
    return cut_window(image, window, window[2])


def uses_detector(model: Model | None, data: FrameStore) -> bool:
    """Return whether a model looks for the instances in the frames of a set."""
    return data.has_whole_frames and model is not None and model.instance_detector is not None


def detect_instances(model: Model, data: FrameStore, frame: FrameId) -> tuple[Array, Array]:
    """Return the keypoints (N, J, 2) in [-1, 1] and their scores (N, J) of a frame's instances."""
    [found] = iter_estimates(model, data, [frame])
    return to_normalized(found.xy, fit_affine(data.window(*frame)[2:])), found.keypoint_scores


def iter_estimates(
    model: Model, data: FrameStore, frames: Iterable[FrameId]
) -> Iterator[Estimates]:
    """Yield a model's instances of each frame; a detector sees it at the recording's resolution."""
    detect = uses_detector(model, data)

    def read(frame: FrameId) -> Frame:
        if not detect:
            return Frame(data.image(*frame))
        if (image := read_window(data, frame)) is None:
            image = np.asarray(cv2.resize(data.image(*frame), data.window(*frame)[2:]), np.uint8)
        return Frame(image)

    return Predictor(model).make_chain(detect=detect).iter_estimates(map(read, frames))
