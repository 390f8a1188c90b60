"""Find the subjects of one region of a recording."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from itertools import tee
from typing import Any

import numpy as np

from components.data.formats.regions import Region
from components.data.media.recording import Recording
from registry.protocols import SubjectFinder
from registry.subject_selection import Selection
from registry.subjects import Mask, Subjects, SubjectTrack
from zoo.tracking.finders.subjects.find import ONLY_ONE, find_subjects, open_search


def find_in_region(
    finder: SubjectFinder, recording: Recording, crop_scale: float, region: Region
) -> tuple[Subjects, int]:
    """Return a region's subjects, at most ``region.animals`` at a time, and the frame count.

    Boxes and masks are in pixels of the whole frame.
    """
    selection = Selection(takes_all=True)  # the region says how many
    cut = recording.transformed(region.cut)
    with open_search(cut, selection=selection, crop_scale=crop_scale) as searched:
        found = find_subjects(finder, searched)
        num_frames = searched.num_frames
    if not found.tracks and not found.fills_image:
        return Subjects(notes=["no moving subject was found, so it has no clip."]), num_frames
    notes = [note for note in found.notes if note is not ONLY_ONE]  # the user has not asked for all
    size = np.array(region.mask.shape[::-1])
    squares = np.tile([*(size - size.max()) / 2, size.max(), size.max()], (num_frames, 1))
    tracks = found.tracks or [SubjectTrack(start=0, boxes=squares, crops=squares)]
    kept = []
    counts = np.zeros(num_frames, int)
    for track in sorted(tracks, key=lambda track: -len(track.boxes)):
        frames = slice(track.start, track.frames.stop)
        if counts[frames].max() < region.animals:
            counts[frames] += 1
            kept.append(_to_whole_frame(track, region))
    if len(kept) < len(tracks):
        notes.append(
            f"more subjects move at a time than its {region.animals}, so {len(tracks) - len(kept)} "
            "shorter clips are left out. If they show animals, raise its number."
        )
    kept.sort(key=lambda track: track.start)
    return replace(
        found, tracks=kept, notes=notes, scene=None, locate=None, candidates=()
    ), num_frames


def _to_whole_frame(track: SubjectTrack, region: Region) -> SubjectTrack:
    offset = np.array([*region.origin, 0, 0])
    masks = [mask and Mask(mask.pixels, tuple(offset + mask.window)) for mask in track.masks]
    return replace(
        track,
        boxes=track.boxes + offset,
        masks=masks,
        crops=track.crops + offset,
        erase_others=track.erase_others and partial(_erase_in_region, region, track.erase_others),
    )


def _erase_in_region(
    region: Region, erase: Callable[[Iterable[Any]], Iterator[Any]], frames: Iterable[Any]
) -> Iterator[Any]:
    """Erase the other subjects within a region; the rest of each frame stays as it is."""
    frames, copies = tee(frames)
    cuts = (each if isinstance(each, Exception) else region.cut(each) for each in copies)
    for frame, cut in zip(frames, erase(cuts)):
        if not isinstance(frame, Exception):
            frame[region.window][region.mask] = cut[region.mask]
        yield frame
