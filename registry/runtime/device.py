"""Choose the device to compute on, and whether to compute in bfloat16 there."""

import contextlib
import os
import re
import warnings
from collections.abc import Iterator
from contextvars import ContextVar
from functools import cache

import torch

from registry.errors import ConfigError, first_line
from registry.runtime.progress import write_line
from registry.wording import format_count

MIN_FREE_BYTES = 2**28  # a GPU with less counts as full
# the number of processes that torchrun, Slurm and MPI have started
WORLD_SIZE_VARIABLES = ("WORLD_SIZE", "SLURM_STEP_NUM_TASKS", "OMPI_COMM_WORLD_SIZE")

_requested: ContextVar[torch.device | None] = ContextVar("device", default=None)
_working_gpus: set[torch.device] = set()
_cpu_runs_bfloat16: dict[bool, bool] = {}  # with the backward pass? -> did the probe succeed?


def select_device(name: str | torch.device | None = None) -> torch.device:
    """Return the device to compute on.

    Args:
        name: ``cpu``, ``cuda``, ``cuda:N`` or ``mps``. None selects the device of the enclosing
            :func:`use_device` block; outside one, that of :func:`default_device`.

    Raises:
        ConfigError: the name is unknown, this machine has no such device, or it is a GPU that is
            full or on which torch's kernels do not run.
    """
    if name is None:
        return _requested.get() or default_device()[0]
    name = str(name)
    if not re.fullmatch(r"cpu|mps|cuda(:(0|[1-9][0-9]?))?", name):
        raise ConfigError(f"--device: unknown device '{name}'. Use cpu, cuda, cuda:N or mps.")
    device = torch.device(name)
    if device.type == "cuda":
        if not torch.cuda.is_available():
            raise ConfigError(
                f"--device {name}: CUDA is not available. Check the driver and that torch was "
                "built with CUDA, or use --device cpu."
            )
        count = torch.cuda.device_count()
        if (device.index or 0) >= count:
            raise ConfigError(
                f"--device {name}: the last visible GPU is cuda:{count - 1}. Use that or an "
                "earlier one, or check CUDA_VISIBLE_DEVICES."
            )
        if not _is_one_of_several():
            check_gpu(device)
    if device.type == "mps" and not torch.backends.mps.is_available():
        raise ConfigError("--device mps: MPS is not available on this machine. Use --device cpu.")
    return device


def default_device() -> tuple[torch.device, str]:
    """Return the device that is used unless another is requested, and the reason for it.

    That is the first GPU that works, and otherwise the CPU; MPS is used only on request. If the
    first GPU cannot be used, one line on stderr says so.
    """
    if not torch.cuda.is_available():
        if torch.backends.mps.is_available():
            return torch.device("cpu"), "the GPU is used only with --device mps"
        if torch.version.cuda is None:
            return torch.device("cpu"), "this torch was built without CUDA"
        return torch.device("cpu"), "torch finds no NVIDIA GPU with a driver that is recent enough"
    if not _is_one_of_several() and (fallback := _find_fallback()):
        return fallback
    return torch.device("cuda"), "CUDA is available"


def check_gpu(device: torch.device) -> None:
    """Check that a GPU can be used.

    Raises:
        ConfigError: it is full, or torch's kernels do not run on it.
    """
    if problem := find_gpu_problem(device):
        raise ConfigError(f"{problem}, or use --device cpu.")


def _is_one_of_several() -> bool:
    """Return whether a launcher has started several processes.

    Each checks its own GPU once it knows its rank. None may fall back to the CPU on its own.
    """
    return any(os.environ.get(name, "1") != "1" for name in WORLD_SIZE_VARIABLES)


@cache
def _find_fallback() -> tuple[torch.device, str] | None:
    """Return the device that replaces the default GPU, and why; None if that one works."""
    if (problem := find_gpu_problem(torch.device("cuda"))) is None:
        return None
    others = (torch.device("cuda", index) for index in range(1, torch.cuda.device_count()))
    device = next((gpu for gpu in others if not find_gpu_problem(gpu)), torch.device("cpu"))
    write_line(f"computing on {'the CPU' if device.type == 'cpu' else device}, because {problem}.")
    return device, problem


def find_gpu_problem(device: torch.device) -> str | None:
    """Return why a GPU cannot be used and what to do, without a full stop; None if it works."""
    if device in _working_gpus:  # what this process allocates later does not make it full
        return None
    gpu = "the GPU" if device.index is None else f"the GPU {device}"
    if visible := os.environ.get("CUDA_VISIBLE_DEVICES"):
        gpu += f" (CUDA_VISIBLE_DEVICES={visible})"
    other = "Wait for the programs that nvidia-smi lists, or select another GPU"
    try:
        free_bytes = _probe_gpu(device)
    except Exception as error:  # of the driver, of cuDNN, or of torch's own checks
        reason = first_line(error)
        if re.search("out of memory|ALLOC_FAILED|busy or unavailable", reason):
            return f"{gpu} is full or taken ({reason}). {other}"
        return (
            f"torch {torch.__version__} cannot compute on {gpu} ({reason}). Install a build of "
            "torch for this GPU and driver from pytorch.org"
        )
    if free_bytes < MIN_FREE_BYTES:
        return f"{gpu} is full or taken ({free_bytes >> 20} MiB are free). {other}"
    _working_gpus.add(device)
    return None


def _probe_gpu(device: torch.device) -> int:
    """Run small kernels of torch and of cuDNN; return the bytes that this process can allocate.

    ``torch.cuda.is_available`` only asks the driver, which also lists GPUs that are too old or too
    new for the installed torch.
    """
    with warnings.catch_warnings(action="ignore"):  # torch's paragraphs about such a GPU
        ones = torch.ones(1, 1, 3, 3, device=device)
        torch.conv2d(ones, ones).item()  # waits, since a kernel's error may come late
        return torch.cuda.mem_get_info(ones.device)[0] + torch.cuda.memory_reserved(ones.device)


@contextlib.contextmanager
def use_device(name: str | torch.device | None) -> Iterator[torch.device]:
    """Make a device the result of ``select_device()`` within a block of the current thread.

    Args:
        name: as for :func:`select_device`.

    Raises:
        ConfigError: as for :func:`select_device`.

    Example:
        >>> with use_device("cpu"):
        ...     select_device()
        device(type='cpu')
    """
    device = select_device(name)
    # memory statistics and kernels refer to the current GPU
    current = contextlib.nullcontext() if device.index is None else torch.cuda.device(device)
    with _requested.set(device), current:
        yield device


def fast_bfloat16(device: str, *, backward: bool = True) -> bool:
    """Return whether a device has native bfloat16 arithmetic.

    A CPU without instructions for it emulates them, which took 3 to 10 times as long as float32.
    NVIDIA GPUs below compute capability 8 emulate it too. MPS computes in float32.

    Args:
        device: such as ``cpu`` or ``cuda:0``.
        backward: whether gradients are needed. Some CPUs, such as Intel's Core Ultra 200, have
            only the forward pass, and no flag tells them apart, so a CPU is tried.
    """
    device_type = torch.device(device).type
    if device_type == "cuda":
        return bool(torch.cuda.is_bf16_supported(including_emulation=False))
    # builds without oneDNN, such as those for Apple silicon, lack this operator
    supported = getattr(torch.ops.mkldnn, "_is_mkldnn_bf16_supported", None)
    if device_type != "cpu" or supported is None:
        return False
    # with AVX-512 alone, oneDNN claims to support it
    emulated = torch.cpu._is_avx512_supported() and not torch.cpu._is_avx512_bf16_supported()
    if emulated or not supported():
        return False
    if not _cpu_runs_bfloat16:
        _cpu_runs_bfloat16.update({key: _probe_cpu_bfloat16(key) for key in (False, True)})
    return _cpu_runs_bfloat16[backward]


def _probe_cpu_bfloat16(backward: bool) -> bool:
    """Return whether oneDNN computes a small convolution in bfloat16, and its gradients.

    The operators are called directly, so that the caller's autograd mode does not matter.
    """
    images = torch.ones(2, 8, 8, 8, dtype=torch.bfloat16, device="cpu")
    weight = images.new_ones(8, 8, 3, 3)
    geometry = ([1, 1], [1, 1], [1, 1], False, [0, 0], 1)  # stride, padding, dilation, ...
    try:
        output = torch.ops.aten.convolution(images, weight, None, *geometry)
        if backward:
            torch.ops.aten.convolution_backward(output, images, weight, [8], *geometry, [True] * 3)
    except RuntimeError:
        return False
    return True


def synchronize(device: str) -> None:
    """Wait until a device has finished its queued work."""
    device_type = torch.device(device).type
    if device_type == "cuda":
        torch.cuda.synchronize(device)
    elif device_type == "mps":
        torch.mps.synchronize()


def describe_hardware(name: str, num_threads: int, num_processes: int) -> str:
    """Return ``cpu``, ``mps`` or the name of a GPU as a model's card has it."""
    names = {"cpu": f"CPU ({format_count(num_threads, 'thread')})", "mps": "Apple GPU (MPS)"}
    name = names.get(name.removesuffix(":0"), name)
    return f"{num_processes} x {name}" if num_processes > 1 else name
