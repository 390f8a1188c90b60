"""Crop, resize and compress the frames of one clip into rows of a prepared set."""

import contextlib
import json
import uuid
import zlib
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.formats.labels import MISSING, VISIBLE
from components.data.media.frame_cache import CachedVideoFrames
from components.data.media.grayscale import squeeze_gray
from components.data.media.resize import Crop, cut_window, overlaps_image, source_window
from components.data.sources.find_clips import RecordedClip
from components.data.store.database import open_database
from components.data.store.subject_tables import encode_subject
from registry.raw import RawClip

JPEG_OPTIONS = (cv2.IMWRITE_JPEG_QUALITY, 95, cv2.IMWRITE_JPEG_SAMPLING_FACTOR, 0x111111)  # 4:4:4
MAX_BUFFERED_ROWS = 256

Size = tuple[int, int]  # width and height
Row = tuple[Any, ...]  # of the table frames without its number, and then mask and camera


class RowBuffer:
    """The rows of one clip on their way to the process that writes the set.

    Args:
        spool_dir: a folder for the rows beyond `MAX_BUFFERED_ROWS`, so that a long clip needs no
            more memory than a short one; None keeps all rows in memory.
    """

    def __init__(self, spool_dir: Path | None) -> None:
        self._file = None if spool_dir is None else spool_dir / f"{uuid.uuid4().hex}.sqlite"
        self._rows: list[Row] = []
        self._num_spooled = 0

    def __len__(self) -> int:
        return self._num_spooled + len(self._rows)

    def append(self, row: Row) -> None:
        """Add a row."""
        self._rows.append(row)
        if len(self._rows) >= MAX_BUFFERED_ROWS:
            self.flush()

    def flush(self) -> None:
        """Move the rows from memory to the spool file, if there is a folder for it."""
        if self._file is None or not self._rows:
            return
        with contextlib.closing(open_database(self._file, lock=False)) as spool:
            spool.execute("PRAGMA journal_mode = OFF")  # the file is discarded after a crash
            spool.execute("PRAGMA synchronous = OFF")
            with spool:
                columns = [f"c{index}" for index in range(len(self._rows[0]))]
                spool.execute(f"CREATE TABLE IF NOT EXISTS spool ({', '.join(columns)})")
                placeholders = ", ".join("?" * len(columns))
                spool.executemany(f"INSERT INTO spool VALUES ({placeholders})", self._rows)
        self._num_spooled += len(self._rows)
        self._rows = []

    def drain(self) -> Iterator[Row]:
        """Yield all rows in order, once, and delete the spool file."""
        if self._file is not None and self._num_spooled:
            with contextlib.closing(open_database(self._file, lock=False)) as spool:
                yield from spool.execute("SELECT * FROM spool ORDER BY rowid")
            self._file.unlink()
        yield from self._rows


class EncodedClip(NamedTuple):
    """What `encode_clip` makes of a clip.

    Attributes:
        rows: one per frame.
        skipped: (name, reason) of what was left out.
        size: (width, height) of the original frames; None if there are none, or they differ.
        background: width and height of the original, and the encoded background image.
        timestamps: seconds of all frames of the recording, if it has times.
    """

    rows: RowBuffer
    skipped: list[tuple[str, str]]
    size: tuple[int, int] | None = None
    background: tuple[int, int, bytes] | None = None
    timestamps: NDArray[np.float64] | None = None


def encode_clip(
    clip: RawClip,
    size: int,
    fit: str,
    suffix: str,
    spool_dir: Path | None = None,
    frame_sizes: Iterable[Size | Exception] | None = None,
) -> EncodedClip:
    """Return the rows of a clip's frames, and what had to be left out.

    Args:
        clip: the frames.
        size: side of the stored images.
        fit: as in `fit_image`.
        suffix: ".jpg" or ".png".
        spool_dir: as in `RowBuffer`; ignored on a node that does not see this folder.
        frame_sizes: the size of each frame, or the error of reading it. If they are given, no frame
            is read, and the rows lack only their images; `encode_crop` makes these later.
    """
    rows = RowBuffer(spool_dir if spool_dir is not None and spool_dir.is_dir() else None)
    skipped: list[tuple[str, str]] = []
    length = len(clip.frames) or (0 if clip.boxes is None else len(clip.boxes))
    frames: Iterable[Any] | None = frame_sizes
    if frames is None:
        frames = [None] * length if clip.images is None else iter_clip_images(clip)
    num_read = 0
    original_size = None
    sizes_differ = False
    for t, frame in enumerate(frames):
        name = clip.frames[t] if t < len(clip.frames) else f"{t:06d}"
        if isinstance(frame, Exception):
            skipped.append((f"{clip.name}/{name}", " ".join(str(frame).split())))
            continue
        if length and t >= length:
            skipped.append((clip.name, f"it has more frames than the {length} that are annotated"))
            break
        num_read = t + 1
        box = round_box(clip, t)
        if box is not None and min(box[2:]) < 1:
            skipped.append((f"{clip.name}/{name}", f"its box {box} is empty"))
            continue
        data = checksum = None
        if frame is None:
            assert box is not None
            window = box
        else:
            width, height = frame.shape[1::-1] if frame_sizes is None else frame
            sizes_differ |= original_size not in (None, (width, height))
            original_size = width, height
            window = source_window(original_size, fit, box)
            if not overlaps_image(window, original_size):
                reason = f"its box {window} lies outside the image of {width} x {height} pixels"
                skipped.append((f"{clip.name}/{name}", reason))
                continue
            if frame_sizes is None:
                data = encode_crop(frame, window, size, suffix)
                checksum = zlib.crc32(data)
        subject = encode_subject(clip, t, window, size)
        rows.append((name, *window, data, checksum, encode_points(clip, t), *subject))
    if length > num_read and not skipped:
        skipped.append((clip.name, f"{length - num_read} of its {length} frames are missing"))
    if not rows:  # one entry, under the name by which a resumed run recognizes the clip
        return EncodedClip(rows, [(clip.name, skipped[0][1] if skipped else "it has no frames")])
    background = timestamps = None
    if clip.scene is not None and original_size is not None:
        width, height = original_size
        background = (width, height, _encode_image(clip.scene, suffix))
    if isinstance(clip, RecordedClip) and clip.reader is not None:
        with contextlib.suppress(OSError):  # the frames' own errors are among `skipped`
            timestamps = clip.reader.timestamps()
    size_if_constant = None if sizes_differ else original_size
    return EncodedClip(rows, skipped, size_if_constant, background, timestamps)


def iter_clip_images(clip: RawClip) -> Iterable[Any]:
    """Return the frames of a clip, or the error of each; gray ones may be (H, W)."""
    assert clip.images is not None
    if isinstance(clip.images, CachedVideoFrames):
        return clip.images.iter_gray_or_rgb()
    return clip.images()


def round_box(clip: RawClip, t: int) -> Crop | None:
    """Return the box of a frame in whole pixels; None if the clip shows whole frames."""
    if clip.boxes is None:
        return None
    left, top, width, height = np.rint(clip.boxes[t]).astype(int).tolist()
    return left, top, width, height


def encode_crop(image: NDArray[np.uint8], window: Crop, size: int, suffix: str) -> bytes:
    """Return a window of a frame as a set stores it: a JPEG or PNG file with this side.

    Raises:
        ValueError: the window lies outside the frame.
    """
    return _encode_image(cut_window(image, window, size), suffix)


def _encode_image(image: Any, suffix: str) -> bytes:
    options = () if suffix == ".png" else JPEG_OPTIONS
    image = squeeze_gray(image)  # the same pixels, in less time and space
    pixels = image if image.ndim == 2 else cv2.cvtColor(image, cv2.COLOR_RGB2BGR)
    return cv2.imencode(suffix, pixels, options)[1].tobytes()


def encode_points(clip: RawClip, t: int) -> str | None:
    """Return the keypoints of a frame as JSON; None if there are none."""
    if clip.xy is None:
        return None
    xy = np.asarray(clip.xy[t], np.float64)
    flags = np.full(len(xy), VISIBLE) if clip.visible is None else np.asarray(clip.visible[t])
    annotated = np.isfinite(xy).all(axis=1) & (flags > MISSING)
    if not annotated.any():
        return None
    points = [
        [round(x, 3), round(y, 3), flag] if is_annotated else [0, 0, MISSING]
        for (x, y), flag, is_annotated in zip(xy.tolist(), flags.tolist(), annotated.tolist())
    ]
    return json.dumps(points, separators=(",", ":"))
