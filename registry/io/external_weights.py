"""Read third-party weight files safely: ``torch.save`` files of any version, and safetensors."""

from __future__ import annotations

import pickle
from collections import OrderedDict
from pathlib import Path
from typing import Any, BinaryIO

import torch
from torch import Tensor

LEGACY_MAGIC = b"\x80\x02\x8a\x0al\xfc\x9cF\xf9 j\xa8P\x19."  # the first bytes of a legacy file


def _rebuild_tensor_view(storage: Tensor, offset: int, size: Any, stride: Any, *_: Any) -> Tensor:
    return storage.as_strided(size, stride, offset)


ALLOWED_GLOBALS: dict[str, Any] = {  # the globals that a legacy file may use
    "collections.OrderedDict": OrderedDict,
    "torch.Size": torch.Size,
    "torch._utils._rebuild_tensor": _rebuild_tensor_view,
    "torch._utils._rebuild_tensor_v2": _rebuild_tensor_view,
    "torch._utils._rebuild_parameter": lambda tensor, *_: tensor,
    "torch.DoubleStorage": torch.float64,
    "torch.FloatStorage": torch.float32,
    "torch.HalfStorage": torch.float16,
    "torch.BFloat16Storage": torch.bfloat16,
    "torch.LongStorage": torch.int64,
    "torch.IntStorage": torch.int32,
    "torch.ShortStorage": torch.int16,
    "torch.CharStorage": torch.int8,
    "torch.ByteStorage": torch.uint8,
    "torch.BoolStorage": torch.bool,
}


def read_weights(path: str | Path) -> Any:
    """Return what ``torch.save`` or safetensors wrote, on the CPU; code in the file is not run.

    Since 2.16, torch refuses files from before its version 1.6 (2020) unless code in them may run:
    those of LPIPS, of torchvision's VGG and of most official checkpoints. They are read here.

    Raises:
        pickle.UnpicklingError: the file holds more than tensors, numbers, strings and containers of
            them; the message begins with "Weights only" and names the first such object.
        Exception: whatever torch raises if the file is damaged or in another format.
    """
    if Path(path).suffix == ".safetensors":
        from safetensors.torch import load_file

        return load_file(path)
    with Path(path).open("rb") as file:
        if file.read(len(LEGACY_MAGIC)) == LEGACY_MAGIC:
            return _read_legacy(file, Path(path).stat().st_size)
    return torch.load(path, map_location="cpu", weights_only=True)


def is_legacy_file(path: str | Path) -> bool:
    """Return whether there is a file in the format that torch wrote before its version 1.6."""
    if not Path(path).is_file():
        return False
    with Path(path).open("rb") as file:
        return file.read(len(LEGACY_MAGIC)) == LEGACY_MAGIC


def _read_legacy(file: BinaryIO, size: int) -> Any:
    """Read a file in torch's format before 1.6, positioned after the magic number.

    It holds four pickles (version, system, the object, the storage keys), then the length and the
    raw data of each storage.
    """
    for _ in ("version", "system"):
        _RestrictedUnpickler(file, size).load()
    unpickler = _RestrictedUnpickler(file, size)
    result = unpickler.load()
    for key in _RestrictedUnpickler(file, size).load():
        storage = unpickler.storages[key]
        length = int.from_bytes(file.read(8), "little")
        buffer = storage.view(torch.uint8).numpy().data
        if length != len(storage) or file.readinto(buffer) != len(buffer):  # type: ignore[attr-defined]
            raise EOFError("the file is cut off or damaged")
    return result


class _RestrictedUnpickler(pickle.Unpickler):
    """Unpickles tensors and plain containers, and rejects every other global."""

    def __init__(self, file: BinaryIO, size: int) -> None:
        super().__init__(file)
        self.size = size
        self.storages: dict[str, Tensor] = {}  # filled later: the data follows the pickles

    def find_class(self, module: str, name: str) -> Any:
        if f"{module}.{name}" not in ALLOWED_GLOBALS:
            raise pickle.UnpicklingError(f"Weights only: GLOBAL {module}.{name} is not allowed")
        return ALLOWED_GLOBALS[f"{module}.{name}"]

    def persistent_load(self, record: Any) -> Tensor:
        _, dtype, key, _, length, view = record
        if length * dtype.itemsize > self.size or view is not None:  # views: before torch 0.4
            raise ValueError(f"it states a storage of {length} numbers, which it cannot have")
        return self.storages.setdefault(key, torch.empty(length, dtype=dtype))
