"""Make ``named-rodent-v2``: ``named-rodent`` goes on learning, among the apparatus of labs."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from rodent_cutouts import (
    Recordings,
    complete_labels,
    label_video,
    real_background,
    real_crop,
    real_frame,
)
from rodent_sets import (
    generate_background,
    generate_crop,
    generate_empty_frame,
    generate_frame,
    write_crops,
    write_frames,
)
from rodent_training import train_detector, train_keypoints

import zoo
from registry.io import checkpoint

DATA = Path("data/rodents_v2")
START = "named-rodent"
# Of XMWell's recordings. The animal of the two others, 2_D1 and 2_D3, serves to make choices.
RECORDINGS = ("1_D1", "1_D3", "3_D1", "3_D3", "4_D3", "5_D3", "7_D1", "7_D3", "8_D1", "9_D1")


def _numbers(part: int, count: int) -> range:
    """Return numbers of images that no other part, and no set of the first model, has drawn."""
    return range(start := (10 + part) * 100_000, start + count)


def _label_real_mice() -> Recordings:
    model = zoo.load(START)
    videos = [
        label_video(model, DATA / "arena.mp4", 1, stop=7500),
        label_video(model, DATA / "cage.mp4", 2),
    ]
    # Each of the three labs gets a third of the examples.
    lab = [complete_labels(model, DATA / "xmwell", name) for name in RECORDINGS]
    return [*videos * len(lab), *lab]


def write_crop_set(real: Recordings) -> None:
    """Write the crops, or those that are still missing."""
    write_crops(
        DATA / "crops",
        plain=(generate_crop, _numbers(0, 5000)),
        rigs=(partial(generate_crop, apparatus=True), _numbers(1, 20_000)),
        bedding=(partial(generate_crop, apparatus=True, floor="bedding"), _numbers(2, 5000)),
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
    return train_keypoints("keypoints_v2", 12_000, _write_start(), DATA)


def train_v2_detector() -> Path:
    """Train the detector, or resume it."""
    return train_detector("detector_v2", 7000, _write_start(), DATA)
