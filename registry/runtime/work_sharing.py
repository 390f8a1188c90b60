"""Work other than training, shared between the processes of torchrun, Slurm or MPI."""

import os
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Any

from registry.errors import RunError

# called with a function and items; yields each item with its result, in order
Mapper = Callable[[Callable[[Any], Any], Iterable[Any]], Iterator[tuple[Any, Any]]]


def map_local(function: Callable[[Any], Any], items: Iterable[Any]) -> Iterator[tuple[Any, Any]]:
    """Yield each item with its result, computed in this process."""
    return ((item, function(item)) for item in items)


def init_work_sharing(launcher: str) -> tuple[int, int]:
    """Connect the launcher's processes for :func:`map_distributed`; return rank and world size."""
    if launcher == "none" and "TORCHELASTIC_RUN_ID" not in os.environ:
        return 0, 1  # preparing data needs no torch, which takes seconds to import
    from registry.runtime.distributed import get_heartbeat, init_distributed

    init_distributed(launcher, for_training=False)
    if (heartbeat := get_heartbeat()) is None:
        return 0, 1
    heartbeat.end()  # the others leave long before the first process has finished
    return heartbeat.rank, heartbeat.world_size


def map_distributed(
    function: Callable[[Any], Any], items: Iterable[Any]
) -> Iterator[tuple[Any, Any]]:
    """Yield each item with its result in the first process, and nothing in the others.

    All processes iterate over this. The first one hands out its items, one to each process at a
    time, and raises their errors. Items and results must be picklable, with tensors on the CPU.

    Raises:
        RunError: another process has ended.
    """
    from torch import distributed as dist

    is_main, world_size, remaining = dist.get_rank() == 0, dist.get_world_size(), iter(items)
    while True:
        chunk = list(islice(remaining, world_size)) if is_main else []
        # None ends the work; an empty list leaves a process idle for the last chunk
        assignments = [chunk[rank : rank + 1] if chunk else None for rank in range(world_size)]
        received: list[Any] = [None]
        _run_collective(dist.scatter_object_list, received, assignments)
        if received[0] is None:
            return
        try:
            result = function(*received[0]) if received[0] else None
        except Exception as error:
            result = error
        results = [None] * world_size
        _run_collective(dist.gather_object, result, results if is_main else None)
        for item, result in zip(chunk, results):
            if isinstance(result, Exception):
                raise result
            yield item, result


def _run_collective(collective: Callable[..., Any], *arguments: Any) -> None:
    try:
        collective(*arguments)
    except RuntimeError as error:
        raise RunError(
            "another process ended early. See its message, then repeat the command."
        ) from error
