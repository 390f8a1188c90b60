"""Decode keypoints over time: keep a few peaks of each heatmap, and choose among them by Viterbi.

This undoes short swaps, as when a leg is taken for another leg.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise

import cv2
import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from numpy.typing import ArrayLike

from components.ops.stats.viterbi import viterbi
from registry.thresholds import DEFAULT_THRESHOLDS, PredictThresholds
from registry.type_aliases import Array
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.left_right import Pairs, choose_sides

NUM_PEAKS = 3
MIN_POSE_POINTS = 3  # whose median tells how the whole pose has moved
CHUNK_FRAMES = 1024  # whose moves are in memory at a time
RADIUS = 4  # frames on either side
TIME_SIGMA, MAX_TIME_SIGMA = 0.06, 1.5  # in seconds, and in frames
SPACE_SIGMA = 0.1  # sides of a crop; a point that is much further off has really moved
SLOPE_RIDGE = 1e-3  # keeps the line of a point without neighbours level
MIN_WEIGHT = 1e-6


def find_peaks(
    xy: Array, score: Array, prob: Array, thresholds: PredictThresholds = DEFAULT_THRESHOLDS
) -> Array:
    """Return each keypoint as the model found it, then the next separate modes of its heatmap.

    A mode's score is the keypoint's, times its mass relative to the mass around the keypoint. As
    only one of them can be right, it is at most 1 - score; so by default a keypoint with a score
    above 0.96 has no secondary peak.

    Args:
        xy: (B, K, 2) in [-1, 1].
        score: (B, K), the probability that ``xy`` is right.
        prob: (B, K, h, w), each map summing to 1.
        thresholds: those of the model.

    Returns:
        (B, K, NUM_PEAKS, 3) float32: x, y in [-1, 1] and score; NaN for absent or weak modes.
    """
    peaks = np.full((*score.shape, NUM_PEAKS, 3), np.nan, np.float32)
    peaks[:, :, 0, :2], peaks[:, :, 0, 2] = xy, score
    if (is_open := 1 - score > thresholds.min_peak_ratio * score).any():
        peaks[is_open] = _add_secondary_peaks(peaks[is_open], prob[is_open], thresholds)
    return peaks


def _add_secondary_peaks(peaks: Array, prob: Array, thresholds: PredictThresholds) -> Array:
    """Fill in and return peaks (M, NUM_PEAKS, 3), given the first ones and the maps (M, h, w)."""
    height, width = prob.shape[-2:]
    size = np.array([width, height])
    radius = max(round(thresholds.peak_radius * max(height, width)), 1)
    maps = np.zeros((len(prob), height + 2 * radius, width + 2 * radius), np.float32)
    maps[:, radius:-radius, radius:-radius] = prob
    modes = _local_maxima(maps)
    index, offsets = np.arange(len(maps)), np.arange(-radius, radius + 1, dtype=np.float32)
    map_windows, mode_windows = (
        sliding_window_view(each, (len(offsets),) * 2, (1, 2), writeable=True)
        for each in (maps, modes)
    )

    def take(cell: Array) -> tuple[Array, Array]:
        """Remove the windows around cells (M, 2); return their mass, and centroid in [-1, 1]."""
        cell = np.clip(cell, 0, size - 1).astype(int)
        where = index, cell[:, 1], cell[:, 0]
        patch = map_windows[where]
        map_windows[where] = mode_windows[where] = 0
        columns, rows = np.einsum("myx->mx", patch), np.einsum("myx->my", patch)
        mass = np.maximum(rows.sum(axis=1), 1e-12)
        shift = np.stack((columns @ offsets, rows @ offsets), axis=-1) / mass[:, None]
        return mass, (2 * (cell + shift) + 1) / size - 1

    first_mass, _ = take(np.nan_to_num(peaks[:, 0, :2] + 1) * size / 2)
    first_score = peaks[:, 0, 2]
    for rank in range(1, NUM_PEAKS):
        row, column = np.divmod(modes.reshape(len(maps), -1).argmax(axis=1), maps.shape[2])
        exists = modes[index, row, column] > 0
        mass, centroid = take(np.stack((column, row), axis=-1) - radius)
        scaled = np.minimum(first_score * np.minimum(mass / first_mass, 1), 1 - first_score)
        keep = exists & (scaled > thresholds.min_peak_ratio * first_score)
        peaks[keep, rank] = np.column_stack((centroid, scaled))[keep]
    return peaks


def decode(
    estimates: Estimates,
    individuals: Array,
    num_individuals: int | None,
    is_video: bool,
    thresholds: PredictThresholds,
    pairs: Pairs = (),
    cuts: Sequence[int] = (),
    fused_fps: float | None = None,
) -> Array:
    """Return x, y and score (T, N, K, 3) of each individual; NaN where it is absent.

    Args:
        estimates: the M instances of a clip.
        individuals: (M,), the individual of each instance; -1 leaves it out.
        num_individuals: N; None for as many as occur, and at least 1.
        is_video: whether to choose among the peaks over time; if not, the first are taken.
        thresholds: those of the model.
        pairs: the left and right keypoints that keep their sides through a video.
        cuts: the frames that do not continue the one before.
        fused_fps: the frame rate, if poses with ``pairs`` are also to be averaged over time.
    """
    num_frames, shape, frames = len(estimates.counts), estimates.peaks.shape[1:], estimates.frames
    count = num_individuals or int(individuals.max(initial=0)) + 1
    points = np.empty((num_frames, count, shape[0], 3), np.float32)
    for individual in range(count):
        rows, track_peaks = individuals == individual, estimates.peaks
        if len(rows) != num_frames or not rows.all():  # else a long recording is spared a copy
            track_peaks = np.full((num_frames, *shape), np.nan, np.float32)
            track_peaks[frames[rows]] = estimates.peaks[rows]
        if not is_video or not rows.any():
            points[:, individual] = track_peaks[:, :, 0]
            continue
        crop_side = float(np.median(estimates.sides[rows]))
        for start, stop in pairwise([0, *cuts, num_frames]):
            shot = track_peaks[start:stop]
            decoded = _decode_shot(shot, crop_side, pairs, fused_fps, thresholds)
            points[start:stop, individual] = decoded
    return points


def _decode_shot(
    peaks: Array, crop_side: float, pairs: Pairs, fps: float | None, thresholds: PredictThresholds
) -> Array:
    """Return the points (T, K, 3) of one individual between two cuts, from peaks (T, K, P, 3)."""
    points = choose_in_windows(peaks, thresholds)
    if pairs:
        for run in _iter_runs(np.isfinite(peaks[:, :, 0, :2]).all(axis=(1, 2))):
            points[run[:, None, None], np.array(pairs)] = choose_sides(peaks[run], crop_side, pairs)
            if fps:
                points[run] = fuse_points(points[run], crop_side, fps)
    return points


def _iter_runs(is_shown: ArrayLike) -> Iterator[Array]:
    """Yield the indices of each run of consecutive frames that a mask (T,) selects."""
    shown = np.flatnonzero(is_shown)
    return filter(len, np.split(shown, np.flatnonzero(np.diff(shown) > 1) + 1))


def choose_in_windows(peaks: Array, thresholds: PredictThresholds = DEFAULT_THRESHOLDS) -> Array:
    """Apply :func:`choose_peaks` in a sliding window, so that it adapts to the local motion.

    Shapes:
        (T, K, P, 3), NaN without an animal -> (T, K, 3)
    """
    chosen: Array = peaks[:, :, 0].copy()
    for start in range(0, len(peaks), thresholds.decode_frames):
        first = max(start - thresholds.decode_frames_behind, 0)
        stop = start + thresholds.decode_frames
        if not np.isnan(peaks[start:stop, :, 1:, 2]).all():  # else there is no choice
            last = stop + thresholds.decode_frames_ahead
            window = _choose_between_gaps(peaks[first:last], thresholds)
            chosen[start:stop] = window[start - first : stop - first]
    return chosen


def _choose_between_gaps(peaks: Array, thresholds: PredictThresholds) -> Array:
    """Apply :func:`choose_peaks` to each run of frames that show the animal."""
    chosen: Array = peaks[:, :, 0].copy()
    for run in _iter_runs(np.isfinite(chosen[..., 0]).any(axis=1)):
        chosen[run] = choose_peaks(peaks[run], thresholds)
    return chosen


def choose_peaks(peaks: Array, thresholds: PredictThresholds = DEFAULT_THRESHOLDS) -> Array:
    """Return each keypoint's most probable path through its peaks in consecutive frames.

    A path costs the negative logarithms of its scores, plus a heavy-tailed cost of each move. Moves
    are measured in typical steps of that keypoint, which are estimated from the peaks themselves.

    Shapes:
        (T, K, P, 3), as from :func:`find_peaks` but in pixels -> (T, K, 3)
    """
    if len(peaks) < 2:
        return np.array(peaks[:, :, 0])
    with np.errstate(divide="ignore", invalid="ignore"):
        peak_costs = np.log(peaks[:, :, :1, 2] / peaks[..., 2])
    peak_costs[np.isnan(peak_costs)] = np.inf
    peak_costs[..., 0] = 0
    ranks = viterbi(peak_costs, _iter_move_costs(peaks[..., :2], thresholds))
    return np.take_along_axis(peaks, ranks[..., None, None], axis=2)[:, :, 0]


def _local_maxima(maps: Array) -> Array:
    """Return maps (M, h, w) that have a border of zeros, with all but their local maxima zeroed."""
    stacked = maps.reshape(-1, maps.shape[-1])  # the borders keep them apart
    highest = cv2.dilate(stacked, np.ones((3, 3), np.uint8))  # far faster than max pooling
    np.copyto(highest, 0, where=stacked < highest)
    return highest.reshape(maps.shape)


def _iter_move_costs(xy: Array, thresholds: PredictThresholds) -> Iterator[Array]:
    """Yield the costs (K, to, from) of the T - 1 moves between peaks (T, K, P, 2)."""
    pose_moves = np.zeros((len(xy) - 1, 2), xy.dtype)
    if xy.shape[1] >= MIN_POSE_POINTS:
        pose_moves = _sustained(np.median(np.nan_to_num(np.diff(xy[:, :, 0], axis=0)), axis=1))
    chunks = [slice(t, t + CHUNK_FRAMES) for t in range(0, len(pose_moves), CHUNK_FRAMES)]

    def lengths(chunk: slice) -> Array:
        moves = xy[1:][chunk, :, :, None] - xy[:-1][chunk, :, None]
        relative = moves - pose_moves[chunk, None, None, None]
        # A point may move with the body, or stand still as a foot does.
        shorter: Array = np.minimum(*(np.hypot(m[..., 0], m[..., 1]) for m in (moves, relative)))
        return shorter

    # From the nearest earlier peak: a swap between two peaks is no motion.
    nearest = [np.fmin.reduce(lengths(chunk)[:, :, 0], axis=-1) for chunk in chunks]
    steps = np.nan_to_num(np.concatenate(nearest))
    typical = np.maximum(np.median(steps, axis=0), thresholds.min_step_px)
    # Short moves cost nothing, since otherwise peaks that stand still would be preferred.
    free = thresholds.free_steps * np.maximum(typical, _sustained(steps))
    for chunk in chunks:
        excess = np.maximum(lengths(chunk) / free[chunk, :, None, None], 1)
        yield from np.fmin(thresholds.tail_exponent * np.log(excess), thresholds.max_move_cost)


def _sustained(motion: Array) -> Array:
    """Return the running median of three of (T, N): it drops jumps, and keeps lasting motion."""
    padded = np.pad(motion, ((1, 1), (0, 0)), mode="reflect")
    before, after = padded[:-2], padded[2:]
    return np.clip(motion, np.minimum(before, after), np.maximum(before, after))


def fuse_points(points: Array, crop_side: float, fps: float) -> Array:
    """Move each point onto a line through its neighbours in time, of which sure ones count most.

    A steady motion stays as it is, also at its ends, and so does a leap. Scores are kept.

    Shapes:
        (T, K, 3) with x and y in pixels and a score, in consecutive frames -> (T, K, 3)
    """
    xy, sigma = points[..., :2], min(TIME_SIGMA * fps, MAX_TIME_SIGMA)
    trust = np.nan_to_num(points[..., 2:], nan=1.0) ** 2 + MIN_WEIGHT
    margins = (RADIUS, RADIUS), (0, 0), (0, 0)
    padded_xy = np.pad(xy, margins)
    padded_trust = np.pad(trust, margins)
    # The sums of weighted least squares: of lag ** n, and of offset * lag ** n.
    lags = np.zeros((3, *trust.shape))
    moments = np.zeros((2, *xy.shape))
    for lag in range(-RADIUS, RADIUS + 1):
        rows = slice(RADIUS + lag, RADIUS + lag + len(points))
        offsets = padded_xy[rows] - xy
        distances = np.linalg.norm(offsets, axis=-1, keepdims=True) / (SPACE_SIGMA * crop_side)
        weights = padded_trust[rows] * np.exp(-((lag / sigma) ** 2 + distances**2) / 2)
        lags += np.multiply.outer((1, lag, lag**2), weights)
        moments += np.multiply.outer((1, lag), weights * offsets)
    lags[2] += SLOPE_RIDGE * lags[0]
    fused: Array = points.copy()
    intercepts = (lags[2] * moments[0] - lags[1] * moments[1]) / (lags[0] * lags[2] - lags[1] ** 2)
    fused[..., :2] += intercepts
    return fused
