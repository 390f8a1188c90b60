"""Safetensors files: a reader of their header, and a writer whose bytes are reproducible."""

from __future__ import annotations

import math
from collections.abc import Mapping
from mmap import mmap
from typing import TYPE_CHECKING, NamedTuple

from zoo.errors import IntegrityError
from zoo.package.strict_json import TEXT, canonical_json, parse_json, validate_schema

if TYPE_CHECKING:
    from torch import Tensor

Buffer = bytearray | mmap  # writable bytes

# dtype in the file -> its name in torch (and in numpy, except bfloat16), and its size in bytes
DTYPES = {
    "F64": ("float64", 8),
    "F32": ("float32", 4),
    "F16": ("float16", 2),
    "I64": ("int64", 8),
    "I32": ("int32", 4),
    "I16": ("int16", 2),
    "I8": ("int8", 1),
    "BF16": ("bfloat16", 2),
    "U8": ("uint8", 1),
    "BOOL": ("bool", 1),
}
ENTRY_SCHEMA = {"dtype": TEXT, "shape": [int], "data_offsets": [int]}
MAX_HEADER_BYTES = 8 << 20  # bytes; the safetensors library allows 100 MB


class TensorInfo(NamedTuple):
    """A tensor in a file: its safetensors dtype, its shape, and its byte range."""

    dtype: str
    shape: tuple[int, ...]
    begin: int
    end: int


def read_header(data: Buffer, where: str) -> tuple[dict[str, TensorInfo], dict[str, str]]:
    """Return the tensors of a file in the order of their bytes, and its metadata.

    Raises:
        IntegrityError: it is not a safetensors file, or its tensors do not fill it exactly.
    """
    header_size = int.from_bytes(data[:8], "little")
    if len(data) < 8 or not 2 <= header_size <= min(MAX_HEADER_BYTES, len(data) - 8):
        raise IntegrityError(f"{where}: not a safetensors file; pickled weights are never loaded.")
    start = 8 + header_size
    header = parse_json(bytes(data[8:start]).rstrip(b" "), f"{where}: header", MAX_HEADER_BYTES)
    validate_schema(header, {"*": {"*": object}}, where)
    metadata = header.pop("__metadata__", {})
    validate_schema(metadata, {"*": TEXT}, where)
    for key, entry in header.items():
        validate_schema(entry, ENTRY_SCHEMA, f"{where}: {key[:80]!r}")
    end, infos = 0, {}
    for key, entry in sorted(header.items(), key=lambda item: item[1]["data_offsets"]):
        dtype, shape, begin = entry["dtype"], entry["shape"], end
        is_valid = dtype in DTYPES and len(shape) <= 8 and all(0 <= n < 1 << 40 for n in shape)
        end += DTYPES[dtype][1] * math.prod(shape) if is_valid else 0
        if not is_valid or entry["data_offsets"] != [begin, end]:
            raise IntegrityError(f"{where}: {key[:80]!r} has a wrong type, shape or offset.")
        infos[key] = TensorInfo(dtype, tuple(shape), start + begin, start + end)
    if start + end != len(data):
        raise IntegrityError(f"{where}: it is {len(data) - start - end} bytes too long.")
    return infos, metadata


def read_tensors(data: Buffer, infos: Mapping[str, TensorInfo]) -> dict[str, Tensor]:
    """Return the tensors of a file whose header has been read; they share its memory."""
    import torch

    tensors = {}
    for key, info in infos.items():
        dtype, count = getattr(torch, DTYPES[info.dtype][0]), math.prod(info.shape)
        flat = torch.empty(0, dtype=dtype)
        if count:
            flat = torch.frombuffer(data, dtype=dtype, count=count, offset=info.begin)
        tensors[key] = flat.reshape(info.shape)
    return tensors


def to_bytes(tensors: Mapping[str, Tensor], metadata: Mapping[str, str]) -> bytes:
    """Return the bytes of a file; unlike the library, always the same for the same content."""
    import torch

    file_dtypes = {name: dtype for dtype, (name, _) in DTYPES.items()}
    header: dict[str, object] = {"__metadata__": {"format": "pt", **metadata}}
    chunks, end = [], 0
    # widest dtypes first, like the library, so that every tensor is aligned
    for key, value in sorted(tensors.items(), key=lambda item: (-item[1].element_size(), item[0])):
        flat = value.detach().cpu().contiguous().reshape(-1).view(torch.uint8)
        chunks.append(flat.numpy().tobytes())
        begin, end = end, end + len(chunks[-1])
        dtype = file_dtypes[str(value.dtype).removeprefix("torch.")]
        header[key] = dict(zip(ENTRY_SCHEMA, (dtype, list(value.shape), [begin, end])))
    text = canonical_json(header)
    text += b" " * (-len(text) % 8)
    return b"".join((len(text).to_bytes(8, "little"), text, *chunks))
