"""Size limits of images and video frames; beyond them, readers refuse before they decode.

For scale: phone cameras take photographs of up to 200 megapixels, and 8K video has 33.
"""

import os

MAX_IMAGE_PIXELS = 16_384 * 16_384
MAX_FRAME_PIXELS = 8_192 * 8_192  # of videos, GIFs and TIFF stacks; decoders buffer many frames


def check_pixel_count(path: str | os.PathLike[str], size: tuple[int, int], limit: int) -> None:
    """Raise OSError if `size`, the (width, height) that a file declares, exceeds `limit` pixels."""
    width, height = size
    if width * height > limit:
        raise OSError(
            f"'{path}' has {width} x {height} pixels, which exceeds the limit of {limit:,}. "
            "Check that it is the right file, or downscale it."
        )
