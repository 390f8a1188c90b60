"""Make ``named-rodent-v2``: ``named-rodent`` goes on learning, among the apparatus of labs."""

from __future__ import annotations

import csv
from collections import defaultdict
from functools import partial
from pathlib import Path

import numpy as np
from named_training import NOTES_FILE
from recordings import Array
from rodent_cutouts import (
    Recordings,
    complete_labels,
    label_video,
    real_background,
    real_crop,
    real_frame,
)
from rodent_sets import (
    LENGTH_IN_FRAME,
    Example,
    generate_background,
    generate_crop,
    generate_empty_frame,
    generate_frame,
    write_crops,
    write_frames,
)
from rodent_training import (
    TYPICAL_LENGTH,
    assemble,
    describe_score,
    evaluate_on_crops,
    train_detector,
    train_keypoints,
)

import zoo
from registry.io import checkpoint
from zoo.inference.chain.detection import TopDown
from zoo.inference.chain.loop import Chain
from zoo.inference.chain.pose import PoseEstimator
from zoo.recordings.frame import Frame
from zoo.training.presence import calibrate_presence

DATA = Path("data/rodents_v2")
START = "named-rodent"
# Of XMWell's recordings. The animal of the two others, 2_D1 and 2_D3, serves to make choices.
RECORDINGS = ("1_D1", "1_D3", "3_D1", "3_D3", "4_D3", "5_D3", "7_D1", "7_D3", "8_D1", "9_D1")
THRESHOLDS = {  # see registry/thresholds.py
    "clear_keypoint_score": 0.85,
    "scenery_tolerance": 8.0,
    # These make a video several times as fast.
    "bilinear_crops": True,
    "tta_skip_confidence": 0.3,
    "tta_rotation_step": 2,
    "same_crop_distance": 0.1,
    "max_worse_zooms": 2,
    "chunk_frames": 32,
    "max_chunk_megapixels": 12,
    "detection_interval": 8,
    "check_interval": 16,
}

_generate_rig_crop = partial(generate_crop, apparatus=True)


def _numbers(part: int, count: int) -> range:
    """Return numbers of images that no other part, and no set of the first model, has drawn."""
    return range(start := (10 + part) * 100_000, start + count)


def _read_faces(file: Path) -> dict[int, Array]:
    """Return the snouts and ears (N, 3, 2) of each frame in the Talmo Lab's table."""
    faces = defaultdict(list)
    with file.open(encoding="utf-8", newline="") as stream:
        for row in csv.DictReader(stream):
            cells = [row[f"{name}_{axis}"] for name in ("nose", "earL", "earR") for axis in "xy"]
            if all(cells):
                faces[int(Path(row["file"]).name)].append(np.array(cells, float).reshape(3, 2))
    return {number: np.stack(each) for number, each in faces.items()}


def _label_real_mice() -> Recordings:
    model = zoo.load(START)
    videos = [
        label_video(model, DATA / "arena.mp4", 1, stop=7500, faces={}),  # its ears cannot be seen
        label_video(model, DATA / "cage.mp4", 2, faces=_read_faces(DATA / "cage.csv")),
    ]
    # Each of the three labs gets a third of the examples.
    lab = [complete_labels(model, DATA / "xmwell", name) for name in RECORDINGS]
    return [*videos * len(lab), *lab]


def write_crop_set(real: Recordings) -> None:
    """Write the crops, or those that are still missing."""
    write_crops(
        DATA / "crops",
        plain=(generate_crop, _numbers(0, 3000)),
        rigs=(_generate_rig_crop, _numbers(1, 13_000)),
        black=(partial(_generate_rig_crop, coat="black"), _numbers(8, 9000)),  # as in most labs
        bedding=(partial(_generate_rig_crop, floor="bedding", coat="black"), _numbers(2, 5000)),
        backgrounds=(partial(generate_background, apparatus=True), _numbers(3, 2500)),
        real=(partial(real_crop, real), _numbers(4, 3000)),
        real_rigs=(partial(real_crop, real, has_rig=True), _numbers(5, 9000)),
        real_backgrounds=(partial(real_background, real), _numbers(6, 1000)),
    )


def write_frame_set(real: Recordings) -> None:
    """Write the detector's frames, or those that are still missing."""
    write_frames(
        DATA / "frames",
        plain=(generate_frame, _numbers(0, 2500)),
        rigs=(partial(generate_frame, apparatus=True), _numbers(1, 8000)),
        empty=(partial(generate_empty_frame, apparatus=True), _numbers(2, 1200)),
        real=(partial(real_frame, real), _numbers(3, 1000)),
        real_rigs=(partial(real_frame, real, has_rig=True), _numbers(4, 3000)),
    )


def _write_start() -> str:
    """Write the first model's weights as a run that ``train.init`` can name; return its name."""
    weights = {
        f"pipeline.{key.removeprefix('instance_')}": value
        for key, value in zoo.load(START).state_dict().items()
    }
    (folder := Path("runs/start")).mkdir(parents=True, exist_ok=True)
    checkpoint.save({"iteration": 0, "model": weights}, folder / "last.pth")
    return folder.name


def train_v2_keypoints() -> Path:
    """Train the network on the crops, or resume it."""
    return train_keypoints("keypoints_v2", 14_000, _write_start(), DATA)


def train_v2_detector() -> Path:
    """Train the detector, or resume it."""
    return train_detector("detector_v2", 7000, _write_start(), DATA)


def assemble_v2(keypoints: Path, detector: Path, out: Path) -> Path:
    """Write the run of both networks, with presence calibrated on further generated frames."""
    model = zoo.load(assemble(keypoints, detector, out, _generate_rig_crop, THRESHOLDS))
    scores = (
        np.array([_best_score(model, draw(index, apparatus=True)) for index in _numbers(7, 300)])
        for draw in (generate_frame, generate_empty_frame)
    )
    thresholds = {**THRESHOLDS, "min_presence": calibrate_presence(*scores)}
    return assemble(keypoints, detector, out, _generate_rig_crop, thresholds)


def _best_score(model: zoo.Model, example: Example) -> float:
    """Return the highest score of an instance in a frame, in which its keypoints count."""
    length = example.lengths[0] if len(example.lengths) else np.mean(LENGTH_IN_FRAME)
    chain = Chain(TopDown.of_model(model, 1), PoseEstimator(model), zoom=length / TYPICAL_LENGTH)
    return float(chain.step([Frame(example.image)]).estimates[0].scores.max(initial=0.01))


def make_rodent_v2(name: str) -> Path:
    """Return the finished run of the entry, with its scores; the same call resumes."""
    if not Path("runs/keypoints_v2/last.pth").is_file():
        real = _label_real_mice()
        write_frame_set(real)
        write_crop_set(real)
    run = assemble_v2(train_v2_keypoints(), train_v2_detector(), Path("runs", name))
    evaluate_on_crops(run, DATA, _generate_rig_crop)
    notes = (
        "**It is tested in other labs**, whose frames it never learned from. One is DeepLabCut's "
        f"open field, with 58 labelled frames. {describe_score(run, DATA)} The manual's page "
        '"Rodents in other labs" adds pairs on bedding, and a mouse with a microscope.'
    )
    (run / NOTES_FILE).write_text(notes, encoding="utf-8")
    return run
