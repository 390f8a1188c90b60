"""Join the process group of torchrun, Slurm or MPI."""

from __future__ import annotations

import os
import platform
import re
import subprocess
import time
from datetime import timedelta
from typing import Any

import torch
from torch import distributed as dist
from torch.distributed.distributed_c10d import PrefixStore
from torch.distributed.rendezvous import rendezvous

from registry.errors import ConfigError, RunError
from registry.runtime.device import check_gpu, select_device
from registry.runtime.heartbeat import Heartbeat, shorten_error

RENDEZVOUS_TIMEOUT = timedelta(minutes=10)  # until all processes have started
# Never reached: a process that waits for the first one to evaluate must not time out. Dead and
# hanging processes are detected by Heartbeat.
COLLECTIVE_TIMEOUT = timedelta(days=30)
SLURM_PORTS = range(10_000, 29_500)  # below torch's default, and those that the system hands out


_heartbeat: Heartbeat | None = None


def get_heartbeat() -> Heartbeat | None:
    """Return the heartbeat thread of this process; None unless the run is distributed."""
    return _heartbeat


def get_rank_info(launcher: str) -> tuple[int, int] | None:
    """Return the rank of this process and the world size, and select its GPU.

    Args:
        launcher: none, pytorch (torchrun), slurm or mpi. torchrun is detected automatically.

    Returns:
        None without a launcher.

    Raises:
        ConfigError: that launcher did not start this process, or its GPU cannot be used.
    """
    if launcher == "none":
        if not dist.is_torchelastic_launched():
            return None
        launcher = "pytorch"
    variables = {
        "pytorch": ("RANK", "WORLD_SIZE", "LOCAL_RANK"),
        "slurm": ("SLURM_PROCID", "SLURM_NTASKS", "SLURM_LOCALID"),
        "mpi": ("OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE", "OMPI_COMM_WORLD_LOCAL_RANK"),
    }
    if launcher not in variables:
        raise ConfigError(f"--launcher: '{launcher}' must be one of none, {', '.join(variables)}.")
    for torch_name, launcher_name in zip(variables["pytorch"], variables[launcher]):
        if launcher_name not in os.environ:
            raise ConfigError(
                f"--launcher {launcher}: {launcher_name} is not set. Start the command with that "
                "launcher."
            )
        os.environ[torch_name] = os.environ[launcher_name]
    device = select_device()
    if device.index is not None and int(os.environ["WORLD_SIZE"]) > 1:
        raise ConfigError(
            f"--device {device} would put all processes on one GPU. Use --device cuda, and choose "
            "GPUs with CUDA_VISIBLE_DEVICES."
        )
    if device == torch.device("cuda"):  # Slurm may show each process only its own GPU
        index = int(os.environ["LOCAL_RANK"]) % torch.cuda.device_count()
        check_gpu(torch.device("cuda", index))
        torch.cuda.set_device(index)
    return int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])


def init_independent_ranks(launcher: str) -> tuple[int, int]:
    """Return rank and world size for processes that work independently; see `get_rank_info`.

    torchrun is not detected after this call, so training or preparing data in one process does not
    wait for the others.
    """
    rank_info = get_rank_info(launcher) or (0, 1)
    os.environ.pop("TORCHELASTIC_RUN_ID", None)
    return rank_info


def init_distributed(launcher: str) -> None:
    """Join a launcher's process group: NCCL with GPUs, otherwise gloo."""
    if dist.is_initialized() or get_rank_info(launcher) is None:
        return
    if select_device().type == "mps":
        raise ConfigError("--device mps supports one process. Omit the launcher, or use the CPU.")
    if launcher == "slurm" and "MASTER_ADDR" not in os.environ:
        nodes = subprocess.run(
            ["scontrol", "show", "hostnames", os.environ["SLURM_NODELIST"]],
            capture_output=True,
            text=True,
        )
        os.environ["MASTER_ADDR"] = nodes.stdout.split()[0]
    if launcher == "mpi" and "MASTER_ADDR" not in os.environ:
        local_size = os.environ.get("OMPI_COMM_WORLD_LOCAL_SIZE")
        if local_size != os.environ["WORLD_SIZE"]:
            raise ConfigError("--launcher mpi on several nodes: set MASTER_ADDR to the first node.")
    os.environ.setdefault("MASTER_ADDR", platform.node())
    os.environ.setdefault("MASTER_PORT", str(default_port(launcher)))
    global _heartbeat
    backend = "cpu:gloo,cuda:nccl" if select_device().type == "cuda" else "gloo"
    try:
        store, rank, world_size = next(rendezvous("env://", timeout=RENDEZVOUS_TIMEOUT))
        if launcher == "slurm":
            _check_same_job(store, rank)
    except RunError:
        raise
    except (RuntimeError, ValueError) as error:
        if re.search("EADDRINUSE|address already in use", str(error), re.IGNORECASE):
            raise _port_in_use() from error
        raise RunError(
            f"the processes did not find each other within {RENDEZVOUS_TIMEOUT} at "
            f"{os.environ['MASTER_ADDR']}:{os.environ['MASTER_PORT']} ({shorten_error(error)}). "
            "Start as many as WORLD_SIZE says, with the same MASTER_ADDR and MASTER_PORT."
        ) from error
    dist.init_process_group(
        backend,
        store=PrefixStore("process_group", store),
        rank=rank,
        world_size=world_size,
        timeout=COLLECTIVE_TIMEOUT,
    )
    if world_size > 1:
        _heartbeat = Heartbeat(rank, world_size)


def default_port(launcher: str) -> int:
    """Return torch's usual port, or in a Slurm job one of its own, since jobs may share a node."""
    job, step = _slurm_ids(launcher)
    return SLURM_PORTS[(job * 101 + step) % len(SLURM_PORTS)] if job else 29500


def _slurm_ids(launcher: str) -> tuple[int, int]:
    """Return the numbers of the job and its step, or 0; only srun gives all processes one step."""
    job = os.environ.get("SLURM_JOB_ID", "")
    step = os.environ.get("SLURM_STEP_ID", "") if launcher == "slurm" else ""
    return int(job) if job.isdecimal() else 0, int(step) if step.isdecimal() else 0


def _check_same_job(store: Any, rank: int) -> None:
    """Raise RunError if this process has reached another job, with which it would hang."""
    own, deadline = str(_slurm_ids("slurm")), time.monotonic() + RENDEZVOUS_TIMEOUT.total_seconds()
    if rank == 0:
        store.set("slurm_job", own)
    while not store.check(["slurm_job"]) and time.monotonic() < deadline:
        time.sleep(0.02)  # unlike the store's own waiting, this lets signals through
    if not store.check(["slurm_job"]) or store.get("slurm_job").decode() != own:
        raise _port_in_use()


def _port_in_use() -> RunError:
    return RunError(
        f"another program uses port {os.environ['MASTER_PORT']} of {os.environ['MASTER_ADDR']}. "
        "Set MASTER_PORT to a free port, the same for all processes."
    )
