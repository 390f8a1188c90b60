"""Notice an animal that walks from one region into another, which is tracked by itself."""

from collections.abc import Iterator
from itertools import pairwise, permutations

import numpy as np

from zoo.tracking.results.body_centre import find_centres
from zoo.tracking.results.source_frames import TracksLike

MIN_STAY_FRAMES = 10  # for which an animal is seen in only one region, before and after it crosses
MAX_CROSSING = 2.0  # in lengths of the animal, from where it is lost to where it appears


def find_crossings(tracks: TracksLike) -> Iterator[tuple[str, str, int]]:
    """Yield the two regions, and the frame, of each time that an animal seems to change regions.

    It is then seen for a while in only one of them, and next in only the other one, close by.
    """
    if tracks.regions is None or tracks.may_be_unrelated:
        return
    frames = np.arange(len(tracks.xy))[tracks.predicted]
    paths = {n: find_centres(tracks, n) for n in range(tracks.xy.shape[1])}
    seen = {n: np.isfinite(centres[:, 0]) for n, (centres, _) in paths.items()}
    stays_away = [
        n for n, is_seen in seen.items() if MIN_STAY_FRAMES <= (~is_seen).sum() < len(frames)
    ]
    for a, b in permutations(stays_away, 2):
        left, entered = tracks.regions.region_of(a), tracks.regions.region_of(b)
        if left == entered:
            continue
        states = seen[a] + 2 * seen[b]  # neither, only the first, only the second, or both
        bounds = np.flatnonzero(np.diff(states, prepend=-1, append=-1)).tolist()
        stays = [(i, j) for i, j in pairwise(bounds) if states[i] and j - i >= MIN_STAY_FRAMES]
        for (before, stop), (start, _) in pairwise(stays):
            (first, length), (second, _) = paths[a], paths[b]
            is_near = np.linalg.norm(first[stop - 1] - second[start]) < MAX_CROSSING * length
            if (states[before], states[start]) == (1, 2) and is_near:
                yield left.name, entered.name, int(frames[start])
