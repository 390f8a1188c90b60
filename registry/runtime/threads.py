"""The threads of a resumed run, and the devices that several threads may compute on at once."""

import os
import threading
from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext
from typing import Any

import torch
from torch import nn

from registry.runtime.process_state import use_threads
from registry.runtime.progress import write_line
from registry.runtime.workers import count_usable_cores

THREADS_KEY = "threads"  # in a checkpoint
# Holds the process id of a command that has chosen its number of threads; see zoo.cli.threads.
AUTOMATIC_VARIABLE = "KEYPOINT_ZOO_AUTOMATIC_THREADS"

_mps_lock = threading.RLock()


def use_stored_threads(
    state: Mapping[str, Any] | None, device: torch.device
) -> AbstractContextManager[None]:
    """Compute with the threads of a checkpoint within a block, unless the user chose a number.

    A command takes fewer threads on a busy machine, and another number would round otherwise.
    """
    is_automatic = os.environ.get(AUTOMATIC_VARIABLE) == str(os.getpid())
    count = state.get(THREADS_KEY) if state and is_automatic and device.type == "cpu" else None
    if not isinstance(count, int) or not 0 < count <= count_usable_cores():
        return nullcontext()
    if count != torch.get_num_threads():
        write_line(
            f"the run keeps its {count} thread(s) instead of {torch.get_num_threads()}, so that it "
            "resumes exactly; OMP_NUM_THREADS overrides this"
        )
    return use_threads(count)


def is_thread_safe(model: nn.Module) -> bool:
    """Return whether threads may run a model at the same time; on MPS, that kills the process."""
    return not any(parameter.is_mps for parameter in model.parameters())


def take_turns(model: nn.Module) -> AbstractContextManager[object]:
    """Return a context that only one thread is in at a time, if the model's device needs that."""
    return nullcontext() if is_thread_safe(model) else _mps_lock
