"""Make ``named-person`` from drawn figures: a detector, and two networks for the joints.

A first model sees nothing but figures. Its detector takes much of a real scene for people, so it
goes on with clutter, and with frames of real rooms in which that model has found the person.
"""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
from generated_sets import write_crops, write_frames
from generated_training import assemble_ensemble, schedule, train_run
from named_training import NOTES_FILE
from person_scores import NUM_FIGURES, score_appearances, score_clips, score_photographs
from person_sets import (
    ABSENT,
    DATA,
    SIZE,
    SUBJECT,
    generate_background,
    generate_cluttered,
    generate_crop,
    generate_frame,
    label_videos,
    real_frame,
)
from recordings import Array

import zoo
from registry import load_config
from registry.evaluation.evaluator import evaluate, write_metrics
from registry.training.work_dir import load_pipeline

CROPS, FRAMES, HARD_FRAMES = DATA / "crops", DATA / "frames", DATA / "hard_frames"
NUM_CROPS, NUM_BACKGROUNDS, NUM_FRAMES, NUM_CALIBRATION_CROPS = 6000, 150, 2500, 200
NUM_CLUTTERED_FRAMES, NUM_REAL_FRAMES = 1200, 600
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
ENSEMBLE: dict[str, Any] = {
    "feature_weight": 0.75,
    "min_mean_score": 0.5,
    "edges": SUBJECT.edges,
    "predict_thresholds": {
        # The detector is less sure of real people than of figures.
        "min_instance_score": 0.2,
        "min_presence": 0.2,
        "high_instance_score": 0.4,
        "fallback_score_ratio": 0.8,
        # Each zoom costs passes through DINOv2, and the detector covers a wide range by itself.
        "same_crop_distance": 0.1,
        "max_worse_zooms": 1,
        "zooms": (0.35, 0.6, 1.7, 2.8),
        "smaller_zooms": (0.2,),
        "larger_zooms": (4.7, 8.0),
    },
}


def make_person(name: str) -> Path:
    """Return the finished run of the entry, with its scores; the same call resumes."""
    write_sets()
    write_hard_frames()
    run = assemble(Path("runs", name), continue_detector())
    evaluate_on_crops(run)
    if not (run / NOTES_FILE).is_file():
        _write_notes(run)
    return run


def assemble(out: Path, detector: Path) -> Path:
    """Train both networks for the joints, and write a run that has them and a detector."""
    parts = {
        "feature_encoder": (train_head(), "encoder"),
        "instance_detector": (detector, "detector"),
    }
    crops = [generate_crop(NUM_CROPS + index) for index in range(NUM_CALIBRATION_CROPS)]
    return assemble_ensemble(train_small(), parts, ENSEMBLE, crops, out)


def evaluate_on_crops(run: Path, count: int = 200) -> None:
    """Score a run on further generated crops."""
    cfg = load_config(run / "config.json")
    for split, start in (("fit", 2 * NUM_CROPS), ("test", 3 * NUM_CROPS)):
        write_crops(DATA / split, SUBJECT, SIZE, figures=(_shown, range(start, start + count)))
        cfg["data"][split] = _dataset(DATA / split)
    (run / "config.json").write_text(json.dumps(cfg, indent=2) + "\n", encoding="utf-8")
    rows = evaluate(load_pipeline(cfg, run / "last.pth"), cfg, selection="last")
    write_metrics(rows, run / "metrics.json")


def _shown(index: int) -> tuple[Array, Array]:
    """Return a generated crop with only those keypoints that it shows, which can be scored."""
    image, xy = generate_crop(index)
    return image, np.where(xy == ABSENT, np.nan, xy)


def _write_notes(run: Path) -> None:
    model = zoo.load(run)
    groups = score_appearances(model, DATA / "poses.npz")
    paragraphs = [
        "**It is tested on real people**, in whole images (`tools/zoo/person_scores.py`). The "
        "score is PCK: the share of joints within a fifth of the torso, with left and right the "
        f"person's own. It is {score_photographs(model, DATA / 'lsp')} % on the first 500 test "
        f"photographs of Leeds Sports Pose, and {score_clips(model, DATA / 'jhmdb')} % on 29 clips "
        "of JHMDB, which were model-labelled by MediaPipe. It has learned from neither set. Its "
        "settings were chosen on other images of both.",
        f"**Skin tones and clothing.** These are the scores on {NUM_FIGURES} generated figures, "
        "with the same poses and backdrops in each row. They cannot show how fair it is to real "
        "people, on whom that was not measured. DINOv2 and ResNet-18 bring the biases of their own "
        "training images.",
        "| figures | PCK |\n|---|--:|\n" + "\n".join(f"| {k} | {v} |" for k, v in groups.items()),
    ]
    (run / NOTES_FILE).write_text("\n\n".join(paragraphs), encoding="utf-8")


def write_sets() -> None:
    """Draw the crops and the frames, unless they are there."""
    if not (FRAMES / "instances.json").is_file():
        figures, empty = range(NUM_CROPS), range(NUM_BACKGROUNDS)
        parts = {"figures": (generate_crop, figures), "empty": (generate_background, empty)}
        write_crops(CROPS, SUBJECT, SIZE, **parts)
        write_frames(FRAMES, figures=(generate_frame, range(NUM_FRAMES)))


def write_hard_frames() -> None:
    """Write frames with clutter, and real ones that a first model labels, unless they are there."""
    if (HARD_FRAMES / "instances.json").is_file():
        return
    model = zoo.load(assemble(Path("runs/person_first"), train_detector()))
    real = label_videos(model, sorted((DATA / "homes").iterdir()), 8)
    real += label_videos(model, [DATA / "visitors.mp4"], 40)
    write_frames(
        HARD_FRAMES,
        cluttered=(generate_cluttered, range(NUM_CLUTTERED_FRAMES)),
        real=(partial(real_frame, real), range(NUM_REAL_FRAMES)),
    )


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
    """Train the detector, or resume it. With its backbone frozen, it carries to photographs."""
    options = _detector_options(FRAMES) | schedule(1800, 0.01, 8)
    return train_run("instance_detector", "person_detector", options)


def continue_detector() -> Path:
    """Train the detector further on the hard frames, or resume that."""
    options = _detector_options(HARD_FRAMES) | schedule(1500, 0.006, 8)
    options["train.init"] = {"detector": train_detector().name}
    return train_run("instance_detector", "person_detector_2", options)


def _detector_options(frames: Path) -> dict[str, Any]:
    encoder = {
        "type": "encoders/pretrained_unet",
        "num_landmarks": 2,
        "layers": (2, 3, 4),
        "widths": (32, 64, 64),
        "attention_layers": 0,
        "frozen_share": 1.0,
    }
    return {
        "image_size": 160,
        "crop_sides": (TYPICAL_SIDE / 2.5, TYPICAL_SIDE, TYPICAL_SIDE * 2.5),
        "input_side": INPUT_SIDE,
        "rotation": 10,
        "model.detector.encoder": encoder,
        "data.train.annotations": str(frames / "instances.json"),
        "data.train.zoom": 0.25,
        "data.train.paste": 0.0,
        "data.transforms": [LIGHTING],
        "losses.centers.side_weight": 0.5,
    }


def _dataset(root: Path) -> dict[str, Any]:
    return {
        "type": "datasets/frames",
        "root": str(root),
        "image_size": SIZE,
        "labelled_only": True,
        "pair": "same",
    }
