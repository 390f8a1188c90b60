"""Unpickle a small checkpoint once, however often the commands of a test read the same bytes.

torch's safe unpickler is written in Python, and takes longer for a tiny model than a few steps do.
The first read of any content is real, and so are all checks of ``registry.io.checkpoint``.
"""

import io
import pickle
from functools import lru_cache

import torch

MAX_BYTES = 2**23
_load = torch.load


def load(file, *args, **options):
    """Like ``torch.load``; only a call like that of ``checkpoint.load`` is cached."""
    is_usual = not args and options == {"map_location": "cpu", "weights_only": True}
    if is_usual and isinstance(file, io.BufferedReader) and file.tell() == 0:
        content = file.read(MAX_BYTES)
        file.seek(0)
        if len(content) < MAX_BYTES and (parts := _load_parts(content)):
            return _join(*parts)
    return _load(file, *args, **options)


@lru_cache(maxsize=32)
def _load_parts(content):
    """Return a pickle that refers to storages, and these; None if it holds an unusual tensor."""
    state = _load(io.BytesIO(content), map_location="cpu", weights_only=True)
    storages = {}

    class Pickler(pickle.Pickler):
        def persistent_id(self, value):
            if not isinstance(value, torch.Tensor):
                return None
            if not _is_plain(value):
                raise pickle.PicklingError
            storage = value.untyped_storage()
            storages[storage.data_ptr()] = storage
            view = (value.storage_offset(), tuple(value.shape), value.stride())
            return storage.data_ptr(), value.dtype, view

    try:
        Pickler(rest := io.BytesIO()).dump(state)
    except pickle.PicklingError, RecursionError, TypeError:
        return None
    return rest.getvalue(), storages


def _is_plain(tensor):
    is_dense = type(tensor) is torch.Tensor and tensor.layout == torch.strided and tensor.is_cpu
    return is_dense and not (
        tensor.is_nested or tensor.is_quantized or tensor.is_complex() or tensor.requires_grad
    )


def _join(rest, storages):
    """Return a new state, whose tensors share their memory as those of the file do."""
    copies = {address: storage.clone() for address, storage in storages.items()}

    class Unpickler(pickle.Unpickler):
        def persistent_load(self, reference):
            address, dtype, view = reference
            return torch.empty(0, dtype=dtype, device="cpu").set_(copies[address], *view)

    return Unpickler(io.BytesIO(rest)).load()
