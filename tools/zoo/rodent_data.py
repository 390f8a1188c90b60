"""Make ``named-rodent``: learn from generated rodents, label real ones, and learn from both."""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

from generated_training import assemble_ensemble, schedule, train_run
from named_training import NOTES_FILE
from rodent_cutouts import label_video, real_background, real_crop, real_frame
from rodent_scores import score
from rodent_sets import (
    CROP_SIDE,
    Draw,
    generate_background,
    generate_crop,
    generate_frame,
    write_crops,
    write_frames,
)

import zoo
from components.data.rodents.body import KEYPOINT_NAMES
from registry import load_config
from registry.evaluation.evaluator import evaluate, write_metrics
from registry.training.work_dir import load_pipeline

DATA = Path("data/rodents")
NUM_CROPS, NUM_FRAMES, NUM_CALIBRATION_CROPS = 30_000, 8_000, 320  # generated
MIN_MEAN_SCORE = 0.8  # below it, `predict` asks for labels
TYPICAL_LENGTH = 72.0  # pixels; `predict` looks for animals of a quarter to eleven times this
INPUT_LENGTH, ZOOM = 24.0, 0.15  # the same in the detector's input, and its range in training
LIGHTING = {
    "type": "transforms/lighting",
    "saturation": (0.0, 1.3),
    "color": 0.05,
    "shadow": 0.1,
    "noise": 0.015,
    "invert": 0.15,  # as in a thermal camera
}


def make_rodent(name: str) -> Path:
    """Return the finished run of the entry, with its scores; the same call resumes."""
    first, run = Path("runs/first"), Path("runs", name)
    if not (first / "usual.json").is_file():
        write_crops(
            DATA / "crops",
            generated=(generate_crop, range(NUM_CROPS)),
            backgrounds=(generate_background, range(2000)),
        )
        write_frames(DATA / "frames", generated=(generate_frame, range(NUM_FRAMES)))
        keypoints = train_keypoints("keypoints_generated", 4500)
        assemble(keypoints, train_detector("detector_generated", 3000), first)
    if not Path("runs/keypoints_mixed/last.pth").is_file():
        _add_real_mice(zoo.load(first))
    keypoints = train_keypoints("keypoints_mixed", 11_000, "keypoints_generated")
    assemble(keypoints, train_detector("detector_mixed", 9000, "detector_generated"), run)
    evaluate_on_crops(run, DATA)
    notes = (
        "**It is tested in another lab**, on the 58 labelled frames of DeepLabCut's mouse in an "
        f"open field, which it never learned from. {describe_score(run, DATA)} The place of the "
        "ears' points was chosen after looking at these frames."
    )
    (run / NOTES_FILE).write_text(notes, encoding="utf-8")
    return run


def _add_real_mice(model: zoo.Model) -> None:
    """Add real mice with the labels of a model to both sets, and more generated rodents."""
    recordings = [
        label_video(model, DATA / "arena.mp4", 1, stop=7500),
        label_video(model, DATA / "cage.mp4", 2),
    ]
    write_frames(
        DATA / "frames",
        more=(generate_frame, range(NUM_FRAMES, NUM_FRAMES + 5000)),
        # the detector tends to take a hood for a whole animal
        hooded=(
            partial(generate_frame, coat="hooded"),
            range(2 * NUM_FRAMES, 2 * NUM_FRAMES + 2000),
        ),
        real=(partial(real_frame, recordings), range(3000)),
    )
    write_crops(
        DATA / "crops",
        more=(generate_crop, range(4 * NUM_CROPS, 4 * NUM_CROPS + 8000)),
        hooded=(partial(generate_crop, coat="hooded"), range(5 * NUM_CROPS, 5 * NUM_CROPS + 2000)),
        real=(partial(real_crop, recordings), range(7000)),
        real_backgrounds=(partial(real_background, recordings), range(1000)),
    )


def evaluate_on_crops(run: Path, data: Path, draw: Draw = generate_crop) -> None:
    """Score a run on further generated crops."""
    cfg = load_config(run / "config.json")
    for split, start in (("fit", 2 * NUM_CROPS), ("test", 3 * NUM_CROPS)):
        write_crops(data / split, generated=(draw, range(start, start + 500)))
        cfg["data"][split] = {**cfg["data"]["train"], "root": str(data / split)}
    (run / "config.json").write_text(json.dumps(cfg, indent=2) + "\n", encoding="utf-8")
    rows = evaluate(load_pipeline(cfg, run / "last.pth"), cfg, selection="last")
    write_metrics(rows, run / "metrics.json")


def describe_score(run: Path, data: Path) -> str:
    """Return a sentence with the scores of a run in DeepLabCut's open field."""
    scores = score(zoo.load(run), data / "open_field")
    listed = ", ".join(f"{value:.2f} {variant}" for variant, value in scores.items())
    return (
        "The share of snouts, ears and tail bases within a tenth of the body's length is "
        f"{listed} (`tools/zoo/rodent_scores.py`)."
    )


def train_keypoints(name: str, iterations: int, init: str | None = None, data: Path = DATA) -> Path:
    """Train the network on the crops, or resume it; ``init`` names an earlier run."""
    warp = {"type": "warps/similarity", "rotation": 180, "scale": 0.12, "shift": 0.03}
    options = {
        "num_landmarks": len(KEYPOINT_NAMES),
        "flip_pairs": ((1, 2),),
        "data.train.root": str(data / "crops"),
        "data.fit": None,
        "data.test": None,
        "data.optional": (),
        "data.transforms": [
            {"type": "transforms/flip_pair", "time": False, "flip_pairs": ((1, 2),)},
            {"type": "transforms/tps_pair", "driving_warp": warp},
            LIGHTING,
        ],
        "model.bottleneck": {"type": "bottlenecks/peak"},
        "losses": {
            "annotated": {"type": "losses/annotated", "deviation": 0.025},
            "hidden": {"type": "losses/hidden", "probabilities": [0.0] * len(KEYPOINT_NAMES)},
        },
        **schedule(iterations, 0.01),
        **({"train.init": {"encoder": init}} if init else {}),
    }
    return train_run("named_frames", name, options)


def train_detector(name: str, iterations: int, init: str | None = None, data: Path = DATA) -> Path:
    """Train the detector on the frames, or resume it; ``init`` names an earlier run."""
    side = CROP_SIDE * TYPICAL_LENGTH
    options = {
        "crop_sides": (side / 2, side, side * 2),
        "input_side": CROP_SIDE * INPUT_LENGTH,
        "data.train.annotations": str(data / "frames/instances.json"),
        "data.train.zoom": ZOOM,
        "data.train.paste": 0.0,
        "data.transforms": [LIGHTING],
        "losses.centers.deviation": 0.05,
        "losses.centers.side_weight": 0.5,
        **schedule(iterations, 0.01),
        **({"train.init": {"detector": init}} if init else {}),
    }
    return train_run("instance_detector", name, options)


def assemble(
    keypoints: Path,
    detector: Path,
    out: Path,
    draw: Draw = generate_crop,
    thresholds: Mapping[str, Any] | None = None,
) -> Path:
    """Write a run whose model has both networks, with scores calibrated on generated crops."""
    examples = [draw(NUM_CROPS + index) for index in range(NUM_CALIBRATION_CROPS)]
    crops = [(each.image, each.xy[0]) for each in examples]
    parts = {"instance_detector": (detector, "detector")}
    arguments = {"min_mean_score": MIN_MEAN_SCORE, "predict_thresholds": thresholds}
    return assemble_ensemble(keypoints, parts, arguments, crops, out)
