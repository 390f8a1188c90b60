"""A list of images that overflows into a temporary file."""

import math
import os
import tempfile
import weakref
from contextlib import suppress
from typing import IO, Any

import numpy as np

from registry.type_aliases import Array

MAX_MEMORY_BYTES = 2**27


class ImageSpool:
    """Holds uint8 images: the first `MAX_MEMORY_BYTES` in memory, and the rest on the disk.

    If the disk is full, further images stay in memory. A copy or a pickle is a plain list.
    """

    def __init__(self) -> None:
        # an image, or its offset in the file and its shape
        self._entries: list[Array | tuple[int, tuple[int, ...]]] = []
        self._num_bytes = 0
        self._file: IO[bytes] | None = None

    def append(self, image: Array) -> None:
        """Add a copy of an image."""
        self._num_bytes += image.nbytes
        offset = self._write(image) if self._num_bytes > MAX_MEMORY_BYTES else None
        self._entries.append(image.copy() if offset is None else (offset, image.shape))

    def _write(self, image: Array) -> int | None:
        """Return the offset at which the file now has an image; None if it has no room."""
        with suppress(OSError):
            if self._file is None:
                self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115
                weakref.finalize(self, self._file.close)
            offset = self._file.seek(0, os.SEEK_END)
            if self._file.write(image.tobytes()) == image.nbytes:
                return offset
        return None

    def __getitem__(self, index: int) -> Array:
        entry = self._entries[index]
        if not isinstance(entry, tuple):
            return entry
        assert self._file is not None
        offset, shape = entry
        self._file.seek(offset)
        return np.frombuffer(self._file.read(math.prod(shape)), np.uint8).reshape(shape)

    def __delitem__(self, indices: slice) -> None:
        del self._entries[indices]

    def __len__(self) -> int:
        return len(self._entries)

    def __reduce__(self) -> tuple[Any, ...]:
        return list, ([self[index] for index in range(len(self))],)
