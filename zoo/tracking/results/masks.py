"""The masks of one recording, which stay compressed until a frame is asked for."""

import operator
import os
import struct
import tempfile
import threading
import weakref
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from numbers import Integral
from pathlib import Path
from typing import Any, ClassVar

import cv2
import numpy as np
from PIL import Image

from components.data.motion.windows import move_window
from registry.type_aliases import Array
from zoo.tracking.results.png_folder import write_png_folder

ABSENT = -1  # in place of the key of a mask
WHITE = 255
THRESHOLD = 0.5
EDGE_BLUR = 0.6  # stored pixels; it rounds the steps of an outline that is enlarged
MAX_MEMORY_BYTES = 2**18  # beyond these, the masks move to a temporary file
HEADER = struct.Struct("<4dq")  # the window of a mask, and the length of its PNG


class MaskSpool:
    """Small masks with their windows in the frame, as PNG in a temporary file without a name."""

    def __init__(self, content: bytes = b"") -> None:
        self._file = tempfile.SpooledTemporaryFile(MAX_MEMORY_BYTES)  # noqa: SIM115
        self._file.write(content)
        self._file.flush()
        self._size = len(content)
        self._lock = threading.Lock()
        weakref.finalize(self, self._file.close)

    def __reduce__(self) -> tuple[Any, ...]:
        return MaskSpool, (self._read_bytes(0, self._size),)

    def append(self, png: bytes, window: Sequence[float]) -> int:
        """Store a grey PNG that covers (left, top, width, height) of its frame; return its key."""
        key = self._size
        self._file.seek(key)
        self._size += self._file.write(HEADER.pack(*window, len(png)) + png)
        self._file.flush()
        return key

    def read(self, key: int, size: Sequence[int]) -> Array:
        """Return a mask (H, W) bool in a frame of (width, height); raise OSError if damaged."""
        *window, length = HEADER.unpack(self._read_bytes(key, HEADER.size))
        png = np.frombuffer(self._read_bytes(key + HEADER.size, length), np.uint8)
        pixels = cv2.imdecode(png, cv2.IMREAD_GRAYSCALE)
        if pixels is None:
            raise OSError("a stored mask is damaged. Prepare the recording again.")
        shares: Array = pixels.astype(np.float32) / WHITE
        if window[2] > pixels.shape[1]:
            shares = cv2.GaussianBlur(shares, (0, 0), EDGE_BLUR)
        return np.asarray(move_window(shares, window, (0, 0, *size), size) > THRESHOLD)

    def _read_bytes(self, start: int, length: int) -> bytes:
        with self._lock:
            if self._size > MAX_MEMORY_BYTES and hasattr(os, "pread"):
                # Forked processes, such as a DataLoader's, share the position in the file.
                return os.pread(self._file.fileno(), length, start)
            self._file.seek(start)
            return self._file.read(length)


@dataclass(frozen=True, eq=False, repr=False)
class Masks:
    """The masks of N individuals in T frames, in pixels of the recording.

    It is indexed like an array (T, N, H, W) of bool, but decodes only the frames that are asked
    for: ``masks[t, 0]`` is (H, W), and ``np.asarray(masks)`` holds them all. The mask of an absent
    individual is empty. Its detail is that of the crops, or of the model's input.

    Attributes:
        origin: the name of the subject finder that drew them, or ``the model``.
        frames: the T frame names.
        sizes: (T, 2) width and height of each frame.
        predicted_frames: (P,) int, the frames that :meth:`save` writes; None for all.
    """

    origin: str
    frames: Sequence[str]
    sizes: Array
    predicted_frames: Array | None
    _spool: MaskSpool
    _keys: Array  # (T, N), of the spool
    dtype: ClassVar[np.dtype[np.bool_]] = np.dtype(bool)
    ndim: ClassVar[int] = 4

    def __repr__(self) -> str:
        frames, individuals = self._keys.shape
        return f"Masks({frames=}, {individuals=}, origin={self.origin!r})"

    def __len__(self) -> int:
        return len(self._keys)

    def __iter__(self) -> Iterator[Array]:
        return map(self._read_frame, range(len(self)))

    def __getitem__(self, index: Any) -> Array:
        frames, *others = (index if isinstance(index, tuple) else (index,)) or (Ellipsis,)
        if frames is Ellipsis or frames is None:
            return np.asarray(self[:][index])
        if isinstance(frames, slice):
            chosen = np.arange(len(self))[frames]
            if all(isinstance(each, (Integral, slice)) for each in others):
                return self._read_frames(chosen, tuple(others))
            within_frames = (slice(None), *others)
            return np.asarray(self._read_frames(chosen)[within_frames])
        if np.ndim(frames) == 0:
            return np.asarray(self._read_frame(operator.index(frames))[tuple(others)])
        if np.ndim(frames) > 1 and np.asarray(frames).dtype == bool:
            positions = (*np.nonzero(np.asarray(frames)), *others)
            return self[positions]
        wanted = np.arange(len(self))[frames]
        chosen, rows = np.unique(wanted, return_inverse=True)
        among_chosen = (rows.reshape(wanted.shape), *others)
        return np.asarray(self._read_frames(chosen)[among_chosen])

    def __array__(self, dtype: Any = None, copy: bool | None = None) -> Array:
        return np.asarray(self[:], dtype)

    @property
    def shape(self) -> tuple[int, int, int, int]:
        """(T, N, H, W); it raises ValueError if the frames differ in size."""
        return self._shape_of(np.arange(len(self)))

    def save(self, folder: str | os.PathLike[str]) -> Path:
        """Write a PNG file for each frame, named as its image or by its number; return the folder.

        One individual is white on black. Several are stored as palette indices that count from 1;
        where two overlap, the later one is kept. ``zoo.prepare`` takes such a folder as ``masks``.
        The folder is written atomically, and replaces an earlier one unless that was edited.

        Raises:
            FileExistsError: the folder holds other files, or edited ones.
            ValueError: ``folder`` has the name of a PNG file.
            OSError: it cannot be written.
        """
        if Path(folder).suffix.lower() == ".png":
            raise ValueError(f"'{folder}' would be a folder of PNG files. Leave out its suffix.")
        chosen: Any = range(len(self)) if self.predicted_frames is None else self.predicted_frames
        images = ((t, _to_image(self[t])) for t in map(int, chosen))
        return write_png_folder(Path(folder), self.frames, images, len(chosen))

    def _shape_of(self, frames: Array) -> tuple[int, int, int, int]:
        sizes = self.sizes[frames] if len(frames) else self.sizes[:1]
        if (sizes != sizes[0]).any():
            raise ValueError("these frames differ in size. Read one at a time, as masks[t].")
        width, height = sizes[0].tolist()
        return len(frames), self._keys.shape[1], height, width

    def _read_frames(self, frames: Array, part: tuple[Any, ...] = ()) -> Array:
        """Return the same part of some frames; only one whole frame is held at a time."""
        count, *shape = self._shape_of(frames)
        masks = np.empty((count, *np.broadcast_to(False, shape)[part].shape), bool)
        for row, t in enumerate(frames):
            masks[row] = self._read_frame(t)[part]
        return masks

    def _read_frame(self, t: int) -> Array:
        width, height = self.sizes[t].tolist()
        masks = np.zeros((self._keys.shape[1], height, width), bool)
        for individual, key in enumerate(self._keys[t].tolist()):
            if key != ABSENT:
                masks[individual] = self._spool.read(key, (width, height))
        return masks


def is_outdated(masks: object, xy: Array) -> bool:
    """Return whether masks are of other frames or individuals than points (T, N, K, 2).

    A program that joins or cuts tracks with ``dataclasses.replace`` may not know of their masks.
    """
    return isinstance(masks, Masks) and masks._keys.shape != xy.shape[:2]


def _to_image(masks: Array) -> Image.Image:
    """Return the masks (N, H, W) of one frame as one image."""
    if len(masks) == 1:
        return Image.fromarray(masks[0] * np.uint8(WHITE))
    indices = np.zeros(masks.shape[1:], np.min_scalar_type(len(masks)))
    for index, mask in enumerate(masks, 1):
        indices[mask] = index
    image = Image.fromarray(indices)
    if len(masks) <= WHITE:  # more need 16 bits, which have no palette
        greys = np.arange(len(masks) + 1) * WHITE // len(masks)
        image.putpalette(greys.repeat(3).tolist())
    return image
