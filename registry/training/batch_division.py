"""Divide the batch of a step among the processes, and each share into forward passes."""

import math
from dataclasses import replace

from registry.config.sections import Train


def choose_total(settings: Train, num_processes: int) -> int:
    """Return the items of one step of a new run, in all processes together.

    This is ``train.total_batch_size`` if the processes can share it evenly. Otherwise it is the
    nearest number that gives them forward passes of equal size.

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
    # Rounding the share instead could give a prime, and so passes of one item.
    passes = num_processes * math.ceil(total / (num_processes * settings.pass_size))
    return passes * max(round(total / passes), 1)


def divide_batch(settings: Train, total: int, num_processes: int) -> Train:
    """Return the settings of one process, whose ``batch_size`` is its share of a step.

    Args:
        settings: the section ``train`` of the config.
        total: the items of one step; a multiple of ``num_processes``.
        num_processes: of the run.

    Raises:
        ConfigError: the config has no total, and its ``micro_batches`` do not divide the share.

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
    # Batch norm is meant to see such a batch whole, however many processes now hold its items.
    is_one_batch = settings.total_batch_size <= settings.batch_size
    return replace(
        settings,
        batch_size=share,
        total_batch_size=None,
        micro_batches=share // size,
        sync_batch_norm=settings.sync_batch_norm or (is_one_batch and not settings.fsdp),
    )
