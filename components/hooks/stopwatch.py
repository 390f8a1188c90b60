"""Measures how long an iteration takes, to plan a run of a given duration."""

from __future__ import annotations

import time
from typing import Any

from registry.roles import HOOKS
from registry.training.runner import Hook

FIRST = 3  # iterations that are not measured: memory is allocated, kernels are chosen


class Measured(Exception):
    """Ends the training.

    Attributes:
        pace: seconds per iteration.
    """

    def __init__(self, pace: float) -> None:
        super().__init__(f"{pace:.3g} seconds per iteration")
        self.pace = pace


@HOOKS.register_module("hooks/stopwatch")
class Stopwatch(Hook):  # type: ignore[misc]
    """Stop a training after some seconds, by the exception :class:`Measured`.

    The first iterations are slower and do not count. Of the time in which a batch is read, the
    shortest counts, since the first visit to a clip takes longer than the others.

    Args:
        seconds: how long to measure, at least two iterations.
    """

    def __init__(self, *, seconds: float) -> None:
        self.seconds = seconds
        self.reading: list[float] = []
        self.training: list[float] = []
        self.ended = 0.0

    def before_train_iter(self, runner: Any, batch_idx: int, data_batch: Any = None) -> None:
        """Note when a batch had been read."""
        self.began = time.monotonic()
        self.reading.append(self.began - self.ended)

    def after_train_iter(
        self, runner: Any, batch_idx: int, data_batch: Any = None, outputs: Any = None
    ) -> None:
        """Count an iteration."""
        self.ended = time.monotonic()
        self.training.append(self.ended - self.began)
        reading, training = self.reading[FIRST:], self.training[FIRST:]
        if len(training) > 1 and sum(reading) + sum(training) >= self.seconds:
            raise Measured(min(reading) + sum(training) / len(training))
