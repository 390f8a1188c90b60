"""``NAME_landmarks.unfinished`` of a student, from which an interrupted prediction resumes.

It holds the SHA-256 of a key, and then a record for each frame and region. That has the window, the
presence and the length of the mask's PNG file; and unless this is 0, the points and that file.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import IO

import cv2
import numpy as np

from components.data.motion.windows import mask_box
from components.data.students.following import History, Sighting
from registry.io.atomic import translate_disk_errors
from registry.type_aliases import Array

HEAD = struct.Struct("<4idi")
POINT_BYTES = 3 * 4
WHITE = 255

Row = Sequence[Sighting | None]  # of one frame, by region
# Is given the first frame, and the history of each region.
Look = Callable[[int, Sequence[History]], Iterable[Row]]


def encode_mask(mask: Array) -> bytes:
    """Return a mask (h, w) bool as a PNG file."""
    pixels = mask.astype(np.uint8) * WHITE
    return cv2.imencode(".png", pixels, (cv2.IMWRITE_PNG_BILEVEL, 1))[1].tobytes()


@dataclass(frozen=True)
class SightingFile:
    """The stored sightings of one clip.

    Attributes:
        path: where an earlier call may have left some. The caller has claimed it.
        key: what they depend on; a file with another key is started anew.
        num_regions, num_landmarks: sightings in a frame, and points in a sighting.
    """

    path: Path
    key: str
    num_regions: int
    num_landmarks: int

    def collect(self, look: Look) -> Iterator[Row]:
        """Yield the stored frames, and then the others, which are appended as they come.

        Raises:
            OSError: the file cannot be written.
        """
        header = hashlib.sha256(self.key.encode("utf-8", "replace")).digest()
        earlier = [History()] * self.num_regions
        start, size = 0, len(header)
        for row, end in self._read(header):
            yield row
            start, size = start + 1, end
            earlier = [history.after(found) for history, found in zip(earlier, row)]
        rows = iter(look(start, earlier))
        # The file is opened late, so that an unreadable input leaves none.
        if (first := next(rows, None)) is None:
            return
        with translate_disk_errors(self.path), self.path.open("r+b" if start else "wb") as file:
            file.write(header)
            file.seek(size)
            file.truncate()
            for row in chain([first], rows):
                file.write(b"".join(map(_encode, row)))
                yield row

    def _read(self, header: bytes) -> Iterator[tuple[Row, int]]:
        """Yield each whole frame, and the size of the file up to its end."""
        if not self.path.is_file():
            return
        with self.path.open("rb") as file:
            is_whole = file.read(len(header)) == header
            while is_whole:
                try:
                    row = [self._decode(file) for _ in range(self.num_regions)]
                except EOFError:
                    return
                yield row, file.tell()

    def _decode(self, file: IO[bytes]) -> Sighting | None:
        left, top, width, height, presence, length = HEAD.unpack(_read_exactly(file, HEAD.size))
        if not length:
            return None
        data = _read_exactly(file, self.num_landmarks * POINT_BYTES)
        points = np.frombuffer(data, "<f4").reshape(-1, 3).copy()
        png = np.frombuffer(_read_exactly(file, length), np.uint8)
        pixels = cv2.imdecode(png, cv2.IMREAD_GRAYSCALE)
        window = left, top, width, height
        if pixels is None or (box := mask_box(pixels > 0, window)) is None:
            raise EOFError  # a damaged file ends here
        return Sighting(window, pixels > 0, box, points, presence)


def _encode(found: Sighting | None) -> bytes:
    if found is None:
        return bytes(HEAD.size)
    png = encode_mask(found.mask)
    head = HEAD.pack(*found.window, found.presence, len(png))
    return head + found.points.astype("<f4").tobytes() + png


def _read_exactly(file: IO[bytes], length: int) -> bytes:
    if length < 0 or len(data := file.read(length)) < length:
        raise EOFError
    return data
