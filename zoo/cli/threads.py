"""How many threads a command computes with, and how they wait for each other.

OpenMP's threads meet after every operation, and by default they spin while they wait. If another
program takes the core of one of them, the others spin in vain, and a step can take twenty times
as long as with one thread.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from zoo.cli.output import notice

# Tells `registry.runtime.threads`, which imports torch, that the user has not chosen the number.
AUTOMATIC_VARIABLE = "KEYPOINT_ZOO_AUTOMATIC_THREADS"
COUNT_VARIABLES = ("OMP_NUM_THREADS", "MKL_NUM_THREADS")
# The processes of a launcher start together, and would take each other for other programs.
LAUNCHER_VARIABLES = ("WORLD_SIZE", "SLURM_PROCID", "OMPI_COMM_WORLD_SIZE", "PMI_SIZE")
# About a millisecond, which bridges the gap between two operations. A thirtieth of it made a step
# on idle cores a quarter slower.
SHORT_WAITS = {"GOMP_SPINCOUNT": "30000", "KMP_BLOCKTIME": "1"}
MIN_BUSY_SHARE = 0.45  # half, but a busy core is seldom measured at 100 %
LOAD_SECONDS = 0.2  # for which the cores are watched


@contextmanager
def configure_threads() -> Iterator[None]:
    """Set the variables that OpenMP reads when torch is imported, within a block.

    Those of the user stay, and so do all of a program that has already imported torch.
    """
    variables = {} if "torch" in sys.modules else _choose_variables()
    os.environ.update(variables)
    try:
        yield
    finally:
        for name in variables:
            os.environ.pop(name, None)


def _choose_variables() -> dict[str, str]:
    variables = {} if _is_any_set("OMP_WAIT_POLICY", *SHORT_WAITS) else dict(SHORT_WAITS)
    if _is_any_set(*COUNT_VARIABLES, *LAUNCHER_VARIABLES):
        return variables
    variables[AUTOMATIC_VARIABLE] = str(os.getpid())
    if (count := limit_threads(_measure_loads())) is not None:
        variables["OMP_NUM_THREADS"] = str(count)
        notice(
            f"the machine is busy, so this takes {count} thread(s); OMP_NUM_THREADS overrides it"
        )
    return variables


def limit_threads(loads: list[float]) -> int | None:
    """Return the number of idle cores if at least half are busy, and otherwise None.

    The number of threads changes how sums are rounded, so a lighter load does not change it.

    Args:
        loads: for each logical core, the share of its time that other programs use.
    """
    if len(loads) < 2 or sum(loads) < MIN_BUSY_SHARE * len(loads):
        return None
    return max(round(len(loads) - sum(loads)), 1)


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
