"""Measures how long an iteration takes, to plan a run of a given duration."""

import time
from typing import Any

from mmengine.hooks import Hook

from registry.roles import HOOKS
from registry.runtime.device import select_device, synchronize

WARMUP_ITERS = 3  # not measured: memory is allocated, kernels are chosen


class TimingFinished(Exception):
    """Raised to end the run once its speed has been measured.

    Attributes:
        pace: seconds per iteration.
    """

    def __init__(self, pace: float) -> None:
        super().__init__(f"{pace:.3g} seconds per iteration")
        self.pace = pace


@HOOKS.register_module("hooks/stopwatch")
class Stopwatch(Hook):  # type: ignore[misc]
    """Stop a run after some seconds by raising :class:`TimingFinished`.

    The first iterations are slower and do not count. Of the data loading times, the shortest
    counts, since the first visit to a clip takes longer than the others.

    Args:
        seconds: how long to measure, at least two iterations.

    Source: none
    """

    def __init__(self, *, seconds: float) -> None:
        self.seconds = seconds
        self.data_times: list[float] = []
        self.step_times: list[float] = []
        self.step_end = 0.0

    def before_train_iter(self, runner: Any, batch_idx: int, data_batch: Any = None) -> None:
        """Record the time spent loading the batch."""
        self.step_start = time.monotonic()
        self.data_times.append(self.step_start - self.step_end)

    def after_train_iter(
        self, runner: Any, batch_idx: int, data_batch: Any = None, outputs: Any = None
    ) -> None:
        """Record the time of the step, and stop once enough has been measured."""
        synchronize(str(select_device()))  # a step returns before a GPU has finished it
        self.step_end = time.monotonic()
        self.step_times.append(self.step_end - self.step_start)
        data_times, step_times = self.data_times[WARMUP_ITERS:], self.step_times[WARMUP_ITERS:]
        if len(step_times) > 1 and sum(data_times) + sum(step_times) >= self.seconds:
            raise TimingFinished(min(data_times) + sum(step_times) / len(step_times))
