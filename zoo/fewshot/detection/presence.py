"""Frames without an animal for the detector of a ``fit``, and the thresholds that they give."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby

from components.data.store.reader import FrameStore
from registry.data.loader import evenly_spaced
from registry.protocols import InstanceDetector
from registry.type_aliases import Array
from zoo.fewshot.detection.detector_training import Targets
from zoo.fewshot.detection.frames import Frames, iter_whole_frames
from zoo.training.presence import MAX_FRAMES, best_scores, calibrate_presence, erase_animals

MAX_EMPTY_FRAMES, MAX_RECORDINGS, NUM_CALIBRATION_FRAMES = 40, 8, 24
FAINT_SCORE = 0.03  # of a detection that still tells where to take a wider view
# Of ``min_mean_score``, for a pose in such a view: if an empty arena is known, and if none is.
FALLBACK_RATIO, UNCONDITIONAL_RATIO = 0.8, 0.01


def collect_empty_images(store: FrameStore, frames: Frames, targets: Targets) -> list[Array]:
    """Return the frames that are marked as empty, and the arenas of fixed cameras without animals.

    Raises:
        RecordingError: the whole frames cannot be read.
    """
    marked = [key for key, frame in frames.items() if frame.is_empty]
    selected = {marked[i]: frames[marked[i]] for i in evenly_spaced(len(marked), MAX_EMPTY_FRAMES)}
    images = [image for _, image in iter_whole_frames(store, selected)]
    complete = (key for key, (_, ignored) in targets.items() if not len(ignored))
    recordings = [list(keys) for _, keys in groupby(complete, key=lambda key: key.recording)]
    for keys in (recordings[i] for i in evenly_spaced(len(recordings), MAX_RECORDINGS)):
        selected = {keys[i]: frames[keys[i]] for i in evenly_spaced(len(keys), MAX_FRAMES)}
        whole = [(image, targets[key][0]) for key, image in iter_whole_frames(store, selected)]
        if (arena := erase_animals(whole)) is not None:
            images.append(arena)
    return images


def choose_thresholds(
    detector: InstanceDetector,
    store: FrameStore,
    frames: Frames,
    empty: Sequence[Array],
    is_single: bool,
) -> dict[str, float]:
    """Return the ``predict_thresholds`` by which the model decides that an animal is present."""
    thresholds = {}
    if empty:
        keys = [key for key, frame in frames.items() if frame.labels]
        keys = [keys[i] for i in evenly_spaced(len(keys), NUM_CALIBRATION_FRAMES)]
        images = (image for _, image in iter_whole_frames(store, {k: frames[k] for k in keys}))
        scores = best_scores(detector, images), best_scores(detector, empty)
        thresholds["min_presence"] = calibrate_presence(*scores)
    if is_single and not any(frame.is_empty for frame in frames.values()):
        thresholds["fallback_score_ratio"] = FALLBACK_RATIO if empty else UNCONDITIONAL_RATIO
        thresholds["min_expected_score"] = FAINT_SCORE
    return thresholds
