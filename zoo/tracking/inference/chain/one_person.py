"""Keep a person's track on that one person, with bones of one length.

Where somebody passes in front, the network sees only that one, or a mixture of both. A single joint
may also land on another body. Neither shows in the scores, but both do beside the other frames.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from itertools import pairwise

import numpy as np

from registry.type_aliases import Array
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.people.anatomy import HIPS, JOINTS, KNEES, SHOULDERS
from zoo.tracking.people.skeleton import (
    LIMB_PARTS,
    fill_gaps,
    find_bones,
    fit_skeleton,
    measure_sizes,
    select_joints,
)

LIMB_NAMES = {JOINTS[joint] for part in LIMB_PARTS for joint in (part.start, part.end)}
MIN_SCORE = 0.15  # of a joint that is measured
REMEMBERED_POSES = 5
# From one frame to the next, a person's size and colours change by less than this.
SIZE_CHANGE, COLOUR_CHANGE = 0.15, 0.12  # a logarithm; of brightness and chroma in [0, 1]
RETURN_CHANGE = 0.6  # of these changes, within which the person counts as being back
MAX_HIDDEN_SECONDS = 3.0
PASSING_SECONDS = 1.0  # before and after, within which the other person must be seen
MAX_BONE_RATIO = 1.5  # to a bone's true length
MENDED_SCORE = 0.2


def has_skeleton(names: Sequence[str]) -> bool:
    """Return whether keypoints of these names include all joints of a person's arms and legs."""
    return set(names) >= LIMB_NAMES


def drop_intruders(
    estimates: Estimates, individuals: Array, names: Sequence[str], fps: float, cuts: Sequence[int]
) -> Array:
    """Return the individuals (M,), with -1 where somebody else has taken over a track.

    In such a stretch, size or colours differ from those before and after it, and are more like
    those of another person who is near at about that time.
    """
    xy = np.where(estimates.keypoint_scores[..., None] >= MIN_SCORE, estimates.xy, np.nan)
    looks = np.log(measure_sizes(select_joints(xy, names)).clip(1))[:, None] / SIZE_CHANGE
    if estimates.appearance is not None:
        colours = estimates.appearance[:, : 3 * len(names)].reshape(len(xy), len(names), 3)
        pairs = [[names.index(JOINTS[j]) for j in pair] for pair in (SHOULDERS, HIPS, KNEES)]
        looks = np.hstack(
            (looks, colours[:, pairs].mean(axis=2).reshape(len(xy), 9) / COLOUR_CHANGE)
        )
    kept, times = individuals.copy(), estimates.frames / fps
    centers, is_measured = np.median(estimates.xy, axis=1), np.isfinite(looks).all(axis=1)
    shots = np.searchsorted(cuts, estimates.frames, side="right")
    tracks = np.where(individuals >= 0, shots * (individuals.max(initial=0) + 1) + individuals, -1)
    for track in np.unique(tracks[is_measured & (tracks >= 0)]):
        rows = np.flatnonzero(is_measured & (tracks == track))
        for stretch, usual in _iter_odd_stretches(looks[rows], times[rows]):
            own = rows[stretch]
            around = np.searchsorted(
                times, times[own[[0, -1]]] + (-PASSING_SECONDS, PASSING_SECONDS)
            )
            others = np.arange(*around)
            distances = np.linalg.norm(centers[others] - centers[own].mean(axis=0), axis=1)
            is_near = distances < estimates.sides[own].mean()
            others = others[is_near & is_measured[others] & (tracks[others] != track)]
            look = np.median(looks[own], axis=0)
            if (_measure_changes(looks[others], look) < _measure_changes(usual[None], look)).any():
                kept[own] = -1
    return kept


def _iter_odd_stretches(looks: Array, times: Array) -> Iterator[tuple[slice, Array]]:
    """Yield the stretches of a track's looks (N, D) that differ from one look on both sides."""
    recent, row = deque(looks[:1], REMEMBERED_POSES), 1
    while row < len(looks):
        usual = np.median(recent, axis=0)
        if _measure_changes(looks[row : row + 1], usual)[0] > 1:
            stop = np.searchsorted(times, times[row] + MAX_HIDDEN_SECONDS)
            changes = _measure_changes(looks[row:stop], usual)
            count = int((changes < RETURN_CHANGE).argmax())
            if count and np.median(changes[:count]) > 1:
                yield slice(row, row + count), usual
                row += count
        recent.append(looks[row])
        row += 1


def _measure_changes(looks: Array, usual: Array) -> Array:
    """Return the change (N,) in size, or that in colour which most of the body shares."""
    changes = np.abs(looks - usual)
    if looks.shape[1] == 1:
        return np.asarray(changes[:, 0])
    colours = np.median(np.linalg.norm(changes[:, 1:].reshape(len(looks), 3, 3), axis=2), axis=1)
    return np.asarray(np.maximum(changes[:, 0], colours))


def mend_bones(points: Array, names: Sequence[str], fps: float, cuts: Sequence[int]) -> None:
    """Replace, in place, each joint whose bone is far too long by what the frames around show.

    Args:
        points: (T, N, K, 3), x, y and score of each individual.
        names: of the keypoints.
        fps: frames per second.
        cuts: the frames that do not continue the one before.
    """
    for start, stop in pairwise([0, *cuts, len(points)]):
        for track in points[start:stop].swapaxes(0, 1):
            shown = np.flatnonzero(np.isfinite(track[..., 0]).any(axis=1))
            if len(shown):
                _mend_track(track[shown[0] : shown[-1] + 1], names, fps)


def _mend_track(track: Array, names: Sequence[str], fps: float) -> None:
    xy = select_joints(np.where(track[..., 2:] >= MIN_SCORE, track[..., :2], np.nan), names)
    if np.isnan(find_bones(xy)).all():
        return
    lengths, sizes = fit_skeleton(xy, fps)
    for length, part in zip(lengths, LIMB_PARTS):
        start, end = (track[:, names.index(JOINTS[joint])] for joint in (part.start, part.end))
        bones = end[:, :2] - start[:, :2]
        is_wrong = np.linalg.norm(bones, axis=1) > MAX_BONE_RATIO * length * sizes
        is_wrong &= np.minimum(start[:, 2], end[:, 2]) >= MIN_SCORE
        usual = fill_gaps(np.where(is_wrong[:, None], np.nan, bones))
        is_wrong &= np.isfinite(usual[:, 0])
        end[is_wrong, :2] = (start[:, :2] + usual)[is_wrong]
        end[is_wrong, 2] = np.minimum(end[is_wrong, 2], MENDED_SCORE)
