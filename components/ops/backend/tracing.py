"""Detect tracing by torch.compile, TorchScript or an exporter."""

import torch


def is_traced() -> bool:
    """Return whether a compiler or an exporter is tracing; they need the reference operations."""
    return torch.compiler.is_compiling() or torch.jit.is_tracing()  # type: ignore[attr-defined]


def is_exported() -> bool:
    """Return whether an exporter is tracing; unlike ``torch.compile``, it knows few operations."""
    return torch.compiler.is_exporting() or torch.jit.is_tracing()  # type: ignore[attr-defined]
