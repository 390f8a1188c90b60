"""Read the format that torch wrote before 1.6, which it no longer reads safely from 2.16 on."""

import os
import pickle
from collections import OrderedDict
from collections.abc import Iterator
from contextlib import contextmanager, suppress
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


def is_legacy_file(path: str | Path) -> bool:
    """Return whether there is a file in the format that torch wrote before its version 1.6."""
    if not Path(path).is_file():
        return False
    with Path(path).open("rb") as file:
        return file.read(len(LEGACY_MAGIC)) == LEGACY_MAGIC


def read_legacy_file(path: str | Path) -> Any:
    """Return the content of such a file, on the CPU.

    Raises:
        pickle.UnpicklingError: it holds more than tensors, numbers, strings and their containers.
    """
    with Path(path).open("rb") as file:
        file.seek(len(LEGACY_MAGIC))
        return _read_legacy(file, Path(path).stat().st_size)


@contextmanager
def legacy_files_in_mmengine() -> Iterator[None]:
    """Let mmengine read such files from the disk, within a block."""
    from mmengine.runner.checkpoint import CheckpointLoader  # slow to import

    load_local = CheckpointLoader._get_checkpoint_loader("")

    def load_from_local(filename: str, map_location: Any) -> Any:
        path = os.path.expanduser(filename)
        if is_legacy_file(path):
            with suppress(pickle.UnpicklingError):  # torch may allow more than tensors
                return read_legacy_file(path)
        return load_local(filename, map_location)

    CheckpointLoader.register_scheme("", load_from_local, force=True)
    try:
        yield
    finally:
        CheckpointLoader.register_scheme("", load_local, force=True)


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
