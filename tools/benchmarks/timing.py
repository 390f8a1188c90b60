"""Timing variants side by side: each runs once per round, and the medians are reported.

A machine whose speed drifts thus affects all variants alike. Compare only timings of one call.
"""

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
class Setup:
    """The settings of a benchmark.

    Attributes:
        device: ``cpu`` or ``cuda``.
        batch: batch size; None for 4 in training and 8 in inference.
        bfloat16: also run the networks under autocast.
        compile: also time heatmaps and inference under ``torch.compile``, which needs a compiler.
    """

    device: str
    batch: int | None = None
    bfloat16: bool = False
    compile: bool = False


@dataclass(frozen=True, slots=True)
class Timing:
    """What one variant costs.

    Attributes:
        seconds, processor: median wall time and CPU time, in seconds.
        mib: peak memory of the tensors that it allocates, in MiB; measured without compiling.
        gflop: floating-point operations in convolutions and products, in billions.
        difference: maximum difference between its results and those of the first variant, relative
            to the largest of those; None if it returns no tensors.
    """

    seconds: float
    processor: float
    mib: float
    gflop: float
    difference: float | None

    def speed(self, device: str) -> float:
        """Return GFLOP per second; on a CPU per CPU second, so that other load does not count."""
        return self.gflop / (self.processor if device == "cpu" else self.seconds)


def time_variants(variants: Variants, rounds: int, device: str) -> dict[str, Timing]:
    """Return what each variant costs, after two rounds that count operations and memory."""
    seconds: dict[str, list[tuple[float, float]]] = {name: [] for name in variants}
    reference = None
    costs = {}
    for name, run in variants.items():
        with FlopCounterMode(display=False) as counter:
            run()
        # a separate pass: the counter keeps tensors alive that checkpointing would free
        with _MemoryTracker() as tracker:  # type: ignore[no-untyped-call]
            result = run()
        reference = result if reference is None else reference
        costs[name] = (
            tracker.peak / 2**20,
            counter.get_total_flops() / 1e9,
            _relative_difference(result, reference),
        )
    for _ in range(rounds):
        for name, run in variants.items():
            wall_start, cpu_start = time.perf_counter(), time.process_time()
            run()
            synchronize(device)
            wall_end, cpu_end = time.perf_counter(), time.process_time()
            seconds[name].append((wall_end - wall_start, cpu_end - cpu_start))
    timings = {}
    for name, values in seconds.items():
        wall, cpu = (statistics.median(column) for column in zip(*values))
        timings[name] = Timing(wall, cpu, *costs[name])
    return timings


class _MemoryTracker(TorchDispatchMode):  # type: ignore[no-untyped-call]
    """Tracks the bytes of the tensors allocated under it, for as long as they live.

    The size of the process would also depend on the holes that other variants left in its heap.
    """

    current = peak = 0

    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        result = func(*args, **(kwargs or {}))
        inputs = _get_storages((args, kwargs))
        for key, storage in _get_storages(result).items():
            if key not in inputs:
                self._add(storage.nbytes())
                weakref.finalize(storage, self._add, -storage.nbytes())
        return result

    def _add(self, size: int) -> None:
        self.current += size
        self.peak = max(self.peak, self.current)


def _get_storages(values: Any) -> dict[int, torch.UntypedStorage]:
    tensors = [leaf for leaf in tree_leaves(values) if isinstance(leaf, torch.Tensor)]
    # Weights that oneDNN has packed do not expose their storage.
    storages = [tensor.untyped_storage() for tensor in tensors if not tensor.is_mkldnn]
    return {id(storage): storage for storage in storages}


def _relative_difference(result: Any, reference: Any) -> float | None:
    """Return the maximum relative difference between the tensors of two variants."""
    if not isinstance(result, tuple) or not isinstance(reference, tuple):
        return None
    differences = [float((a - b).abs().max() / b.abs().max()) for a, b in zip(result, reference)]
    return max(differences)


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
