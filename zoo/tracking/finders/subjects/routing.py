"""Decide which finder takes a recording: the cheapest one that suits it."""

from dataclasses import replace
from typing import Any

import cv2
import numpy as np

from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from components.data.motion.background import median_image
from components.data.motion.foreground import MIN_CONTRAST, color_difference, edge_strength
from components.data.store.network_use import announce_network
from registry.findings import Finding
from registry.protocols import SubjectFinder
from registry.subjects import MOTION_FINDER, UNKNOWN, Subjects
from zoo.tracking.finders.motion.crop_notes import NOTHING_MOVES
from zoo.tracking.finders.subjects.find import finder_name, select_tracks
from zoo.tracking.finders.subjects.keyframes import read_keyframes
from zoo.tracking.finders.subjects.survey import NUM_CUE_FRAMES, NUM_FRAMES, Survey

MIN_FRAME_SIZE = 100  # pixels of the longer side; a smaller frame has too little detail
GRID_SIZE = (12, 8)  # columns and rows
MIN_CHANGED_PIXELS = 0.01  # of a cell, for it to count as changed
# Of the cells. Over a plain background, a camera may move without changing more.
MAX_CHANGED_CELLS = 0.35
CUT_PERCENTILE = 85
NUM_COMPARED_FRAMES = 16
MIN_EDGE_PIXELS = 0.01  # of a frame; with fewer, it is blank
# Minimum variation of hue over a colour frame, in grey levels; lab cameras have none.
MIN_COLOUR = 2.0
# Lengths of moving subjects under a static camera, as fractions of the frame's shorter side.
SMALL_LENGTH = 0.3  # below it, no network is run
LARGE_LENGTH = 0.7  # above it, a subject hides its own background
MAX_TRACKS_PER_SECOND = 2  # more may be fragments of one body, such as a speaker's hands
LENGTH_PERCENTILE = 90


def route(
    recording: Recording,
    motion: SubjectFinder,
    features: SubjectFinder,
    tracked: Any = None,
    student: Any = None,
) -> Subjects:
    """Return the subjects that the most suitable of these finders sees.

    Args:
        recording: with the user's selection.
        motion: the finder for a static camera. It runs first, since it needs no network.
        features: the finder for all other recordings if `tracked` is None, and for laboratory
            recordings on which `motion` fails.
        tracked: a ``detectors/tracked``, for everything but a laboratory's recordings.
        student: a ``detectors/student``, which is tried before `tracked` on long recordings.
    """
    is_told = recording.prompt is not None or recording.selection.labels
    is_static = not is_told and (_is_tiny(recording) or _has_one_background(recording))
    static = _ask(motion, recording) if is_static else None
    if tracked is None:
        return _improve(static, features, recording)
    if static and _needs_no_network(static, recording) and not _list_learned(recording):
        return select_tracks(_improve(static, features, recording), recording)
    announce_network()
    survey = tracked.start_survey()
    if static and _keeps_static(static, recording, survey, tracked):
        return select_tracks(_improve(static, features, recording), recording)
    attempt: Subjects = student.follow(recording, survey) if student else Subjects()
    if attempt.tracks:
        return attempt
    found: Subjects = tracked.follow(recording, survey, must_find=static is None)
    if static and not found.tracks:
        found = select_tracks(static, recording)
    return replace(found, notes=[*attempt.notes, *found.notes])


def _improve(static: Subjects | None, features: SubjectFinder, recording: Recording) -> Subjects:
    """Return the motion finder's result ``static`` if it is confident; else run ``features``."""
    if static is not None:
        codes = [note.code for note in static.notes if isinstance(note, Finding)]
        is_sure = not static.doubt and (NOTHING_MOVES.code not in codes or _is_blank(recording))
        if is_sure or _is_tiny(recording):
            return static
    found = _ask(features, recording)
    # the answer for a static camera stands, unless the other is clear
    return static if static is not None and (found.doubt or not found.tracks) else found


def _keeps_static(static: Subjects, recording: Recording, survey: Survey, tracked: Any) -> bool:
    """Return whether to keep the motion finder's result ``static``, judging by a few keyframes.

    All keyframes of an hour in a laboratory would take gigabytes.
    """
    is_laboratory = _needs_no_network(static, recording)
    hides_background = static.tracks and _measure_length(static, recording) >= LARGE_LENGTH
    if not is_laboratory and (static.doubt or hides_background):
        return False
    learned = _list_learned(recording)
    count = NUM_CUE_FRAMES if learned else NUM_FRAMES
    sample = read_keyframes(recording, tracked.interval, tracked.max_interval, count)
    if learned and survey.find_class(sample, learned):
        return False
    if is_laboratory:
        return True
    if static.tracks:
        return not survey.knows_subject(sample)
    # Over a plain floor, a panning camera looks static. Without motion tracks, one detection
    # suffices.
    return not survey.knows_subject(sample, share=0)


def _list_learned(recording: Recording) -> list[str]:
    """Return the detector classes that the model was trained on; none if the user has chosen."""
    selection = recording.selection
    return [] if selection else [each for each in selection.learned_labels if each != UNKNOWN]


def _needs_no_network(static: Subjects, recording: Recording) -> bool:
    """Return whether a static camera's recording is like a laboratory's, or has too few pixels."""
    seconds = max(recording.num_frames / recording.fps, 1)
    is_steady = len(static.tracks) <= MAX_TRACKS_PER_SECOND * seconds
    has_small_subjects = is_steady and _measure_length(static, recording) < SMALL_LENGTH
    return has_small_subjects or _is_monochrome(recording) or _is_tiny(recording)


def _measure_length(static: Subjects, recording: Recording) -> float:
    """Return the length of the longest subject that motion shows; infinite without a sure one."""
    if static.doubt or not static.tracks:
        return np.inf
    lengths = np.concatenate([track.boxes[:, 2:].max(axis=1) for track in static.tracks])
    analysis = analyze(recording)
    side = min(analysis.picture_samples.shape[1:3]) * analysis.small.scale
    return float(np.nanpercentile(lengths, LENGTH_PERCENTILE) / side)


def _is_monochrome(recording: Recording) -> bool:
    samples = analyze(recording).picture_samples
    frame = samples[len(samples) // 2].astype(np.float32)
    hues = frame - frame.mean(axis=-1, keepdims=True)
    return bool(hues.std(axis=(0, 1)).mean() < MIN_COLOUR)


def _ask(finder: SubjectFinder, recording: Recording) -> Subjects:
    if finder_name(finder) != MOTION_FINDER:  # any other finder may load a network
        announce_network()
    found = finder.find(recording)
    return replace(found, finder=found.finder or finder_name(finder))


def _has_one_background(recording: Recording) -> bool:
    camera = analyze(recording).camera
    if camera.takes_photographs:
        return False
    if camera.is_static:
        return True
    samples = analyze(recording).picture_samples
    frames = samples[:: max(len(samples) // NUM_COMPARED_FRAMES, 1)]
    background = median_image(frames)
    shares = []
    for frame in frames:
        is_changed = color_difference(frame, background) > MIN_CONTRAST
        cells = cv2.resize(is_changed.astype(np.float32), GRID_SIZE, interpolation=cv2.INTER_AREA)
        shares.append((cells > MIN_CHANGED_PIXELS).mean())
    # a short shot counts, but not a hand that passes over the lens
    return bool(np.percentile(shares, CUT_PERCENTILE if camera.cuts else 50) <= MAX_CHANGED_CELLS)


def _is_tiny(recording: Recording) -> bool:
    """Return whether frames have too little detail for a network."""
    return bool(max(analyze(recording).samples.shape[1:3]) < MIN_FRAME_SIZE)


def _is_blank(recording: Recording) -> bool:
    edges = edge_strength(analyze(recording).samples[0])
    return bool((edges > 2 * MIN_CONTRAST).mean() < MIN_EDGE_PIXELS)
