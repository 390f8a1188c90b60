"""Safetensors files as bytes, so that what is parsed is what a digest has verified."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import TYPE_CHECKING

from zoo.errors import IntegrityError

if TYPE_CHECKING:
    from torch import Tensor


def read_header(data: bytes, where: str) -> tuple[dict[str, list[int]], dict[str, str]]:
    """Return the shape of each tensor of a file, and its metadata; this needs no torch.

    Raises:
        IntegrityError: it is not a safetensors file, or its tensors do not fill it exactly.
    """
    from safetensors import SafetensorError, deserialize

    try:
        shapes = {key: tensor["shape"] for key, tensor in deserialize(data)}  # type: ignore[no-untyped-call]
    except SafetensorError as error:
        raise IntegrityError(
            f"{where}: not a safetensors file ({error!s:.200}); pickled weights are never loaded."
        ) from error
    header = json.loads(data[8 : 8 + int.from_bytes(data[:8], "little")])
    return shapes, header.get("__metadata__") or {}


def read_tensors(data: bytes) -> dict[str, Tensor]:
    """Return the tensors of a file whose header has been read.

    Raises:
        IntegrityError: torch has no such dtype or shape.
    """
    from safetensors.torch import load

    try:
        return load(data)
    except (KeyError, TypeError, RuntimeError) as error:
        raise IntegrityError(f"a tensor has a wrong type or shape: {error!s:.200}.") from error


def to_bytes(tensors: Mapping[str, Tensor], key: str, text: str) -> bytes:
    """Return a file with one item of metadata, since the library writes several in random order."""
    from safetensors.torch import save

    copies = {name: value.detach().cpu().contiguous().clone() for name, value in tensors.items()}
    return save(copies, {key: text})
