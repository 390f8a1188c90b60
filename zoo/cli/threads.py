"""How many threads a command computes with, and how they wait for each other.

OpenMP's threads meet after every operation, and by default they spin while they wait. If another
program takes the core of one of them, the others spin in vain, and a step can take twenty times
as long as with one thread.

Nothing here imports `registry`, with which NumPy would start its threads before they are counted.
That is why the quota of a cgroup is read here as well as in `registry.runtime.workers`.
"""

import math
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from zoo.cli.output import notice

# Tells `registry.runtime.threads`, which imports torch, that the user has not chosen the number.
AUTOMATIC_VARIABLE = "KEYPOINT_ZOO_AUTOMATIC_THREADS"
COUNT_VARIABLES = ("OMP_NUM_THREADS", "MKL_NUM_THREADS")
# The processes of a launcher start together, and would take each other for other programs.
LAUNCHER_VARIABLES = ("WORLD_SIZE", "SLURM_STEP_NUM_TASKS", "OMPI_COMM_WORLD_SIZE", "PMI_SIZE")
CGROUP_ROOT, OWN_CGROUP = Path("/sys/fs/cgroup"), Path("/proc/self/cgroup")
# the files of the quota and its period, by controller; version 2 of cgroups names none
QUOTA_FILES = {"": ("cpu.max",), "cpu": ("cpu.cfs_quota_us", "cpu.cfs_period_us")}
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
    variables = {} if any(map(os.getenv, ("OMP_WAIT_POLICY", *SHORT_WAITS))) else dict(SHORT_WAITS)
    is_one_of_several = any(
        os.environ.get(name, "") not in ("", "1") for name in LAUNCHER_VARIABLES
    )
    if is_one_of_several or any(map(os.getenv, COUNT_VARIABLES)):
        return variables
    variables[AUTOMATIC_VARIABLE] = str(os.getpid())
    loads = _measure_loads()
    physical = _count_physical_cores() or len(loads)
    granted = min(len(loads), _read_quota() or physical)
    if granted < physical:  # torch knows nothing of a quota
        variables["OMP_NUM_THREADS"] = str(granted)
    count = limit_threads(loads, physical)
    if count is not None and count < granted:
        variables["OMP_NUM_THREADS"] = str(count)
        notice(
            f"the machine is busy, so this takes {count} thread(s); OMP_NUM_THREADS overrides it"
        )
    return variables


def limit_threads(loads: list[float], physical_cores: int | None = None) -> int | None:
    """Return the number of idle cores if at least half are busy, and otherwise None.

    The number of threads changes how sums are rounded, so a lighter load does not change it.

    Args:
        loads: for each logical core, the share of its time that other programs use.
        physical_cores: those that torch would use; by default as many as there are loads.
    """
    cores = min(physical_cores or len(loads), len(loads))
    if cores < 2 or sum(loads) < MIN_BUSY_SHARE * cores:
        return None
    return max(round(cores - sum(loads)), 1)


def _count_physical_cores() -> int | None:
    """Return the cores that torch counts: no hyperthreads, and on Apple silicon the fast ones."""
    import psutil

    if sys.platform == "darwin":
        command = ["/usr/sbin/sysctl", "-n", "hw.perflevel0.physicalcpu"]
        with suppress(OSError, ValueError):
            return int(subprocess.run(command, capture_output=True, check=False).stdout)
    count: int | None = psutil.cpu_count(logical=False)
    return count


def _read_quota() -> int | None:
    """Return the number of cores to which a container or a job is limited, if it is."""
    counts = []
    for controller, names in QUOTA_FILES.items():
        for folder in _list_groups(controller):
            with suppress(OSError, ValueError):  # "max" stands for no limit, and so does -1
                words = b" ".join((folder / name).read_bytes() for name in names).split()
                quota, period = map(int, words)
                if quota > 0:
                    counts.append(math.ceil(quota / period))
    return min(counts, default=None)


def _list_groups(controller: str) -> list[Path]:
    """Return the folders of this process's cgroup and of those above it, whose limits all hold."""
    lines = []
    with suppress(OSError, ValueError):
        lines = OWN_CGROUP.read_text(encoding="utf-8").splitlines()
    rows = [line.split(":", 2) for line in lines]
    paths = [path for _, controllers, path in rows if controller in controllers.split(",")]
    group = Path(paths[0].lstrip("/") if paths else "")
    return [CGROUP_ROOT / controller / folder for folder in (group, *group.parents)]


def _measure_loads() -> list[float]:
    """Return the loads of the cores that this process may use."""
    import psutil

    percentages = psutil.cpu_percent(LOAD_SECONDS, percpu=True)
    if hasattr(os, "sched_getaffinity"):
        allowed = os.sched_getaffinity(0)
        # A container may list fewer cores, or number them otherwise.
        percentages = [percentages[core] if core < len(percentages) else 0.0 for core in allowed]
    return [each / 100 for each in percentages]
