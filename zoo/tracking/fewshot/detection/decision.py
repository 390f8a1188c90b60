"""Before the keypoint networks: decide whether a ``fit`` needs a detector, and train it."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from torch import nn

from components.data.media.images import image_size
from components.data.media.resize import source_window
from components.data.store.reader import FrameStore
from components.data.store.view_direction import UPRIGHT_ROTATION_DEG
from registry.data.loader import evenly_spaced
from registry.errors import ConfigError, format_error
from registry.io import checkpoint
from registry.migrations.thresholds import migrate_thresholds
from registry.protocols import InstanceDetector
from registry.runtime import shell
from registry.runtime.progress import log_to, write_line
from registry.thresholds import THRESHOLDS_KEY
from registry.training.networks import Weights, discard_checkpoint
from registry.type_aliases import Array
from zoo.tracking.fewshot.detection.detector_training import (
    RUN_DIR,
    DetectorTask,
    Targets,
    build_detector,
    fit_detector,
)
from zoo.tracking.fewshot.detection.frames import (
    FrameKey,
    Frames,
    InstanceCrops,
    RecordingError,
    WholeFrame,
    collect_frames,
    crops_around,
    crops_on_trunks,
)
from zoo.tracking.fewshot.detection.held_out import crops_are_better, held_out_boxes
from zoo.tracking.fewshot.planning.config_options import MIN_FRAMES_FOR_UPRIGHT, is_upright
from zoo.tracking.fewshot.planning.schedule import Schedule
from zoo.tracking.fewshot.recipe import DETECTOR, PIXELS, Recipe
from zoo.tracking.training.labelled_images import window_crops
from zoo.tracking.training.labels.label_table import LABELS_FILE
from zoo.tracking.training.presence import (
    MAX_FRAMES,
    best_scores,
    calibrate_presence,
    erase_animals,
)

DETECTOR_FILE, CROPS_DIR = "detector.pth", "crops"  # in the folder of the trials
NUM_UNLABELLED_FRAMES = 200
MAX_CROP_SHARE = 0.9  # of a stored frame's longer side, for a new crop to be of use
MIN_SHARE_FOR_TRIAL = 0.3  # a smaller animal has too few pixels in a whole frame
TRIAL_SHARE = 0.4  # of the detector's steps, for each training of that trial
MIN_MOTION = 0.2  # standard deviation of an animal's place in its frames, in sides of its crop
MAX_ASPECT = 1.25  # of frames that may be squeezed into a square
MAX_EMPTY_FRAMES, MAX_RECORDINGS, NUM_CALIBRATION_FRAMES = 40, 8, 24
FAINT_SCORE = 0.03  # of a detection that still tells where to take a wider view
# Of ``min_mean_score``, for a pose in such a view: if an empty arena is known, and if none is.
FALLBACK_RATIO, UNCONDITIONAL_RATIO = 0.8, 0.01


class TrainedDetector(NamedTuple):
    """The detector of a ``fit``.

    Attributes:
        config, weights: of a component of the role ``detectors``.
        crops: the set that the keypoint networks must learn from; None if the given one serves.
        single: whether every labelled frame shows one animal.
        thresholds: the ``predict_thresholds`` of the recipe, and those of presence.
    """

    config: dict[str, Any]
    weights: Weights
    crops: Path | None
    single: bool
    thresholds: Mapping[str, float]


def learn_detector(
    store: FrameStore,
    recipe: Recipe,
    folder: Path,
    initial: nn.Module | None,
    schedule: Schedule,
) -> TrainedDetector | None:
    """Train the recipe's detector in ``folder``, or take the one that is there.

    If the set's crops follow a single animal, the detector learns these. If a frame has several
    animals, or one that is small and moves about, new crops are cut around the keypoints. If such
    an animal takes up much of the frame, a short trial on held-out frames first decides whether
    crops are better than whole frames.

    Args:
        store: the labelled set.
        recipe: names the detector and its config.
        folder: for `DETECTOR_FILE` and `CROPS_DIR`.
        initial: a detector to start from.
        schedule: has the detector's length.

    Returns:
        None if whole frames are better, or if they are gone and the stored crops can serve; never
        if the user has changed the detector or the tracker, or has marked a frame as empty.

    Raises:
        ConfigError: the folder's detector has learned from other labels, or whole frames are needed
            and cannot be read.
    """
    file, is_required = folder / DETECTOR_FILE, DETECTOR in recipe.required
    if (folder / LABELS_FILE).is_file() and not file.is_file():  # it began without a detector
        if is_required:
            raise ConfigError(f"'{folder.parent}' began without a detector. Give another --out.")
        return None
    frames = collect_frames(store, NUM_UNLABELLED_FRAMES)
    crops = _labelled_crops(frames)
    is_cropped = any(_is_cropped(store, frames[key]) for key in crops)
    single = all(_count_instances(frames[key], is_cropped) == 1 for key in crops)
    if not recipe.model.get(DETECTOR):
        if not (single or is_cropped):
            raise ConfigError(f"a frame has several animals, so model.{DETECTOR} cannot be None.")
        return None
    needs_crops = not single or _gains_from_crops(frames, crops, is_cropped)
    is_required |= any(frame.is_empty for frame in frames.values())  # only it can find nothing
    needs_crops |= is_required and not is_cropped
    if not (needs_crops or is_cropped):
        return None
    derived: dict[str, Any] = {"single": single}
    poses = np.stack([xy for frame in frames.values() for xy in frame.labels.xy])
    may_turn = recipe.derived.get("rotation") == 180
    if not may_turn and len(poses) >= MIN_FRAMES_FOR_UPRIGHT and is_upright(poses):
        derived["rotation"] = UPRIGHT_ROTATION_DEG
    digest = _digest(store, frames)
    try:
        if not file.is_file():
            crops = _labelled_crops(frames, on_trunks=not single)
            targets = _targets(frames, crops if needs_crops else None, is_cropped)
            recipe, iterations = recipe.derive(derived), schedule.detector_iterations
            task = DetectorTask(recipe, store, frames, folder, initial)
            is_open = single and not (is_cropped or is_required)
            is_open = is_open and _crop_share(frames, crops) > MIN_SHARE_FOR_TRIAL
            if schedule.validate_detector and needs_crops:
                boxes = held_out_boxes(task, targets, iterations, digest)
                if is_open and not crops_are_better(task, crops, boxes, TRIAL_SHARE * iterations):
                    return None
            empty = collect_empty_images(task, targets)
            config, weights = fit_detector(task, targets, iterations, empty)
            about = {"detector": config, "new_crops": needs_crops, "labels": digest}
            about["on_trunks"] = not single
            detector = build_detector(config, weights)
            presence = choose_thresholds(detector, task, empty, single)
            # Stored here, so that a finished fit keeps its points if the recipe changes.
            about["thresholds"] = {**presence, **(recipe.model.get(THRESHOLDS_KEY) or {})}
            folder.mkdir(parents=True, exist_ok=True)
            checkpoint.save({"config": json.dumps(about), "model": weights}, file)
            discard_checkpoint(folder / RUN_DIR)
        state = checkpoint.load(file)
        about = json.loads(state["config"])
        if about["labels"] != digest:
            raise other_labels_error(folder.parent)
        if about["new_crops"] and not _is_complete(folder / CROPS_DIR):
            detector = build_detector(about["detector"], state["model"])
            crops = _labelled_crops(frames, about.get("on_trunks", False))
            reader = InstanceCrops(store, frames, crops, detector)
            size = recipe.configs[PIXELS]["data"]["train"]["image_size"]
            reader.write(folder / CROPS_DIR, 2 * size)
    except RecordingError as error:
        if file.is_file() or is_required or not (single or is_cropped):
            raise ConfigError(
                f"fit needs whole frames to train the detector, but {str(error).rstrip('.')}. "
                "Put the recording back, or prepare it again."
            ) from error
        with log_to(None):
            write_line(f"the model gets no detector: {error}")
        return None
    except OSError as error:
        raise OSError(
            f"the detector '{file}' is not finished: {format_error(error).rstrip('.')}. The same "
            "command continues."
        ) from error
    new_crops = folder / CROPS_DIR if about["new_crops"] else None
    thresholds = migrate_thresholds(about.get("thresholds", {}))
    return TrainedDetector(about["detector"], state["model"], new_crops, single, thresholds)


def other_labels_error(out: Path) -> ConfigError:
    """Return the error for a folder in which a ``fit`` on other labels has begun."""
    return ConfigError(
        f"'{out}' has learned from other labels than these. Give another --out; to continue from "
        f"that model, add --init {shell.quote(str(out))}."
    )


def _labelled_crops(frames: Frames, on_trunks: bool = False) -> dict[FrameKey, Array]:
    labelled = {key: frame.labels.xy for key, frame in frames.items() if frame.labels}
    poses = [xy for each in labelled.values() for xy in each]
    crops = crops_on_trunks(poses) if on_trunks else crops_around(poses)
    return dict(zip(labelled, np.split(crops, np.cumsum([len(p) for p in labelled.values()])[:-1])))


def _is_cropped(store: FrameStore, frame: WholeFrame) -> bool:
    size = store.recording_size(frame.views[0][0])
    if size is None and frame.file is None:
        return store.crop_scale is not None
    whole = source_window(size or image_size(str(frame.file)), store.about["fit"], None)
    return any(window != whole for window in frame.windows)


def _count_instances(frame: WholeFrame, is_cropped: bool) -> int:
    return len(frame.labels.xy) + (len(_unlabelled_crops(frame)) if is_cropped else 0)


def _unlabelled_crops(frame: WholeFrame) -> Array:
    """Return the windows (M, 3) without labels, but for those around a labelled animal."""
    others = window_crops(frame.others)
    for xy in frame.labels.xy:
        others = others[np.hypot(*(others[:, :2] - np.nanmean(xy, axis=0)).T) > others[:, 2] / 4]
    return others


def _crop_share(frames: Frames, crops: Mapping[FrameKey, Array]) -> float:
    """Return the usual side of a single animal's crop, relative to that of its stored frame."""
    stored = window_crops(window for key in crops for window in frames[key].windows)
    return float(np.median(np.concatenate(list(crops.values()))[:, 2] / stored[:, 2]))


def _gains_from_crops(frames: Frames, crops: Mapping[FrameKey, Array], is_cropped: bool) -> bool:
    """Return whether a single animal is small in its stored frames, moves or is squeezed."""
    windows = np.array([window for key in crops for window in frames[key].windows])
    stored, own = window_crops(windows), np.concatenate(list(crops.values()))
    share = _crop_share(frames, crops)
    motion = np.hypot(*((own[:, :2] - stored[:, :2]) / own[:, 2:]).std(axis=0))
    if is_cropped:  # crops that follow a body with a long tail are off its centre too
        return bool(share < MAX_CROP_SHARE and motion > 2 * MIN_MOTION)
    # In photographs of many sizes, a detector from ten labels would lose more than squeezing does.
    is_filmed = all(frames[key].file is None for key in crops) or not np.ptp(windows, axis=0).any()
    is_squeezed = is_filmed and np.median(stored[:, 2] / windows[:, 2:].min(axis=1)) > MAX_ASPECT
    is_small = share < MAX_CROP_SHARE / 2
    return bool(share < MAX_CROP_SHARE and (is_small or is_squeezed or motion > MIN_MOTION))


def _targets(frames: Frames, crops: Mapping[FrameKey, Array] | None, is_cropped: bool) -> Targets:
    """Return the crops to learn, and those to ignore; without ``crops``, the set's own."""
    none = np.empty((0, 3))
    if crops is not None:
        return {
            key: (each, _unlabelled_crops(frames[key]) if is_cropped else none)
            for key, each in crops.items()
        }
    recordings = {key.recording for key, frame in frames.items() if frame.labels}
    targets = {
        key: (window_crops(frame.windows or frame.others), none)
        for key, frame in frames.items()
        if frame.labels or (len(frame.others) == 1 and not frame.is_empty)
    }
    # Other recordings may be seen from another distance, or have crops that did not follow.
    low, high = np.percentile(
        [each[0, 2] for key, (each, _) in targets.items() if key.recording in recordings], (0, 100)
    )
    return {key: pair for key, pair in targets.items() if low / 1.3 <= pair[0][0, 2] <= 1.3 * high}


def _digest(store: FrameStore, frames: Frames) -> str:
    """Return a digest of the labels, which does not change if the recordings are moved."""
    rows = sorted(
        f"{key.name} {np.rint(xy).tolist()}"
        for key, frame in frames.items()
        for xy in frame.labels.xy
    )
    rows += [key.name for key, frame in frames.items() if frame.is_empty]
    return hashlib.sha256(ascii((store.keypoint_names, rows)).encode()).hexdigest()


def _is_complete(root: Path) -> bool:
    try:
        FrameStore(root)
    except OSError, ValueError:
        return False
    return True


def collect_empty_images(task: DetectorTask, targets: Targets) -> list[Array]:
    """Return the frames that are marked as empty, and the arenas of fixed cameras without animals.

    Raises:
        RecordingError: the whole frames cannot be read.
    """
    marked = [key for key, frame in task.frames.items() if frame.is_empty]
    images = [image for _, image in task.read(_sample(marked, MAX_EMPTY_FRAMES))]
    complete = (key for key, (_, ignored) in targets.items() if not len(ignored))
    recordings = [list(keys) for _, keys in groupby(complete, key=lambda key: key.recording)]
    for keys in _sample(recordings, MAX_RECORDINGS):
        whole = [(image, targets[k][0]) for k, image in task.read(_sample(keys, MAX_FRAMES))]
        if (arena := erase_animals(whole)) is not None:
            images.append(arena)
    return images


def choose_thresholds(
    detector: InstanceDetector, task: DetectorTask, empty: Sequence[Array], is_single: bool
) -> dict[str, float]:
    """Return the ``predict_thresholds`` by which the model decides that an animal is present."""
    thresholds, frames = {}, task.frames
    if empty:
        keys = [key for key, frame in frames.items() if frame.labels]
        images = (image for _, image in task.read(_sample(keys, NUM_CALIBRATION_FRAMES)))
        scores = best_scores(detector, images), best_scores(detector, empty)
        thresholds["min_presence"] = calibrate_presence(*scores)
    if is_single and not any(frame.is_empty for frame in frames.values()):
        thresholds["fallback_score_ratio"] = FALLBACK_RATIO if empty else UNCONDITIONAL_RATIO
        thresholds["min_expected_score"] = FAINT_SCORE
    return thresholds


def _sample[T](items: Sequence[T], count: int) -> list[T]:
    return [items[i] for i in evenly_spaced(len(items), count)]
