"""Put trained networks together as a ``pipelines/ensemble``, and save it as a finished run."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import numpy as np
import torch

from components.ops.flips import flip_order
from components.ops.stats.calibration import UNCALIBRATED
from components.pipelines.ensemble import Ensemble
from registry.build import build
from registry.config.loader import load_config
from registry.data import out_of_distribution
from registry.data.loader import evenly_spaced
from registry.io import checkpoint
from registry.io.atomic import atomic_write
from registry.runtime.device import select_device
from zoo.fewshot.batch_norm import correct_batch_norm
from zoo.fewshot.config_options import mirrored_pairs
from zoo.fewshot.head_training import HEAD_FILE, encoder_config
from zoo.fewshot.plan import Plan, Run

NUM_ROTATIONS, NUM_EXEMPLARS, NUM_UPRIGHT_EXEMPLARS = 12, 6, 20
NUM_BATCH_NORM_FRAMES = 24


@dataclass(frozen=True)
class Design:
    """How the networks are combined; the fields are as in ``pipelines/ensemble``.

    Attributes:
        feature_weight: at 0 the model has no backbone, and is small and fast.
        prior: whether it has a pose prior.
        final: False for a model that only makes pseudo-labels. It saves the time of mirrored
            images, and keeps its points on peaks, where the median may lie between two.
    """

    feature_weight: float
    prior: bool = True
    final: bool = True
    calibration: Sequence[float] = UNCALIBRATED
    min_mean_score: float = 0.0


def model_config(plan: Plan, design: Design, num_heads: int) -> dict[str, Any]:
    """Return the ``model`` section; without heads, it lacks the network on features."""
    cfg = plan.final.cfg
    model = {**cfg["model"], "type": "pipelines/ensemble"}
    model |= {"calibration": list(design.calibration), "min_mean_score": design.min_mean_score}
    if design.feature_weight and design.final:
        model["bottleneck"] = {"type": "bottlenecks/median"}
    if design.feature_weight and num_heads:
        model["feature_encoder"] = encoder_config(plan, num_heads)
        model["feature_weight"] = design.feature_weight
        model["tta_flip_pairs"] = mirrored_pairs(cfg) if design.final else None
    if design.prior:
        upright = cfg["rotation"] < 180
        model["prior"] = {
            "type": "priors/exemplar_poses",
            "num_landmarks": len(plan.store.keypoint_names),
            "num_exemplars": NUM_UPRIGHT_EXEMPLARS if upright else NUM_EXEMPLARS,
            "num_rotations": 1 if upright else NUM_ROTATIONS,
        }
    return model


def assemble(plan: Plan, run: Run, design: Design, stage: Path, heads: Sequence[Path]) -> Ensemble:
    """Return the model of a run, in evaluation mode.

    Args:
        plan, run, design: its prior learns from the run's labels.
        stage: the folder of the network on the pixels.
        heads: the folders of the heads on features.
    """
    model: Any = build(model_config(plan, design, len(heads)), "model", "pipelines")
    state = checkpoint.load(stage / "last.pth")
    checkpoint.load_submodule(model.encoder, state, "encoder", str(stage))
    if model.feature_encoder is not None:
        for head, folder in zip(model.feature_encoder.heads, heads):
            head.load_state_dict(checkpoint.load(folder / HEAD_FILE)["model"])
    poses = np.stack(list(run.labels.values()))
    if (pairs := mirrored_pairs(run.cfg)) is not None:
        poses = np.concatenate((poses, poses[:, flip_order(poses.shape[1], pairs)] * (-1, 1)))
    for part in (model.bottleneck, model.prior):
        if part is not None and part.learn is not None:
            part.learn(torch.from_numpy(poses).float())
    ensemble: Ensemble = model.eval().to(select_device(), memory_format=torch.channels_last)
    return ensemble


def save_model(plan: Plan, design: Design, folder: Path) -> None:
    """Save the final run's second stage, with the heads of all runs, as a finished run."""
    stage, heads = plan.final.second_stage, [run.second_stage for run in plan.runs]
    model = assemble(plan, plan.final, design, stage, heads).cpu()
    if not design.feature_weight:  # beside a backbone, it sees resampled images as in training
        correct_batch_norm(model, *_labelled_batch(plan))
    cfg = load_config(stage / "config.json")
    cfg["model"] = model_config(plan, design, len(heads))
    if plan.detection is not None:
        cfg["model"]["instance_detector"] = plan.detection.config
    unreliable = {"score"}  # the network's own, not the calibrated one
    if design.feature_weight:
        cfg["image_size"] = cfg["data"]["train"]["image_size"] = 2 * plan.store.image_size
        unreliable |= {"detail", "landmark_spread"}
    text = json.dumps(cfg, indent=2)
    weights = {f"pipeline.{key}": value for key, value in model.state_dict().items()}
    if plan.detection is not None:
        weights |= {f"pipeline.instance_detector.{k}": v for k, v in plan.detection.weights.items()}
    folder.mkdir(parents=True, exist_ok=True)
    state = {"iteration": cfg["train"]["iterations"], "config": text, "model": weights}
    checkpoint.save(state, folder / "last.pth")
    if detector := out_of_distribution.load_ood_detector(stage / "usual.json"):
        quantiles = {k: v for k, v in detector.quantiles.items() if k not in unreliable}
        out_of_distribution.save_ood_detector(replace(detector, quantiles=quantiles), folder)
    with atomic_write(folder / "config.json") as temporary:
        temporary.write_text(text + "\n", encoding="utf-8")


def _labelled_batch(plan: Plan) -> tuple[torch.Tensor, torch.Tensor]:
    """Return some labelled images (F, 3, S, S) in [0, 1], and their keypoints (F, J, 2)."""
    labelled = list(plan.final.labels)
    frames = [labelled[i] for i in evenly_spaced(len(labelled), NUM_BATCH_NORM_FRAMES)]
    images = torch.from_numpy(np.stack([plan.store.image(*frame) for frame in frames]))
    labels = torch.from_numpy(np.stack([plan.final.labels[frame] for frame in frames]))
    return images.movedim(-1, 1) / 255, labels.float()
