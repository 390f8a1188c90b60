"""``autocrop`` as releases up to 0.7.0 had it; ``detectors/motion`` does its work."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from components.data.media.resize import DEFAULT_CROP_SCALE
from components.data.subjects.find import MOTION_FINDER, find_subjects
from components.data.subjects.footage import Footage
from registry.roles import DETECTORS
from registry.type_aliases import Array


class Crop(NamedTuple):
    """The first frame of a track, its squares (T, 4), and its blobs if there are several tracks."""

    start: int
    boxes: Array
    blobs: list[Any] | None = None


class AutocropResult(NamedTuple):
    """The crops, or None for whole frames; notes; the number of frames; and the background."""

    crops: list[Crop] | None
    notes: list[str]
    frames: int
    scene: Array | None = None
    threshold: float = 0.0
    fills_image: bool = False


def autocrop(
    read: Callable[[], Iterable[Array]],
    fps: float,
    crop_scale: float = DEFAULT_CROP_SCALE,
    min_frames: int = 16,
) -> AutocropResult:
    """Find the moving subjects of a recording, and the square crops that follow them."""
    with contextlib.closing(Footage(read, fps, crop_scale)) as footage:
        found = find_subjects(DETECTORS.get(MOTION_FINDER)(min_frames=min_frames), footage)
    crops = []
    for track in found.tracks:
        assert track.crops is not None
        blobs = getattr(track.erase_others, "keywords", {}).get("subjects")
        crops.append(Crop(track.start, track.crops, blobs))
    threshold = getattr(found.locate, "keywords", {}).get("threshold", 0.0)
    return AutocropResult(
        crops or None,
        list(found.notes),
        footage.num_frames,
        found.scene,
        threshold,
        found.fills_image,
    )
