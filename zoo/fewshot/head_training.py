"""Train heads of ``encoders/fusion`` on features that the frozen backbone computes once."""

from __future__ import annotations

import math
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.encoders.fusion import Fusion
from components.losses.annotated import Annotated
from components.losses.hidden import Hidden
from components.ops.gaussians import spatial_softmax
from registry.build import build
from registry.contract import Batch, Landmarks, Outputs, need
from registry.data.feature_cache import FeatureCache, use_feature_cache
from registry.data.loader import collate, to_batch
from registry.io import checkpoint
from registry.runtime.device import select_device
from registry.runtime.progress import track_progress
from registry.training.muon import Muon
from zoo.fewshot.labels import Array, FrameId
from zoo.fewshot.plan import INIT_DIR, Plan, Points, Run

BACKBONE = {"type": "encoders/pretrained", "layers": [5, 8, 11]}
HEAD_FILE = "head.pth"  # in the folder of a stage
NUM_VIEWS = 240  # augmented copies of all labelled frames together
ITERATION_RATIOS = (0.5, 0.375)  # of each stage, to the iterations of the network on the pixels
BATCH_SIZE, LR, MUON_FACTOR = 6, 4e-3, 4.0
LR_SCHEDULE = ((0.0, 0.08, 0.3, 1.0), (0.04, 1.0, 1.0, 0.01))  # shares of the stage, and factors
SIGMA, LINEAR_SIGMA = 0.03, 0.06  # of the target heatmaps; the linear read-out is coarser
JITTER = 0.25  # of brightness and contrast, drawn anew for the pixels at every step


class View(NamedTuple):
    """A frame, possibly augmented: pixels and features in float16, keypoints (J, 2) and (J,)."""

    pixels: Tensor
    features: Tensor
    keypoints: Tensor
    visible: Tensor


def encoder_config(plan: Plan, num_heads: int = 1) -> dict[str, Any]:
    """Return the config of the network on pretrained features."""
    return {
        "type": "encoders/fusion",
        "backbone": plan.backbone,
        "num_landmarks": len(plan.store.keypoint_names),
        "num_heads": num_heads,
    }


def feature_cache(plan: Plan, announce: bool = False) -> FeatureCache:
    """Return the cache through which the processes of a ``fit`` share their features."""
    cache = FeatureCache(lambda: _views_per_frame(plan) * len(plan.folds) + len(plan.images))
    cache.announced = not announce
    return cache


def _views_per_frame(plan: Plan) -> int:
    drawn = ITERATION_RATIOS[0] * plan.final.cfg["train"]["iterations"] * BATCH_SIZE
    return math.ceil(min(NUM_VIEWS, drawn) / len(plan.folds))


class HeadTrainer:
    """Trains the heads of several runs, which share the augmented copies of their frames.

    The runner's loader would augment, hash and read every image again at each step, which takes
    longer than the step itself.
    """

    def __init__(self, plan: Plan) -> None:
        self.plan, self.device = plan, select_device()
        self.encoder: Fusion | None = None
        self.transforms = build(plan.final.cfg["data"]["transforms"], "data", "transforms")
        self.views: dict[tuple[FrameId, int], View] = {}

    def train_first_stage(self, run: Run) -> None:
        """Train on the labels, unless the head's file exists."""
        init = run.first_stage.with_name(INIT_DIR) / HEAD_FILE
        is_warm = bool(run.cfg["train"].get("init")) and init.is_file()
        self._train(run, run.first_stage, init if is_warm else None, ITERATION_RATIOS[0], {}, ())

    def train_second_stage(self, run: Run, pseudo_labels: Points, hidden: Iterable[float]) -> None:
        """Continue with pseudo-labels; ``hidden`` are the probabilities of ``losses/hidden``."""
        init = run.first_stage / HEAD_FILE
        self._train(run, run.second_stage, init, ITERATION_RATIOS[1], pseudo_labels, hidden)

    def _train(
        self,
        run: Run,
        folder: Path,
        init: Path | None,
        iteration_ratio: float,
        pseudo_labels: Points,
        hidden: Iterable[float],
    ) -> None:
        if (folder / HEAD_FILE).is_file():
            return
        views = self._labelled_views(run)
        views += [self._view(frame, xy, None) for frame, xy in pseudo_labels.items()]
        assert self.encoder is not None
        torch.manual_seed(run.cfg["train"].get("seed", 0) + len(run.labels) + sum(min(run.labels)))
        head = self.encoder.new_head().to(self.device).to(memory_format=torch.channels_last)
        if init is not None:
            head.load_state_dict(checkpoint.load(init)["model"])
        optimizer = Muon(head.parameters(), MUON_FACTOR, lr=LR, betas=(0.9, 0.99))
        losses = (
            (Annotated(deviation=SIGMA), Hidden(probabilities=tuple(hidden))),
            (Annotated(deviation=LINEAR_SIGMA, weight=0.5),),
        )
        iterations = math.ceil(iteration_ratio * run.cfg["train"]["iterations"])
        for step in track_progress(range(iterations), iterations, f"{folder.name}: head", "it"):
            optimizer.param_groups[0]["lr"] = LR * np.interp(step / iterations, *LR_SCHEDULE)
            drawn = [views[i] for i in torch.randint(len(views), (BATCH_SIZE,)).tolist()]
            pixels, features, xy, visible = (
                torch.stack(field).to(self.device).float() for field in zip(*drawn)
            )
            changes = JITTER * (2 * torch.rand(3, BATCH_SIZE, 1, 1, 1) - 1).to(self.device)
            logits = head(_jitter(pixels.movedim(-1, 1), *changes), features.movedim(-1, 1))
            batch, terms = Batch(keypoints=xy, visible=visible), []
            for maps, its_losses in zip(logits, losses):
                outputs = Outputs(landmarks=Landmarks(xy=xy, prob=spatial_softmax(maps, 1.0)))
                terms += [loss(outputs, batch) for loss in its_losses]
            optimizer.zero_grad()
            torch.stack(terms).sum().backward()  # type: ignore[no-untyped-call]
            optimizer.step()
        checkpoint.save({"model": head.cpu().state_dict()}, folder / HEAD_FILE)

    def _labelled_views(self, run: Run) -> list[View]:
        keys = [(frame, i) for frame in run.labels for i in range(_views_per_frame(self.plan))]
        missing = [key for key in keys if key not in self.views]
        # in another order in each process, so that they find each other's features in the cache
        np.random.default_rng().shuffle(missing)
        for frame, i in track_progress(missing, len(missing), "pretrained features", "images"):
            self.views[frame, i] = self._view(frame, run.labels[frame], i)
        return [self.views[key] for key in keys]

    @torch.no_grad()
    def _view(self, frame: FrameId, xy: Array, index: int | None) -> View:
        """Return the augmented copy of a frame with this index; the frame itself for None."""
        if self.encoder is None:
            self.encoder = build(encoder_config(self.plan), "fit", "encoders").to(self.device)
            self.cache = feature_cache(self.plan, announce=index is not None)
        image = self.plan.images[frame]
        item = {
            "source": image,
            "target": image,
            "keypoints": xy,
            "visible": (np.abs(xy) <= 1).all(axis=-1).astype(np.float32),
            "seed": int(np.random.default_rng((*frame, index or 0)).integers(2**62)),
        }
        batch = to_batch(collate([item]), self.device, () if index is None else self.transforms)
        images = need(batch, "driving")
        with use_feature_cache(self.cache):
            features = self.encoder.features(images)
        pixels, features = (
            x[0].movedim(0, -1).half().contiguous().cpu()
            for x in (F.avg_pool2d(images, 2), features)
        )
        keypoints, visible = (need(batch, key)[0].cpu() for key in ("keypoints", "visible"))
        return View(pixels, features, keypoints, visible)


def _jitter(pixels: Tensor, gamma: Tensor, gain: Tensor, offset: Tensor) -> Tensor:
    return (pixels.clamp_min(1e-4) ** (2 * gamma).exp() * (1 + gain) + offset / 3).clamp(0, 1)
