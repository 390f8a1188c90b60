"""Crops that follow the moving subjects of one region of a recording."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import tee
from typing import Any

import numpy as np

from components.data.formats.regions import Region
from components.data.motion.autocrop import AutocropResult, Crop, autocrop
from components.data.motion.blobs import Blob
from components.data.motion.foreground import isolate_subject
from registry.type_aliases import Array


def autocrop_region(
    read: Callable[[], Iterable[Array]], fps: float, crop_scale: float, region: Region
) -> AutocropResult:
    """Apply `autocrop` to a region, and keep at most its number of crops in each frame.

    The boxes are in pixels of the whole frame; the blobs and the scene are those of the region.
    A region in which nothing moves has an empty list of crops.
    """
    result = autocrop(lambda: map(region.cut, read()), fps, crop_scale)
    if result.crops is None and not result.fills_image:
        return result._replace(crops=[], notes=["no moving subject was found, so it has no clip."])
    notes, size = list(result.notes), np.array(region.mask.shape[::-1])
    square = [*(size - size.max()) / 2, size.max(), size.max()]
    crops = result.crops or [Crop(0, np.tile(square, (result.frames, 1)))]
    kept, counts = [], np.zeros(result.frames, int)
    for crop in sorted(crops, key=lambda crop: -len(crop.boxes)):
        frames = slice(crop.start, crop.start + len(crop.boxes))
        if counts[frames].max() < region.animals:
            counts[frames] += 1
            kept.append(crop._replace(boxes=np.add(crop.boxes, (*region.origin, 0, 0))))
    if len(kept) < len(crops):
        notes.append(
            f"more subjects move at a time than its {region.animals}, so {len(crops) - len(kept)} "
            "shorter clips are left out. If they show animals, raise its number."
        )
    return result._replace(crops=sorted(kept, key=lambda crop: crop.start), notes=notes)


def isolate_in_region(
    region: Region,
    frames: Iterable[Any],
    subjects: Iterable[Blob | None],
    background: Array,
    threshold: float,
) -> Iterator[Any]:
    """Apply `isolate_subject` within a region; the rest of each frame stays as it is."""
    frames, copies = tee(frames)
    cuts = (each if isinstance(each, Exception) else region.cut(each) for each in copies)
    for frame, cut in zip(frames, isolate_subject(cuts, subjects, background, threshold)):
        if not isinstance(frame, Exception):
            frame[region.window][region.mask] = cut[region.mask]
        yield frame
