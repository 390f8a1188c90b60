"""Make ``named-person`` from drawn figures alone: a detector, and two networks for the joints."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from generated_sets import write_crops, write_frames
from generated_training import assemble_ensemble, schedule, train_run
from person_sets import (
    SIZE,
    DATA,
    SUBJECT,
    generate_background,
    generate_crop,
    generate_frame,
)

CROPS, FRAMES = DATA / "crops", DATA / "frames"
NUM_CROPS, NUM_BACKGROUNDS, NUM_FRAMES = 6000, 150, 2500
TYPICAL_SIDE, INPUT_SIDE = 200.0, 96.0  # of a crop in a user's frame, and in the detector's input
LIGHTING = {
    "type": "transforms/lighting",
    "saturation": (0.3, 1.3),
    "color": 0.06,
    "shadow": 0.15,
    "blur": 0.3,
    "noise": 0.02,
}
HIDDEN = {"type": "losses/hidden"}


def write_sets() -> None:
    """Draw the crops and the frames, unless they are there."""
    if not (FRAMES / "instances.json").is_file():
        figures, empty = range(NUM_CROPS), range(NUM_BACKGROUNDS)
        parts = {"figures": (generate_crop, figures), "empty": (generate_background, empty)}
        write_crops(CROPS, SUBJECT, SIZE, **parts)
        write_frames(FRAMES, figures=(generate_frame, range(NUM_FRAMES)))


def train_head() -> Path:
    """Train the head on DINOv2's features, or resume it."""
    options = {"data.train": _dataset(CROPS), "losses.hidden": HIDDEN}
    return train_run("mocap_figures", "person_head", options | schedule(4500, 0.004, 8))


def train_small() -> Path:
    """Train the network on the pixels, which ``distill`` and ``fit`` go on with, or resume it."""
    warp = {"type": "warps/similarity", "rotation": 20, "scale": 0.1, "shift": 0.05}
    options = {
        "num_landmarks": len(SUBJECT.keypoint_names),
        "flip_pairs": SUBJECT.flip_pairs,
        "rotation": 30,
        "data.train.root": str(CROPS),
        "data.fit": None,
        "data.test": None,
        "data.optional": (),
        "data.transforms": [
            {"type": "transforms/flip_pair", "time": False, "flip_pairs": SUBJECT.flip_pairs},
            {"type": "transforms/tps_pair", "driving_warp": warp},
            LIGHTING,
        ],
        "model.encoder": {"type": "encoders/pretrained_unet", "num_landmarks": 14},
        "model.bottleneck": {"type": "bottlenecks/peak", "radius": 0.1},
        "losses": {"annotated": {"type": "losses/annotated", "deviation": 0.03}, "hidden": HIDDEN},
    }
    return train_run("named_frames", "person_small", options | schedule(1800, 0.015))


def train_detector() -> Path:
    """Train the detector, or resume it. Its backbone is frozen, so that it also knows photographs."""
    encoder = {
        "type": "encoders/pretrained_unet",
        "num_landmarks": 2,
        "layers": (2, 3, 4),
        "widths": (32, 64, 64),
        "attention_layers": 0,
        "frozen_share": 1.0,
    }
    options = {
        "image_size": 160,
        "crop_sides": (TYPICAL_SIDE / 2.5, TYPICAL_SIDE, TYPICAL_SIDE * 2.5),
        "input_side": INPUT_SIDE,
        "rotation": 10,
        "model.detector.encoder": encoder,
        "data.train.annotations": str(FRAMES / "instances.json"),
        "data.train.zoom": 0.25,
        "data.train.paste": 0.0,
        "data.transforms": [LIGHTING],
        "losses.centers.side_weight": 0.5,
    }
    return train_run("instance_detector", "person_detector", options | schedule(1800, 0.01, 8))


def _dataset(root: Path) -> dict[str, Any]:
    return {
        "type": "datasets/frames",
        "root": str(root),
        "image_size": SIZE,
        "labelled_only": True,
        "pair": "same",
    }
