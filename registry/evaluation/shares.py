"""Divide the batches of a split among processes, and join what their metrics have gathered.

Each process takes consecutive batches, so that the joined lists are those of one process. A metric
of this library names the attributes to which ``update`` adds in ``_tallies``, and those of ``fit``
in ``_fit_tallies``. Only these travel between the processes, and they hold no images.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass
from typing import Any

from torch import Tensor
from torch import distributed as dist

from registry.contract import map_tensors
from registry.runtime.work_sharing import map_distributed
from registry.typecheck import is_shipped

TALLIES, FIT_TALLIES = "_tallies", "_fit_tallies"


def is_divisible(metric: Any) -> bool:
    """Return whether several processes can feed a metric. A user's subclass may gather more."""
    return is_shipped(type(metric)) and hasattr(metric, TALLIES)


@dataclass(frozen=True, slots=True)
class Share:
    """The part of the work that falls to one of the processes; by default all of it."""

    rank: int = 0
    world_size: int = 1

    @classmethod
    def of_this_process(cls) -> Share:
        """Return the share in the group that this process has joined."""
        return cls(dist.get_rank(), dist.get_world_size())

    @property
    def is_first(self) -> bool:
        """Whether this process computes the scores in the end."""
        return self.rank == 0

    def select(self, num_batches: int) -> range:
        """Return the numbers of its batches. Rounding up gives the first process at least one."""
        start = math.ceil(num_batches * self.rank / self.world_size)
        stop = math.ceil(num_batches * (self.rank + 1) / self.world_size)
        return range(start, stop)

    def run_and_join(
        self, work: Callable[[], None], metrics: Mapping[Any, Any], tallies: str
    ) -> None:
        """Run a pass in every process, and add the others' tallies to the metrics of the first.

        Args:
            work: feeds the metrics.
            metrics: with the same keys in all processes.
            tallies: `TALLIES` or `FIT_TALLIES`.

        Raises:
            RunError: another process has ended. The errors of ``work`` are raised in the first.
        """
        if self.world_size == 1:
            work()
            return

        def work_and_report(rank: int) -> dict[Hashable, dict[str, Any]]:
            work()
            return {key: _read(metric, tallies) for key, metric in metrics.items() if rank}

        for _, report in map_distributed(work_and_report, range(self.world_size)):
            for key, values in report.items():
                for name, later in values.items():
                    setattr(metrics[key], name, _join(getattr(metrics[key], name), later))


def _read(metric: Any, tallies: str) -> dict[str, Any]:
    """Return the tallies of a metric, on the CPU, since each process has its own GPU."""
    names = getattr(metric, tallies, ()) if is_divisible(metric) else ()
    return {name: map_tensors(getattr(metric, name), Tensor.cpu) for name in names}


def _join(earlier: Any, later: Any) -> Any:
    """Concatenate lists and add numbers, also within tuples and dicts."""
    if isinstance(earlier, tuple):
        return tuple(map(_join, earlier, later))
    if isinstance(earlier, dict):
        for key, value in later.items():
            earlier[key] = _join(earlier[key], value) if key in earlier else value
        return earlier
    if isinstance(earlier, Tensor) and isinstance(later, Tensor):
        later = later.to(earlier.device)
    return earlier + later
