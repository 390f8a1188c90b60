"""Training steps on request, so that another program can be timed alternately with a config."""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import torch
from torch.utils.flop_counter import FlopCounterMode

from registry.build import build, build_model
from registry.config.runner_keys import runner_settings
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets, train_loader
from registry.runtime.allocator import keep_freed_memory, peak_memory
from registry.runtime.device import fast_bfloat16, select_device, synchronize
from registry.runtime.modules import to_channels_last
from registry.runtime.process_state import use_cudnn_benchmark
from registry.training.memory.activation_checkpoint import enable_checkpointing
from registry.training.optim.optimizer import build_optimizer, get_optimizer_config
from registry.training.step import (
    TrainModule,
    build_optim_wrapper,
    defer_finite_check,
    run_train_step,
)

MAX_ITERATIONS = 2**31  # the data loader must not run out


class StepServer:
    """A config, ready to train from fresh weights: model, losses, transforms, clipping and data.

    Args:
        cfg: resolved config, not of a forecast.
        batches: collated batches to train on; None for those of the config's data.
    """

    def __init__(
        self, cfg: Mapping[str, Any], batches: Iterable[Mapping[str, Any]] | None = None
    ) -> None:
        settings, data = parse_section(cfg, "train"), parse_section(cfg, "data")
        self.settings = settings
        transforms = build(list(data.transforms), "data.transforms", "transforms")
        losses = build(cfg["losses"], "losses", "losses")
        self.module = TrainModule(build_model(cfg), losses, transforms)
        self.device = select_device().type
        to_channels_last(self.module.to(self.device)).train()
        if settings.checkpointing:
            enable_checkpointing(self.module.pipeline)
        if settings.compile:
            self.module.compile_losses(cuda_graphs=self.device == "cuda")
        optimizer = build_optimizer(
            self.module, settings, runner_settings(cfg).get("optim_wrapper")
        )
        self.optim_wrapper = build_optim_wrapper(
            optimizer, settings, runner_settings(cfg).get("optim_wrapper")
        )
        self.finite_check = defer_finite_check(self.module, self.optim_wrapper)
        self.finite_check.deferred = not get_optimizer_config(cfg)  # as in the training loop
        if batches is None:
            batch = {"batch_size": settings.batch_size, "seed": settings.seed}
            batches = train_loader(
                LazyDatasets(data), iterations=MAX_ITERATIONS, **batch, rank=0, ranks=1
            )
        self.batches = iter(batches)
        keep_freed_memory(not settings.checkpointing)
        self._idle_memory = self._peak_memory()

    def info(self) -> dict[str, Any]:
        """Return the number of parameters, batch size, dtype, device, threads and torch version."""
        amp = self.settings.amp and fast_bfloat16(self.device)
        return {
            "parameters": sum(p.numel() for p in self.module.parameters() if p.requires_grad),
            "batch_size": self.settings.batch_size,
            "dtype": "bfloat16" if amp else "float32",
            "device": self.device,
            "threads": torch.get_num_threads(),
            "torch": torch.__version__,
        }

    def time(self, count: str = "1") -> dict[str, list[float]]:
        """Run ``count`` steps; return the wall and CPU seconds of each, excluding data loading."""
        wall_seconds, cpu_seconds = [], []
        for _ in range(int(count)):
            data = next(self.batches)
            wall_start, cpu_start = time.perf_counter(), time.process_time()
            self._step(data)
            synchronize(self.device)
            wall_seconds.append(time.perf_counter() - wall_start)
            cpu_seconds.append(time.process_time() - cpu_start)
            self.finite_check.read()
        return {"seconds": wall_seconds, "processor_seconds": cpu_seconds}

    def run(self, count: int) -> float:
        """Run ``count`` steps; return their wall seconds, including data loading.

        As in training, the host does not wait for the device between the steps.
        """
        start = time.perf_counter()
        for _ in range(count):
            self._step(next(self.batches))
        synchronize(self.device)
        seconds = time.perf_counter() - start
        self.finite_check.read()
        return seconds

    def _step(self, data: Mapping[str, Any]) -> None:
        with use_cudnn_benchmark(self.settings.cudnn_benchmark):
            run_train_step(self.module, data, self.optim_wrapper)

    def flops(self) -> dict[str, int]:
        """Run one step; return its FLOPs in convolutions and matrix products."""
        with FlopCounterMode(display=False) as counter:
            self.time()
        return {"flops": counter.get_total_flops()}

    def peak(self) -> dict[str, int | None]:
        """Return the peak memory above that before the first step, in bytes; None if unknown."""
        peak = self._peak_memory()
        return {
            "bytes": None if peak is None or self._idle_memory is None else peak - self._idle_memory
        }

    def _peak_memory(self) -> int | None:
        if self.device == "cuda":
            return torch.cuda.max_memory_allocated()
        return peak_memory() or None


def handle_requests(server: StepServer, requests: Iterable[str]) -> Iterator[dict[str, Any]]:
    """Answer lines such as ``time 5``, until ``quit``; an invalid line gets an error reply."""
    handlers: dict[str, Callable[..., dict[str, Any]]] = {
        "info": server.info,
        "time": server.time,
        "flops": server.flops,
        "peak": server.peak,
    }
    for line in requests:
        command, *arguments = line.split() or [""]
        if command == "quit":
            return
        try:
            yield handlers[command](*arguments)
        except KeyError, TypeError, ValueError:
            yield {"error": f"{line.strip()!r} is not one of: info, time N, flops, peak, quit"}
