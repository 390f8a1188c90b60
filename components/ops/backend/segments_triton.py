"""The search for each pixel's nearest segment as one GPU kernel; importing this needs Triton.

Torch's operations write a map per edge several times over. Here a pixel's best edge so far stays in
a register. The kernel has been interpreted on a CPU and compiled, but not run on a GPU.
"""

from __future__ import annotations

import torch
import triton
import triton.language as tl
from torch import Tensor

BLOCK = 256  # pixels per program
OPTIONS = {"enable_fp_fusion": True}  # Triton 3.9 warns unless told: its default is to change


def nearest_segment(segments: Tensor, x: Tensor, y: Tensor) -> Tensor:
    """Return the edge of least squared distance plus handicap at each pixel.

    Args:
        segments: (B, E, 6) float32: middle (x, y), unit direction (x, y), half length, handicap.
        x, y: coordinates of the columns (W,) and of the rows (H,).

    Returns:
        (B, H, W) int64.
    """
    (batch, count), height, width = segments.shape[:2], len(y), len(x)
    out = segments.new_empty(batch, height, width, dtype=torch.int64)
    given = (each.contiguous() for each in (segments, x, y))
    programs = batch, triton.cdiv(height * width, BLOCK)
    with torch.cuda.device_of(out):
        kernel[programs](*given, out, height, width, count, BLOCK, **OPTIONS)
    return out


@triton.jit
def kernel(segments, xs, ys, out, height, width, count: tl.constexpr, block: tl.constexpr):
    """Write the edges of one block of pixels of one image; see :func:`nearest_segment`."""
    image = tl.program_id(0).to(tl.int64)
    pixel = tl.program_id(1) * block + tl.arange(0, block)
    inside = pixel < height * width
    x = tl.load(xs + pixel % width)
    y = tl.load(ys + pixel // width, mask=inside, other=0.0)
    lowest = tl.full((block,), float("inf"), tl.float32)
    chosen = tl.zeros((block,), tl.int32)
    for edge in range(count):
        own = segments + 6 * (image * count + edge)
        dx, dy = x - tl.load(own), y - tl.load(own + 1)
        ux, uy = tl.load(own + 2), tl.load(own + 3)
        beyond = tl.maximum(tl.abs(dx * ux + dy * uy) - tl.load(own + 4), 0.0)
        across = dx * uy - dy * ux
        total = beyond * beyond + across * across + tl.load(own + 5)
        chosen = tl.where(total < lowest, edge, chosen)
        lowest = tl.minimum(total, lowest)
    tl.store(out + image * height * width + pixel, chosen, mask=inside)
