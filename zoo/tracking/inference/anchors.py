"""Poses whose identities a person has given, in a label file or by proofreading a result."""

import os
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path

import numpy as np

from components.data.formats.detect_format import read_labels
from components.data.formats.frame_names import list_frames
from components.data.formats.labels import Labels
from components.data.formats.regions import Region, Regions
from components.data.media.files import is_video, natural_sort_key, recording_name
from components.data.media.recording import Recording
from components.data.sources.label_matching import (
    NoFrameError,
    RecordingFrames,
    match_frames,
    strip_suffixes,
)
from registry.assignment import match
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.results.tracks import Tracks, to_labels

MAX_DISTANCE = 0.15  # between a given pose and the instance that it means, in sides of a crop
SEEN_FRAMES = 5  # before and after a swap, the person has seen who is who


def poses_around_swaps(tracks: Tracks, swap_frames: Iterable[int]) -> Labels:
    """Return the poses of proofread tracks shortly before and after each swap."""
    swaps, rows = np.fromiter(swap_frames, int), list[int]()
    length, count = tracks.xy.shape[:2]
    labels = to_labels(tracks).without_filled()
    for individual, is_shown in enumerate(labels.has_points.reshape(length, count).T):
        if len(shown := np.flatnonzero(is_shown)):
            near = np.add.outer(shown.searchsorted(swaps), (-SEEN_FRAMES, -1, 0, SEEN_FRAMES))
            rows += (count * np.unique(shown.take(near, mode="clip")) + individual).tolist()
    places = np.column_stack((np.zeros(length, int), np.arange(length)))
    return replace(labels, places=places).select(rows)


def read_identities(path: str | Path, keypoints: Sequence[str]) -> Labels:
    """Read the poses of a label file that name their individual, with the model's keypoints.

    The individuals are in natural order, which is that of the results.

    Raises:
        OSError, ValueError: the file cannot be read, names no individuals or one twice in a frame,
            or has none of these keypoints.
    """
    labels = read_labels(path)
    if not set(keypoints) & set(labels.names):
        raise ValueError(f"'{path}' has none of the model's points: {', '.join(keypoints)}.")
    labels = labels.select_keypoints(keypoints)
    is_named = np.array([bool(name) for name in labels.row_individuals]) & labels.tracked
    named = labels.select(labels.has_points & is_named)
    if not len(named) or named.find_repeated_row() is not None:
        raise ValueError(
            f"'{path}' must name the individuals, each at most once in a frame. In a table, give "
            "them in a column 'individual'. The numbers of annotate and of unrelated images only "
            "count those of each frame."
        )
    for note in labels.notes:
        write_line(note)
    if num_unnamed := int((labels.has_points & ~is_named).sum()):
        write_line(f"'{path}': {num_unnamed} poses without an individual are left out.")
    names = tuple(sorted(set(named.row_individuals), key=natural_sort_key))
    ids = np.array([names.index(name) for name in named.row_individuals])
    return replace(named, individuals=names, individual_ids=ids)


def select_recording(labels: Labels, path: str | Path, recording: Recording, length: int) -> Labels:
    """Return the poses of the file ``path`` in a recording, of which ``length`` frames were read.

    A line on stderr names those that are in none of its frames.

    Raises:
        ValueError: a name could mean several frames, or the video is not the labelled one.
    """
    name, file = recording_name(recording.path), recording.path
    if images := [image.name for image in recording.images]:
        frames = RecordingFrames(recording.images[0].parent, "", images)
    else:
        path_of_frames = file if is_video(file) else file.with_name(name)
        frames = RecordingFrames(path_of_frames, name, None, file if file.is_file() else None)
    recordings = [frames, *_find_namesakes(labels, frames)]
    try:
        matched = match_frames(labels, path, recordings, "--identities", say=write_line)
    except NoFrameError as error:  # the file may be meant for the other inputs
        write_line(f"{error} Its identities are not used here.")
        return replace(labels, places=np.zeros((len(labels.frames), 2), int)).select([])
    owners, indices = np.array(matched.row_places).T
    predicted = recording.predicted_frames(length)
    is_read = indices < length if predicted is None else np.isin(indices, predicted)
    if (is_lost := (owners == 0) & ~is_read).any():
        reason = f"'{file}' has only the frames 0 to {length - 1}"
        reason = reason if predicted is None else f"only a part of '{file}' is predicted"
        write_line(
            f"--identities: {reason}, so these of '{path}' are left out: "
            f"{list_frames(np.array(matched.files)[is_lost])}."
        )
    return matched.select((owners == 0) & is_read)


def select_part(labels: Labels, predicted: Array | None) -> Labels:
    """Return the poses in the predicted frames, with their indices among these as `places`."""
    if predicted is None or labels.places is None:
        return labels
    labels = labels.select(np.isin(labels.places[labels.frame_ids, 1], predicted))
    assert labels.places is not None
    owners, frames = labels.places.T
    return replace(labels, places=np.column_stack((owners, predicted.searchsorted(frames))))


def select_region(labels: Labels, region: Region, names: Sequence[str] | None = None) -> Labels:
    """Return the poses in a region, with only its individuals: ``names``, or else all there."""
    labels = labels.select(region.contains(np.nanmedian(labels.xy, axis=1)))
    if names is None:
        names = [name for name in labels.individuals if name in labels.row_individuals]
    labels = labels.select([row for row, n in enumerate(labels.row_individuals) if n in names])
    ids = np.array([names.index(name) for name in labels.row_individuals], int)
    return replace(labels, individuals=tuple(names), individual_ids=ids)


def check_fits_regions(labels: Labels, regions: Regions, path: str | Path) -> None:
    """Raise ValueError if a file names too many individuals in a region, or one in two."""
    homes: dict[str, str] = {}
    for region in regions.regions:
        names = select_region(labels, region).individuals
        if len(names) > region.animals:
            raise ValueError(
                f"'{path}' names {', '.join(names)} in the region '{region.name}', whose number of "
                f"individuals is {region.animals}. Correct one of the two files."
            )
        for name in names:
            if homes.setdefault(name, region.name) != region.name:
                raise ValueError(
                    f"'{path}' has '{name}' in the regions '{homes[name]}' and '{region.name}'. "
                    "Give each individual a name of its own."
                )


def complete_names(given: Sequence[str | None], defaults: Sequence[str]) -> list[str]:
    """Return the given name of each individual, or else its default, made distinct with ``_``."""
    names, taken = [], set(given)
    for name, default in zip(given, defaults, strict=True):
        while name is None and default in taken:
            default += "_"
        names.append(name or default)
        taken.add(default if name is None else name)
    return names


def _find_namesakes(labels: Labels, own: RecordingFrames) -> list[RecordingFrames]:
    """Return the labelled recordings that lie beside this one: ``day2/cam`` for ``day1/cam``."""
    path, found = own.path.absolute(), {}
    for stated in {strip_suffixes(name).rpartition("/")[0] for name in labels.frames}:
        *folders, name = stated.split("/")
        if name != strip_suffixes(path.name) or labels.format == "deeplabcut":
            continue  # DeepLabCut's folder holds only copies of the recording's frames
        for depth, parent in enumerate(path.parents[1 : len(folders) + 1], 1):
            other = parent.joinpath(*folders[-depth:], path.name)
            if os.path.exists(other) and not (path.exists() and other.samefile(path)):
                found[other] = own._replace(path=other, video=None)
    return list(found.values())


def assign_anchors(labels: Labels, estimates: Estimates) -> Array:
    """Return the individual (M,) of each instance that a pose of matched labels means, else -1."""
    assigned, frames = np.full(len(estimates.scores), -1), estimates.frames
    for (_, frame), given in labels.rows_by_place().items():
        found = np.arange(*np.searchsorted(frames, (frame, frame + 1)))
        offsets = np.linalg.norm(labels.xy[given, None] - estimates.xy[found], axis=-1)
        offsets[np.isnan(offsets).all(axis=-1)] = np.inf
        costs = np.nanmedian(offsets, axis=-1) if len(found) else offsets[..., 0]
        rows, columns = match(costs / estimates.sides[found], MAX_DISTANCE)
        assigned[found[columns]] = labels.individual_ids[given][rows]
    return assigned
