"""Notice without labels that a model exchanges the points of partner limbs.

Points that keep to whichever leg is in front meet at full speed and turn back at once, which no
limb does. So the model's points are followed again by their momentum, and compared with that.

Legend: T frames, K points. Coordinates are in [-1, 1].
"""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
import torch
from scipy.ndimage import median_filter

from components.data.motion.pair_tracking import (
    Peaks,
    count_meetings,
    measure_swing,
    track_pair,
)
from components.data.motion.partner_limbs import find_meeting_pairs
from components.data.motion.point_tracker import mask_to_grid
from registry.type_aliases import Array

NUM_FRAMES = 80  # that are checked
MAX_STEP = 2  # between two of them
MIN_FRAMES = 16
MIN_EXCHANGES = 2
MIN_EXCHANGED_SHARE = 0.4  # of a pair's meetings
MIN_SWING_RATIO = 0.4  # of two partners; a hand that comes to a hip and goes back has none
POINT_REWARD = 5.0  # so that the comparison rarely takes a point for hidden
MIN_DURATION = 3  # frames, for which the points must stay exchanged


class Exchange(NamedTuple):
    """Two points that seem to change limbs, and the index of a frame in which they seem wrong."""

    first: int
    second: int
    frame: int


def choose_span(length: int, start: int = 0) -> range:
    """Return the frames to check in a clip, from ``start`` on if it is long; none if too short."""
    step = min(-(-length // NUM_FRAMES), MAX_STEP)
    start = max(min(start, length - step * NUM_FRAMES), 0)
    return range(start, length, step)[:NUM_FRAMES] if length >= MIN_FRAMES else range(0)


def find_exchanges(xy: Array, masks: Sequence[Array | None], trusted: int = 0) -> list[Exchange]:
    """Return the pairs of points that seem to change limbs, the one that swings widest first.

    Args:
        xy: (T, K, 2) of the frames of `choose_span`, in crops that follow the subject.
        masks: the subject's (H, W) in each of them, from 0 to 1; None where it is unknown.
        trusted: the index of a frame in which the points are right.
    """
    grids = [mask_to_grid(np.ones((1, 1)) if mask is None else mask) for mask in masks]
    do_meet, greatest = find_meeting_pairs(torch.from_numpy(xy).float(), torch.stack(grids).float())
    pairs = do_meet.triu(1).nonzero().tolist()
    taken: set[int] = set()
    exchanges = []
    # A hind foot also comes near the forefoot, but gets farther from it than from its partner.
    for pair in sorted(pairs, key=lambda pair: float(greatest[pair[0], pair[1]])):
        own = xy[:, pair]
        swings = np.linalg.norm(own.std(axis=0), axis=-1)
        if not taken.isdisjoint(pair) or swings.min() < MIN_SWING_RATIO * swings.max():
            continue
        axis, acceleration = measure_swing(own)
        peaks = Peaks(own, np.full(own.shape[:2], POINT_REWARD), np.zeros((len(own), 2, 3)))
        followed = track_pair(peaks, axis, acceleration)
        if count_meetings(followed, axis)[1] >= MIN_EXCHANGES:
            taken.update(pair)
            if (frame := _find_wrong_frame(own, followed, axis, trusted)) is not None:
                exchanges.append(Exchange(pair[0], pair[1], frame))
    return exchanges[::-1]


def _find_wrong_frame(xy: Array, followed: Array, axis: Array, trusted: int) -> int | None:
    """Return where two points (T, 2, 2) are most clearly exchanged, if they often are."""
    own_lead, lead = ((each[:, 0] - each[:, 1]) @ axis for each in (xy, followed))
    frames = np.flatnonzero(np.abs(lead) > np.nanmedian(np.abs(lead)) / 2)
    if len(frames) < MIN_DURATION:
        return None
    is_crossed = median_filter(own_lead[frames] * lead[frames] < 0, 2 * MIN_DURATION - 1)
    count = np.count_nonzero(np.diff(is_crossed))
    if count < max(MIN_EXCHANGES, MIN_EXCHANGED_SHARE * count_meetings(followed, axis)[0]):
        return None
    is_wrong = is_crossed != is_crossed[np.abs(frames - trusted).argmin()]
    return int(frames[(is_wrong * np.abs(lead[frames])).argmax()])
