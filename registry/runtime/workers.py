"""Worker processes: how many fit the machine, and their life."""

import contextlib
import math
import multiprocessing
import os
import signal
import sys
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ProcessPoolExecutor
from itertools import islice
from pathlib import Path
from typing import Any

from registry.runtime.progress import ProgressBar

MAX_WINDOWS_WORKERS = 61  # ProcessPoolExecutor refuses more
CGROUP_ROOT, OWN_CGROUP = Path("/sys/fs/cgroup"), Path("/proc/self/cgroup")


def count_usable_cores() -> int:
    """Return the number of logical cores on which this process may run."""
    return os.process_cpu_count() or 1


def count_granted_cores() -> int:
    """Return the usable cores, or fewer if a container has a quota."""
    limits = [
        *_iter_limits("", "cpu.max"),
        *_iter_limits("cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us"),
    ]
    quotas = [math.ceil(quota / period) for quota, period in limits if quota > 0]  # -1 is none
    return min([count_usable_cores(), *quotas])


def count_fitting_workers(bytes_each: int) -> int:
    """Return how many workers fit the free memory, and the limit of a container or a job."""
    import psutil

    limits = [*_iter_limits("", "memory.max"), *_iter_limits("memory", "memory.limit_in_bytes")]
    available = min([psutil.virtual_memory().available, *(limit for (limit,) in limits)])
    return int(available // bytes_each)


def _iter_limits(controller: str, *names: str) -> Iterator[list[int]]:
    """Yield the numbers in some files of this process's cgroup, and of each group above it.

    Args:
        controller: of version 1, which has a tree of groups for each; empty for version 2.
        names: of the files.
    """
    group = Path()
    with contextlib.suppress(OSError, ValueError):
        for line in OWN_CGROUP.read_text(encoding="utf-8").splitlines():
            _, controllers, path = line.split(":", 2)
            if controller in controllers.split(","):
                group = Path(path.lstrip("/"))
    for folder in (group, *group.parents):
        files = [CGROUP_ROOT / controller / folder / name for name in names]
        with contextlib.suppress(OSError, ValueError):  # "max" stands for no limit
            yield [int(word) for file in files for word in file.read_bytes().split()]


@contextlib.contextmanager
def open_pool(workers: int) -> Iterator[ProcessPoolExecutor]:
    """Provide processes that share this one's threads, and are ended at once by an error."""
    if sys.platform == "win32":
        workers = min(workers, MAX_WINDOWS_WORKERS)
    chosen = os.environ.get("OMP_NUM_THREADS", "")
    threads = int(chosen) if chosen.isdecimal() else count_granted_cores()
    # spawned, not forked: this process may have threads and an open database
    context = multiprocessing.get_context("spawn")
    unrelated = set(multiprocessing.active_children())
    with ProcessPoolExecutor(workers, context, _set_up, (max(threads // workers, 1),)) as pool:
        try:
            yield pool
        except BaseException:  # do not wait for results that nobody will take
            for process in set(multiprocessing.active_children()) - unrelated:
                process.terminate()
            raise


def map_ahead(
    submit: Callable[[Any], Future[Any]], items: Iterable[Any], count: int
) -> Iterator[tuple[Any, Any]]:
    """Yield each item with its result, in order, while up to `count` are submitted."""
    jobs = ((item, submit(item)) for item in items)
    in_flight = deque(islice(jobs, count))
    while in_flight:
        item, job = in_flight.popleft()
        yield item, job.result()
        in_flight.extend(islice(jobs, 1))


def _set_up(threads: int) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the main process
    exit_with_parent()
    import cv2

    cv2.setNumThreads(threads if threads > 1 else 0)
    os.environ.update(OMP_NUM_THREADS=str(threads), MKL_NUM_THREADS=str(threads))
    if torch := sys.modules.get("torch"):  # the main script has imported it already
        torch.set_num_threads(threads)
    ProgressBar.is_hidden = True


def exit_with_parent() -> None:
    """End this process as soon as the one that started it has ended, even by SIGKILL.

    A worker that went on would keep its folder locked against the repeated command. It ends at once
    and without cleaning up, which is safe because every file is written atomically.
    """
    if (parent := multiprocessing.parent_process()) is None:
        return

    def watch() -> None:
        parent.join()
        os._exit(1)

    threading.Thread(target=watch, name="exit with parent", daemon=True).start()
