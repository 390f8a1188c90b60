"""Weights that other programs wrote: files of torch of any age, and safetensors."""

from __future__ import annotations

import pickle
from collections import OrderedDict
from pathlib import Path
from typing import Any, BinaryIO

import torch
from torch import Tensor

MAGIC = b"\x80\x02\x8a\x0al\xfc\x9cF\xf9 j\xa8P\x19."  # a pickled number, which begins old files


def _tensor(storage: Tensor, offset: int, size: Any, stride: Any, *_: Any) -> Tensor:
    return storage.as_strided(size, stride, offset)


KNOWN: dict[str, Any] = {  # what an old file may ask for
    "collections.OrderedDict": OrderedDict,
    "torch.Size": torch.Size,
    "torch._utils._rebuild_tensor": _tensor,
    "torch._utils._rebuild_tensor_v2": _tensor,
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
        pickle.UnpicklingError: the file holds more than tensors, numbers, texts and containers of
            them; the message begins with "Weights only" and names the first such thing.
        Exception: whatever torch raises if the file is damaged or of another kind.
    """
    if Path(path).suffix == ".safetensors":
        from safetensors.torch import load_file

        return load_file(path)
    with Path(path).open("rb") as file:
        if file.read(len(MAGIC)) == MAGIC:
            return _read_old(file, Path(path).stat().st_size)
    return torch.load(path, map_location="cpu", weights_only=True)


def _read_old(file: BinaryIO, size: int) -> Any:
    """Read on after the magic number: version, system, the object, and the numbers of its tensors.

    Each storage of numbers follows the name that the object calls it by, with its length before it.
    """
    for _ in ("version", "system"):
        _Plain(file, size).load()
    reader = _Plain(file, size)
    found = reader.load()
    for key in _Plain(file, size).load():
        numbers = reader.storages[key]
        length = int.from_bytes(file.read(8), "little")
        memory = numbers.view(torch.uint8).numpy().data
        if length != len(numbers) or file.readinto(memory) != len(memory):  # type: ignore[attr-defined]
            raise EOFError("the file is cut off or damaged")
    return found


class _Plain(pickle.Unpickler):
    """Makes tensors and plain containers; whatever else a file asks for is refused."""

    def __init__(self, file: BinaryIO, size: int) -> None:
        super().__init__(file)
        self.size = size
        self.storages: dict[str, Tensor] = {}  # filled later: the file has the numbers at its end

    def find_class(self, module: str, name: str) -> Any:
        if f"{module}.{name}" not in KNOWN:
            raise pickle.UnpicklingError(f"Weights only: GLOBAL {module}.{name} is not allowed")
        return KNOWN[f"{module}.{name}"]

    def persistent_load(self, stated: Any) -> Tensor:
        _, dtype, key, _, length, view = stated
        if length * dtype.itemsize > self.size or view is not None:  # views: before torch 0.4
            raise ValueError(f"it states a storage of {length} numbers, which it cannot have")
        return self.storages.setdefault(key, torch.empty(length, dtype=dtype))
