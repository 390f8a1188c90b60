"""Adapt a model with a detector to a recording, by learning from its own sure predictions."""

import json
import math
import shutil
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.coco import read_coco
from components.data.formats.labels import Labels, make_labels
from components.data.media.frame import Frame
from components.data.media.images import read_image
from components.data.media.recording import Recording
from components.data.media.resize import resize_by_halving, to_normalized
from components.data.pseudo_labels import select_labels
from components.data.store.reader import FrameStore, is_prepared
from components.rendering.methods import finds_subject
from components.visualization.images import write_png
from registry.build import build
from registry.config.loader import load_config
from registry.data.loader import evenly_spaced
from registry.errors import ConfigError
from registry.image_size import require_square
from registry.instances import Detections
from registry.io import checkpoint
from registry.io.atomic import write_json
from registry.runtime.progress import track_progress, write_line
from registry.thresholds import THRESHOLDS_KEY
from registry.training.networks import discard_checkpoint, save_weights
from registry.type_aliases import Array
from zoo.models.model import Model
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.pose import PoseEstimator
from zoo.tracking.inference.chain.zoom import NUM_ZOOM_FRAMES, choose_zoom
from zoo.tracking.inference.inputs import open_recordings
from zoo.tracking.inference.people import noun_of
from zoo.tracking.training.labelled_images import (
    EMPTY_PREFIX,
    OVERSAMPLING,
    DetectorFrame,
    train_detector,
    window_crops,
    write_frames,
    write_image_dataset,
)
from zoo.tracking.training.presence import (
    MAX_FRAMES,
    best_scores,
    calibrate_presence,
    erase_animals,
)

NUM_FRAMES = 200  # that are labelled, from all over the recordings
MIN_ANIMALS = 10  # in all of them together
MAX_CROP_SHARE = 0.9  # of a frame's longer side; a larger crop shows that the frame is one already
SINGLE_SHARE = 0.95  # of the frames have at most one animal, if the recording is of one
EMPTY_SHARE = 0.1  # of the frames, which show an arena without its animals
FRAMES_FILE = Path("frames", "instances.json")
SUMMARY_FILE = "found.json"  # written last, so that its folder is complete
DETECTOR_OUTPUTS = ("extra.center_logits", "extra.log_sides")  # which its losses read
# The configs are made for new networks, and would erase what these ones know.
KEYPOINT_OPTIONS = {"train.iterations": 500, "train.batch_size": 8, "train.lr": 0.002}
NO_SCORES = {"data.fit": None, "data.test": None, "data.optional": ()}
DETECTOR_OPTIONS = {"train.iterations": 300, "train.lr": 0.002}
SCALES = (1.0, 0.85, 1.18)  # of the crops that are compared
MAX_DISAGREEMENT = 0.02  # between two thirds of the views and their median, in sides of the crop
MIN_POINT_SCORE = 0.5
MIN_SURE_SHARE = 0.5  # of the points, for an instance to count as an animal
MAX_INSTANCES = 32  # of one frame


def can_be_adapted(model: Model) -> bool:
    """Return whether a model is top-down, with a detector that can be trained further."""
    if model.instance_detector is None or model.min_mean_score is None or finds_subject(model):
        return False
    detector = TopDown.of_model(model).detector
    has_sizes = detector.crop_sides is not None and detector.input_side is not None
    return has_sizes and set(DETECTOR_OUTPUTS) <= set(detector.fills)


def open_whole_frames(model: Any, data: Path) -> list[Recording]:
    """Return the recordings of a video, folder or prepared set; none if it holds crops.

    Args:
        model: a loaded model with a detector.
        data: the input.
    """
    if is_prepared(data) and FrameStore(data, cache=False).crop_scale:
        return []
    if data.is_dir() and not is_prepared(data) and any(path.is_dir() for path in data.iterdir()):
        return []  # clips in subfolders, which only datasets read
    recordings = open_recordings(data, model.preprocess, full_size=True)
    if any(recording.is_prepared for recording in recordings):
        return []
    frames = recordings[0].sample(NUM_ZOOM_FRAMES)
    labeller = SelfLabeller(model, frames)
    shares = [
        side / max(frame.image.shape[:2])
        for frame, found in zip(frames, labeller.detection.detect(frames, labeller.zoom))
        for side in found.sides[:1]
    ]
    return [] if shares and np.median(shares) > MAX_CROP_SHARE else recordings


def check_options(model: Model, options: Mapping[str, Any]) -> None:
    """Raise ConfigError unless the config that adapts the keypoints takes these overrides."""
    load_config("named_frames", {**_get_variables(model), **NO_SCORES, **options})


def prepare_adaptation(
    model: Any,
    node: Mapping[str, Any],
    recordings: Sequence[Recording],
    folder: Path,
    options: Mapping[str, Any],
) -> dict[str, Any]:
    """Label the recordings and adapt the detector; return the config that adapts the keypoints.

    Args:
        model, node: a loaded ``pipelines/ensemble``, and its config.
        recordings: from :func:`open_whole_frames`.
        folder: for the labelled images. The weights that the config starts from go beside it.
        options: overrides of that config, which :func:`check_options` accepts.

    Raises:
        ConfigError: the model finds too few animals.
    """
    node = {**node, **{key: None for key in ("feature_encoder", "tta_flip_pairs") if key in node}}
    variables = _get_variables(model)
    size, rotation = variables["image_size"], variables["rotation"]
    if not (folder / SUMMARY_FILE).is_file():
        _write_labelled_images(model, recordings, folder, size)
    found = json.loads((folder / SUMMARY_FILE).read_bytes())

    node["instance_detector"] = {**node["instance_detector"], **found}
    if model.instance_detector.any_size:
        node["instance_detector"]["any_size"] = False
    if not (file := folder.with_name(f"{folder.name}_init") / "last.pth").is_file():
        weights = {k: v for k, v in model.state_dict().items() if not k.startswith("feature_")}
        adapted = _adapt_detector(model, node["instance_detector"], folder, rotation)
        weights |= {f"instance_detector.{key}": value for key, value in adapted.items()}
        save_weights(file.parent, weights)
        discard_checkpoint(folder / "detector")
    if (threshold := _calibrate_presence(node["instance_detector"], file, folder)) is not None:
        node[THRESHOLDS_KEY] = {**(node.get(THRESHOLDS_KEY) or {}), "min_presence": threshold}

    parts = [name for name, _ in model.named_children() if node.get(name)]
    own = {
        "model": node,
        "data.train.root": str((folder / "crops").absolute()),
        "data.train.annotations": str((folder / "crops.csv").absolute()),
        **NO_SCORES,
        "losses.annotated.deviation": 0.03,
        "train.init": dict.fromkeys(parts, file.parent.name),
    }
    return load_config("named_frames", {**variables, **KEYPOINT_OPTIONS, **own, **options})


def _get_variables(model: Any) -> dict[str, Any]:
    """Return the variables of ``named_frames`` that describe the model's network on the pixels."""
    has_backbone = "feature_encoder" in dict(model.named_children())  # which sees twice the size
    side = require_square(model.preprocess.image_size, "adapting a model")
    return {
        "image_size": side // (2 if has_backbone else 1),
        "num_landmarks": model.keypoints["count"],
        "rotation": 180 if model.tta_rotations > 1 else 15,
        "keypoint_names": model.keypoints["names"],
        "flip_pairs": model.keypoints["flip_pairs"],
    }


def _adapt_detector(
    model: Any, node: Mapping[str, Any], folder: Path, rotation: int
) -> Mapping[str, Any]:
    options = {
        "input_side": model.instance_detector.input_side,
        "rotation": rotation,
        "single": node["single"],
        "model.detector": node,
    }
    cfg = load_config("instance_detector", {**options, **DETECTOR_OPTIONS})
    file = folder / FRAMES_FILE
    return train_detector(cfg, file, folder / "detector", "detector", model.instance_detector)


def _calibrate_presence(node: Mapping[str, Any], weights: Path, folder: Path) -> float | None:
    """Return ``min_presence`` of the adapted detector; None if no empty arena could be made."""
    if not (empty := sorted(folder.glob(f"frames/{EMPTY_PREFIX}*.png"))):
        return None
    boxes = read_coco(folder / FRAMES_FILE)
    assert boxes.boxes is not None
    detector = build(node, "model.instance_detector", "detectors").eval()
    checkpoint.load_submodule(detector, checkpoint.load(weights), "instance_detector", str(weights))
    zoom = float(np.median(boxes.boxes[:, 2])) / detector.crop_sides[1]  # the frames are reduced
    others = [folder / "frames" / name for name in sorted(set(boxes.files))]
    return calibrate_presence(
        *(best_scores(detector, map(read_image, files), zoom) for files in (others, empty))
    )


def _label_frames(
    model: Any, recordings: Sequence[Recording]
) -> Iterator[tuple[SelfLabeller, Frame, Labels]]:
    for recording in recordings:
        labeller = SelfLabeller(model, recording.sample(NUM_ZOOM_FRAMES))
        count = max(NUM_FRAMES // len(recordings), 1)
        if (reader := recording.reader) is not None:
            indices = evenly_spaced(len(reader), count)
            images = reader.pick(indices)
        else:
            indices = evenly_spaced(len(recording.images), count)
            images = map(recording.read, indices)
        for image in track_progress(images, len(indices), f"labelling {recording.path}"):
            yield labeller, Frame(image), labeller(Frame(image))


def _write_labelled_images(
    model: Any, recordings: Sequence[Recording], folder: Path, size: int
) -> None:
    """Write crops with their sure points, reduced frames with their boxes, and the summary."""
    shutil.rmtree(folder / "crops", ignore_errors=True)  # of an interrupted call
    points, sides, detector = {}, list[float](), model.instance_detector
    by_recording = defaultdict[SelfLabeller, list[DetectorFrame]](list)
    for number, (labeller, frame, labels) in enumerate(_label_frames(model, recordings)):
        assert labels.boxes is not None
        own = window_crops(labels.boxes).astype(np.float32)
        found = Detections(own[:, :2], own[:, 2], np.ones_like(own[:, 2]))
        for row, crop in enumerate(labeller.detection.crop(frame, found)):
            assert crop.affine is not None
            name = f"{number:04d}_{row}.png"
            write_png(folder / "crops" / name, resize_by_halving(crop.image, size, size))
            points[name] = to_normalized(labels.xy[row], crop.affine)
        typical = labeller.zoom * detector.crop_sides[1]
        scale = min(OVERSAMPLING * detector.input_side / typical, 1.0)
        width, height = (max(round(scale * side), 1) for side in frame.image.shape[1::-1])
        reduced = resize_by_halving(frame.image, width, height)
        by_recording[labeller].append(DetectorFrame(reduced, window_crops(scale * labels.boxes)))
        sides += labels.boxes[:, 2].tolist()
    counts = np.array([len(frame.crops) for each in by_recording.values() for frame in each])
    count = f"{len(points)} {noun_of(model).many} in {len(counts)} frames"
    if len(points) < MIN_ANIMALS:
        raise ConfigError(
            f"the model is sure of only {count}, too few to adapt it. Give a longer recording, or "
            "label some frames and use fit --init."
        )
    write_line(f"the model is sure of {count}")
    names, xy = model.keypoints["names"], np.stack(list(points.values()))
    write_image_dataset(
        {"image_size": size}, folder / "crops", folder / "crops.csv", names, points, xy
    )
    usual = int(np.quantile(counts[counts > 0], 0.75))
    # In a frame with the usual number of animals, any other detection is taken to be false. Another
    # frame may hide an animal, which the detector must not learn as background.
    complete = [[f for f in each if len(f.crops) >= usual] for each in by_recording.values()]
    empty = []
    for frames in complete:
        sample = [frames[i][:2] for i in evenly_spaced(len(frames), 2 * MAX_FRAMES)]
        if (arena := erase_animals(sample)) is not None:
            empty += [DetectorFrame(arena)] * math.ceil(EMPTY_SHARE * len(frames))
    write_frames(chain(*complete, empty), (), folder / FRAMES_FILE)
    summary = {
        "crop_sides": np.percentile(sides, (2, 50, 98)).astype(float).round(1).tolist(),
        "single": bool(np.mean(counts <= 1) >= SINGLE_SHARE),
    }
    write_json(folder / SUMMARY_FILE, summary)


class SelfLabeller:
    """Labels the frames of one recording.

    Args:
        model: a loaded model with a detector.
        frames: of the recording; the size of the animals is measured on the first few.
    """

    def __init__(self, model: Any, frames: Sequence[Frame]) -> None:
        self.detection, self.pose = TopDown.of_model(model), PoseEstimator(model)
        self.zoom = choose_zoom(self.detection, self.pose, frames[:NUM_ZOOM_FRAMES])
        self._names = model.keypoints["names"]
        self._is_mirrored = bool(model.keypoints["flip_pairs"])

    def __call__(self, frame: Frame) -> Labels:
        """Return the animals of a frame, the clearest first, with their crops and sure points.

        A point is sure if the views agree on it and it has a high score.
        """
        [found] = self.detection.detect([frame], self.zoom)
        found = self.detection.shortlist(found)[:MAX_INSTANCES]
        count = self.pose.shape[0]
        views = np.empty((len(SCALES) * (2 if self._is_mirrored else 1), len(found), count, 3))
        xy = np.empty((len(found), count, 2), np.float32)
        for row, side in enumerate(found.sides):
            views[:, row] = self._look(frame, found[row : row + 1])
            xy[row] = select_labels(
                views[:, row], max_distance=MAX_DISAGREEMENT * side, min_score=MIN_POINT_SCORE
            )
        peaks = np.median(views, axis=0)[:, :, None].astype(np.float32)
        order = self.detection.choose(Estimates.of_frame(found.scores, found.sides, peaks))
        rows_kept = [row for row in order if np.isfinite(xy[row, :, 0]).mean() >= MIN_SURE_SHARE]
        xy = xy[rows_kept]
        centers, sides = found.centers[rows_kept].astype(float), found.sides[rows_kept, None]
        boxes = np.hstack((centers + 0.5 - sides / 2, sides, sides))
        return make_labels(self._names, [""] * len(xy), xy, boxes=boxes)

    def _look(self, frame: Frame, found: Detections) -> Array:
        """Return x, y and score (V, K, 3) of one detection in all its views."""
        scaled = (replace(found, sides=scale * found.sides) for scale in SCALES)
        crops = [self.detection.crop(frame, each)[0] for each in scaled]
        views: Array = self.pose.estimate(crops)[0][:, :, 0]
        if self._is_mirrored:
            views = np.concatenate((views, self.pose.estimate_mirrored(crops)[0][:, :, 0]))
        return views
