"""How many loader processes fit the shared memory, of which Docker gives a container 64 MB."""

import shutil
from collections.abc import Callable
from pathlib import Path

from torch import distributed as dist

SHARED_MEMORY = Path("/dev/shm")  # through which torch's workers hand over their batches on Linux
BATCHES_PER_WORKER = 2  # torch's prefetch_factor
BATCHES_IN_USE = 2  # a loop still holds one batch while it takes the next
USABLE_SHARE = 0.9  # items may differ in size


def fit_workers(workers: int, measure_batch: Callable[[], int]) -> int:
    """Return at most ``workers``: as many as the free shared memory has room for, perhaps none.

    Args:
        workers: the wanted number.
        measure_batch: returns the bytes of a batch.
    """
    if not workers or not SHARED_MEMORY.is_dir():
        return workers
    total, _, free = shutil.disk_usage(SHARED_MEMORY)
    if not total:  # a tmpfs without a limit
        return workers
    # they start their loaders at the same moment, and may all be on this machine
    processes = dist.get_world_size() if dist.is_available() and dist.is_initialized() else 1
    batches = int(USABLE_SHARE * free / processes / max(measure_batch(), 1))
    return max(min(workers, (batches - BATCHES_IN_USE) // BATCHES_PER_WORKER), 0)
