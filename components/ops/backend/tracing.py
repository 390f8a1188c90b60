"""Whether operations are run or recorded."""

from __future__ import annotations

import torch


def is_traced() -> bool:
    """Return whether a compiler or an exporter is recording; they need plain formulas."""
    return torch.compiler.is_compiling() or torch.jit.is_tracing()  # type: ignore[attr-defined]
