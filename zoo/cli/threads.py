"""How many threads a command computes with, and how they wait for each other.

OpenMP's threads meet after every operation, and by default they spin while they wait. If another
program takes the core of one of them, the others spin in vain, and a step can take twenty times
as long as with one thread.
"""

from __future__ import annotations

import os
import sys

# Tells `registry.runtime.threads` that the user has not chosen the number.
AUTOMATIC_VARIABLE = "KEYPOINT_ZOO_AUTOMATIC_THREADS"
COUNT_VARIABLES = ("OMP_NUM_THREADS", "MKL_NUM_THREADS")
# The processes of a launcher start together, and would take each other for other programs.
LAUNCHER_VARIABLES = ("WORLD_SIZE", "SLURM_PROCID", "OMPI_COMM_WORLD_SIZE", "PMI_SIZE")
# Long enough to bridge the gap between two operations, and then the core is given up.
SHORT_WAITS = {"GOMP_SPINCOUNT": "1000", "KMP_BLOCKTIME": "0"}
LOAD_SECONDS = 0.2  # for which the cores are watched


def configure_threads() -> None:
    """Set the variables that OpenMP reads when torch is imported, except those of the user.

    A program that has already imported torch, and then runs a command, keeps its own settings.
    """
    if "torch" in sys.modules:
        return
    if not _is_any_set("OMP_WAIT_POLICY", *SHORT_WAITS):
        os.environ.update(SHORT_WAITS)
    if _is_any_set(*COUNT_VARIABLES, *LAUNCHER_VARIABLES):
        return
    os.environ[AUTOMATIC_VARIABLE] = "1"
    if (count := limit_threads(_measure_loads())) is not None:
        os.environ["OMP_NUM_THREADS"] = str(count)


def limit_threads(loads: list[float]) -> int | None:
    """Return the number of idle cores if at least half are busy, and otherwise None.

    The number of threads changes how sums are rounded, so a lighter load does not change it.

    Args:
        loads: for each logical core, the share of its time that other programs use.
    """
    num_idle = round(len(loads) - sum(loads))
    return max(num_idle, 1) if num_idle <= len(loads) / 2 else None


def _measure_loads() -> list[float]:
    """Return the loads of the cores that this process may use."""
    import psutil

    percentages = psutil.cpu_percent(LOAD_SECONDS, percpu=True)
    if hasattr(os, "sched_getaffinity"):
        allowed = os.sched_getaffinity(0)
        percentages = [each for core, each in enumerate(percentages) if core in allowed] or [0.0]
    return [each / 100 for each in percentages]


def _is_any_set(*names: str) -> bool:
    return any(os.environ.get(name) for name in names)
