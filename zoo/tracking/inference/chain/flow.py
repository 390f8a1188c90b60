"""Carry the poses of two keyframes through the frames between them, with optical flow.

Each point is tracked forward from the first keyframe, and backward from the second. The flow is
trusted only if most points, and all sure joints of a person, arrive where the other
keyframe has them.
"""

from collections.abc import Sequence
from itertools import pairwise

import cv2
import numpy as np

from components.data.media.frame import Frame
from components.data.media.resize import fit_image, resize_by_halving, to_normalized, to_pixels
from components.data.motion.point_tracking import track_points
from components.ops.confidence import MIN_SCORE
from registry.assignment import match
from registry.instances import Detections
from registry.thresholds import PredictThresholds
from registry.type_aliases import Array
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.left_right import SAME_PLACE, Pairs, choose_sides

# In sides of a crop: the room around both poses in a view, and the largest that keeps its scale.
MARGIN, MAX_VIEW = 0.25, 4
SURE_SCORE = 0.75  # a point with this score in both keyframes must arrive
# Factors of ``max_flow_error`` for a person's joints, and for the sure ones. Near a keyframe a miss
# costs little, and the networks' own errors would call for most frames.
SHORT_SPAN = 4  # frames
SHORT_TOLERANCES, LONG_TOLERANCES = (1.5, 3.0), (1.0, 1.5)
MAX_BLENDED_ERROR = 3.0  # the same factor; the mean of nearer tracks is better than either
CLEARLY_NEARER = 0.5  # a pair is also exchanged if that leaves at most this share of its errors
SCORE_EXPONENT = 3  # how strongly a carried point follows the surer of its two keyframes


def carry_poses(
    frames: Sequence[Frame],
    first: Estimates,
    last: Estimates,
    thresholds: PredictThresholds,
    pairs: Pairs = (),
) -> list[Estimates] | None:
    """Return the instances of the frames between two keyframes; None if the flow cannot tell.

    Args:
        frames: from one keyframe to the next, with both. They have one size, and an affine only if
            each is the model's input as a whole.
        first, last: the instances of the two keyframes.
        thresholds: those of the model.
        pairs: a person's left and right keypoints, which the keyframes may name differently.
    """
    if (count := len(first.scores)) != len(last.scores):
        return None
    if not count:
        return [first] * (len(frames) - 2)
    partners = np.zeros(1, int)
    if count > 1:
        moves = np.median(np.linalg.norm(first.xy[:, None] - last.xy, axis=-1), axis=-1)
        partners = match(np.nan_to_num(moves / first.sides[:, None], nan=np.inf), 1.0)[1]
    if len(partners) < count:
        return None
    peaks = np.full((len(frames), *first.peaks.shape), np.nan, np.float32)
    for row, partner in enumerate(partners):
        side = float(max(first.sides[row], last.sides[partner]))
        both = first.peaks[row], last.peaks[partner]
        ends = np.stack([_separate_pairs(each, side, pairs) for each in both])
        if (points := _carry(frames, ends, side, thresholds, pairs)) is None:
            return None
        peaks[:, row, :, 0] = points
    scores = np.linspace(first.scores, last.scores[partners], len(frames), dtype=np.float32)
    sides = np.linspace(first.sides, last.sides[partners], len(frames), dtype=np.float32)
    orders = enumerate(np.argsort(-scores, kind="stable")[1:-1], 1)
    return [Estimates.of_frame(scores[t, i], sides[t, i], peaks[t, i]) for t, i in orders]


def near_poses(detections: Detections, ends: Sequence[Estimates] | None) -> Detections:
    """Return the best detection of a frame, and the nearest to each instance of its keyframes.

    ``ends`` are the instances of those two frames; with None, all detections are returned.
    """
    if ends is None or not len(detections):
        return detections
    rows = [0]
    for found in ends:
        middles = (found.xy.min(axis=1) + found.xy.max(axis=1)) / 2
        distances = np.linalg.norm(middles[:, None] - detections.centers, axis=-1)
        rows += match(np.nan_to_num(distances / found.sides[:, None], nan=np.inf), 1.0)[1].tolist()
    return detections[np.unique(rows)]


def _separate_pairs(peaks: Array, side: float, pairs: Pairs) -> Array:
    """Return the points (K, 3) among peaks (K, P, 3) that put a pair on two limbs, if any do.

    Two points on one limb would glide across the body to their places in the other keyframe.
    """
    points: Array = peaks[:, 0].copy()
    if pairs and np.isfinite(points[:, :2]).all():
        rows = np.array(pairs)
        gaps = np.linalg.norm(points[rows[:, 0], :2] - points[rows[:, 1], :2], axis=1)
        is_joined = gaps < SAME_PLACE * side
        if 0 < is_joined.mean() <= 0.5:  # more of them lie behind each other in a side view
            points[rows[is_joined], :2] = choose_sides(peaks[None], side, pairs)[0][
                is_joined, :, :2
            ]
    return points


def _carry(
    frames: Sequence[Frame], ends: Array, side: float, thresholds: PredictThresholds, pairs: Pairs
) -> Array | None:
    """Return the points (T, K, 3) of an instance from those (2, K, 3) of its keyframes, or None."""
    if not np.isfinite(ends[..., :2]).all():
        return None
    images, affines, crop_side = _cut_views(frames, ends[..., :2], side, thresholds.flow_side)
    images = [each if each.ndim == 2 else cv2.cvtColor(each, cv2.COLOR_RGB2GRAY) for each in images]
    start, end = (to_normalized(ends[i, :, :2], affines[i]) for i in (0, -1))
    forward, backward = _track(images, start), _track(images[::-1], end)[::-1]
    max_error = thresholds.max_flow_error * crop_side
    order = _match_sides(forward, backward, pairs, max_error)
    ends = np.stack((ends[0], ends[1, order]))
    end = end[order]
    backward = backward[:, order]
    errors = _arrival_errors(forward, backward)
    is_short = len(frames) - 1 <= SHORT_SPAN
    tolerance, sure_tolerance = SHORT_TOLERANCES if pairs and is_short else LONG_TOLERANCES
    arrives = errors <= tolerance * max_error  # false for a lost point
    # A hidden point has no place to arrive at, so each counts by its score.
    weights = np.nan_to_num(ends[..., 2].min(axis=0), nan=1.0)
    if weights[~arrives].sum() > thresholds.max_flow_misses * weights.sum():
        return None
    is_sure = ends[..., 2].min(axis=0) >= SURE_SCORE
    if pairs and not (errors[is_sure] <= sure_tolerance * max_error).all():
        return None
    share = np.linspace(0, 1, len(frames))[:, None, None]
    line = start + share * (end - start)
    forward, backward = (np.where(np.isnan(track), line, track) for track in (forward, backward))
    mix = share
    if pairs:  # people, whose joints are often hidden in one of the two keyframes
        trust = np.nan_to_num(ends[..., 2:], nan=1.0).clip(MIN_SCORE).astype(float)
        trust **= SCORE_EXPONENT
        mix = share * trust[1] / ((1 - share) * trust[0] + share * trust[1])
        # Tracks that end apart follow two limbs, and between these lies the background.
        are_apart = errors > MAX_BLENDED_ERROR * max_error
        mix = np.where(are_apart[:, None], mix.round(), mix)
        # Both tracks of a fast wrist slide up its sleeve, so their mean would too.
        forward += is_sure[:, None] * share * (end - forward[-1])
        backward += is_sure[:, None] * (1 - share) * (start - backward[0])
    xy = [to_pixels(*pair) for pair in zip(forward + mix * (backward - forward), affines)]
    scores = ends[0, :, 2:] + share * (ends[1, :, 2:] - ends[0, :, 2:])
    points: Array = np.concatenate((xy, scores), axis=-1)
    # Each frame names the sides as its nearer keyframe does, and decoding over time decides.
    middle = len(frames) // 2
    points[middle:] = points[middle:, order]
    return points


def _arrival_errors(forward: Array, backward: Array) -> Array:
    """Return the larger distance (K,) in either keyframe between two tracks (T, K, 2)."""
    return np.asarray(np.linalg.norm((forward - backward)[[0, -1]], axis=-1).max(axis=0))


def _match_sides(forward: Array, backward: Array, pairs: Pairs, max_error: float) -> Array:
    """Return the order (K,) of the backward tracks, with the pairs exchanged that then arrive."""
    order = np.arange(forward.shape[1])
    for pair in map(list, pairs):
        kept = _arrival_errors(forward[:, pair], backward[:, pair])
        exchanged = _arrival_errors(forward[:, pair], backward[:, pair[::-1]])
        arrives = (exchanged <= max_error).all() and not (kept <= max_error).all()
        # Otherwise both would glide across the body, which looks like a turn.
        if arrives or exchanged.max() < CLEARLY_NEARER * kept.min():
            order[pair] = pair[::-1]
    return order


def _cut_views(
    frames: Sequence[Frame], xy: Array, side: float, flow_side: int
) -> tuple[list[Array], list[Array], float]:
    """Return views of points (2, K, 2), their affines, and a crop's side if a view's is 2."""
    if frames[0].affine is not None:
        images = [resize_by_halving(frame.image, flow_side, flow_side) for frame in frames]
        return images, [frame.affine for frame in frames if frame.affine is not None], 2.0
    low, high = xy.min(axis=(0, 1)), xy.max(axis=(0, 1))
    extent = round(max(side, float((high - low).max()) + MARGIN * side, 2))
    left, top = np.rint((low + high - extent) / 2).astype(int).tolist()
    window, size = (left, top, extent, extent), round(flow_side * min(extent / side, MAX_VIEW))
    views = [
        fit_image(frame.image, size, "stretch", window, cv2.BORDER_REPLICATE, bilinear=True)
        for frame in frames
    ]
    return [image for image, _ in views], [affine for _, affine in views], 2 * side / extent


def _track(images: Sequence[Array], points: Array) -> Array:
    """Return the places (T, K, 2) of the first image's points (K, 2); NaN once they are lost."""
    steps = [points]
    for earlier, later in pairwise(images):
        steps.append(track_points(earlier, later, steps[-1]))
    return np.stack(steps)
