"""Rehearse a config without its dataset: a short run at full size, on figures or on other clips."""

from __future__ import annotations

import copy
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median
from typing import Any

from registry.build import build, resolve
from registry.config.loader import load_config
from registry.errors import ConfigError
from registry.io.downloads import MissingWeightsError
from registry.runtime.progress import write_line

ITERATIONS, LOG_EVERY, PANELS_EVERY = 200, 5, 50
FRAMES_PER_CLIP = 40
HUB_VGG16 = {"backbone": "vgg16", "weights": "hf:timm/vgg16.tv_in1k"}
# Joints of datasets, and the nearest ones of a figure, whatever their side.
STAND_INS = {"thorax": "spine", "head_center": "skull", "ball": "toes", "hand": "wrist"}
STAND_INS |= {"thumb": "fingers", "little": "wrist", "little_tip": "fingers"}


def rehearsal_config(
    cfg: Mapping[str, Any], clips: str | Path | None, iterations: int = ITERATIONS
) -> dict[str, Any]:
    """Return a resolved config with other data and few steps, but the same model, losses and batch.

    The configs that it starts from are changed alike, and nothing is scored. A prior that a dataset
    of people would provide is replaced by the poses of figures.

    Args:
        cfg: resolved config that learns from pairs of frames.
        clips: a video, a folder or a prepared set; None for generated figures.
        iterations: the most steps of each run.

    Raises:
        ConfigError: the config learns from labels or from sequences.
    """
    short, data = copy.deepcopy(dict(cfg)), cfg.get("data", {})
    if data.get("annotated") or "frame_dataset" in data.get("train", {}) or "data" not in cfg:
        raise ConfigError(
            "--rehearse is for configs that learn from pairs of unlabelled frames. For a short run "
            "of this one on its own data, give --cfg-options train.iterations=20."
        )
    size = data.get("train", {}).get("image_size") or cfg.get("image_size", 128)
    figures = {"type": "datasets/figures", "image_size": size, "figures": (1, 1)}
    new = {key: data[key] for key in ("transforms", "train_size", "views") if key in data}
    new["workers"] = min(data.get("workers", 0), (os.cpu_count() or 1) // 2)
    if data.get("train"):
        frames = {"type": "datasets/frames", "root": str(clips), "image_size": size}
        new["train"] = frames if clips else {**figures, "frames_per_clip": FRAMES_PER_CLIP}
    if prior := data.get("prior"):
        names = getattr(resolve(prior["type"], "data.prior"), "keypoint_names", ())
        drawn = {**figures, "split": "prior", "clips": 2000, "keypoints": _figure_joints(names)}
        new["prior"] = drawn if names else prior
    short["data"] = new
    short.pop("evaluate", None)
    short["train"].pop("evaluate_every", None)
    short["train"] |= {"iterations": min(cfg["train"]["iterations"], iterations)}
    short["train"] |= {"log_every": LOG_EVERY, "measure_images": False}
    short["train"] |= dict.fromkeys(("panels_every", "checkpoint_every"), PANELS_EVERY)
    for name, loss in short.get("losses", {}).items():
        if loss["type"] == "losses/perceptual" and loss["weights"] == "torchvision":
            loss |= _replace_missing_vgg(loss, f"losses.{name}")
    for name, origin in cfg.get("origins", {}).items():
        short["origins"][name] = rehearsal_config(origin, clips, iterations)
    return load_config(short)


def describe_speed(records: Sequence[Mapping[str, Any]], iterations: int) -> list[str]:
    """Return a line with the time of a step, and with that of the real run of so many steps."""
    times = [row["seconds_per_iteration"] for row in records if "seconds_per_iteration" in row]
    if not times:
        return []
    hours = median(times) * iterations / 3600
    total = f"{hours / 24:.1f} days" if hours > 48 else f"{hours:.1f} hours"
    return [
        f"rehearsal: a step took {median(times):.3g} s, so the {iterations:,} steps of the real "
        f"run would take {total} on this device"
    ]


def _figure_joints(names: Sequence[str]) -> list[str]:
    def joint(name: str) -> str:
        side = next((each for each in ("left_", "right_") if name.startswith(each)), "")
        part = name.removeprefix(side)
        return "pelvis" if name == "hip" else side + STAND_INS.get(part, part)

    return [joint(name) for name in names]


def _replace_missing_vgg(loss: Mapping[str, Any], path: str) -> Mapping[str, str]:
    """Return the arguments for the Hub's VGG-16, and say so, if torchvision's is missing."""
    try:
        build(loss, path, "losses")
    except ConfigError as error:
        if not isinstance(error.__cause__, MissingWeightsError):
            raise
        write_line(
            f"{path}: torchvision's VGG cannot be downloaded, so this rehearsal takes VGG-16 from "
            "the Hugging Face Hub. Its steps are a little faster than with VGG-19."
        )
        return HUB_VGG16
    return {}
