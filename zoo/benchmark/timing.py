"""Speed measured side by side in one run: every variant once per round, then medians.

This way a machine whose speed drifts affects all variants alike. Compare only figures of one run.
"""

from __future__ import annotations

import statistics
import time
import weakref
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import torch
from torch import nn
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves
from torch.utils.flop_counter import FlopCounterMode

from registry.runtime.device import synchronize

Variants = dict[str, Callable[[], Any]]


@dataclass(frozen=True, slots=True)
class Timing:
    """What one variant costs.

    Attributes:
        seconds, processor: medians of wall and of processor time.
        mib: the most memory that its own tensors take at a time; without compiling.
        gflop: floating-point operations in convolutions and products, in billions.
        difference: largest difference of its results from those of the first variant, relative to
            their largest; None if it returns none.
    """

    seconds: float
    processor: float
    mib: float
    gflop: float
    difference: float | None

    def speed(self, device: str) -> float:
        """Return GFLOP per second; on a CPU, of its own time, whatever else runs there."""
        return self.gflop / (self.processor if device == "cpu" else self.seconds)


def time_variants(variants: Variants, rounds: int, device: str) -> dict[str, Timing]:
    """Return what each variant costs, after two rounds that count operations and memory."""
    seconds: dict[str, list[tuple[float, float]]] = {name: [] for name in variants}
    first, rest = None, {}
    for name, run in variants.items():
        with FlopCounterMode(display=False) as counter:
            run()
        # apart: the counter keeps tensors alive that checkpointing would free
        with _Tensors() as tensors:  # type: ignore[no-untyped-call]
            result = run()
        first = result if first is None else first
        rest[name] = (
            tensors.peak / 2**20,
            counter.get_total_flops() / 1e9,
            _difference(result, first),
        )
    for _ in range(rounds):
        for name, run in variants.items():
            start = time.perf_counter(), time.process_time()
            run()
            synchronize(device)
            now = time.perf_counter(), time.process_time()
            seconds[name].append((now[0] - start[0], now[1] - start[1]))
    found = {}
    for name, values in seconds.items():
        wall, processor = (statistics.median(each) for each in zip(*values))
        found[name] = Timing(wall, processor, *rest[name])
    return found


class _Tensors(TorchDispatchMode):  # type: ignore[no-untyped-call]
    """Counts the bytes of the tensors that are made, as long as they live.

    The size of the process would also depend on the holes that other variants left in its heap.
    """

    now = peak = 0

    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        result = func(*args, **(kwargs or {}))
        given = _storages((args, kwargs))
        for key, storage in _storages(result).items():
            if key not in given:
                self._add(storage.nbytes())
                weakref.finalize(storage, self._add, -storage.nbytes())
        return result

    def _add(self, size: int) -> None:
        self.now += size
        self.peak = max(self.peak, self.now)


def _storages(values: Any) -> dict[int, torch.UntypedStorage]:
    found = (one.untyped_storage() for one in tree_leaves(values) if isinstance(one, torch.Tensor))
    return {id(storage): storage for storage in found}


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
        (timing,) = time_variants({"": lambda: conv(image)}, 5, device).values()
    return timing.speed(device)


def copy_peak(device: str) -> float:
    """Return how many GB per second this device copies."""
    source, target = torch.ones(2, 2**26, device=device)
    (timing,) = time_variants({"": lambda: target.copy_(source)}, 5, device).values()
    return int(source.nbytes) / timing.seconds / 1e9
