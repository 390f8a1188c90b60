"""The base class of modules that follow a schedule over the training steps."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor, nn

from registry.typecheck import is_shipped


class StepCounter(nn.Module):
    """A module that adds 1 to ``done`` whenever it is called in training.

    It counts after ``forward``, which thus sees 0 in the first call. Once other code adds to
    ``done``, it takes back its own counts and leaves the counting to that code. The runner sets the
    count back between the micro-batches of one step, so a schedule does not depend on
    ``train.micro_batches``.

    Attributes:
        done: the count, a scalar. It is saved, so that a run resumes exactly.
    """

    done: Tensor
    _is_manual = False  # other code counts
    _num_added = 0  # by this class
    _last_count: int | None = None

    def __init__(self) -> None:
        super().__init__()
        self.register_buffer("done", torch.tensor(0))

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        self._notice_changes()
        is_manual = self._is_manual or is_shipped(type(self))  # ours count manually
        if not self.training or is_manual or self.done.is_meta:
            return super().__call__(*args, **kwargs)
        count = self.done
        self._last_count = int(count)
        self.done = count.clone()  # the backward pass may need the value that forward saw
        try:
            result = super().__call__(*args, **kwargs)
            self._notice_changes(is_addition=True)
            count.copy_(self.done)
        finally:
            self.done = count
        if not self._is_manual:
            count.add_(1)
            self._num_added += 1
            self._last_count += 1
        return result

    def __setattr__(self, name: str, value: Any) -> None:
        is_in_place = name == "done" and value is getattr(self, name, None)  # as after +=
        super().__setattr__(name, value)
        if name == "done":
            self._notice_changes(is_addition=is_in_place)

    def _notice_changes(self, is_addition: bool = False) -> None:
        if self._last_count is None or self._is_manual or self.done.is_meta:
            return
        change = int(self.done) - self._last_count
        self._last_count += change
        if change == 1 or (is_addition and change > 0):
            self._is_manual = True
            self.done.sub_(self._num_added)
        elif change < 0:  # any other change only sets the count
            self._num_added = max(self._num_added + change, 0)

    def _load_from_state_dict(self, *args: Any, **kwargs: Any) -> None:
        super()._load_from_state_dict(*args, **kwargs)
        self._last_count = None
        self._num_added = 0


def find_counters(model: nn.Module) -> dict[str, StepCounter]:
    """Return the step counters in a model by their paths, none of which has counted twice."""
    counters = {path: m for path, m in model.named_modules() if isinstance(m, StepCounter)}
    for counter in counters.values():
        counter._notice_changes()
    return counters


def find_step_counts(model: nn.Module) -> list[Tensor]:
    """Return the counts of all step counters in a model."""
    return [counter.done for counter in find_counters(model).values()]
