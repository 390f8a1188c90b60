"""The file from which an interrupted prediction resumes."""

from __future__ import annotations

import contextlib
import hashlib
import math
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from registry.io.atomic import translate_disk_errors
from registry.io.locks import exclusive_lock

Array = NDArray[Any]


def collect_resumably(
    file: Path,
    key: str,
    shape: tuple[int, ...],
    iter_rows: Callable[[int], Iterable[Array]],
    ends_frame: Callable[[Array], Array] | None = None,
) -> Array:
    """Return the rows (M, *shape) of a clip, appending each batch to a file as it is found.

    The file holds the SHA-256 of the key, then the rows as little-endian float32.

    Args:
        file: where an earlier call may have left rows.
        key: what the rows depend on; a file with another key is started anew.
        shape: of one row.
        iter_rows: given a frame index, yields the rows from there on.
        ends_frame: says (M,) which rows are the last of their frame; None if each frame has one.
    """
    header = hashlib.sha256(key.encode("utf-8", "replace")).digest()
    row_bytes = 4 * math.prod(shape)
    lock = file.with_name(f".{file.name}.claim")
    busy_message = f"'{file}' is being written by {{}}. Wait for it, or choose another --out."
    with exclusive_lock(lock, busy_message), translate_disk_errors(file):
        stored = file.read_bytes() if file.is_file() else b""
        num_rows = (len(stored) - len(header)) // row_bytes if stored.startswith(header) else 0
        start = num_rows
        if ends_frame is not None and num_rows:
            values = np.frombuffer(stored, "<f4", num_rows * math.prod(shape), len(header))
            ends = np.flatnonzero(ends_frame(values.reshape(-1, *shape)))
            start, num_rows = len(ends), int(ends.max(initial=-1)) + 1
            del values
        end = len(header) + num_rows * row_bytes  # drops a frame that was only partly written
        data = bytearray(memoryview(stored)[len(header) : end])
        del stored
        with contextlib.ExitStack() as stack:
            writer = None
            for rows in iter_rows(start):
                if writer is None:  # opened late, so that an unreadable input leaves no file
                    writer = stack.enter_context(file.open("r+b" if start else "wb"))
                    writer.write(header)
                    writer.seek(end)
                    writer.truncate()
                chunk = rows.astype("<f4").tobytes()
                data += chunk
                writer.write(chunk)
                writer.flush()
    return np.frombuffer(data, "<f4").reshape(-1, *shape).astype(np.float32, copy=False)
