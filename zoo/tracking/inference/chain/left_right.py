"""Keep a person's left and right the same through a clip, which single frames often confuse.

Two passes of Viterbi do so. The first exchanges the sides of whole poses. The second gives each
pair of joints two of the peaks of both their heatmaps, and avoids giving both the same one.
"""

from collections.abc import Sequence

import numpy as np

from components.ops.stats.viterbi import viterbi
from registry.type_aliases import Array

Pairs = Sequence[Sequence[int]]  # the indices of each left keypoint and its right partner

# Costs are in nats, and lengths in sides of the person's crop.
USUAL_STEP = 0.03  # of a joint from one frame to the next, relative to the body
POSE_FLIP_COST = 1.0  # for each frame whose sides are exchanged, times its mean score
BACK_VIEW_COST = 0.3  # for each frame; in doubt, a person faces the camera
BACK_VIEW_WIDTH = 0.05  # by which the left joints then lie to the left, on average
JOINT_FLIP_COST = 0.5  # for a joint that takes a peak of its partner
SAME_PLACE = 0.04
SAME_PLACE_COST = 2.0
MIN_SCORE = 1e-4  # keeps the logarithms finite


def choose_sides(peaks: Array, crop_side: float, pairs: Pairs) -> Array:
    """Return the paired keypoints of one person in consecutive frames.

    Args:
        peaks: (T, K, P, 3), as in ``Estimates``; the first peak of each keypoint has a position.
        crop_side: the usual side of the person's crop, in pixels.
        pairs: N pairs of keypoints.

    Returns:
        (T, N, 2, 3): x, y and score of both keypoints of each pair.
    """
    paired = peaks[:, np.asarray(pairs)]  # (T, N, 2, P, 3)
    middles = paired[:, :, :, 0, :2].mean(axis=2)  # these do not depend on the sides
    body_moves = np.median(np.diff(middles, axis=0), axis=1)  # (T - 1, 2)
    is_flipped = _find_flipped_poses(paired[:, :, :, 0], body_moves, crop_side)
    paired[is_flipped] = paired[is_flipped, :, ::-1]
    joints = [_choose_pair(each, body_moves, crop_side) for each in paired.swapaxes(0, 1)]
    return np.stack(joints, axis=1)


def _find_flipped_poses(points: Array, body_moves: Array, crop_side: float) -> Array:
    """Return which poses (T,) of points (T, N, 2, 3) have their sides the wrong way round."""
    scores = np.nan_to_num(points[..., 2], nan=1.0)
    expected = points[:-1, ..., :2] + body_moves[:, None, None]
    found = points[1:, ..., :2]
    kept = _move_cost(found - expected, crop_side).sum(axis=(1, 2))
    changed = _move_cost(found[:, :, ::-1] - expected, crop_side).sum(axis=(1, 2))
    transitions = np.array([[kept, changed], [changed, kept]]).transpose(2, 0, 1)
    costs = np.outer(scores.mean(axis=(1, 2)), (0, POSE_FLIP_COST))
    widths = (points[:, :, 0, 0] - points[:, :, 1, 0]).mean(axis=1) / (BACK_VIEW_WIDTH * crop_side)
    costs += BACK_VIEW_COST * np.outer(widths, (-1, 1)).clip(0, 1)
    return viterbi(costs, transitions).astype(bool)


def _choose_pair(peaks: Array, body_moves: Array, crop_side: float) -> Array:
    """Return the points (T, 2, 3) of a pair, given its peaks (T, 2, P, 3)."""
    num_frames, _, num_peaks, _ = peaks.shape
    candidates = peaks.reshape(num_frames, -1, 3)  # (T, C, 3), those of the first joint first
    xy = np.nan_to_num(candidates[..., :2])
    peak_costs = -np.log(np.nan_to_num(candidates[..., 2], nan=1.0).clip(MIN_SCORE))
    peak_costs[np.isnan(candidates[..., 0])] = np.inf
    # A state is a candidate for the first joint and another for the second.
    first, second = np.nonzero(~np.eye(2 * num_peaks, dtype=bool))
    num_flips = (first >= num_peaks).astype(int) + (second < num_peaks)
    gaps = np.linalg.norm(xy[:, first] - xy[:, second], axis=-1)  # (T, states)
    costs = peak_costs[:, first] + peak_costs[:, second] + JOINT_FLIP_COST * num_flips
    costs += SAME_PLACE_COST * (gaps < SAME_PLACE * crop_side)
    offsets = xy[1:, :, None] - xy[:-1, None] - body_moves[:, None, None]
    moves = _move_cost(offsets, crop_side)  # (T - 1, to, from)
    transitions = (move[first][:, first] + move[second][:, second] for move in moves)
    states = viterbi(costs, transitions)
    chosen = np.column_stack((first[states], second[states]))
    return np.take_along_axis(candidates, chosen[..., None], axis=1)


def _move_cost(offsets: Array, crop_side: float) -> Array:
    """Return the heavy-tailed cost (...) of moves (..., 2) in pixels."""
    squared_steps = np.square(offsets / (USUAL_STEP * crop_side)).sum(axis=-1)
    return np.asarray(np.log1p(squared_steps))
