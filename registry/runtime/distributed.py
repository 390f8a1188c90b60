"""Join the process group of torchrun, Slurm or MPI."""

import os
import platform
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Any

import torch
from torch import distributed as dist
from torch.distributed.distributed_c10d import PrefixStore
from torch.distributed.rendezvous import rendezvous

from registry.errors import ConfigError, RunError
from registry.runtime import network, progress
from registry.runtime.device import check_gpu, select_device
from registry.runtime.heartbeat import INTERFACE_ADVICE, Heartbeat, shorten_error
from registry.wording import format_count

RENDEZVOUS_TIMEOUT = timedelta(minutes=10)  # until all processes have started
# Never reached: a process that waits for the first one to evaluate must not time out. Dead and
# hanging processes are detected by Heartbeat.
COLLECTIVE_TIMEOUT = timedelta(days=30)
POLL_SECONDS = 0.02  # unlike the store's own waiting, polling lets signals through
SLURM_PORTS = range(10_000, 29_500)  # below torch's default, and those that the system hands out


_heartbeat: Heartbeat | None = None
_independent_heartbeat: Heartbeat | None = None  # of processes that only leave together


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
    is_torchrun = os.environ.pop("TORCHELASTIC_RUN_ID", None) is not None
    has_store = is_torchrun and os.environ.get("TORCHELASTIC_USE_AGENT_STORE") == "True"
    if has_store and int(os.environ.get("GROUP_WORLD_SIZE", "1")) > 1 and _heartbeat is None:
        global _independent_heartbeat
        _independent_heartbeat = Heartbeat(*rank_info)
        _independent_heartbeat.end()
    return rank_info


def wait_for_independent_ranks() -> None:
    """Wait for the other nodes of torchrun, which would be ended five minutes after this one."""
    if _independent_heartbeat is not None:
        _independent_heartbeat.wait_for_peers()


@contextmanager
def leave_together() -> Iterator[None]:
    """Let no process leave a block before all have done its work, however long that takes.

    torchrun waits five minutes for the other nodes, and may then end them.
    """
    if _heartbeat is None:
        yield
        return
    _heartbeat.set_stage(_heartbeat.position[0], "scoring")
    try:
        yield
        dist.all_reduce(torch.zeros(1))  # a barrier on the CPU, which notices a lost process
    except Exception as error:
        failure = _heartbeat.diagnose(error)
        _heartbeat.end(error)
        if failure:
            raise RunError(f"{failure}. {_heartbeat.resume_hint()}".strip()) from error
        raise
    finally:
        _heartbeat.end()


def init_distributed(launcher: str) -> None:
    """Join a launcher's process group: NCCL with GPUs, otherwise gloo."""
    if dist.is_initialized() or get_rank_info(launcher) is None:
        return
    if select_device().type == "mps":
        raise ConfigError("--device mps supports one process. Omit the launcher, or use the CPU.")
    if launcher == "slurm" and "MASTER_ADDR" not in os.environ:
        command = ["scontrol", "show", "hostnames", os.environ["SLURM_NODELIST"]]
        nodes = subprocess.run(command, capture_output=True, text=True)
        os.environ["MASTER_ADDR"] = nodes.stdout.split()[0]
    if launcher == "mpi" and "MASTER_ADDR" not in os.environ:
        local_size = os.environ.get("OMPI_COMM_WORLD_LOCAL_SIZE")
        if local_size != os.environ["WORLD_SIZE"]:
            raise ConfigError("--launcher mpi on several nodes: set MASTER_ADDR to the first node.")
    os.environ.setdefault("MASTER_ADDR", platform.node())
    os.environ.setdefault("MASTER_PORT", str(default_port(launcher)))
    _connect(*_meet(launcher))


def _meet(launcher: str) -> tuple[Any, int, int]:
    """Wait for all processes, and choose gloo's interface; return store, rank and world size."""
    host = os.environ["MASTER_ADDR"]
    deadline = time.monotonic() + RENDEZVOUS_TIMEOUT.total_seconds()
    try:
        port = int(os.environ["MASTER_PORT"])
        if int(os.environ["RANK"]):  # torch's client would try for longer than its timeout
            network.wait_for_server(host, port, deadline)
        store, rank, world_size = next(rendezvous("env://", timeout=RENDEZVOUS_TIMEOUT))
        if launcher == "slurm":
            _check_same_job(store, rank)
        address = network.source_address(host, port)
        addresses = _exchange_addresses(store, address, rank, world_size, deadline)
    except RunError:
        raise
    except (RuntimeError, ValueError, OSError) as error:
        if re.search("EADDRINUSE|address already in use", str(error), re.IGNORECASE):
            raise _port_in_use() from error
        raise RunError(
            f"the processes did not find each other within {RENDEZVOUS_TIMEOUT} at "
            f"{os.environ['MASTER_ADDR']}:{os.environ['MASTER_PORT']} ({shorten_error(error)}). "
            "Start as many as WORLD_SIZE says, with the same MASTER_ADDR and MASTER_PORT."
        ) from error
    # gloo would listen at the address of the host's own name, which is often a loopback address
    if interface := network.choose_interface(addresses, rank, port):
        os.environ.setdefault("GLOO_SOCKET_IFNAME", interface)
    return store, rank, world_size


def _exchange_addresses(
    store: Any, address: str, rank: int, world_size: int, deadline: float
) -> list[str]:
    """Return the address of every process; raise TimeoutError if one has not come in time."""
    keys = [f"keypoint-zoo/address/{peer}" for peer in range(world_size)]
    store.set(keys[rank], address)
    for peer, key in enumerate(keys):
        while not store.check([key]):
            if time.monotonic() > deadline:
                raise TimeoutError(f"process {peer} of {world_size} is missing")
            time.sleep(POLL_SECONDS)
    return [store.get(key).decode() for key in keys]


def _connect(store: Any, rank: int, world_size: int) -> None:
    """Make the process group. The heartbeat limits the time, as the group's own is endless."""
    global _heartbeat
    if world_size > 1:
        _heartbeat = Heartbeat(rank, world_size)
        _heartbeat.timeout = RENDEZVOUS_TIMEOUT.total_seconds()
        _heartbeat.resume_hint = lambda: INTERFACE_ADVICE
    try:
        dist.init_process_group(
            "cpu:gloo,cuda:nccl" if select_device().type == "cuda" else "gloo",
            store=PrefixStore("process_group", store),
            rank=rank,
            world_size=world_size,
            timeout=COLLECTIVE_TIMEOUT,
        )
    except RuntimeError as error:
        if _heartbeat is not None:
            _heartbeat.end(error)
        raise RunError(
            f"process {rank} of {world_size} cannot connect to the others "
            f"({shorten_error(error)}). {INTERFACE_ADVICE}"
        ) from error
    if _heartbeat is not None:
        _heartbeat.set_stage(0, "preparing")
        _heartbeat.resume_hint = str


def check_one_gpu_each() -> None:
    """Check that no two processes would train on one GPU, which NCCL refuses. All must call this.

    Numbers would not tell: Slurm may show each process another GPU as its first.

    Raises:
        ConfigError: in all processes, if some share a GPU.
    """
    if not dist.is_initialized() or "nccl" not in dist.get_backend():
        return
    if dist.get_world_size() == 1 or select_device().type != "cuda":
        return
    own = torch.cuda.get_device_properties(torch.cuda.current_device()).uuid
    gpus: list[Any] = [None] * dist.get_world_size()
    dist.all_gather_object(gpus, (platform.node(), str(own)))
    if len(set(gpus)) == len(gpus):
        return
    node, _ = next(gpu for gpu in gpus if gpus.count(gpu) > 1)
    on_node = [uuid for name, uuid in gpus if name == node]
    count = len(set(on_node))
    raise ConfigError(
        f"{len(on_node)} processes on {node} share {format_count(count, 'GPU')}, but training "
        f"needs one for each. Start {count} there, as with torchrun --nproc_per_node={count}, or "
        "check CUDA_VISIBLE_DEVICES."
    )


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
        time.sleep(POLL_SECONDS)
    if not store.check(["slurm_job"]) or store.get("slurm_job").decode() != own:
        raise _port_in_use()


def _port_in_use() -> RunError:
    return RunError(
        f"another program uses port {os.environ['MASTER_PORT']} of {os.environ['MASTER_ADDR']}. "
        "Set MASTER_PORT to a free port, the same for all processes."
    )


def log_rank_zero(text: str) -> None:
    """Write a line to stderr; in a distributed run, only the first process does."""
    if not dist.is_initialized() or dist.get_rank() == 0:
        progress.write_line(text)


def show_status(text: str) -> None:
    """Show a passing status on a terminal; in a distributed run, only the first process does."""
    if not dist.is_initialized() or dist.get_rank() == 0:
        progress.write_status(text)


def copy_buffers_of_first_process(module: torch.nn.Module) -> None:
    """Make all processes score the checkpoint's model; each has trained its own batch norm."""
    buffers = dict(module.named_buffers(remove_duplicate=False))
    shared = [{name: buffers[name].cpu() for name in module.state_dict() if name in buffers}]
    dist.broadcast_object_list(shared)
    for name, value in shared[0].items():
        buffers[name].copy_(value)
