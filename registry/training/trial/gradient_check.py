"""Find the trainable parameters that training would never update."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from typing import Any

import torch
from torch import Tensor, nn

from registry.composition.misfit import find_parts
from registry.composition.part_names import describe_owner
from registry.findings import Finding
from registry.training.step import TrainModule
from registry.wording import list_some

ZERO_INIT_STD = 0.01
FREEZE_ADVICE = "freeze them with requires_grad_(False)."
# A model only carries this part for prediction; a config of its own trains it.
INSTANCE_DETECTOR_PREFIX = "pipeline.instance_detector."


class GradientCheck:
    """Records which parameters the losses reach, in a module that is discarded afterwards.

    Args:
        module: pipeline and losses. Its parameters are changed.
        cfg: its config, for the names of its parts.
    """

    def __init__(self, module: TrainModule, cfg: Mapping[str, Any]) -> None:
        self.module = module
        self.cfg = cfg
        self.used: set[Tensor] = set()
        self.moved: set[Tensor] = set()  # the used parameters with a nonzero gradient
        for parameter in module.parameters():
            # a layer that starts at zero would hide the gradients of all layers before it
            if parameter.requires_grad and not parameter.any():
                nn.init.normal_(parameter, std=ZERO_INIT_STD)

    def backward(self, loss: Tensor) -> None:
        """Run the backward pass of a scalar loss."""
        parameters = {*find_parameters(loss), *self.module.parameters()}
        with ExitStack() as hooks:  # Python cannot free a model whose parameters have such hooks
            for parameter in parameters:
                if parameter.requires_grad:
                    hooks.enter_context(parameter.register_post_accumulate_grad_hook(self._record))
            torch.autograd.backward(loss)

    def _record(self, parameter: Tensor) -> None:
        self.used.add(parameter)
        if parameter.grad is not None and parameter.grad.any():
            self.moved.add(parameter)
        parameter.grad = None  # without sharding, the gradients may not all fit in memory

    def find_idle(self) -> dict[str, list[str]]:
        """Return the names of the trainable parameters without a gradient, by their part.

        A zero gradient counts only if all parameters of a part have one, since it is normal for a
        bias that precedes a normalisation layer.
        """
        # A nested pipeline, such as a teacher, is still untrained here and may give zero gradients.
        inner_parts = list(find_parts(self.cfg["model"]).values())[1:]
        has_teacher = any(str(node["type"]).startswith("pipelines/") for node in inner_parts)
        idle = {}
        for part, parameters in self._trainable_by_part().items():
            is_dead = self.moved.isdisjoint(parameters) and not has_teacher
            names = [name for p, name in parameters.items() if is_dead or p not in self.used]
            if names:
                idle[part] = names
        return idle

    def describe(self, optimizer: torch.optim.Optimizer) -> Iterator[Finding]:
        """Yield a warning for each part with trainable parameters that will not be trained."""
        for part, names in self.find_idle().items():
            message = (
                "{part}: no gradient reaches {names}, so these parameters will not learn. Add a "
                "loss that depends on them, or " + FREEZE_ADVICE
            )
            yield Finding("no_gradient", message, part=part, names=list_some(names))
        optimized = {p for group in optimizer.param_groups for p in group["params"]}
        left_out = self.moved - optimized
        for part, parameters in self._trainable_by_part().items():
            if names := [name for p, name in parameters.items() if p in left_out]:
                message = (
                    "{part}: the optimizer lacks {names}. Add these parameters to the pipeline's "
                    "parameter_groups(), or " + FREEZE_ADVICE
                )
                yield Finding("not_optimized", message, part=part, names=list_some(names))
        yield from self._describe_unregistered()

    def _trainable_by_part(self) -> dict[str, dict[Tensor, str]]:
        parts: dict[str, dict[Tensor, str]] = defaultdict(dict)
        for name, parameter in self.module.named_parameters():
            if parameter.requires_grad and not name.startswith(INSTANCE_DETECTOR_PREFIX):
                parts[describe_owner(self.cfg, name)][parameter] = name.removeprefix("pipeline.")
        return parts

    def _describe_unregistered(self) -> Iterator[Finding]:
        """Yield warnings about unregistered parameters, such as those in a plain list."""
        unregistered = self.used - set(self.module.parameters())
        if not unregistered:
            return
        for index, transform in enumerate(self.module.transforms):
            if unregistered.intersection(_held_parameters(getattr(transform, "__dict__", {}))):
                part = describe_owner(self.cfg, f"data.transforms.{index}")
                message = (
                    "{part} has parameters that are not trained, saved or synchronised with the "
                    "model. Move them into the model, or " + FREEZE_ADVICE
                )
                yield Finding("unregistered_parameters", message, part=part)
        for path, module in self.module.named_modules():
            for attribute, value in vars(module).items() if path else ():
                if unregistered.intersection(_held_parameters(value)):
                    part = describe_owner(self.cfg, path)
                    message = (
                        "{part}: '{attribute}' holds parameters that are not trained, saved or "
                        "synchronised with the model. Keep them in an nn.ModuleList or an "
                        "nn.ParameterList, or " + FREEZE_ADVICE
                    )
                    yield Finding(
                        "unregistered_parameters", message, part=part, attribute=attribute
                    )


def find_parameters(loss: Tensor) -> Iterator[Tensor]:
    """Yield the leaf tensors of a loss's autograd graph."""
    pending: list[Any] = [loss.grad_fn]
    seen = {None}
    while pending:
        node = pending.pop()
        if node in seen:
            continue
        seen.add(node)
        pending += [parent for parent, _ in node.next_functions]
        if isinstance(getattr(node, "variable", None), Tensor):
            yield node.variable


def _held_parameters(value: Any) -> Iterator[Tensor]:
    if isinstance(value, Tensor):
        yield value
    elif isinstance(value, nn.Module):
        yield from value.parameters()
    elif isinstance(value, (list, tuple, dict)):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _held_parameters(item)
