"""Poses whose identities a person has given, in a label file or by proofreading a result."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

import numpy as np

from components.data.formats.detect_format import read_annotations
from components.data.media.files import natural_sort_key
from registry.assignment import match
from zoo.inference.chain.estimates import Estimates
from zoo.recordings.frame import Array
from zoo.recordings.recording import Recording, recording_name
from zoo.results.tracks import Tracks

MAX_DISTANCE = 0.15  # between a given pose and the instance that it means, in sides of a crop
SEEN_FRAMES = 5  # before and after a swap, the person has seen who is who


@dataclass(frozen=True, eq=False)
class Anchors:
    """Poses of one recording, each of a known individual; A is their number.

    Attributes:
        frames: (A,) int, counted from 0.
        individuals: (A,) int, counted from 0.
        xy: (A, K, 2), the model's keypoints in pixels; NaN for a missing one.
    """

    frames: Array
    individuals: Array
    xy: Array

    @classmethod
    def around_swaps(cls, tracks: Tracks, swap_frames: Iterable[int]) -> Anchors:
        """Return the poses of proofread tracks shortly before and after each swap."""
        swaps, pairs = np.fromiter(swap_frames, int), list[tuple[int, int]]()
        for individual, is_shown in enumerate(np.isfinite(tracks.xy[..., 0]).any(axis=-1).T):
            if len(shown := np.flatnonzero(is_shown)):
                near = np.add.outer(shown.searchsorted(swaps), (-SEEN_FRAMES, -1, 0, SEEN_FRAMES))
                pairs += [(t, individual) for t in np.unique(shown.take(near, mode="clip"))]
        frames, individuals = np.array(pairs, int).reshape(-1, 2).T
        return cls(frames, individuals, tracks.xy[frames, individuals])

    def assign(self, estimates: Estimates) -> Array:
        """Return the individual (M,) of each instance that one of these poses means, else -1."""
        assigned, frames = np.full(len(estimates.scores), -1), estimates.frames
        for frame in np.unique(self.frames):
            given = np.flatnonzero(self.frames == frame)
            found = np.arange(*np.searchsorted(frames, (frame, frame + 1)))
            offsets = np.linalg.norm(self.xy[given, None] - estimates.xy[found], axis=-1)
            offsets[np.isnan(offsets).all(axis=-1)] = np.inf
            costs = np.nanmedian(offsets, axis=-1) if len(found) else offsets[..., 0]
            rows, columns = match(costs / estimates.sides[found], MAX_DISTANCE)
            assigned[found[columns]] = self.individuals[given[rows]]
        return assigned


class IdentityLabels:
    """A label file that names the individuals.

    Args:
        path: in any format that ``fit --labels`` reads.
        keypoints: the names of the model's.

    Attributes:
        names: of the individuals in natural order, which is that of the results.

    Raises:
        OSError, ValueError: the file cannot be read, names no individuals or one twice in a frame,
            or has none of these keypoints.
    """

    def __init__(self, path: str | Path, keypoints: Sequence[str]) -> None:
        self.path, labels = path, read_annotations(path)
        shared = [name for name in keypoints if name in labels.names]
        if not shared:
            raise ValueError(f"'{path}' has none of the model's points: {', '.join(keypoints)}.")
        xy = np.where(labels.visible[..., None] > 0, labels.xy, np.nan)
        self._xy = np.full((len(xy), len(keypoints), 2), np.nan, np.float32)
        for name in shared:
            self._xy[:, keypoints.index(name)] = xy[:, labels.names.index(name)]
        self._rows = [
            (row, PurePosixPath(file.replace("\\", "/")), name)
            for row, (file, name) in enumerate(zip(labels.files, labels.individuals))
            if name and np.isfinite(self._xy[row]).any()
        ]
        self.names = sorted({name for *_, name in self._rows}, key=natural_sort_key)
        if not self.names or len({row[1:] for row in self._rows}) < len(self._rows):
            raise ValueError(
                f"'{path}' must name the individuals, each at most once in a frame. In a table, "
                "give them in a column 'individual'."
            )

    def select(self, recording: Recording) -> Anchors:
        """Return the poses in a video, whose frames are ``NAME/000012``, or in a folder."""
        own, images = recording_name(recording.path), recording.images
        index = {image.name: t for t, image in enumerate(images)}
        found = []
        for row, file, name in self._rows:
            if file.parent.name and own not in (file.parent.name, file.parent.stem):
                continue
            # DeepLabCut calls the frame 12 of a video img0012.png
            number = file.stem.removeprefix("img")
            frame = index.get(file.name) if images else int(number) if number.isdecimal() else None
            if frame is not None:
                found.append((frame, self.names.index(name), row))
        frames, individuals, rows = np.array(found, int).reshape(-1, 3).T
        return Anchors(frames, individuals, self._xy[rows])
