"""Trainings shared out between processes: one for each GPU or, without any, for each core."""

from __future__ import annotations

import multiprocessing
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import torch

from registry.errors import ConfigError, RunError
from registry.runtime.device import select_device, use_device
from registry.runtime.progress import write_line
from registry.training.runner import Interrupted

MOST = 4  # processes without a GPU: each needs nearly 1 GB


def worker_environments() -> list[dict[str, str]]:
    """Return the environment of each process.

    Small networks gain little from a second core, but trainings side by side do.
    """
    selected = select_device()
    if selected.type == "mps" or selected.index is not None:
        return [{}]
    named = os.environ.get("CUDA_VISIBLE_DEVICES")
    if selected.type != "cpu" and (count := torch.cuda.device_count()):
        devices = named.split(",")[:count] if named else map(str, range(count))
        return [{"CUDA_VISIBLE_DEVICES": device} for device in devices]
    return [{"OMP_NUM_THREADS": "1"}] * min(torch.get_num_threads(), MOST)


def run_in_processes(work: Callable[[Sequence[Any]], None], todo: Sequence[Any]) -> None:
    """Let each process do every n-th part of some work; this one, if there is but one place.

    Args:
        work: importable function of a list of parts; may train.
        todo: the parts, all of about the same length.

    Raises:
        RunError: a process ended early.
        KeyboardInterrupt: Ctrl-C; trainings have written their checkpoints.
    """
    environments = worker_environments()[: len(todo)]
    if len(environments) < 2:
        work(todo)
        return
    processes = []
    try:
        for i, environment in enumerate(environments):
            before = {name: os.environ.get(name) for name in environment}
            os.environ |= environment  # read when the process starts
            share = work, todo[i :: len(environments)], select_device().type
            process = multiprocessing.get_context("spawn").Process(target=_worker, args=share)
            process.start()
            processes.append(process)
            _restore(before)
        for process in processes:
            process.join()
    except KeyboardInterrupt:
        raise KeyboardInterrupt("interrupted; the same command continues") from None
    finally:
        for process in processes:
            process.terminate()  # after Ctrl-C: it writes its checkpoint
            process.join()
    if any(process.exitcode for process in processes):
        raise RunError("a process ended early. The same command continues.")


def _restore(before: Mapping[str, str | None]) -> None:
    for name, value in before.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value


def _worker(
    work: Callable[[Sequence[Any]], None], todo: Sequence[Any], device: str | None = None
) -> None:
    if hasattr(os, "setsid"):
        os.setsid()  # Ctrl-C reaches the parent alone, which then ends this process once
    try:
        with use_device(device):
            work(todo)
    except Interrupted as stop:
        sys.exit(128 + stop.signal)
    except (ConfigError, OSError) as error:
        write_line(f"error: {error}")
        sys.exit(1)
