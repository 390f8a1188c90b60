"""Find the plain border of a picture, as a scan, a print or a letterbox has it."""

from __future__ import annotations

from torch import Tensor

MAX_BORDER_SHARE = 0.25  # of the picture's side
MIN_CONTRAST = 0.06  # of colours in [0, 1]; less is noise
MAX_STRAY_SHARE = 0.05  # of a border's line, which may have another colour
MIN_EDGE_SHARE = 0.6  # of the line after a border, which must have another; hair alone has less
BLUR_PIXELS = 2  # over which a border's colour bleeds into the picture


def inner_box(image: Tensor) -> tuple[int, int, int, int]:
    """Return left, top, width and height of an image (3, H, W) in [0, 1] without its border."""
    height, width = image.shape[-2:]
    top, bottom = _measure_borders(image)
    left, right = _measure_borders(image[:, top : height - bottom].mT)
    return left, top, width - left - right, height - top - bottom


def _measure_borders(image: Tensor) -> tuple[int, int]:
    """Return the number of rows of the upper and the lower border."""
    count = int(MAX_BORDER_SHARE * image.shape[1])
    if count <= BLUR_PIXELS:
        return 0, 0
    return _count_border_rows(image[:, :count]), _count_border_rows(image[:, -count:].flip(1))


def _count_border_rows(rows: Tensor) -> int:
    """Return how many of the first rows (3, h, W) have one colour, if a straight edge ends them."""
    colour = rows[:, :1].median(dim=2, keepdim=True).values
    shares = ((rows - colour).abs().amax(dim=0) > MIN_CONTRAST).float().mean(dim=1).tolist()
    plain = next((row for row, share in enumerate(shares) if share > MAX_STRAY_SHARE), 0)
    has_edge = max(shares[plain : plain + BLUR_PIXELS]) >= MIN_EDGE_SHARE
    return plain + BLUR_PIXELS if plain and has_edge else 0
