"""``NAME_landmarks.unfinished``, the file from which an interrupted prediction resumes.

It holds the SHA-256 of a key, then rows of little-endian float32. Without a detector, a row is the
peaks of one frame. With one, a row is an instance: 1 if it is the last of its frame, its score, its
side, its peaks and perhaps its appearance; a frame without instances has a row of NaN. With
regions, each region of a frame counts as a frame.
If the networks compute in less than float32, the name of that precision precedes the digest.
"""

from __future__ import annotations

import contextlib
import hashlib
import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from registry.io.atomic import translate_disk_errors
from registry.runtime.precision import EXACT, LOWER_PRECISIONS
from zoo.inference.chain.estimates import Estimates
from zoo.recordings.frame import Array

ENDS_FRAME, SCORE, SIDE, PEAKS = 0, 1, 2, 3  # the columns of a row with a detector
CHUNK_ROWS = 4096
TAG_BYTES = 16
TAGS = {name: name.encode().ljust(TAG_BYTES) for name in LOWER_PRECISIONS}


def read_precision(paths: Iterable[Path]) -> str | None:
    """Return the precision in which the first of these files that exists was begun, or None."""
    for path in filter(Path.is_file, paths):
        with path.open("rb") as file:
            if start := file.read(TAG_BYTES):
                return next((name for name, tag in TAGS.items() if tag == start), EXACT)
    return None


@dataclass(frozen=True)
class ResumeFile:
    """The stored estimates of one clip.

    Attributes:
        path: where an earlier call may have left rows. The caller has claimed it.
        key: what the rows depend on; a file with another key is started anew.
        shape: (K, P, 3), that of one instance's peaks.
        is_top_down: whether a detector finds the instances.
        appearance_length: D, the values that describe an instance's appearance; 0 for none.
        precision: that of the networks.
    """

    path: Path
    key: str
    shape: tuple[int, int, int]
    is_top_down: bool
    appearance_length: int = 0
    precision: str = EXACT

    def collect(self, iter_estimates: Callable[[int], Iterable[Estimates]]) -> Estimates:
        """Return the estimates of the whole clip, appending new ones to the file as they come.

        Args:
            iter_estimates: given the index of a frame, yields the estimates from there on.

        Raises:
            OSError: the file cannot be written.
        """
        file, header = self.path, self._header(self.key)
        with translate_disk_errors(file):
            start, data = self._read_whole_frames()
            size = len(data)
            del data  # the rows wait on the disk, while the frames take the memory
            with contextlib.ExitStack() as stack:
                writer = None
                for estimates in iter_estimates(start):
                    if writer is None:  # opened late, so that an unreadable input leaves no file
                        writer = stack.enter_context(file.open("r+b" if start else "wb"))
                        writer.write(header)
                        writer.seek(len(header) + size)
                        writer.truncate()
                    size += writer.write(self._to_rows(estimates).astype("<f4").tobytes())
                    writer.flush()
            rows = np.fromfile(file, "<f4", size // 4, offset=len(header)) if size else np.zeros(0)
        return self._from_rows(rows.reshape(-1, self._row_length))

    @property
    def _row_length(self) -> int:
        return PEAKS * self.is_top_down + math.prod(self.shape) + self.appearance_length

    def _header(self, key: str) -> bytes:
        length = self.appearance_length
        text = f"{key} {length} of appearance" if length else key
        digest = hashlib.sha256(text.encode("utf-8", "replace")).digest()
        return TAGS.get(self.precision, b"") + digest

    def _read_whole_frames(self) -> tuple[int, bytearray]:
        """Return the number of stored frames and their rows, without a partly written frame."""
        stored = self.path.read_bytes() if self.path.is_file() else b""
        header = self._header(self.key)
        if not stored.startswith(header):
            return 0, bytearray()
        length = self._row_length
        num_frames = num_rows = (len(stored) - len(header)) // (4 * length)
        if self.is_top_down:
            values = np.frombuffer(stored, "<f4", num_rows * length, len(header))
            ends = np.flatnonzero(values[ENDS_FRAME::length] == 1)
            num_frames, num_rows = len(ends), int(ends.max(initial=-1)) + 1
        return num_frames, bytearray(memoryview(stored)[len(header) :][: 4 * length * num_rows])

    def _to_rows(self, estimates: Estimates) -> Array:
        peaks = estimates.peaks.reshape(-1, math.prod(self.shape))
        if not self.is_top_down:
            return peaks
        sizes = estimates.counts.clip(min=1)
        rows = np.full((sizes.sum(), self._row_length), np.nan, np.float32)
        rows[sizes.cumsum() - 1, ENDS_FRAME] = 1
        is_instance = np.repeat(estimates.counts > 0, sizes)
        appearance = () if estimates.appearance is None else (estimates.appearance,)
        columns = estimates.scores, estimates.sides, peaks, *appearance
        rows[is_instance, SCORE:] = np.column_stack(columns)
        return rows

    def _from_rows(self, rows: Array) -> Estimates:
        if not self.is_top_down:
            ones = np.ones(len(rows), np.float32)
            return Estimates(ones.astype(int), ones, ones, rows.reshape(-1, *self.shape))
        ends, is_instance = rows[:, ENDS_FRAME] == 1, np.isfinite(rows[:, SCORE])
        counts = np.bincount((ends.cumsum() - ends)[is_instance], minlength=ends.sum())
        # The instances move up in place, since a copy would double the memory of a long recording.
        kept = np.flatnonzero(is_instance)
        for start in range(0, len(kept), CHUNK_ROWS):
            chunk = kept[start : start + CHUNK_ROWS]
            rows[start : start + len(chunk)] = rows[chunk]
        rows, end = rows[: len(kept)], PEAKS + math.prod(self.shape)
        peaks = rows[:, PEAKS:end].reshape(-1, *self.shape)
        appearance = rows[:, end:] if self.appearance_length else None
        return Estimates(counts, rows[:, SCORE], rows[:, SIDE], peaks, appearance)
