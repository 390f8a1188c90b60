"""The export format ``torchscript``, for versions of torch that still have it (before 2.16)."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from io import BytesIO
from pathlib import Path
from typing import Any

import torch


def write_torchscript(net: Any, example: Any, file: Path, extra_files: Mapping[str, str]) -> None:
    """Trace a network on example inputs and save it with some text files inside."""
    content = BytesIO()  # not the file: torch ends the process if the disk is full
    with _jit() as jit:
        jit.save(jit.trace(net, example, check_trace=False), content, dict(extra_files))
    file.write_bytes(content.getvalue())


def read_torchscript(file: Path) -> Any:
    """Return the network in a file."""
    with _jit() as jit:
        return jit.load(file)


@contextmanager
def _jit() -> Iterator[Any]:
    """Yield ``torch.jit``, without its warnings.

    Raises:
        RuntimeError: this version of torch has no TorchScript.
    """
    jit: Any = getattr(torch, "jit", None)
    if not all(hasattr(jit, name) for name in ("trace", "save", "load", "TracerWarning")):
        raise RuntimeError("it has no TorchScript. Use the format torch_export or onnx.")
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "`torch.jit.[a-z_]*` is deprecated")
        # values that tracing turns into constants are found by comparing the outputs
        warnings.filterwarnings("ignore", category=jit.TracerWarning)
        yield jit
