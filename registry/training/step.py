"""What is trained, and one training step: pipeline, losses and optimizer as mmengine sees them."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn

from registry.config.loader import Train
from registry.contract import Batch
from registry.data.loader import to_batch
from registry.errors import ConfigError
from registry.runtime.device import fast_bfloat16 as fast_bfloat16  # also public here
from registry.training.engine import BaseModel, OptimWrapper
from registry.training.muon import Muon
from registry.training.rematerialize import Rematerializer


class _AsItIs(nn.Module):
    """The preprocessor that mmengine's wrapper calls; ours is inside ``Trainee.forward``."""

    def forward(self, data: Any, training: bool = False) -> Any:
        return data


class TrainModule(BaseModel):  # type: ignore[misc]
    """Pipeline and losses in one module, which is wrapped, optimized and saved.

    Args:
        pipeline: Batch -> Outputs.
        losses: name -> (Outputs, Batch) -> scalar.
        transforms: batch transforms.
    """

    def __init__(
        self, pipeline: nn.Module, losses: Mapping[str, nn.Module], transforms: Any
    ) -> None:
        super().__init__(data_preprocessor=_AsItIs())
        self.pipeline = pipeline
        self.losses = nn.ModuleDict(losses)
        self.transforms = transforms
        self.sparing = Rematerializer()

    def forward(self, mode: str = "loss", **arrays: Any) -> dict[str, Tensor]:
        """Return the losses of one collated batch, and errors that are shown but not minimised.

        These are ``pixel_error``, the mean absolute difference between render and target, colours
        in [0, 1]; and ``undivided_NAME`` for a loss that is divided by its own running mean.
        """
        device = next(self.pipeline.parameters()).device
        with torch.autocast(device.type, enabled=False):  # bfloat16 splines are off by a pixel
            batch: Batch = to_batch(arrays, device, self.transforms)
        with self.sparing.forward(device.type):
            outputs = self.pipeline(batch)
        with torch.autocast(device.type, enabled=False):
            found = {f"loss_{name}": loss(outputs, batch) for name, loss in self.losses.items()}
            render, target = outputs.render, batch.target
            if render is not None and target is not None and render.shape == target.shape:
                found["pixel_error"] = (render.detach().to(target) - target).abs().mean()
        for name, loss in self.losses.items():
            if (error := getattr(loss, "undivided", None)) is not None:
                found[f"undivided_{name}"] = error
        return found

    def train_step(self, data: Any, optim_wrapper: OptimWrapper) -> dict[str, Tensor]:
        """Forward, sum, backward, step, as in mmengine's distributed wrapper."""
        with optim_wrapper.optim_context(self):
            losses = self(**data)
        total, log = self.parse_losses(losses)
        optim_wrapper.update_params(total)
        return log

    def parse_losses(self, found: dict[str, Tensor]) -> tuple[Tensor, dict[str, Tensor]]:
        """Return the sum of the losses, and everything that is shown.

        Raises:
            FloatingPointError: one of them is not finite; the weights are unchanged.
        Source: lee eq 5
        """
        losses = {name: value for name, value in found.items() if name.startswith("loss_")}
        finite = torch.stack([value.detach() for value in losses.values()]).isfinite()
        if not bool(finite.all()):
            bad = [name for name, ok in zip(losses, finite.tolist()) if not ok]
            raise FloatingPointError(
                f"{', '.join(bad)} is not finite. The last checkpoint is from before this step. "
                "Lower train.lr, set train.clip, or check the inputs of that loss."
            )
        total = torch.stack(list(losses.values())).sum()
        return total, {**{k: v.detach() for k, v in found.items()}, "loss": total.detach()}

    def init_weights(self) -> None:
        """Do nothing: components initialise themselves."""


class ClippingOptimWrapper(OptimWrapper):  # type: ignore[misc]
    """Adam's step after clipping, and bfloat16 autocast on any device.

    Args:
        optimizer: Adam.
        clip: maximum gradient norm; None for no clipping. A group's own ``clip`` overrides it.
        amp: autocast, if the device has native bfloat16.
        clip_each: clip each tensor instead of each parameter group.
        clip_largest: the norm is the largest absolute entry.
        parts: step after so many losses, with their mean.
    """

    def __init__(
        self,
        optimizer: torch.optim.Optimizer,
        clip: float | None,
        amp: bool,
        clip_each: bool = False,
        clip_largest: bool = False,
        parts: int = 1,
    ) -> None:
        super().__init__(optimizer, accumulative_counts=parts)
        self.parts = parts
        self.kind = math.inf if clip_largest else 2.0
        self.clip, self.amp, self.clip_each = clip, amp, clip_each

    def initialize_count_status(self, *_: Any) -> None:
        """Do nothing: every batch has all of its parts."""

    @contextmanager
    def optim_context(self, model: nn.Module) -> Iterator[None]:
        """Autocast the forward pass."""
        device = next(model.parameters()).device.type
        amp = self.amp and fast_bfloat16(device)
        with super().optim_context(model), torch.autocast(device, torch.bfloat16, enabled=amp):
            yield

    def step(self, **kwargs: Any) -> None:
        """Clip the gradient norms, then step.

        Raises:
            FloatingPointError: a gradient is not finite; the weights are unchanged.
        """
        for group in self.optimizer.param_groups:
            found = [p for p in group["params"] if p.grad is not None]
            parts = [[p] for p in found] if self.clip_each else [found]
            limit = group.get("clip", self.clip) or float("inf")
            norms = [nn.utils.clip_grad_norm_(part, limit, self.kind) for part in parts if part]
            if not math.isfinite(sum(norms)):
                raise FloatingPointError(
                    f"the gradient of '{group.get('name', 'the model')}' is not finite. The last "
                    "checkpoint is from before this step. Lower train.lr or set train.clip."
                )
        self.optimizer.step(**kwargs)


def build_optim_wrapper(optimizer: torch.optim.Optimizer, settings: Train) -> ClippingOptimWrapper:
    """Return what steps as the ``train`` section says."""
    options = (settings.clip, settings.amp, settings.clip_each, settings.clip_largest)
    return ClippingOptimWrapper(optimizer, *options, parts=settings.micro_batches)


def run_train_step(
    model: Any, data: Mapping[str, Any], stepper: ClippingOptimWrapper
) -> dict[str, Any]:
    """Take an optimizer step; return the means of what the parts of the batch report.

    Args:
        model: a trainee, or mmengine's wrapper of one.
        data: a collated batch.
    """
    logs = [
        model.train_step({k: v[i :: stepper.parts] for k, v in data.items()}, optim_wrapper=stepper)
        for i in range(stepper.parts)
    ]
    return {key: sum(log[key] for log in logs) / len(logs) for key in logs[0]}


def build_optimizer(pipeline: Any, settings: Train) -> torch.optim.Optimizer:
    """Return Adam, or Muon, with the parameter groups of the pipeline.

    Raises:
        ConfigError: ``train.groups`` names an unknown group, or Adam refuses a value.
    """
    groups = pipeline.parameter_groups()
    for name in settings.groups:
        if name not in groups:
            raise ConfigError(
                f"train.groups: '{name}' must be one of the groups {', '.join(groups)}."
            )
    parameters = []
    for name, params in groups.items():
        changes = settings.groups.get(name, {})
        rate = changes.get("lr", settings.lr)
        parameters.append({"params": params, "name": name, "initial_lr": rate, **changes})
    betas = (settings.betas[0], settings.betas[1])
    kind = partial(Muon, factor=settings.muon) if settings.muon else torch.optim.Adam
    try:
        return kind(
            parameters, lr=settings.lr, betas=betas, weight_decay=settings.weight_decay, fused=True
        )
    except ValueError as error:
        raise ConfigError(f"train: {error}.") from error
