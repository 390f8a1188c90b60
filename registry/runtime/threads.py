"""Which devices several threads may compute on at the same time."""

from __future__ import annotations

import threading
from contextlib import AbstractContextManager, nullcontext

from torch import nn

_mps_lock = threading.RLock()


def is_thread_safe(model: nn.Module) -> bool:
    """Return whether threads may run a model at the same time; on MPS, that kills the process."""
    return not any(parameter.is_mps for parameter in model.parameters())


def take_turns(model: nn.Module) -> AbstractContextManager[object]:
    """Return a context that only one thread is in at a time, if the model's device needs that."""
    return nullcontext() if is_thread_safe(model) else _mps_lock
