"""End-to-end video prediction: a predictor maps frames to future frames, without landmarks."""

from typing import Any

import torch
from torch import Tensor

from components.base_pipeline import BasePipeline, split_clip
from components.layers.condition import Choice, conditioned, find_condition
from components.ops.latent_noise import fixed_noise
from components.training.gan_single_backward import critic_scores
from registry.contract import Batch, Outputs, need
from registry.limits import check_forecast_length
from registry.protocols import BatchPredictor, Critic, FramePredictor
from registry.roles import PIPELINES


@PIPELINES.register_module("pipelines/next_frames")
class NextFrames(BasePipeline):
    """Frames of a clip -> predictor -> the next frame after each.

    Args:
        predictor: maps frames and a number of steps to predictions.
        context: number of context frames at inference.
        samples: number of sampled futures for the metrics, in addition to the most likely one.
        clip_critic: discriminates real clips from futures generated from the context alone.

    Source: svg sec 3; savp sec 3
    """

    connect_parts = None
    main_group = "predictor"
    task = "forecasting"
    infers = frozenset({"frames"})

    def __init__(
        self,
        *,
        predictor: FramePredictor,
        context: int = 10,
        samples: int = 0,
        clip_critic: Critic | None = None,
    ) -> None:
        super().__init__()
        if samples and not predictor.latent:
            raise ValueError(f"{type(predictor).__name__} predicts one future only: set samples=0.")
        self.predictor, self.clip_critic = predictor, clip_critic
        self.context = self.frames = context
        self.samples = samples
        latent_fields = {"divergence"} if predictor.latent else set()
        self.fills = frozenset(
            {"frames", *latent_fields, *(("image_critic",) if clip_critic else ())}
        )

    def forward(self, batch: Batch) -> Outputs:
        """Predict every next frame of a clip."""
        clip = need(batch, "frames")
        predictor = conditioned(self.predictor, batch)
        predicted = predictor(clip, 0)
        outputs: dict[str, Any] = {"divergence": self.predictor.divergence}
        if self.clip_critic is not None:
            steps = clip.shape[1] - self.context
            generated = predictor(clip[:, : self.context], steps)[:, -steps:]
            target = clip[:, self.context :]
            outputs["image_critic"] = critic_scores(self.clip_critic, generated, target)
        return Outputs(frames=predicted, **outputs)

    @torch.no_grad()
    def forecast(self, frames: Tensor, steps: int, condition: Batch | Choice = None) -> Tensor:
        """Predict the frames that follow: the most likely future.

        Shapes:
            (B, T, 3, H, W) in [0, 1] -> (B, steps, 3, H, W)
        """
        check_forecast_length(steps)
        predictor = conditioned(self.predictor, condition, len(frames))
        return predictor(frames, steps)[:, -steps:].clamp(0, 1)

    @torch.no_grad()
    def infer(self, batch: Batch) -> Outputs:
        """Return the outputs for evaluation: predictions of the frames after the context.

        Shapes:
            Batch with frames (B, T, 3, H, W) -> Outputs with frames of T - context steps and, in
            extra, samples (B, N, T - context, 3, H, W)
        """
        context_frames, steps = split_clip(batch, self.context)
        extra = {}
        if self.samples:
            shape = (len(context_frames), self.context - 1 + steps, self.predictor.latent)
            predictor = conditioned(self.predictor, batch)
            futures = [
                predictor(context_frames, steps, noise)[:, -steps:]
                for noise in fixed_noise(self.samples, shape, context_frames)
            ]
            extra["samples"] = torch.stack(futures, dim=1).clamp(0, 1)
        condition = (batch,) if find_condition(self) else ()
        return Outputs(frames=self.forecast(context_frames, steps, *condition), extra=extra)

    def baselines(self, untrained: NextFrames) -> dict[str, BatchPredictor]:
        """Return the baselines that a forecast is compared with."""
        return {"copy_last": self.copy_last, "untrained": untrained.infer}

    def copy_last(self, batch: Batch) -> Outputs:
        """Predict no motion: repeat the last context frame."""
        context_frames, steps = split_clip(batch, self.context)
        return Outputs(frames=context_frames[:, -1:].expand(-1, steps, -1, -1, -1))
