"""Predict with a student, which finds, masks and poses its subject without any other network."""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import tee
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.regions import Region
from components.data.media.resize import fit_affine, to_normalized, to_pixels
from components.data.motion.crop_notes import format_frames
from components.data.students.following import Follower, History, Observer, Sighting
from components.data.students.stretches import find_unsure
from components.pipelines.student import Student
from registry.findings import Finding
from registry.image_size import require_square
from registry.instances import PossibleIdSwitch
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.inference.resume_keys import ResumeKeys
from zoo.inference.sighting_file import Row, SightingFile, encode_mask
from zoo.models.model import Model
from zoo.recordings.frame import Frame
from zoo.recordings.prepared import describe_stretch
from zoo.recordings.recording import Recording
from zoo.results.masks import ABSENT, Masks, MaskSpool
from zoo.results.tracks import Tracks

ADAPT_HINT = (
    "If the subject is there in a new view, adapt the model: `keypoint-zoo distill MODEL "
    "RECORDING`. For another subject, make a new student."
)
LABEL_HINT = (
    "If the subject is there, add this recording to the model's set, label it, and continue with "
    "`keypoint-zoo fit DATA --init MODEL`. In a recording that it has learned, train for longer."
)
NOT_SEEN = "{name}: the model does not see its subject in {places}, so it gives no points. {hint}"
UNSURE = "{name}: the model is unsure of its subject in {places}, so its scores are low. {hint}"
MAX_ABSENT_SHARE = 0.5  # of the frames; with more, the recording is listed as doubtful
PRESENCE, MASK_KEY = 0, 1  # the columns of a state, in float64, in which a key is exact


def is_student(model: Model) -> bool:
    """Return whether a model finds its subject by itself."""
    return isinstance(model, Student)


def make_observer(model: Model) -> Observer:
    """Return what shows windows to a loaded student, which must be in evaluation mode."""
    assert model.preprocess is not None
    return Observer(model, require_square(model.preprocess.image_size, "a student"))


@dataclass(frozen=True)
class Followed:
    """What a student has seen in the T frames of a recording, for N regions or clips at a time.

    Attributes:
        points: (T, N, K, 3) x and y in pixels, and the score times the presence; NaN if absent.
        presence: (T, N); 0 where it has not seen the subject, and NaN where it has not looked.
        spool, keys: the masks, unless they are of crops, and their keys (T, N).
        num_looked: the frames that the last clip's pass has had.
    """

    points: Array
    presence: Array
    spool: MaskSpool | None
    keys: Array
    num_looked: int


def follow_recording(
    observer: Observer,
    recording: Recording,
    num_landmarks: int,
    is_ordered: bool,
    resume_files: Mapping[int, Path],
    resume_keys: ResumeKeys,
) -> Followed:
    """Run a student on all frames of a recording, or on the crops of a prepared one.

    Args:
        observer: has the student.
        recording: whose frames come at their own size.
        num_landmarks: K.
        is_ordered: whether the frames follow each other. Otherwise each is searched.
        resume_files, resume_keys: as for ``Predictor.run``.
    """
    regions: Sequence[Region | None] = [None]
    if recording.regions is not None and not recording.is_prepared:
        regions = recording.regions.regions
    spool = None if recording.is_prepared else MaskSpool()  # a set has its own masks
    points, states = [], []
    for clip in recording.clips:
        look = partial(_look, observer, recording, clip, regions, is_ordered)
        if clip in resume_files:
            key = resume_keys.make_student_key(recording, clip)
            rows = SightingFile(resume_files[clip], key, len(regions), num_landmarks).collect(look)
        else:
            rows = look(0, [History()] * len(regions))
        own_points, own_states = _gather(rows, regions, num_landmarks, spool)
        points.append(own_points)
        states.append(own_states)
    presence, keys = (_merge(recording, states, column) for column in (PRESENCE, MASK_KEY))
    keys = np.nan_to_num(keys, nan=ABSENT).astype(np.int64)
    return Followed(recording.merge_clips(points), presence, spool, keys, len(points[-1]))


def add_findings(
    tracks: Tracks, followed: Followed, recording: Recording, is_from_fit: bool
) -> tuple[Tracks, list[str]]:
    """Say where the student has not seen its subject or is unsure, and mark that in the tracks.

    Returns:
        The tracks with its masks, unless they are of crops; and a few words on each problem.
    """
    frames = np.arange(len(tracks.xy))[tracks.predicted]
    presence = followed.presence[frames]
    step = 1 if recording.part is None else recording.part.step
    moments, problems = [], []
    doubted: list[int] = []
    for individual, column in enumerate(presence.T):
        for run in find_unsure(column, (tracks.fps or 0) / step):
            first, last = int(frames[run[0]]), int(frames[run[-1]])
            moments.append(PossibleIdSwitch(first, (individual,), describe_stretch(last)))
            doubted += range(first, last + 1)
    hint = LABEL_HINT if is_from_fit else ADAPT_HINT
    values: dict[str, Any] = {"name": recording.path, "hint": hint}
    if len(absent := frames[(presence == 0).any(axis=1)]):
        places = _format_part(absent, step)
        write_line(Finding("subject_not_seen", NOT_SEEN, places=places, **values))
        if len(absent) > MAX_ABSENT_SHARE * len(frames):
            problems.append("the model does not see its subject in most frames")
    if doubted:
        places = format_frames(doubted)
        values["hint"] = "Check the overlay." if len(absent) else hint
        write_line(Finding("unsure_stretches", UNSURE, places=places, **values))
        problems.append("the model is unsure of its subject in some frames")
    if recording.is_replaced:  # this has been said
        problems.append("the recording has changed since it was prepared")
    problems += (f"the subject is uncertain: {doubt}" for doubt in recording.list_doubts())
    tracks = replace(tracks, doubtful=(*moments, *tracks.doubtful))
    if followed.spool is None or tracks.sizes is None:
        return tracks, problems
    masks = Masks(
        "the model",
        tracks.frames,
        tracks.sizes,
        tracks.predicted_frames,
        followed.spool,
        followed.keys,
    )
    return replace(tracks, masks=masks), problems


def to_points(found: Sighting) -> Array:
    """Return x, y and the score (K, 3) of a sighting, which is low if that is unsure."""
    return np.asarray(found.points * np.array([1, 1, found.presence], np.float32))


def _look(
    observer: Observer,
    recording: Recording,
    clip: int,
    regions: Sequence[Region | None],
    is_ordered: bool,
    start: int,
    earlier: Sequence[History],
) -> Iterator[Row]:
    """Yield the frames from ``start`` on, given the history of each region's follower."""
    frames = recording.iter_frames(clip, start)
    if recording.is_prepared:
        return ([_look_at_crop(observer, frame)] for frame in frames)
    columns = []
    for region, own, history in zip(regions, tee(frames, len(regions)), earlier):
        images = map(partial(_cut, region), own)
        follower = Follower(observer, history)
        columns.append(follower.follow(images) if is_ordered else map(follower.find, images))
    return zip(*columns, strict=True)


def _cut(region: Region | None, frame: Frame) -> Array:
    return frame.image if region is None else region.cut(frame.image)


def _look_at_crop(observer: Observer, crop: Frame) -> Sighting | None:
    """Return what a crop shows; only its points are in pixels of the recording."""
    assert crop.affine is not None
    height, width = crop.image.shape[:2]
    found = observer.look_closely(crop.image, (0, 0, width, height))
    if found is None or not found.is_present:
        return None
    normalized = to_normalized(found.points[:, :2], fit_affine((width, height)))
    found.points[:, :2] = to_pixels(normalized, crop.affine)
    return found


def _gather(
    rows: Iterable[Row],
    regions: Sequence[Region | None],
    num_landmarks: int,
    spool: MaskSpool | None,
) -> tuple[Array, Array]:
    """Return the points (T, N, K, 3), and presence and key (T, N, 2); the masks go to the spool."""
    points, states = array("f"), array("d")
    absent = np.full((num_landmarks, 3), np.nan, np.float32)
    origins = [(0, 0) if region is None else region.origin for region in regions]
    for row in rows:
        for found, (x, y) in zip(row, origins):
            if found is None:
                points.frombytes(absent.tobytes())
                states.extend((0, ABSENT))
                continue
            left, top, width, height = found.window
            window = left + x, top + y, width, height
            key = ABSENT if spool is None else spool.append(encode_mask(found.mask), window)
            points.frombytes((to_points(found) + np.array([x, y, 0], np.float32)).tobytes())
            states.extend((found.presence, key))
    shape = -1, len(regions)
    return np.array(points).reshape(*shape, num_landmarks, 3), np.array(states).reshape(*shape, 2)


def _merge(recording: Recording, states: Sequence[Array], column: int) -> Array:
    """Return one column of the clips' states on the time axis, (T, N)."""
    if recording.is_prepared:
        return recording.merge_clips([each[..., column, None] for each in states])[..., 0]
    values = states[0][..., column]
    if (rows := recording.predicted_frames(len(values))) is None:
        return values
    merged = np.full((rows[-1] + 1, values.shape[1]), np.nan)
    merged[rows] = values
    return merged


def _format_part(frames: Array, step: int) -> str:
    """Return frames as stretches, also if only every ``step``-th one was predicted."""
    is_continued = np.diff(frames, append=frames[-1]) == step
    between = frames[is_continued, None] + np.arange(step)
    return format_frames([*frames, *between.ravel()])
