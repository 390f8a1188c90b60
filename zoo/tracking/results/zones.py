"""Measure where each individual has been: its visits, time and distance in each zone.

Legend: P predicted frames, S of them in which an individual is seen, V visits, B bins of time.
"""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import cv2
import numpy as np

from components.data.formats.regions import ANYWHERE, Region, select_zones
from registry.instances import CUT_REASON
from registry.type_aliases import Array
from zoo.tracking.results.body_centre import find_centres
from zoo.tracking.results.frame_durations import FrameDurations, find_durations
from zoo.tracking.results.path_length import measure_steps
from zoo.tracking.results.source_frames import TracksLike

PLACE = ("individual", "region", "zone")
DISTANCES = ("distance_px", "distance_cm")
MEASURES = ("frames", "seconds", "entries", *DISTANCES)
ZONE_COLUMNS = (*PLACE, *MEASURES)
BIN_COLUMNS = (*PLACE, "start_s", "end_s", *MEASURES)
VISIT_COLUMNS = (*PLACE, "first_frame", "last_frame", "start_s", "end_s", "seconds", *DISTANCES)
EXIT_MARGIN = 0.1  # in lengths of the animal; without it, jitter on a border would count as entries
ROUNDING_S = 1e-6  # a time that is so little before the start of a bin counts as that start


@dataclass(frozen=True)
class _Presence:
    """One individual in one zone. All three tables are sums over it, so that they agree.

    Attributes:
        place: the values of `PLACE`.
        inside: the indices of the predicted frames in which it is there.
        entries: (V,) the positions in ``inside`` at which a visit begins; None if unknown.
        ways: the pixels that it walks in each frame of ``inside``; None if unknown.
        scale: centimetres per pixel; None if unknown.
    """

    place: tuple[str, str, str]
    inside: Array
    entries: Array | None
    ways: Array | None
    scale: float | None

    def sum_distances(self, start: int, stop: int) -> tuple[float | None, float | None]:
        """Return the pixels and centimetres between two positions in ``inside``."""
        if self.ways is None:
            return None, None
        pixels = float(self.ways[start:stop].sum())
        return pixels, None if self.scale is None else pixels * self.scale

    def sum_measures(self, start: int, stop: int, seconds: float | None) -> tuple[Any, ...]:
        """Return the values of `MEASURES` between two positions in ``inside``."""
        entries = None
        if self.entries is not None:
            entries = int(self.entries.searchsorted(stop) - self.entries.searchsorted(start))
        return stop - start, seconds, entries, *self.sum_distances(start, stop)


class ZoneMeasures:
    """The rows of ``Tracks.measure_zones`` and ``Tracks.list_visits``, which describe them.

    Attributes:
        durations: of the predicted frames; None if the tracks have no times.
    """

    def __init__(self, tracks: TracksLike) -> None:
        self.durations = find_durations(tracks)
        self._frames = np.arange(len(tracks.xy))[tracks.predicted]
        self._presences = [
            presence
            for n in range(tracks.xy.shape[1])
            for presence in _find_presences(tracks, n, self.durations)
        ]

    def sum_all(self) -> list[dict[str, Any]]:
        """Return a row of `ZONE_COLUMNS` for each individual and zone."""
        rows = []
        for each in self._presences:
            measures = each.sum_measures(0, len(each.inside), self._sum_seconds(each.inside))
            rows.append(dict(zip(ZONE_COLUMNS, (*each.place, *measures), strict=True)))
        return rows

    def sum_bins(self, bin_seconds: float) -> list[dict[str, Any]]:
        """Return a row of `BIN_COLUMNS` for each individual, zone and bin of time.

        Raises:
            ValueError: the length is not positive, or the tracks have no times.
        """
        if not ROUNDING_S < bin_seconds < math.inf:
            raise ValueError(f"a bin cannot last {bin_seconds} seconds. Give a positive number.")
        if self.durations is None:
            raise ValueError("these tracks have no times. Give `fps` to zoo.predict.")
        starts, seconds, _ = self.durations
        width = bin_seconds * max(math.ceil((seconds.max() - ROUNDING_S) / bin_seconds), 1)
        ends = starts + np.maximum(seconds - 2 * ROUNDING_S, 0)
        edges = width * np.unique((np.r_[starts, ends] + ROUNDING_S) // width)
        rows = []
        for each in self._presences:
            bounds = [*starts[each.inside].searchsorted(edges - ROUNDING_S), len(each.inside)]
            elapsed = np.cumsum(np.r_[0, seconds[each.inside]])[bounds]
            # The frame that spans the start of a bin gives it the rest of its time.
            frame_ends = np.r_[-np.inf, (starts + seconds)[each.inside]][bounds[:-1]]
            elapsed[:-1] -= np.maximum(frame_ends - edges, 0)
            for b, edge in enumerate(edges.tolist()):
                spent = max(float(elapsed[b + 1] - elapsed[b]), 0.0)
                measures = each.sum_measures(int(bounds[b]), int(bounds[b + 1]), spent)
                values = *each.place, edge, edge + width, *measures
                rows.append(dict(zip(BIN_COLUMNS, values, strict=True)))
        return rows

    def list_visits(self) -> list[dict[str, Any]]:
        """Return a row of `VISIT_COLUMNS` for each visit, by individual, zone and time."""
        rows = []
        for each in self._presences:
            entries = [] if each.entries is None else each.entries.tolist()
            for start, stop in zip(entries, [*entries[1:], len(each.inside)]):
                inside = each.inside[start:stop]
                first, last = inside[[0, -1]]
                times: tuple[float | None, float | None] = None, None
                if self.durations is not None:
                    starts, seconds, _ = self.durations
                    times = float(starts[first]), float(starts[last] + seconds[last])
                values = (
                    *each.place,
                    *self._frames[[first, last]].tolist(),
                    *times,
                    self._sum_seconds(inside),
                    *each.sum_distances(start, stop),
                )
                rows.append(dict(zip(VISIT_COLUMNS, values, strict=True)))
        return rows

    def _sum_seconds(self, inside: Array) -> float | None:
        return None if self.durations is None else float(self.durations.seconds[inside].sum())


def _find_presences(
    tracks: TracksLike, individual: int, durations: FrameDurations | None
) -> Iterator[_Presence]:
    """Yield an individual in its whole arena, and in each of its zones."""
    centres, length = find_centres(tracks, individual)
    seen = np.flatnonzero(np.isfinite(centres[:, 0]))
    path = centres[seen]
    ways = None
    if not tracks.may_be_unrelated:
        ways = _measure_ways(path, seen, durations, _number_shots(tracks)[seen], length)
    name = tracks.individuals[individual] if tracks.individuals else str(individual + 1)
    region = None if tracks.regions is None else tracks.regions.region_of(individual)
    owner = name, "" if region is None else region.name
    zones = select_zones(tracks.zones, region)
    scales = [zone.width_cm / np.ptp(zone.corners[:, 0]) for zone in zones if zone.width_cm]
    scale = float(np.mean(scales)) if scales else None
    yield _Presence((*owner, ANYWHERE), seen, None, ways, scale)
    for zone in zones:
        is_inside = zone.contains(path)
        entries = None if ways is None else _find_entries(zone, path, is_inside, length)
        own = None if ways is None else ways[is_inside]
        yield _Presence((*owner, zone.name), seen[is_inside], entries, own, scale)


def _number_shots(tracks: TracksLike) -> Array:
    """Return how many cuts (P,) precede each predicted frame, of those that a track outlasts."""
    cuts = sorted(moment.frame for moment in tracks.doubtful if moment.reason == CUT_REASON)
    frames = np.arange(len(tracks.xy))[tracks.predicted]
    return np.asarray(np.searchsorted(cuts, frames, side="right"))


def _measure_ways(
    path: Array, seen: Array, durations: FrameDurations | None, shots: Array, length: float
) -> Array:
    """Return the pixels (S,) that each detection counts for: half of the step on either side."""
    pauses = np.zeros(len(seen)) if durations is None else durations.pauses[seen]
    has_times = durations is not None and (np.diff(durations.starts) > 0).all()
    times = durations.starts[seen] if durations is not None and has_times else seen
    steps = measure_steps(path, times, (np.diff(pauses) > 0) | (np.diff(shots) > 0), length)
    return np.asarray((np.r_[0, steps] + np.r_[steps, 0])[: len(path)] / 2)


def _find_entries(zone: Region, path: Array, is_inside: Array, length: float) -> Array:
    """Return at which of its places inside a path (S, 2) enters, after it was clearly outside."""
    outside = np.ones(zone.frame_size[::-1], np.uint8)
    outside[zone.window] = ~zone.mask
    distances = cv2.distanceTransform(outside, cv2.DIST_L2, cv2.DIST_MASK_3)
    x, y = path.round().clip(0, np.subtract(zone.frame_size, 1)).astype(int).T
    margin = EXIT_MARGIN * length if math.isfinite(length) else 0.0
    exits = np.cumsum(~is_inside & (distances[y, x] > margin))
    return np.flatnonzero(np.diff(exits[is_inside], prepend=-1))
