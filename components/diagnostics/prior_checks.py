"""Notice, without labels, that the poses of a prior do not suit the frames or the model."""

import re
from collections.abc import Iterator, Sequence
from typing import Any

import cv2
import numpy as np

from components.data.motion.camera import MAX_STATIC_SHIFT, camera_motion
from components.data.motion.foreground import MIN_CONTRAST, downscale
from components.data.poses.placement import Placement
from components.diagnostics.clip_checks import MAX_STRETCH_RATIO
from components.diagnostics.data_summary import READ_ERRORS
from components.ops.pixel_coordinates import from_pixel
from components.training.fit_encoder import is_frames
from registry.data.loader import LazyDatasets, evenly_spaced
from registry.findings import Finding
from registry.framing import unwrap_dataset
from registry.roles import BOTTLENECKS, DATASETS
from registry.type_aliases import Array

MIN_POSES = 10  # fewer tell nothing of where poses usually are
MAX_OUTSIDE_SHARE = 0.1  # of the keypoints
MAX_CORNER_REACH = 0.1  # normalized; poses that end before it in x and y lie in the top left corner
MAX_UPRIGHT_SHARE = 0.1  # of people's poses, if their axes are wrong
MAX_SCATTER = 0.8  # in radii of the mean pose; signers have 0.4, and cows in a yard 1.1
NUM_CLIPS, NUM_FRAMES, MAP_SIZE = 12, 5, 32  # on which the subjects are looked for
MIN_MOVING_SHARE, MAX_MOVING_SHARE = 0.005, 0.6  # of a clip's pixels, if a subject is what moves
MARGIN = 0.15  # normalized, by which a subject may reach beyond the box of all poses
MIN_COVERED_SHARE = 0.7  # of the subjects, by that box
MAX_SHIFT = 0.3  # normalized, of both ends of the poses from those of the subjects
END_SHARES = (0.1, 0.9)  # the quantiles that count as these ends
MIN_SUBJECT_LENGTH = 0.5  # of the region of all subjects, in lengths of a typical pose
MAX_TIGHT_SHARE = 0.25  # of the crops, that are smaller than a typical pose of the same camera
SIZE_ADVICE = "Check data.prior.size, the width and height of their images, and data.prior.units."
PLACE_ADVICE = (
    f"{SIZE_ADVICE} If both are right, crop the clips with `keypoint-zoo prepare video`, or train "
    "unpaired_frames."
)


def check_prior(pipeline: Any, datasets: LazyDatasets) -> Iterator[Finding]:
    """Yield the warnings on where the poses of a ``datasets/poses`` lie."""
    prior: Any = datasets("prior")
    frames = unwrap_dataset(datasets("train"))
    if type(prior) is not DATASETS.get("datasets/poses"):
        return
    placement = prior.get_placement()
    poses = placement.poses
    if len(poses) < MIN_POSES:
        return
    problems = [_check_axes(poses, prior.keypoint_names)]
    if placement.keeps_places:
        subjects = locate_subjects(frames) if placement.frames and is_frames(frames) else None
        problems.append(_check_place(poses, subjects, prior.keypoint_names))
        problems.append(_check_proportions(placement))
        problems.append(_check_crops(placement))
    near_prior: Any = BOTTLENECKS.get("bottlenecks/near_prior")
    matches_poses = any(getattr(part, "matches_poses", False) for part in pipeline.modules())
    if not matches_poses and any(isinstance(part, near_prior) for part in pipeline.modules()):
        problems.append(_check_scatter(poses))
    yield from filter(None, problems)


def _check_axes(poses: Array, names: Sequence[str]) -> Finding | None:
    head, trunk, wrists, animal_parts = (
        [k for k, name in enumerate(names) if re.search(pattern, name, re.I)]
        for pattern in ("nose|head", "shoulder|hip", "wrist", "tail|paw|hoof|snout")
    )
    if animal_parts or not (head and trunk and wrists):  # only people are known to be upright
        return None
    right, down = (poses[:, head].mean(axis=1) - poses[:, trunk].mean(axis=1)).T
    if np.mean(down > np.abs(right)) > 1 - MAX_UPRIGHT_SHARE:
        message = "the poses are upside down. If their y grows upwards, set data.prior.y_up=True."
        return Finding("prior_upside_down", message)
    if np.mean(-right > np.abs(down)) > 1 - MAX_UPRIGHT_SHARE:
        message = (
            "the poses lie on their side. Unless your subjects do, x and y are exchanged in them."
        )
        return Finding("prior_sideways", message)
    return None


def _check_place(poses: Array, subjects: Array | None, names: Sequence[str]) -> Finding | None:
    is_outside = (np.abs(poses) > 1).any(axis=-1)
    if is_outside.mean() > MAX_OUTSIDE_SHARE:
        message = (
            "{share:.0%} of the poses' keypoints lie outside the image, most often {name}. "
            + SIZE_ADVICE
            + " Leave out keypoints that your frames do not show with data.prior.select."
        )
        name = names[int(is_outside.sum(axis=0).argmax())]
        return Finding("prior_outside", message, share=is_outside.mean(), name=name)
    if subjects is not None and measure_cover(poses, subjects) >= MIN_COVERED_SHARE:
        return _check_shift(poses, subjects) or _check_length(poses, subjects)
    if (_box_around(poses)[1] < MAX_CORNER_REACH).all():
        message = (
            "all poses lie in the top left corner, as if they were not in pixels. " + SIZE_ADVICE
        )
        return Finding("prior_in_corner", message)
    if subjects is None:
        return None
    message = (
        "the poses lie beside the subjects, or are smaller: their place holds only {share:.0%} of "
        "what moves in data.train. " + PLACE_ADVICE
    )
    return Finding("prior_beside_subjects", message, share=measure_cover(poses, subjects))


def _check_shift(poses: Array, subjects: Array) -> Finding | None:
    """Compare both ends, since what moves may be only a part of a pose, or the other way round."""
    for axis, directions in enumerate((("to the left of", "to the right of"), ("above", "below"))):
        cells = np.searchsorted(subjects.sum(axis=axis).cumsum(), END_SHARES)
        shifts = np.quantile(poses[..., axis], END_SHARES) - from_pixel(cells, MAP_SIZE)
        if shifts.min() > MAX_SHIFT or shifts.max() < -MAX_SHIFT:
            message = (
                "the poses lie beside the subjects, {shift:.0%} of the image {direction} what "
                "moves in data.train. " + PLACE_ADVICE
            )
            return Finding(
                "prior_shifted",
                message,
                shift=abs(shifts.mean()) / 2,
                direction=directions[int(shifts[0] > 0)],
            )
    return None


def _check_length(poses: Array, subjects: Array) -> Finding | None:
    shares = np.stack((subjects.sum(axis=0), subjects.sum(axis=1))).cumsum(axis=1)
    num_cells = 1 + ((shares > 0.02) & (shares < 0.98)).sum(axis=1).max()
    ratio = 2 * num_cells / MAP_SIZE / _typical_length(poses)
    if ratio >= MIN_SUBJECT_LENGTH:
        return None
    message = (
        "the poses are {ratio:.1f} times as large as all that moves in data.train. If "
        "training.png shows smaller subjects than poses, crop the clips with data.train.crop or "
        "`keypoint-zoo prepare video`."
    )
    return Finding("prior_too_large", message, ratio=1 / ratio)


def _typical_length(poses: Array) -> float:
    return max(float(np.median(np.ptp(poses, axis=1).max(axis=1))), np.finfo(float).eps.item())


def _check_crops(placement: Placement) -> Finding | None:
    frames = placement.frames
    if frames is None or frames.windows is None or (placement.sizes != frames.size).any():
        return None
    sides = frames.windows[:, 2] * frames.size[0]
    share = np.mean(sides < _typical_length(placement.pixels))
    if share <= MAX_TIGHT_SHARE:
        return None
    message = (
        "{share:.0%} of the crops of data.train are smaller than a typical pose. If training.png "
        "shows only a part of the subject, train on the recordings themselves."
    )
    return Finding("tight_crops", message, share=share)


def _check_proportions(placement: Placement) -> Finding | None:
    ratio = placement.stretch
    if max(ratio, 1 / ratio) <= MAX_STRETCH_RATIO:
        return None
    message = (
        "the poses' images have another shape than the clips, so stretching makes the poses "
        "{ratio:.1f} times as broad as the subjects. Check that data.prior.size is their width "
        "and height, and keep the proportions with data.train.fit=crop or pad."
    )
    return Finding("prior_stretched", message, ratio=ratio)


def _check_scatter(poses: Array) -> Finding | None:
    scatter = measure_scatter(poses)
    if scatter <= MAX_SCATTER:
        return None
    message = (
        "this model seeks each keypoint near its usual place, but the poses have none: they "
        "scatter by {scatter:.1f} times the radius of their mean, as if the subjects stood "
        "anywhere or faced both ways. It is likely to end at the mean pose. Train "
        "keypointgan_photos instead, with the same data and poses."
    )
    return Finding("prior_scattered", message, scatter=scatter)


def measure_scatter(poses: Array) -> float:
    """Return the RMS distance of poses (N, K, 2) from their mean, in RMS radii of that mean."""
    variance = poses.var(axis=0).sum(axis=-1).mean()
    squared_radius = poses.mean(axis=0).var(axis=0).sum()
    return float(np.sqrt(variance / np.maximum(squared_radius, np.finfo(np.float32).eps)))


def _box_around(poses: Array) -> Array:
    """Return the corners (2, 2) of the box that holds all but the outermost poses."""
    low = np.percentile(poses.min(axis=1), 5, axis=0)
    high = np.percentile(poses.max(axis=1), 95, axis=0)
    return np.stack((low, high))


def measure_cover(poses: Array, subjects: Array) -> float:
    """Return the share of a map of `locate_subjects` that is near poses (N, K, 2) in [-1, 1]."""
    low, high = _box_around(poses)
    centres = from_pixel(np.arange(MAP_SIZE), MAP_SIZE)[:, None]
    columns, rows = ((low - MARGIN <= centres) & (centres <= high + MARGIN)).T
    return float(subjects[np.ix_(rows, columns)].sum())


def locate_subjects(frames: Any) -> Array | None:
    """Return where the subjects are, as a square map that sums to 1; None if that is unknown.

    It is the mean of a finder's masks, or else of what moves before a static camera.
    """
    clips = [indices for _, indices in frames.clip_ranges() if indices]
    maps = []
    for clip in (clips[i] for i in evenly_spaced(len(clips), NUM_CLIPS)):
        indices = [clip[t] for t in evenly_spaced(len(clip), NUM_FRAMES)]
        masks = [mask for mask in map(frames.subject_mask, indices) if mask is not None]
        found = np.mean(masks, axis=0) if masks else _find_motion(frames, indices)
        if found is not None and found.any():
            small = cv2.resize(found, (MAP_SIZE, MAP_SIZE), interpolation=cv2.INTER_AREA)
            maps.append(small / small.sum())
    return np.asarray(np.mean(maps, axis=0)) if maps else None


def _find_motion(frames: Any, indices: Sequence[int]) -> Array | None:
    try:
        images = np.stack([downscale(frames.image(index)) for index in indices])
    except READ_ERRORS:
        return None
    moves = np.ptp(images, axis=0).max(axis=-1) > 2 * MIN_CONTRAST
    if not MIN_MOVING_SHARE < moves.mean() < MAX_MOVING_SHARE:
        return None
    return None if camera_motion(images) > MAX_STATIC_SHIFT else np.asarray(moves, np.float32)
