"""Speed measured side by side in one run: every variant once per round, then medians.

This way a machine whose speed drifts affects all variants alike. Compare only figures of one run.
"""

from __future__ import annotations

import ctypes
import statistics
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
from torch import nn
from torch.utils.flop_counter import FlopCounterMode

Variants = dict[str, Callable[[], Any]]


@dataclass(frozen=True, slots=True)
class Timing:
    """What one variant costs.

    Attributes:
        seconds, processor: medians of wall and of processor time.
        mib: memory at its highest, above that before; None if the system does not tell.
        gflop: floating-point operations in convolutions and products, in billions.
        difference: largest difference of its results from those of the first variant, relative to
            their largest; None if it returns none.
    """

    seconds: float
    processor: float
    mib: float | None
    gflop: float
    difference: float | None

    def speed(self, device: str) -> float:
        """Return GFLOP per second; on a CPU, of its own time, whatever else runs there."""
        return self.gflop / (self.processor if device == "cpu" else self.seconds)


def compare(variants: Variants, rounds: int, device: str) -> dict[str, Timing]:
    """Return what each variant costs, after one warm-up round."""
    seconds: dict[str, list[tuple[float, float]]] = {name: [] for name in variants}
    first, rest = None, {}
    mib: dict[str, float | None] = {}
    for name, run in variants.items():
        with FlopCounterMode(display=False) as counter:
            result = run()
        first = result if first is None else first
        rest[name] = (counter.get_total_flops() / 1e9, _difference(result, first))
    for turn in range(rounds):
        for name, run in variants.items():
            before = None if turn else _memory(device, reset=True)
            start = time.perf_counter(), time.process_time()
            run()
            if device == "cuda":
                torch.cuda.synchronize()
            now = time.perf_counter(), time.process_time()
            seconds[name].append((now[0] - start[0], now[1] - start[1]))
            if before is not None and (after := _memory(device)) is not None:
                mib[name] = (after - before) / 2**20
    found = {}
    for name, values in seconds.items():
        wall, processor = (statistics.median(each) for each in zip(*values))
        found[name] = Timing(wall, processor, mib.get(name), *rest[name])
    return found


def _memory(device: str, reset: bool = False) -> int | None:
    """Return the highest use of memory in bytes since the last reset, or now if it resets."""
    if device == "cuda":
        if reset:
            torch.cuda.reset_peak_memory_stats()
        return torch.cuda.max_memory_allocated()
    try:
        if reset:
            with suppress(AttributeError):  # not glibc
                ctypes.CDLL(None).malloc_trim(0)  # what was freed would hide what comes next
            Path("/proc/self/clear_refs").write_text("5", "utf-8")
        lines = Path("/proc/self/status").read_text("utf-8").splitlines()
    except OSError:  # only Linux tells
        return None
    return 1024 * next(int(line.split()[1]) for line in lines if line.startswith("VmHWM"))


def _difference(result: Any, first: Any) -> float | None:
    """Compare the tensors that two variants return."""
    if not isinstance(result, tuple) or not isinstance(first, tuple):
        return None
    apart = [float((a - b).abs().max() / b.abs().max()) for a, b in zip(result, first)]
    return max(apart)


def convolution_peak(device: str) -> float:
    """Return how many billion operations per second this device reaches in a large convolution."""
    conv: Any = nn.Conv2d(256, 256, 3, padding=1)
    conv.to(device, memory_format=torch.channels_last)
    image = torch.rand(8, 256, 32, 32, device=device).contiguous(memory_format=torch.channels_last)
    with torch.no_grad():
        (timing,) = compare({"": lambda: conv(image)}, 5, device).values()
    return timing.speed(device)


def copy_peak(device: str) -> float:
    """Return how many GB per second this device copies."""
    source, target = torch.ones(2, 2**26, device=device)
    (timing,) = compare({"": lambda: target.copy_(source)}, 5, device).values()
    return source.nbytes / timing.seconds / 1e9
