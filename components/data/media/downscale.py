"""Downscale the frames of a large video without converting their colours at full size."""

from __future__ import annotations

from collections.abc import Iterator

from components.data.media.images import Frame
from components.data.media.resize import fit_image
from components.data.media.video import VideoReader

MIN_PIXELS = 640 * 480  # smaller frames gain little


def iter_downscaled(reader: VideoReader, side: int) -> Iterator[Frame]:
    """Yield all frames of a video, stretched to (side, side, 3) uint8 RGB.

    Large frames are downscaled before their colours are converted, which is faster and changes the
    result by about one grey level. Afterwards the reader knows the timestamps and `missing`.

    Raises:
        OSError: no frame can be decoded.
    """
    if next(iter(reader))[..., 0].size >= MIN_PIXELS:
        yield from reader.iter_stretched(side)
    else:
        yield from (fit_image(frame, side)[0] for frame in reader)
