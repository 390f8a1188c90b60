"""Measure where each individual has been: the time, the entries and the distance in each zone.

Legend: P predicted frames, S of them in which an individual is seen, K landmarks.
"""

import csv
from collections.abc import Iterator
from itertools import pairwise, permutations
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from components.data.formats.regions import ANYWHERE, Region, select_zones
from components.data.formats.spreadsheet import escape_cell
from registry.io.atomic import atomic_write
from registry.type_aliases import Array
from zoo.results.continuity import measure_length
from zoo.results.source_frames import TracksLike

ZONES_SUFFIX = "_zones.tsv"
COLUMNS = ("individual", "region", "zone", "frames", "seconds", "entries")
COLUMNS_OF_DISTANCE = ("distance_px", "distance_cm")
CENTRE_NAMES = ("trunk", "centre", "center", "centroid", "body")
EXIT_MARGIN = 0.1  # in lengths of the animal; without it, jitter on a border would count as entries
MIN_STAY_FRAMES = 10  # for which an animal is seen in only one region, before and after it crosses
MAX_CROSSING = 2.0  # in lengths of the animal, from where it is lost to where it appears


def measure_zones(tracks: TracksLike) -> list[dict[str, Any]]:
    """See ``Tracks.measure_zones``."""
    times = None if tracks.times is None else tracks.times[tracks.predicted]
    durations = None if times is None or len(times) < 2 else np.gradient(times)
    rows = []
    for n in range(tracks.xy.shape[1]):
        centres, length = _find_centres(tracks, n)
        is_seen = np.isfinite(centres[:, 0])
        path = centres[is_seen]
        steps = np.linalg.norm(np.diff(path, axis=0), axis=-1)
        ways = (np.r_[0, steps] + np.r_[steps, 0])[: len(path)] / 2  # half of each step to each end
        region = None if tracks.regions is None else tracks.regions.region_of(n)
        zones = select_zones(tracks.zones, region)
        scales = [zone.width_cm / np.ptp(zone.corners[:, 0]) for zone in zones if zone.width_cm]
        for zone in (None, *zones):
            is_inside = np.ones(len(path), bool) if zone is None else zone.contains(path)
            has_path = not tracks.may_be_unrelated
            distance = float(ways[is_inside].sum()) if has_path else None
            values = (
                tracks.individuals[n] if tracks.individuals else str(n + 1),
                "" if region is None else region.name,
                ANYWHERE if zone is None else zone.name,
                int(is_inside.sum()),
                None if durations is None else float(durations[is_seen][is_inside].sum()),
                _count_entries(zone, path, is_inside, length) if zone and has_path else None,
                distance,
                float(distance * np.mean(scales)) if scales and distance is not None else None,
            )
            rows.append(dict(zip((*COLUMNS, *COLUMNS_OF_DISTANCE), values, strict=True)))
    return rows


def _find_centres(tracks: TracksLike, individual: int) -> tuple[Array, float]:
    """Return the places (P, 2) of an individual, NaN where it is absent, and its length."""
    xy = tracks.xy[tracks.predicted, individual].astype(float)
    is_seen = np.isfinite(xy[..., 0]).any(axis=1)
    length = measure_length(xy[is_seen], tracks.sizes)
    centres = np.ma.masked_invalid(xy).mean(axis=1).filled(np.nan)
    names = [name.casefold() for name in tracks.names]
    if name := next((name for name in CENTRE_NAMES if name in names), None):
        centres = np.where(np.isnan(own := xy[:, names.index(name)]), centres, own)
    return centres, length


def _count_entries(zone: Region, path: Array, is_inside: Array, length: float) -> int:
    """Count the visits of a path (S, 2); one ends when the path is clearly outside."""
    outside = np.ones(zone.frame_size[::-1], np.uint8)
    outside[zone.window] = ~zone.mask
    distances = cv2.distanceTransform(outside, cv2.DIST_L2, cv2.DIST_MASK_3)
    x, y = path.round().clip(0, np.subtract(zone.frame_size, 1)).astype(int).T
    is_clear = is_inside | (distances[y, x] > EXIT_MARGIN * length)
    return int((np.diff(is_inside[is_clear].astype(int), prepend=0) == 1).sum())


def write_zone_table(tracks: TracksLike, name: str, target: Path) -> None:
    """Write `measure_zones` atomically, after a column with the ``name`` of the recording."""
    with (
        atomic_write(target) as path,
        path.open("w", encoding="utf-8", errors="surrogateescape", newline="") as file,
    ):
        writer = csv.writer(file, delimiter="\t")
        writer.writerow(["recording", *COLUMNS, *COLUMNS_OF_DISTANCE])
        for row in measure_zones(tracks):
            writer.writerow(map(_format_cell, (name, *row.values())))


def _format_cell(value: object) -> object:
    if isinstance(value, str):
        return escape_cell(value)
    return f"{value:.3f}" if isinstance(value, float) else value


def find_crossings(tracks: TracksLike) -> Iterator[tuple[str, str, int]]:
    """Yield the two regions, and the frame, of each time that an animal seems to change regions.

    It is then seen for a while in only one of them, and next in only the other one, close by.
    """
    if tracks.regions is None or tracks.may_be_unrelated:
        return
    frames = np.arange(len(tracks.xy))[tracks.predicted]
    paths = {n: _find_centres(tracks, n) for n in range(tracks.xy.shape[1])}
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
