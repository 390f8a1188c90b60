"""Put the frames of a file, which may be sorted or incomplete, into their recording's order."""

import os
import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import numpy as np

from components.data.formats.frame_names import FrameNames, list_frames, names_in
from components.data.formats.labels import Labels
from components.data.formats.limits import MAX_POINTS
from components.data.media.files import natural_sort_key
from components.data.sources.label_matching import (
    NoFrameError,
    RecordingFrames,
    match_frames,
    strip_suffixes,
)
from registry.type_aliases import Array


def put_on_time_axis(labels: Labels, file: str | os.PathLike[str]) -> Labels:
    """Return the labels with frame ``t`` of a video at index ``t``, or numbered images in order.

    The frames of a video that the file lacks are added without rows.

    Raises:
        ValueError: the file has no frame or several videos, or an individual twice in a frame.
    """
    labels = labels.without_boxes()
    if (row := labels.find_repeated_row()) is not None:
        raise ValueError(
            f"'{file}': the frame '{labels.files[row]}' has several rows of one animal. Remove the "
            "copies, or tell the animals apart in a column 'individual'."
        )
    if labels.individuals and (unnamed := labels.has_points & (labels.individual_ids < 0)).any():
        note = f"'{file}': {unnamed.sum()} instances without an individual are left out."
        labels = replace(labels, notes=(*labels.notes, note))
    if labels.individuals and (labels.individual_ids < 0).any():
        labels = labels.select(labels.individual_ids >= 0, keep_frames=True)
    frames, positions = _list_frames(labels, file)
    if not len(frames):
        raise ValueError(f"'{file}' has no frame. Give a file that `keypoint-zoo predict` wrote.")
    if not isinstance(frames, FrameNames) and (note := _describe_strays(frames, file)):
        labels = replace(labels, notes=(*labels.notes, note))
    if np.array_equal(positions, np.arange(len(frames))):
        return replace(labels, frames=frames, places=None)
    order = np.argsort(positions)
    sizes = np.zeros((len(frames), 2), int) + labels.sizes.max(axis=0, initial=0)
    sizes[positions] = labels.sizes
    times = labels.times
    if times is not None:
        times = _interpolate(positions[order], times[order], len(frames))
    frame_ids = positions[labels.frame_ids]
    return replace(
        labels, frames=frames, frame_ids=frame_ids, sizes=sizes, times=times, places=None
    )


def _list_frames(labels: Labels, file: str | os.PathLike[str]) -> tuple[Sequence[str], Array]:
    """Return the names of all frames of the recording, and the position of each of the F given."""
    if labels.format == "sleap" and labels.places is not None:
        if not labels.media and len(labels.sources) != 1:
            raise ValueError(f"'{file}' has several videos. Save one of them from SLEAP.")
        length = labels.sources[0].length if isinstance(labels.media, str) else len(labels.media)
        return names_in(labels.media, length), labels.places[:, 1]
    if isinstance(labels.frames, FrameNames):
        return labels.frames, np.arange(len(labels.frames))
    if positions := _number_frames(labels, file):
        return positions
    names = list(labels.frames)
    # Only numbers tell in which order images were taken.
    if len({re.sub(r"\d+", "0", name) for name in names}) == 1 and not labels.media:
        names.sort(key=natural_sort_key)
    index = {name: position for position, name in enumerate(names)}
    return names, np.array([index[name] for name in labels.frames], int)


def _describe_strays(frames: Sequence[str], file: str | os.PathLike[str]) -> str:
    """Return a note if a video's frames are mixed with other names; else nothing."""
    if (first := next(filter(_is_numbered, frames), None)) is None:
        return ""
    video = first.rpartition("/")[0]
    strays = [name for name in frames if not _is_numbered(name) or name.rpartition("/")[0] != video]
    if not strays:
        return ""
    return (
        f"'{file}' has {list_frames(strays)} beside '{first}', so it is not of one video. Index t "
        "of its tracks is not frame t, but the frame that Tracks.frames[t] names."
    )


def _is_numbered(frame: str) -> bool:
    return frame.rpartition("/")[2].isdecimal()


def _number_frames(labels: Labels, file: str | os.PathLike[str]) -> tuple[FrameNames, Array] | None:
    """Return what `_list_frames` does if the frames are those of one video; else None."""
    paths = [name.rpartition("/")[0] for name in labels.frames]
    if not paths or not all(map(_is_numbered, labels.frames)):
        return None
    if len({strip_suffixes(path).casefold() for path in set(paths)} - {""}) > 1:
        return None
    video = next(filter(None, paths), "")
    recordings = [RecordingFrames(Path(video), "")]
    try:
        places = match_frames(labels, file, recordings, "Tracks.load", is_partial=True).places
    except NoFrameError:
        return None
    assert places is not None
    length, size = int(places[:, 1].max()) + 1, len(labels.names) * max(len(labels.individuals), 1)
    if (places < 0).any() or (length - len(places)) * size > MAX_POINTS:  # these are timestamps
        return None
    return FrameNames(video or Path(file).stem, length), places[:, 1]


def _interpolate(positions: Array, times: Array, length: int) -> Array | None:
    """Return the times of all frames, given those at some sorted positions; None if only one."""
    if len(positions) < 2:
        return None
    steps = np.arange(length)
    interval = (times[-1] - times[0]) / (positions[-1] - positions[0])
    filled: Array = np.interp(steps, positions, times)
    filled -= interval * (positions[0] - steps).clip(0)
    return filled
