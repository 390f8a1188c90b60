"""The module that is trained (pipeline and losses), and one training step."""

import math
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from itertools import groupby
from typing import Any

import torch
from mmengine.model import BaseModel
from mmengine.optim import OptimWrapper
from torch import Tensor, nn

from registry.config.sections import Train
from registry.contract import Batch
from registry.data.loader import to_batch
from registry.errors import ConfigError, format_error
from registry.field_checks import adds_source_landmarks
from registry.findings import Finding
from registry.runtime.device import fast_bfloat16 as fast_bfloat16  # also public here
from registry.runtime.modules import unwrap_model
from registry.training.step_counter import find_step_buffers


class _IdentityPreprocessor(nn.Module):
    """A no-op for mmengine's wrapper to call; ``TrainModule.forward`` does the preprocessing."""

    def forward(self, data: Any, training: bool = False) -> Any:
        return data


class TrainModule(BaseModel):  # type: ignore[misc]
    """Pipeline and losses in one module, which is wrapped, optimized and saved.

    Args:
        pipeline: Batch -> Outputs.
        losses: name -> (Outputs, Batch) -> scalar.
        transforms: batch transforms.

    Attributes:
        notes: a warning for each loss in which a network has been frozen.
        defers_pixels: whether the transforms compute an image only when its pixels are read, which
            a backbone with cached features does not do.
        uses_cuda_graphs: whether :meth:`compile_losses` has enabled CUDA graphs.
    """

    defers_pixels = False
    uses_cuda_graphs = False
    _compiled_losses: Callable[[Batch, str, bool], dict[str, Tensor]] | None = None

    def __init__(
        self, pipeline: nn.Module, losses: Mapping[str, nn.Module], transforms: Any
    ) -> None:
        super().__init__(data_preprocessor=_IdentityPreprocessor())
        self.pipeline = pipeline
        self.losses = nn.ModuleDict(losses)
        self.notes = list(_freeze_evaluating_networks(losses))
        self.transforms = transforms
        self.finite_check = FiniteCheck()

    def forward(self, mode: str = "loss", **arrays: Any) -> dict[str, Tensor]:
        """Return the losses of one collated batch, and errors that are logged but not minimised.

        The losses are named ``loss_NAME``. ``pixel_error`` is the mean absolute difference between
        render and target, with colours in [0, 1]. For a loss that is normalised by its running
        mean, ``undivided_NAME`` is the value before normalisation.
        """
        device = next(self.pipeline.parameters()).device
        amp = torch.is_autocast_enabled(device.type)
        # Autocast is off here for two reasons. Thin-plate splines in bfloat16 are off by a pixel.
        # And if it were on when a compiled function is entered, the backward pass of that
        # function's float32 parts would be compiled under autocast too.
        with torch.autocast(device.type, enabled=False):
            batch: Batch = to_batch(arrays, device, self.transforms, defers=self.defers_pixels)
            if self._compiled_losses is None:
                return self.compute_losses(batch, device.type, amp)
            if not self.uses_cuda_graphs:
                return self._compiled_losses(batch, device.type, amp)
            torch.compiler.cudagraph_mark_step_begin()  # type: ignore[no-untyped-call]
            values = self._compiled_losses(batch, device.type, amp)
        # the graph's next replay overwrites its outputs, but the log keeps them for many steps
        return {name: value.clone() for name, value in values.items()}

    def compute_losses(self, batch: Batch, device_type: str, amp: bool) -> dict[str, Tensor]:
        """Run the pipeline and the losses on a transformed batch; return what ``forward`` does.

        Args:
            batch: on the model's device.
            device_type: the type of that device, such as ``cuda``.
            amp: autocast the pipeline to bfloat16, and those losses that set ``autocasts``.

        Raises:
            ConfigError: a loss does not return a tensor.
        """
        pipeline: Any = self.pipeline
        with torch.autocast(device_type, torch.bfloat16, enabled=amp):
            outputs = pipeline(batch)
            if adds_source_landmarks(pipeline, dict(self.losses.items())):
                outputs = pipeline._with_source_landmarks(outputs, batch)
        values = {}
        for name, loss in self.losses.items():
            autocasts = amp and getattr(loss, "autocasts", False)
            with torch.autocast(device_type, torch.bfloat16, enabled=autocasts):
                value = loss(outputs, batch)
            if not isinstance(value, Tensor):
                raise ConfigError(
                    f"losses.{name} returns a {type(value).__name__}. Return one scalar "
                    "tensor, and make each further term a loss of its own."
                )
            values[f"loss_{name}"] = value
        render, target = outputs.render, batch.target
        if render is not None and target is not None and render.shape == target.shape:
            values["pixel_error"] = (render.detach().to(target) - target).abs().mean()
        for name, loss in self.losses.items():
            if (error := getattr(loss, "undivided", None)) is not None:
                values[f"undivided_{name}"] = error
        return values

    def compile_losses(self, *, cuda_graphs: bool, **options: Any) -> None:
        """Compile the pipeline and the losses with ``torch.compile``, for use in ``forward``.

        The batch transforms stay outside, since they draw their random numbers on the host.

        Args:
            cuda_graphs: replay the compiled forward and backward passes as CUDA graphs, which
                saves the overhead of launching each kernel.
            options: further arguments of ``torch.compile``.
        """
        self.uses_cuda_graphs = cuda_graphs
        from registry.training.compilation import compile_step  # Inductor is slow to import

        self._compiled_losses = compile_step(
            self.compute_losses, cuda_graphs=cuda_graphs, **options
        )

    def train_step(self, data: Any, optim_wrapper: OptimWrapper) -> dict[str, Tensor]:
        """Forward, sum, backward, step, as in mmengine's distributed wrapper."""
        with optim_wrapper.optim_context(self):
            losses = self(**data)
        total, log = self.parse_losses(losses)
        optim_wrapper.update_params(total)
        return log

    def parse_losses(self, values: dict[str, Tensor]) -> tuple[Tensor, dict[str, Tensor]]:
        """Return the sum of the losses, and all values to log.

        Raises:
            FloatingPointError: one of them is not finite; the weights are unchanged.
        Source: lee eq 5
        """
        losses = {name: value for name, value in values.items() if name.startswith("loss_")}
        advice = "Lower train.lr, set train.clip, or check the inputs of that loss."
        self.finite_check.require(losses, advice)
        total = torch.stack(list(losses.values())).sum()
        return total, {**{k: v.detach() for k, v in values.items()}, "loss": total.detach()}

    def init_weights(self) -> None:
        """Do nothing: components initialise themselves."""


def _freeze_evaluating_networks(losses: Mapping[str, nn.Module]) -> Iterator[str]:
    """Freeze the networks that a loss has put into evaluation mode; yield a note for each loss."""
    for name, loss in losses.items():
        fixed = [module for module in loss.modules() if not module.training]
        trainable = [p for m in fixed for p in m.parameters(recurse=False) if p.requires_grad]
        for parameter in trainable:
            parameter.requires_grad_(False)
        if trainable:
            message = (
                "losses.{name} has a network in evaluation mode, whose parameters are therefore "
                "not trained. Freeze them with requires_grad_(False), or remove its eval()."
            )
            yield Finding("frozen_loss_network", message, name=name)


class ClippingOptimWrapper(OptimWrapper):  # type: ignore[misc]
    """An optimizer wrapper with gradient clipping, and bfloat16 autocast on any device.

    Args:
        optimizer: with the parameter groups of a pipeline.
        clip: maximum gradient norm; None for no clipping. A group's own ``clip`` overrides it.
        amp: autocast, if the device has native bfloat16.
        clip_each: clip each tensor instead of each parameter group.
        clip_largest: use the infinity norm instead of the L2 norm.
        micro_batches: number of micro-batches whose gradients are averaged for one step.
        clip_grad: mmengine's clipping over all groups together, applied after ``clip``.
    """

    def __init__(
        self,
        optimizer: torch.optim.Optimizer,
        clip: float | None,
        amp: bool,
        clip_each: bool = False,
        clip_largest: bool = False,
        micro_batches: int = 1,
        clip_grad: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(optimizer, micro_batches, dict(clip_grad) if clip_grad else None)
        self.micro_batches = micro_batches
        self.norm_type = math.inf if clip_largest else 2.0
        self.clip = clip
        self.clip_each = clip_each
        self.amp = amp
        self.finite_check = FiniteCheck()

    def initialize_count_status(self, *_: Any) -> None:
        """Do nothing: every batch has the full number of micro-batches."""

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
            for parameter in group["params"] if group.get("rests") else ():
                parameter.grad = None
        # paramwise_cfg may split a parameter group; its parts share a name and are clipped together
        for _, parts in groupby(self.optimizer.param_groups, lambda g: g.get("name", id(g))):
            group, *others = parts
            params = [p for g in (group, *others) for p in g["params"] if p.grad is not None]
            clip_groups = [[p] for p in params] if self.clip_each else [params]
            max_norm = group.get("clip", self.clip) or float("inf")
            norms = [
                nn.utils.clip_grad_norm_(tensors, max_norm, self.norm_type)
                for tensors in clip_groups
                if tensors
            ]
            if norms:
                name = f"the gradient of '{group.get('name', 'the model')}'"
                total = sum(norms[1:], norms[0])
                self.finite_check.require({name: total}, "Lower train.lr or set train.clip.")
        # as under torch's GradScaler: fused Adam skips the step if this is 1
        self.optimizer.found_inf = self.finite_check.failed
        super().step(**kwargs)


def build_optim_wrapper(
    optimizer: torch.optim.Optimizer,
    settings: Train,
    optim_wrapper: Mapping[str, Any] | None = None,
) -> ClippingOptimWrapper:
    """Wrap an optimizer with the settings of ``train``, and the clipping of ``optim_wrapper``.

    Raises:
        ConfigError: ``clip_grad`` is malformed.
    """
    options = (settings.clip, settings.amp, settings.clip_each, settings.clip_largest)
    clip_grad = (optim_wrapper or {}).get("clip_grad")
    try:
        wrapper = ClippingOptimWrapper(optimizer, *options, settings.micro_batches, clip_grad)
        if clip_grad:  # try it now, since mmengine first reads its arguments in a step
            probe = torch.zeros(1, requires_grad=True)
            probe.grad = torch.zeros(1)
            wrapper.clip_func([probe], **wrapper.clip_grad_kwargs)
    except (AssertionError, TypeError, ValueError) as error:
        raise ConfigError(
            f"optim_wrapper.clip_grad: {format_error(error).rstrip('.')}. Write "
            "dict(max_norm=1.0), or dict(type='value', clip_value=1.0)."
        ) from error
    return wrapper


def defer_finite_check(module: TrainModule, optim_wrapper: ClippingOptimWrapper) -> FiniteCheck:
    """Defer the finite checks to avoid a GPU sync per step; the caller must ``read`` the result."""
    module.finite_check = optim_wrapper.finite_check = FiniteCheck(deferred=True)
    return module.finite_check


def run_train_step(
    model: Any, data: Mapping[str, Any], optim_wrapper: ClippingOptimWrapper
) -> dict[str, Any]:
    """Take one optimizer step; return the logged values, averaged over the micro-batches.

    Args:
        model: a :class:`TrainModule`, or mmengine's wrapper of one.
        data: a collated batch.
    """
    count = optim_wrapper.micro_batches
    logs = []
    buffers = find_step_buffers(model) if count > 1 else []
    starts = [buffer.clone() for buffer in buffers]
    for index in range(count):
        if buffers:
            torch._foreach_copy_(buffers, starts)
        micro_batch = {key: value[index::count] for key, value in data.items()}
        logs.append(model.train_step(micro_batch, optim_wrapper=optim_wrapper))
        if index == 0 and count > 1 and unwrap_model(model).uses_cuda_graphs:
            _copy_gradients(model)
    if count == 1:
        return dict(logs[0])
    return {key: sum(log[key] for log in logs) / count for key in logs[0]}


def _copy_gradients(model: nn.Module) -> None:
    """Move the gradients out of a CUDA graph's memory, which the next micro-batch overwrites."""
    for parameter in model.parameters():
        if parameter.grad is not None:
            parameter.grad = parameter.grad.clone()


class FiniteCheck:
    """Raises an error for NaN or infinite values, either at once or deferred.

    Reading a value synchronises the host with the GPU, which then idles until the host has queued
    more work. So the training loop reads only when it logs or saves.

    Args:
        deferred: keep the results for CUDA tensors on the device until :meth:`read`.

    Attributes:
        failed: None, or a scalar on the GPU: 1 if an unread value is not finite, else 0. While it
            is 1, the optimizer skips its steps.
        iteration: the current iteration, for the error message; None to leave it out.
    """

    def __init__(self, *, deferred: bool = False) -> None:
        self.deferred = deferred
        self.failed: Tensor | None = None
        self.iteration: int | None = None
        self._unread: list[tuple[int | None, str, list[str], Tensor]] = []

    def require(self, values: Mapping[str, Tensor], advice: str) -> None:
        """Check that scalars are finite; the error message has their keys and ``advice``.

        Raises:
            FloatingPointError: one is not finite, unless the check is deferred.
        """
        scalars = [value.detach() for value in values.values()]
        if not (self.deferred and scalars and scalars[0].is_cuda):
            _raise_for(self.iteration, advice, list(values), [*map(math.isfinite, scalars)])
            return
        finite = torch.stack(scalars).isfinite()
        self._unread.append((self.iteration, advice, list(values), finite))
        failed = (~finite.all()).float()
        self.failed = failed if self.failed is None else self.failed.maximum(failed)

    def read(self) -> None:
        """Synchronise with the device, and evaluate the deferred checks.

        Raises:
            FloatingPointError: for the earliest check that failed.
        """
        unread, failed = self._unread, self.failed
        self._unread, self.failed = [], None
        if failed is not None and failed.item():
            for iteration, advice, names, finite in unread:
                _raise_for(iteration, advice, names, finite.tolist())


def _raise_for(iteration: int | None, advice: str, names: list[str], finite: list[bool]) -> None:
    if not all(finite):
        place = "" if iteration is None else f"iteration {iteration}: "
        culprits = ", ".join(name for name, ok in zip(names, finite) if not ok)
        raise FloatingPointError(
            f"{place}{culprits} is not finite. The last checkpoint is from before this step. "
            f"{advice}"
        )
