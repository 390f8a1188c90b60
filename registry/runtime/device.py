"""Choose the device to compute on, and whether to compute in bfloat16 there."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from contextvars import ContextVar

import torch

from registry.errors import ConfigError

_requested: ContextVar[torch.device | None] = ContextVar("device", default=None)


def select_device(name: str | None = None) -> torch.device:
    """Return the device to compute on.

    Args:
        name: ``cpu``, ``cuda``, ``cuda:N`` or ``mps``. None selects the device of the enclosing
            :func:`use_device` block; outside one, CUDA if available and otherwise the CPU. MPS is
            used only on request.

    Raises:
        ConfigError: the name is unknown, or this machine has no such device.
    """
    if name is None:
        return _requested.get() or torch.device("cuda" if torch.cuda.is_available() else "cpu")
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
    if device.type == "mps" and not torch.backends.mps.is_available():
        raise ConfigError("--device mps: MPS is not available on this machine. Use --device cpu.")
    return device


@contextlib.contextmanager
def use_device(name: str | None) -> Iterator[torch.device]:
    """Make a device the result of ``select_device()`` within a block of the current thread.

    Args:
        name: as for :func:`select_device`.

    Raises:
        ConfigError: the name is unknown, or this machine has no such device.

    Example:
        >>> with use_device("cpu"):
        ...     select_device()
        device(type='cpu')
    """
    device = select_device(name)
    with contextlib.ExitStack() as stack:
        stack.callback(_requested.reset, _requested.set(device))
        if device.index is not None:  # memory statistics and kernels refer to the current GPU
            stack.enter_context(torch.cuda.device(device))
        yield device


def fast_bfloat16(device: str) -> bool:
    """Return whether a device has native bfloat16 arithmetic.

    A CPU without instructions for it emulates them, which took 3 to 10 times as long as float32.
    NVIDIA GPUs below compute capability 8 emulate it too. MPS computes in float32.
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
    return bool(supported()) and not emulated


def synchronize(device: str) -> None:
    """Wait until a device has finished its queued work."""
    device_type = torch.device(device).type
    if device_type == "cuda":
        torch.cuda.synchronize(device)
    elif device_type == "mps":
        torch.mps.synchronize()
