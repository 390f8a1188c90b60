"""Split the global batch across the processes, and each local batch into micro-batches."""

import math
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from mmengine.dist import get_dist_info

from registry.config.sections import Train
from registry.errors import ConfigError
from registry.runtime.distributed import log_rank_zero


def choose_total(settings: Train, num_processes: int) -> int:
    """Return the global batch size of a new run: the items of one step over all processes.

    This is ``train.total_batch_size`` if the number of processes divides it. Otherwise it is the
    nearest size that gives all processes equal micro-batches.

    Example:
        >>> settings = Train(iterations=1, lr=0.1, batch_size=16, total_batch_size=128)
        >>> [choose_total(settings, count) for count in (1, 3, 8)]
        [128, 126, 128]
    """
    total = settings.total_batch_size
    if total is None:
        return settings.batch_size * num_processes
    if total % num_processes == 0:
        return total
    # Rounding the local batch size instead could give a prime, and so micro-batches of one item.
    passes = num_processes * math.ceil(total / (num_processes * settings.pass_size))
    return passes * max(round(total / passes), 1)


def divide_batch(settings: Train, total: int, num_processes: int) -> Train:
    """Return the settings of one process, in which ``batch_size`` is the local batch size.

    Args:
        settings: the section ``train`` of the config.
        total: the global batch size; a multiple of ``num_processes``.
        num_processes: the world size.

    Raises:
        ConfigError: ``total_batch_size`` is not set, and ``micro_batches`` does not divide the
            local batch size.

    Example:
        >>> settings = Train(iterations=1, lr=0.1, batch_size=16, total_batch_size=128)
        >>> own = divide_batch(settings, 128, 2)
        >>> own.batch_size, own.micro_batches
        (64, 4)
    """
    share = total // num_processes
    if settings.total_batch_size is None:
        return replace(settings, batch_size=share)
    size = max(n for n in range(1, settings.pass_size + 1) if share % n == 0)
    # If the config puts the global batch on one device, batch norm must still see all of it,
    # however many processes now hold its items.
    is_one_batch = settings.total_batch_size <= settings.batch_size
    return replace(
        settings,
        batch_size=share,
        total_batch_size=None,
        micro_batches=share // size,
        sync_batch_norm=settings.sync_batch_norm or (is_one_batch and not settings.fsdp),
    )


def keep_global_batch_size(settings: Train, state: Mapping[str, Any], file: Path) -> Train:
    """Split a checkpoint's global batch across the processes, whose number may have changed.

    Args:
        settings: the section ``train`` of the config.
        state: the contents of the checkpoint.
        file: its path, for messages.

    Raises:
        ConfigError: the batch size is not divisible by the number of processes.
    """
    saved_world_size = len(state["ranks"])
    world_size = get_dist_info()[1]
    global_size = state.get("batch") or choose_total(settings, saved_world_size)
    local_size, remainder = divmod(global_size, world_size)
    if remainder:
        raise ConfigError(
            f"{file} has {global_size} items in a batch, which {world_size} processes cannot "
            f"share evenly; it was written by {saved_world_size}. Start a number of processes "
            f"that divides {global_size}."
        )
    if world_size != saved_world_size:
        log_rank_zero(
            f"processes: {world_size} instead of {saved_world_size}, with {local_size} items "
            f"each, so that a step still has {global_size}"
        )
    return divide_batch(settings, global_size, world_size)
