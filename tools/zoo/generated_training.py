"""Train the networks of an entry on generated sets, and put them together as one model."""

from __future__ import annotations

import json
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import torch
from recordings import Array

from components.data.store.reader import FrameStore
from components.ops.pixel_coordinates import from_pixel
from components.ops.stats.calibration import TOLERANCE, fit_calibration
from registry import load_config
from registry.io import checkpoint
from registry.training.resume_checks import config_difference
from registry.training.runner import train_and_evaluate
from registry.training.work_dir import load_pipeline


def schedule(iterations: int, lr: float, batch_size: int = 16) -> dict[str, Any]:
    """Return the options of a training whose learning rate falls from its first third on."""
    return {
        "train.iterations": iterations,
        "train.batch_size": batch_size,
        "train.lr": lr,
        "train.lr_factors": ((0, 0.02), (50, 1.0), (iterations // 3, 1.0), (iterations, 0.01)),
        "train.amp": True,
        "train.log_every": 250,
        "train.panels_every": 0,
    }


def train_run(config: str, name: str, options: Mapping[str, Any]) -> Path:
    """Train a config in runs/NAME, or resume it; return that folder."""
    run, cfg = Path("runs", name), load_config(config, options)
    if (run / "last.pth").is_file():  # resuming a finished run would compute its features again
        state = checkpoint.load(run / "last.pth")
        is_same = not config_difference(json.loads(state["config"]), cfg, whole_run=True)
        if is_same and state["iteration"] == cfg["train"]["iterations"]:
            return run
    return train_and_evaluate(cfg, run, resume="auto").work_dir


def assemble_ensemble(
    keypoints: Path,
    parts: Mapping[str, tuple[Path, str]],
    arguments: Mapping[str, Any],
    crops: Sequence[tuple[Array, Array]],
    out: Path,
) -> Path:
    """Write a run of ``pipelines/ensemble``, whose detector is for any size.

    Args:
        keypoints: the run of the network on the pixels.
        parts: further argument of the pipeline -> its run, and its name in that run's model.
        arguments: the pipeline's other arguments.
        crops: images of the model's size and their keypoints (J, 2), which calibrate the scores.
        out: the folder of the run.
    """
    cfg, state = load_config(keypoints / "config.json"), checkpoint.load(keypoints / "last.pth")
    cfg["model"] |= {"type": "pipelines/ensemble", **arguments}
    for name, (run, source) in parts.items():
        cfg["model"][name], prefix = (
            load_config(run / "config.json")["model"][source],
            f".{source}.",
        )
        for key, value in checkpoint.load(run / "last.pth")["model"].items():
            if key.startswith(f"pipeline{prefix}"):
                state["model"][key.replace(prefix, f".{name}.", 1)] = value
    cfg["model"]["instance_detector"]["any_size"] = True
    cfg["keypoint_names"] = FrameStore(cfg["data"]["train"]["root"]).keypoint_names
    cfg["image_size"] = cfg["data"]["train"]["image_size"] = len(crops[0][0])
    out.mkdir(parents=True, exist_ok=True)
    checkpoint.save(state, out / "last.pth")
    cfg["model"]["calibration"] = _calibrate(load_pipeline(cfg, out / "last.pth").eval(), crops)
    text = json.dumps(cfg, indent=2)
    checkpoint.save({**state, "config": text}, out / "last.pth")
    (out / "config.json").write_text(text + "\n", encoding="utf-8")
    shutil.copyfile(keypoints / "usual.json", out / "usual.json")
    return out


@torch.no_grad()
def _calibrate(model: Any, crops: Sequence[tuple[Array, Array]]) -> list[float]:
    pixels, points = (torch.from_numpy(np.stack(each)) for each in zip(*crops))
    found = [model.predict(batch.movedim(-1, 1) / 255).landmarks for batch in pixels.split(16)]
    xy, mass = (torch.cat([getattr(each, key) for each in found]) for key in ("xy", "score"))
    errors = (xy - from_pixel(points, pixels.shape[1])).norm(dim=-1)
    return [
        round(value, 3) for value in fit_calibration(mass, (errors < TOLERANCE).float()).tolist()
    ]
