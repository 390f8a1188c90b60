"""Iterators for `RawClip.images`: they yield each frame, or the error that reading it raised."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

from components.data.media.files import is_image, natural_sort_key
from components.data.media.images import read_frame
from components.data.media.own_results import without_own_results
from components.data.media.video import VideoReader


def list_images(path: Path) -> list[Path]:
    """Return the images of a folder in natural order, but no overlays; none of a file."""
    images = filter(is_image, path.iterdir()) if path.is_dir() else ()
    return without_own_results(sorted(images, key=natural_sort_key))


def iter_images(paths: Sequence[Any], read: Callable[[Any], Any] | None = None) -> Iterator[Any]:
    """Yield the image of each path, or of whatever else ``read`` takes, or the error."""
    for path in paths:
        try:
            yield (read or read_frame)(path)
        except (OSError, ValueError) as error:
            yield error


def iter_video_frames(
    video: str | Path | VideoReader,
    numbers: Sequence[int] | None = None,
    *,
    keep_gray: bool = False,
) -> Iterator[Any]:
    """Yield the frames of a video with these ascending numbers, or all of them.

    A reader that has made a full pass seeks to late frames instead of decoding the earlier ones.
    With `keep_gray` and without `numbers`, frames are those of `VideoReader.iter_gray_or_rgb`.
    """
    try:
        reader = video if isinstance(video, VideoReader) else VideoReader(video, warn=False)
        if numbers is not None:
            yield from reader.pick(numbers)
        else:
            yield from reader.iter_gray_or_rgb() if keep_gray else reader
    except (OSError, ValueError) as error:
        yield error
        return
    if numbers is None and reader.missing:
        yield OSError(
            f"'{reader.path}' is damaged or cut short: {reader.missing} frames are missing"
        )


def replace_unreadable(
    frames: Iterable[Any], on_error: Callable[[Exception], None], *, keeps_count: bool
) -> Iterator[Any]:
    """Yield the frames, and pass each error among them to ``on_error``.

    With ``keeps_count``, an error stands for one frame, which the next readable frame replaces, or
    at the end the last one. All frames then keep their numbers.
    """
    last = None
    num_missing = 0
    for frame in frames:
        if isinstance(frame, Exception):
            on_error(frame)
            num_missing += keeps_count
        else:
            yield from [frame] * (num_missing + 1)
            last = frame
            num_missing = 0
    if last is not None:
        yield from [last] * num_missing


def iter_strided_frames(path: str | Path, stride: int) -> Iterator[Any]:
    """Yield every `stride`-th frame of a video."""
    for t, frame in enumerate(iter_video_frames(path)):
        if t % stride == 0 or isinstance(frame, Exception):
            yield frame
