"""Running training jobs in parallel: one process per GPU or, without a GPU, per CPU core."""

import multiprocessing
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import torch

from registry.errors import ConfigError, RunError
from registry.runtime.device import find_gpu_problem, select_device, use_device
from registry.runtime.precision import AUTO, requested_precision, use_precision
from registry.runtime.progress import write_line
from registry.runtime.workers import exit_with_parent
from registry.training.runner import Interrupted

MAX_CPU_WORKERS = 4  # each needs nearly 1 GB of memory
UNUSABLE_GPU = 75  # exit status of a worker that has not begun its jobs

_left_out: set[str] = set()  # GPUs, as in CUDA_VISIBLE_DEVICES, on which a worker could not begin


def worker_environments() -> list[dict[str, str]]:
    """Return the environment of each process; an empty one stands for this process.

    Small networks gain little from a second core, but independent runs scale well.
    """
    selected = select_device()
    if selected.type == "mps" or selected.index is not None:
        return [{}]
    visible = os.environ.get("CUDA_VISIBLE_DEVICES")
    if selected.type != "cpu" and (count := torch.cuda.device_count()):
        others = visible.split(",")[:count] if visible else [str(i) for i in range(count)]
        # this process keeps its GPU until it ends, and a GPU may admit only one process
        del others[torch.cuda.current_device()]
        return [
            {},
            *({"CUDA_VISIBLE_DEVICES": device} for device in others if device not in _left_out),
        ]
    return [{"OMP_NUM_THREADS": "1"}] * min(torch.get_num_threads(), MAX_CPU_WORKERS)


def run_in_processes(function: Callable[[Sequence[Any]], None], jobs: Sequence[Any]) -> None:
    """Split jobs round-robin between processes; this one takes the share of its own GPU.

    A GPU that is full or unsupported is left out from then on, and the others divide its share.

    Args:
        function: importable function that takes a list of jobs; it may train.
        jobs: the jobs, which should all take about equally long.

    Raises:
        RunError: a process ended early.
        KeyboardInterrupt: Ctrl-C; the runs have written their checkpoints.
        Interrupted: the same, while this process was training.
    """
    environments = worker_environments()[: len(jobs)]
    if len(environments) < 2:
        function(jobs)
        return
    processes, device = [], select_device().type
    assigned = []  # the GPU and the jobs of each process
    shares = [jobs[i :: len(environments)] for i in range(len(environments))]
    try:
        for share, environment in zip(shares, environments):
            if not environment:
                continue
            previous = {name: os.environ.get(name) for name in environment}
            os.environ |= environment  # read when the process starts
            worker_args = function, share, device, requested_precision()
            process = multiprocessing.get_context("spawn").Process(target=_worker, args=worker_args)
            process.start()
            processes.append(process)
            assigned.append((environment.get("CUDA_VISIBLE_DEVICES", ""), share))
            _restore_environment(previous)
        if not environments[0]:
            function(shares[0])
        for process in processes:
            process.join()
    except KeyboardInterrupt:
        raise KeyboardInterrupt("interrupted; the same command continues") from None
    finally:
        for process in processes:
            process.terminate()  # after Ctrl-C: it writes its checkpoint
        for process in processes:
            process.join()
    remaining: list[Any] = []
    for process, (gpu, share) in zip(processes, assigned):
        if gpu and process.exitcode == UNUSABLE_GPU:
            _left_out.add(gpu)
            remaining += share
        elif process.exitcode:
            raise RunError("a process ended early. The same command continues.")
    if remaining:
        run_in_processes(function, remaining)


def _restore_environment(previous: Mapping[str, str | None]) -> None:
    for name, value in previous.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value


def _worker(
    function: Callable[[Sequence[Any]], None],
    jobs: Sequence[Any],
    device: str | None = None,
    precision: str = AUTO,
) -> None:
    exit_with_parent()
    if hasattr(os, "setsid"):
        os.setsid()  # Ctrl-C reaches the parent alone, which then ends this process once
    # Only its own process tries a GPU, since trying takes memory there until the process ends.
    if device == "cuda" and (problem := find_gpu_problem(torch.device(device))):
        write_line(f"leaving out a GPU, because {problem}.")
        sys.exit(UNUSABLE_GPU)
    try:
        with use_device(device), use_precision(precision):
            function(jobs)
    except Interrupted as stop:
        sys.exit(128 + stop.signal)
    except (ConfigError, RunError, OSError) as error:
        write_line(f"error: {error}")
        sys.exit(1)
