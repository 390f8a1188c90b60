"""Collect the estimates of a clip, and keep them in ``NAME_landmarks.unfinished`` to resume from.

That file holds the name of the networks' precision, the SHA-256 of a key, and a record for each
frame and region. A record begins with its length. It has the number of instances, and for each a
row of little-endian float32: score, side, peaks and perhaps appearance. Any masks follow, each as
its window, its length and a PNG file.
"""

import contextlib
import hashlib
import io
import math
import struct
from array import array
from collections.abc import Iterable, Iterator
from pathlib import Path

import numpy as np

from registry.io.atomic import translate_disk_errors
from registry.runtime.precision import EXACT, LOWER_PRECISIONS
from zoo.tracking.inference.chain.estimates import Estimates, WindowMask

SCORE, SIDE, PEAKS = 0, 1, 2  # the columns of a row
TAG_BYTES = 16
RECORD_HEAD = struct.Struct("<3I")  # the bytes after it, the instances, and the columns
MASK_HEAD = struct.Struct("<4iI")


def read_precision(paths: Iterable[Path]) -> str | None:
    """Return the precision in which the first of these files that exists was begun, or None."""
    for path in filter(Path.is_file, paths):
        with path.open("rb") as file:
            if (name := file.read(TAG_BYTES).decode("latin-1").strip()) in (
                EXACT,
                *LOWER_PRECISIONS,
            ):
                return name
    return None


class EstimateLog:
    """The estimates of one clip so far. With regions, each region of a frame counts as a frame.

    Args:
        shape: (K, P, 3), that of one instance's peaks.
        path: where an earlier call may have left records, which the caller has claimed; or None.
        key: what the records depend on; a file with another key is started anew.
        precision: that of the networks.
    """

    def __init__(
        self,
        shape: tuple[int, int, int],
        path: Path | None = None,
        key: str = "",
        precision: str = EXACT,
    ) -> None:
        self._shape, self._path = shape, path
        digest = hashlib.sha256(key.encode("utf-8", "replace")).digest()
        self._header = precision.encode().ljust(TAG_BYTES) + digest
        self._counts, self._rows, self._masks = array("q"), bytearray(), list[WindowMask]()
        self._num_columns = PEAKS + math.prod(shape)
        self._file_size = len(self._header)
        for record in self._iter_stored():
            self._add(record)

    def __len__(self) -> int:
        return len(self._counts)

    def extend(self, frames: Iterable[Estimates]) -> None:
        """Add the estimates of each further frame, and append them to the file as they come.

        Raises:
            OSError: the file cannot be written.
        """
        with contextlib.ExitStack() as stack:
            file = None
            for record in map(_encode, frames):
                # It is opened late, so that an unreadable input leaves no file.
                if file is None and self._path is not None:
                    stack.enter_context(translate_disk_errors(self._path))
                    file = stack.enter_context(self._path.open("r+b" if len(self) else "wb"))
                    file.write(self._header)
                    file.seek(self._file_size)
                    file.truncate()
                if file is not None:
                    file.write(record)
                    file.flush()
                self._add(record)

    def to_estimates(self) -> Estimates:
        """Return all frames. They share its memory, and must be gone before it is extended."""
        rows = np.frombuffer(self._rows, "<f4").reshape(-1, self._num_columns)
        end = PEAKS + math.prod(self._shape)
        return Estimates(
            np.array(self._counts),
            rows[:, SCORE],
            rows[:, SIDE],
            rows[:, PEAKS:end].reshape(-1, *self._shape),
            rows[:, end:] if self._num_columns > end else None,
            np.array(self._masks, object) if self._masks else None,
        )

    def _iter_stored(self) -> Iterator[bytes]:
        """Yield the whole records of the file, without a partly written one."""
        if self._path is None or not self._path.is_file():
            return
        with translate_disk_errors(self._path), self._path.open("rb") as file:
            if file.read(len(self._header)) != self._header:
                return
            end = self._path.stat().st_size
            while len(head := file.read(RECORD_HEAD.size)) == RECORD_HEAD.size:
                length, _, num_columns = RECORD_HEAD.unpack(head)
                if file.tell() + length > end or not num_columns:  # a crash may leave zeros
                    return
                yield head + file.read(length)

    def _add(self, record: bytes) -> None:
        _, count, self._num_columns = RECORD_HEAD.unpack_from(record)
        body = io.BytesIO(record[RECORD_HEAD.size :])
        self._counts.append(count)
        self._rows += body.read(4 * count * self._num_columns)
        while head := body.read(MASK_HEAD.size):
            left, top, width, height, length = MASK_HEAD.unpack(head)
            self._masks.append(WindowMask(body.read(length), (left, top, width, height)))
        self._file_size += len(record)


def _encode(frame: Estimates) -> bytes:
    peaks = frame.peaks.reshape(len(frame.scores), math.prod(frame.peaks.shape[1:]))
    appearance = () if frame.appearance is None else (frame.appearance,)
    rows = np.column_stack((frame.scores, frame.sides, peaks, *appearance)).astype("<f4")
    body = rows.tobytes()
    for mask in () if frame.masks is None else frame.masks:
        body += MASK_HEAD.pack(*mask.window, len(mask.png)) + mask.png
    return RECORD_HEAD.pack(len(body), *rows.shape) + body
