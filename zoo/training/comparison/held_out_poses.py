"""Find the unpaired poses that show the frames on which a comparison is scored."""

import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import numpy as np

from components.data.formats.detect_format import read_poses
from components.data.formats.labels import Labels
from components.data.poses.sources import find_pose_files, read_pose_files
from components.data.sources.label_matching import (
    NoFrameError,
    RecordingFrames,
    match_frames,
    strip_suffixes,
)
from components.data.store.reader import is_prepared, read_prepared
from components.datasets.frames import Frames
from components.ops.stats.aggregate import clip_name
from registry.errors import ConfigError, prefix_errors
from registry.findings import Finding
from registry.type_aliases import Array
from registry.wording import list_some


def find_held_out_poses(
    poses: str, frames: Frames, root: Path, first_held_out: Array, are_labels: bool
) -> tuple[list[str], list[Finding]]:
    """Return the names that files of poses have for held-out frames, or for their whole clips.

    Args:
        poses: the ``source`` of ``datasets/poses``.
        frames, root: all clips, and their folder.
        first_held_out: (C,) the frame of each clip from which on it is held out.
        are_labels: the names of unknown clips are held out too, as they may show a scored person.

    Returns:
        The names, and a warning if those of a file do not tell whether it has test poses.

    Raises:
        ConfigError: a file cannot be read, or its names fit the clips in several ways.
    """
    source = frames.frame_source()
    recordings = [
        RecordingFrames(root / name, name, [source.frame_name(clip, t) for t in range(length)])
        for clip, (name, length) in enumerate(zip(source.names(), source.lengths))
    ]
    scored = [
        each.name or root.name
        for each, first, length in zip(recordings, first_held_out, source.lengths)
        if first < length
    ]
    held_out, others = set[str](), set[str]()
    unchecked = []
    with prefix_errors("--poses", ValueError, OSError):
        tables = list(read_pose_files(find_pose_files([poses], []), _read, []))
    for file, labels in tables:
        places = _match(labels, file, recordings)
        # A name without a frame may still be of a scored clip, as if it counts from 1.
        is_held_out = [
            t >= first_held_out[clip]
            if clip >= 0
            else are_labels or any(_is_of_clip(name, each) for each in scored)
            for name, (clip, t) in zip(labels.frames, places.tolist())
        ]
        for name, is_out in zip(labels.frames, is_held_out):
            (held_out if is_out else others).add(name)
        if not any(is_held_out) and (places < 0).all():
            unchecked.append(file)
    mixed = {"", *map(clip_name, others)}
    names = sorted({name if clip_name(name) in mixed else clip_name(name) for name in held_out})
    message = (
        "no pose in {files} is named after a frame of the clips, so none is left out. If they "
        "were taken from these clips, name their videos and frames, or the scores are too good"
    )
    notes = [Finding("poses_unchecked", message, files=list_some(unchecked))] if unchecked else []
    return names, notes


def _read(file: str) -> Labels:
    return read_prepared(file, None) if is_prepared(Path(file)) else read_poses(file)


def _match(labels: Labels, file: str, recordings: Sequence[RecordingFrames]) -> Array:
    """Return the clip and the frame (F, 2) of each name in a file of poses; -1 for none."""
    # Unlike labels, poses may repeat a frame, so each row counts as another individual.
    rows = np.arange(len(labels))
    labels = replace(labels, individuals=tuple(map(str, rows)), individual_ids=rows)
    try:
        matched = match_frames(labels, file, recordings, "--poses", say=_ignore, is_partial=True)
    except ValueError as error:
        # Names such as 12 or 0012.png fit every clip, and say nothing about their own.
        if isinstance(error, NoFrameError) or not any(map(clip_name, labels.frames)):
            return np.full((len(labels.frames), 2), -1)
        raise ConfigError(
            f"{str(error).removesuffix('.')}. Until then, the poses of the test frames cannot be "
            "left out."
        ) from error
    return np.asarray(matched.places)


def _is_of_clip(name: str, clip: str) -> bool:
    """Return whether a name says a clip, as ``walk.mp4``, ``walk/99`` and ``walk_000099`` do."""
    pattern = rf"(^|/){re.escape(strip_suffixes(clip))}($|/|[_-]\d+(_keypoints.*)?$)"
    return re.search(pattern, strip_suffixes(name), re.IGNORECASE) is not None


def _ignore(line: str) -> None:
    """Drop a remark on matching names, which only matters for labels."""
