"""Find the original of a stored frame again, in its video or among the images of a folder."""

import contextlib
import os
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from pathlib import Path

import cv2
import numpy as np

from components.data.media.files import IMAGE_SUFFIXES
from components.data.media.images import read_frame
from components.data.media.resize import Crop, cut_window
from components.data.media.video import VideoReader
from components.data.motion.background import Background
from components.data.store.encode import JPEG_OPTIONS
from registry.type_aliases import Array

MATCH_THRESHOLD = 6  # grey levels; the same frame differs by up to 3, a moved subject by 12 or more
# of the foreground; the rims of masked neighbours stay below it, and motion changes 5 % or more
MAX_CHANGED_FRACTION = 0.01
NUM_CHEAP_CANDIDATES = 10  # of a video; for the next one, it is decoded from the start
MAX_SEARCH_DEPTH = 8  # levels of subfolders; it also ends a loop of links


def open_video(file: Path, name: str, window: Crop, stored: Array) -> VideoReader:
    """Open a video in the orientation that its stored frame `name` has; see `quarter_turns_only`.

    Raises:
        OSError: the file is gone.
    """

    def measure_error(reader: VideoReader) -> float:
        errors = [np.inf]
        with contextlib.suppress(OSError, ValueError):  # the window may lie outside the frame
            for frame in islice(reader.iter_candidates(int(name)), NUM_CHEAP_CANDIDATES):
                errors.append(_difference(cut_window(frame, window, len(stored)), stored).mean())
        return min(errors)

    reader = VideoReader(file)
    with contextlib.suppress(OSError):  # raised again when frames are read
        if reader.is_mirrored_or_oblique:
            return min(reader, VideoReader(file, quarter_turns_only=True), key=measure_error)
    return reader


def iter_candidates(file: Path, name: str, window: Crop, stored: Array) -> Iterator[Array]:
    """Yield frames (H, W, 3) of a folder or video, of which one is probably that called `name`.

    There are none if the recording is gone, or has no such frame.
    """
    with contextlib.suppress(OSError, ValueError):
        if (file / name).is_file():
            yield read_frame(file / name)
        else:
            yield from open_video(file, name, window, stored).iter_candidates(int(name))


def restore_detail(
    stored: Array,
    window: Crop,
    candidates: Iterable[Array],
    background: Background | None,
    side: int,
) -> Array | None:
    """Return the window (side, side, 3) of the candidate whose foreground matches `stored` best.

    What is masked in the stored frame is masked here too. None if no candidate matches.
    """
    foreground = np.ones((max(len(stored) // 2, 1),) * 2, bool)
    if background is not None:
        difference = _difference(background.behind(stored, np.array(window)), stored)
        foreground = difference.max(axis=2) > MATCH_THRESHOLD
        foreground |= not foreground.any()
    best, min_changed = None, MAX_CHANGED_FRACTION * foreground.sum()
    with contextlib.suppress(OSError, ValueError):
        for frame in candidates:
            crop = cut_window(frame, window, side)
            changed = _changed(crop, stored)
            num_changed = (changed & foreground).sum()
            if num_changed < min_changed:
                masked = cv2.resize(changed.astype(np.uint8), (side, side)) > 0
                best = np.where(masked[..., None], cv2.resize(stored, (side, side)), crop)
                min_changed = num_changed
            if not num_changed:
                break
    return best


def match_error(frame: Array, window: Crop, stored: Array) -> float:
    """Return the mean difference in grey levels between a frame's window and a stored frame.

    It is 0 if storing the frame gives the same image, and infinite if something has moved.

    Raises:
        ValueError: the window lies outside the frame.
    """
    crop = cut_window(frame, window, len(stored))
    encoded = cv2.imencode(".jpg", crop[..., ::-1], JPEG_OPTIONS)[1]
    if np.array_equal(np.asarray(cv2.imdecode(encoded, cv2.IMREAD_COLOR))[..., ::-1], stored):
        return 0.0
    return np.inf if _changed(crop, stored).any() else float(cv2.absdiff(crop, stored).mean())


def index_images(folder: Path) -> dict[str, list[Path]]:
    """Return the images in a folder and its subfolders, by their names without the suffix."""
    images = defaultdict(list)
    for parent, subfolders, names in os.walk(folder, followlinks=True):
        if len(Path(parent).relative_to(folder).parts) >= MAX_SEARCH_DEPTH:
            subfolders.clear()
        for name in names:
            stem, suffix = os.path.splitext(name)
            if suffix.lower() in IMAGE_SUFFIXES:
                images[stem].append(Path(parent, name).absolute())
    return dict(images)


def find_original[T](
    candidates: Iterable[T], read: Callable[[T], Array], window: Crop, stored: Array
) -> T | None:
    """Return the file or frame that a stored frame was cut from; None if it is none of them."""
    best, min_error = None, np.inf
    for candidate in candidates:
        with contextlib.suppress(OSError, ValueError):
            if (error := match_error(read(candidate), window, stored)) < min_error:
                best, min_error = candidate, error
        if not min_error:
            break
    return best


def _difference(image: Array, stored: Array) -> Array:
    """Compare at half the stored size, where compression and resizing leave little trace."""
    half = max(len(stored) // 2, 1)
    first, second = (
        cv2.resize(each, (half, half), interpolation=cv2.INTER_AREA).astype(np.float32)
        for each in (image, stored)
    )
    return np.abs(first - second)


def _changed(image: Array, stored: Array) -> Array:
    return cv2.blur(_difference(image, stored), (3, 3)).max(axis=2) >= MATCH_THRESHOLD
