"""Join the process group of torchrun, Slurm or MPI."""

import json
import os
import platform
import re
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from typing import Any

import torch
from torch import distributed as dist
from torch.distributed.distributed_c10d import PrefixStore
from torch.distributed.rendezvous import rendezvous

from registry.errors import ConfigError, RunError
from registry.runtime import network, progress
from registry.runtime.device import check_gpu, select_device, synchronize
from registry.runtime.heartbeat import Heartbeat, shorten_error
from registry.wording import format_count

RENDEZVOUS_TIMEOUT = timedelta(minutes=10)  # until all processes have started
# Never reached: a process that waits for the first one to evaluate must not time out. Dead and
# hanging processes are detected by Heartbeat.
COLLECTIVE_TIMEOUT = timedelta(days=30)
POLL_SECONDS = 0.02  # unlike the store's own waiting, polling lets signals through
SLURM_PORTS = range(10_000, 29_500)  # below torch's default, and those that the system hands out
GLOO_ADVICE = (
    "Set GLOO_SOCKET_IFNAME on each node to the network interface that leads to the others, such "
    "as eth0, and let the firewall pass all ports between them."
)
NCCL_ADVICE = (
    "NCCL_DEBUG=INFO shows whether the GPUs are the cause. On several nodes, set "
    "NCCL_SOCKET_IFNAME and GLOO_SOCKET_IFNAME to the network interface that leads to the others, "
    "and let the firewall pass all ports between them."
)


_store: Any = None  # holds the keys of this attempt; None if the process group is not ours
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
        # One prefix serves all attempts, since each process replaces its status here.
        _independent_heartbeat = Heartbeat(*rank_info, "keypoint-zoo/independent")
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
        cpu_barrier()
    except Exception as error:
        failure = _heartbeat.diagnose(error)
        _heartbeat.end(error)
        if failure:
            raise RunError(f"{failure}. {_heartbeat.resume_hint()}".strip()) from error
        raise
    finally:
        _heartbeat.end()


def cpu_barrier() -> None:
    """Wait for all processes, and notice a lost one; ``dist.barrier`` may wait on the GPUs."""
    dist.all_reduce(torch.zeros(1))


@contextmanager
def timed_collectives() -> Iterator[None]:
    """Limit the time of collectives on GPUs outside a training step; all must enter this block.

    The time counts from when the last process has entered until the GPU has finished.
    """
    if _heartbeat is None:
        yield
        return
    cpu_barrier()
    with _heartbeat.waiting_for_gpu():
        yield
        synchronize(str(select_device()))


def init_distributed(launcher: str, *, for_training: bool = True) -> None:
    """Join a launcher's process group, unless the program has made its own.

    Args:
        launcher: see `get_rank_info`.
        for_training: on CUDA, exchange tensors with NCCL. Otherwise the group has only gloo, and
            processes may share a GPU. A later training replaces that group.

    Raises:
        ConfigError: as for `get_rank_info`; the first node is unknown; or processes would train on
            the same GPU, which all of them then report.
        RunError: the processes cannot connect within ``RENDEZVOUS_TIMEOUT``.
    """
    global _store, _heartbeat
    if dist.is_initialized():
        if _store is not None and for_training and select_device().type == "cuda":
            _add_nccl(_store)
        return
    if (rank_info := get_rank_info(launcher)) is None:
        return
    rank, world_size = rank_info
    if select_device().type == "mps":
        raise ConfigError("--device mps supports one process. Omit the launcher, or use the CPU.")
    if "MASTER_ADDR" not in os.environ:
        os.environ["MASTER_ADDR"] = _find_first_node(launcher, world_size)
    os.environ.setdefault("MASTER_PORT", str(default_port(launcher)))
    store, attempt = _meet(launcher, rank, world_size)
    use_nccl = for_training and select_device().type == "cuda"
    if use_nccl:
        _check_one_gpu_each(store, rank, world_size)
    if world_size > 1:
        _heartbeat = Heartbeat(rank, world_size, attempt)
    _connect(store, rank, world_size, use_nccl)
    _store = store


def _add_nccl(store: Any) -> None:
    """Replace a group that has only gloo, as after ``zoo.evaluate``, by one for training."""
    if "nccl" in dist.get_backend():
        return
    get_rank_info("pytorch")  # the earlier work may have selected no GPU
    rank, world_size = dist.get_rank(), dist.get_world_size()
    cpu_barrier()  # the first process may take any time to finish that work
    _check_one_gpu_each(store, rank, world_size)
    dist.destroy_process_group()
    _connect(store, rank, world_size, use_nccl=True)


def _find_first_node(launcher: str, world_size: int) -> str:
    """Return the host of the first process; raise ConfigError if the launcher does not tell."""
    if launcher == "slurm" and world_size > 1:
        # A step may run on only some of the job's nodes, which SLURM_NODELIST has.
        if not (nodes := os.environ.get("SLURM_STEP_NODELIST")):
            raise ConfigError(
                "--launcher slurm: SLURM_STEP_NODELIST is not set. Start the command with srun, or "
                "set MASTER_ADDR to the node of the first task."
            )
        # gpu[07-09,12],cpu1 gives gpu07. scontrol could say so too, but containers lack it.
        return re.sub(r"\[(\w+)[^\]]*\]", r"\1", nodes).partition(",")[0]
    if launcher == "mpi" and os.environ.get("OMPI_COMM_WORLD_LOCAL_SIZE") != str(world_size):
        raise ConfigError("--launcher mpi on several nodes: set MASTER_ADDR to the first node.")
    return platform.node()


def _meet(launcher: str, rank: int, world_size: int) -> tuple[Any, str]:
    """Wait for all processes, and choose gloo's interface.

    Returns:
        The store of this attempt, and the prefix that it gives its keys.
    """
    host = os.environ["MASTER_ADDR"]
    deadline = time.monotonic() + RENDEZVOUS_TIMEOUT.total_seconds()
    try:
        port = int(os.environ["MASTER_PORT"])
        if rank:  # torch's client would try for longer than its timeout
            network.wait_for_server(host, port, deadline)
        shared_store, _, _ = next(rendezvous("env://", timeout=RENDEZVOUS_TIMEOUT))
        if launcher == "slurm":
            _check_same_job(shared_store, rank)
        attempt = _agree_on_attempt(shared_store, rank, world_size, deadline)
        store = PrefixStore(attempt, shared_store)
        address = network.source_address(host, port)
        addresses = _exchange(store, "address", address, rank, world_size)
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
    return store, attempt


def _agree_on_attempt(store: Any, rank: int, world_size: int, deadline: float) -> str:
    """Return a prefix for keys that is the same in all processes, and that no earlier attempt had.

    torchrun keeps its store when it restarts the processes, and each node counts the restarts on
    its own. So each process asks under a random key, at which the first one answers with its own.
    What a dead process has asked is answered too, but never confirmed.

    Raises:
        TimeoutError: a process has not come by ``deadline``, a time of ``time.monotonic``.
    """
    own = f"keypoint-zoo/{uuid.uuid4().hex}"
    if rank:
        store.set(f"keypoint-zoo/question/{rank}", own)
        while not store.check([own]):
            _sleep_or_give_up(deadline, 0, world_size)
        attempt = str(store.get(own).decode())
        store.set(f"{attempt}/confirmed/{rank}", "")
        return attempt
    missing = list(range(1, world_size))
    while missing := [peer for peer in missing if not store.check([f"{own}/confirmed/{peer}"])]:
        for peer in missing:
            if store.check([question := f"keypoint-zoo/question/{peer}"]):
                store.set(store.get(question).decode(), own)
        _sleep_or_give_up(deadline, missing[0], world_size)
    return own


def _exchange(store: Any, name: str, value: str, rank: int, world_size: int) -> list[str]:
    """Return the value of every process; raise TimeoutError if one has not come in time."""
    deadline = time.monotonic() + RENDEZVOUS_TIMEOUT.total_seconds()
    keys = [f"{name}/{peer}" for peer in range(world_size)]
    store.set(keys[rank], value)
    for peer, key in enumerate(keys):
        while not store.check([key]):
            _sleep_or_give_up(deadline, peer, world_size)
    return [store.get(key).decode() for key in keys]


def _sleep_or_give_up(deadline: float, peer: int, world_size: int) -> None:
    if time.monotonic() > deadline:
        raise TimeoutError(f"process {peer} of {world_size} is missing")
    time.sleep(POLL_SECONDS)


def _check_one_gpu_each(store: Any, rank: int, world_size: int) -> None:
    """Raise ConfigError in all processes if two have the same GPU, which NCCL would refuse.

    Numbers would not tell: Slurm may show each process another GPU as its first.
    """
    properties = torch.cuda.get_device_properties(torch.cuda.current_device())
    own = json.dumps([platform.node(), str(properties.uuid)])
    try:
        gpus = [tuple(json.loads(gpu)) for gpu in _exchange(store, "gpu", own, rank, world_size)]
    except (RuntimeError, TimeoutError) as error:
        raise RunError(f"another process ended early ({shorten_error(error)}).") from error
    if len(set(gpus)) == len(gpus):
        return
    with suppress(RuntimeError, TimeoutError):  # the store may end with the first process
        _exchange(store, "refused", "", rank, world_size)
    node, _ = next(gpu for gpu in gpus if gpus.count(gpu) > 1)
    on_node = [gpu for name, gpu in gpus if name == node]
    count = len(set(on_node))
    raise ConfigError(
        f"{len(on_node)} processes on {node} share {format_count(count, 'GPU')}, but training "
        f"needs one for each. Start {count} there, as with torchrun --nproc_per_node={count}, or "
        "check CUDA_VISIBLE_DEVICES."
    )


def _connect(store: Any, rank: int, world_size: int, use_nccl: bool) -> None:
    """Make the process group. The heartbeat limits the time, as the group's own is endless."""
    backend = "cpu:gloo,cuda:nccl" if use_nccl else "gloo"
    advice = NCCL_ADVICE if use_nccl else GLOO_ADVICE
    if _heartbeat is not None:
        _heartbeat.timeout = RENDEZVOUS_TIMEOUT.total_seconds()
        _heartbeat.resume_hint = lambda: advice
        _heartbeat.set_stage(0, "connecting")
    try:
        dist.init_process_group(
            backend,
            store=PrefixStore(backend, store),
            rank=rank,
            world_size=world_size,
            timeout=COLLECTIVE_TIMEOUT,
            # NCCL connects now, on this GPU; torch would take the one that LOCAL_RANK suggests
            device_id=torch.device("cuda", torch.cuda.current_device()) if use_nccl else None,
        )
    except RuntimeError as error:
        if _heartbeat is not None:
            _heartbeat.end(error)
        raise RunError(
            f"process {rank} of {world_size} cannot connect to the others "
            f"({shorten_error(error)}). {advice}"
        ) from error
    if _heartbeat is not None:
        _heartbeat.set_stage(0, "preparing")
        _heartbeat.resume_hint = str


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
