"""The base class of modules that follow a schedule over the training steps."""

from typing import Any

import torch
from torch import Tensor, nn

from registry.typecheck import is_shipped


class StepCounter(nn.Module):
    """A module that adds 1 to ``done`` whenever it is called in training.

    The count is incremented after ``forward``, which therefore sees 0 in the first call. If
    ``forward`` itself changes ``done``, its value is kept. The count advances once per optimizer
    step, so a schedule does not depend on ``train.micro_batches``. List the constructor arguments
    that are measured in steps in ``schedule_arguments``, so they scale with ``train.iterations``.

    Attributes:
        done: the count, a scalar. It is saved, so that a run resumes exactly.
    """

    done: Tensor

    def __init__(self) -> None:
        super().__init__()
        self.register_buffer("done", torch.tensor(0))

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        if not self.training or is_shipped(type(self)):  # built-in modules count in forward
            return super().__call__(*args, **kwargs)
        count = self.done
        self.done = count.clone()  # the backward pass may need the value that forward saw
        try:
            result = super().__call__(*args, **kwargs)
            count.copy_(torch.where(self.done == count, count + 1, self.done))
        finally:
            self.done = count
        return result


def find_step_counts(model: nn.Module) -> list[Tensor]:
    """Return the counts of all step counters in a model."""
    return [module.done for module in model.modules() if isinstance(module, StepCounter)]


def find_step_buffers(model: nn.Module) -> list[Tensor]:
    """Return the buffers that advance once in a step, however many micro-batches it has.

    These are the step counts, and those that a module names in its attribute ``step_buffers``.
    """
    named = [
        module.get_buffer(name)
        for module in model.modules()
        for name in getattr(module, "step_buffers", ())
    ]
    return [*find_step_counts(model), *named]
