"""Measure the length of a path without the jitter of its points.

The path is simplified by the algorithm of Douglas and Peucker, with the synchronised Euclidean
distance: each place is compared with where the simplified path is at the same time. Unlike a
filter, this keeps sharp turns, and needs no window that suits the speed and the frame rate.

Legend: S detections of an animal.
"""

import math

import numpy as np

from registry.type_aliases import Array

NOISE_TOLERANCE = 8.0  # in standard deviations, which two places do not differ by in hours of rest
# In lengths of the animal. The least covers slow jitter, which differences of frames do not show.
# The most holds where frames are so far apart that motion looks like noise.
TOLERANCE_RANGE = (0.05, 1 / 3)
MAX_CHORD = 4.0  # in tolerances; a longer one is halved, so that it does not cut a curve short
SPIKE_FACTOR = 3.0  # by which the steps to an outlier and back exceed those around them


def measure_steps(path: Array, times: Array, is_resumed: Array, length: float) -> Array:
    """Return the distance (S - 1,) in pixels from each place of an animal to the next.

    Args:
        path: (S, 2) its places in pixels.
        times: (S,) their increasing times, in any unit.
        is_resumed: (S - 1,) bool, the steps across a pause or a cut, which count as 0.
        length: of the animal in pixels; infinite if it is unknown.
    """
    if len(path) < 2:
        return np.zeros(0)
    places = path[:, 0] + 1j * path[:, 1]
    tolerance = NOISE_TOLERANCE * _estimate_noise(places)
    if math.isfinite(length):
        tolerance = float(np.clip(tolerance, *np.multiply(TOLERANCE_RANGE, length)))
    is_end = np.r_[True, is_resumed] | np.r_[is_resumed, True]
    kept = np.flatnonzero(is_end | ~_find_spikes(places))
    corners = kept[_simplify(places[kept], times[kept], is_end[kept], tolerance)]
    steps = np.abs(np.diff(np.interp(times, times[corners], places[corners])))
    return np.where(is_resumed, 0.0, steps)


def _estimate_noise(places: Array) -> float:
    """Return the standard deviation of a coordinate, by differences in which motion cancels."""
    order = 4
    if len(places) <= order:
        return 0.0
    rayleigh_median = math.sqrt(2 * math.log(2) * math.comb(2 * order, order))
    return float(np.median(np.abs(np.diff(places, order)))) / rayleigh_median


def _find_spikes(places: Array) -> Array:
    """Return which places (S,) lie far from a path that goes on as if they were not there."""
    steps = np.abs(np.diff(places))
    around = np.maximum.reduce([steps[:-3], steps[3:], np.abs(places[3:-1] - places[1:-3])])
    is_spike = np.zeros(len(places), bool)
    is_spike[2:-2] = np.minimum(steps[1:-2], steps[2:-1]) > SPIKE_FACTOR * around
    return is_spike


def _simplify(places: Array, times: Array, is_end: Array, tolerance: float) -> Array:
    """Return the indices of the corners of the simplified path; each round splits all chords."""
    is_corner = is_end.copy()
    pending = np.flatnonzero(~is_corner)
    while len(pending):
        corners = np.flatnonzero(is_corner)
        chords = corners.searchsorted(pending)
        first, last = corners[chords - 1], corners[chords]
        share = (times[pending] - times[first]) / (times[last] - times[first])
        spans = places[last] - places[first]
        errors = np.abs(places[pending] - places[first] - share * spans)
        # The middle is preferred, or else each round would split off only one of many laps.
        centrality = np.sqrt(share * (1 - share))
        is_long = np.abs(spans) > MAX_CHORD * tolerance
        scores = np.where(errors > tolerance, 1 + errors * centrality, is_long * centrality)
        starts = np.flatnonzero(np.diff(chords, prepend=-1))
        best = np.repeat(np.maximum.reduceat(scores, starts), np.diff(starts, append=len(chords)))
        candidates = np.flatnonzero((scores == best) & (best > 0))
        is_corner[pending[candidates[np.diff(chords[candidates], prepend=-1) > 0]]] = True
        pending = pending[(best > 0) & ~is_corner[pending]]
    return np.flatnonzero(is_corner)
