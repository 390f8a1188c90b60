"""Detect tracing by torch.compile, TorchScript or an exporter."""

from __future__ import annotations

import torch


def is_traced() -> bool:
    """Return whether a compiler or an exporter is tracing; they need the reference operations."""
    return torch.compiler.is_compiling() or torch.jit.is_tracing()  # type: ignore[attr-defined]


def is_exporting() -> bool:
    """Return whether ``torch.export`` is tracing; torch 2.6 cannot tell it from ``compile``."""
    return getattr(torch.compiler, "is_exporting", torch.compiler.is_compiling)()
