"""The search for each pixel's nearest segment as one GPU kernel; importing this needs Triton.

The PyTorch implementation writes several maps per edge. This kernel keeps each pixel's best edge in
a register. The kernel has been interpreted on a CPU and compiled, but not run on a GPU.
"""

from __future__ import annotations

import torch
import triton
import triton.language as tl
from torch import Tensor

BLOCK_SIZE = 256  # pixels per program
COMPILE_OPTIONS = {"enable_fp_fusion": True}  # Triton 3.9 warns if unset: the default will change


def nearest_segment(segments: Tensor, x: Tensor, y: Tensor) -> Tensor:
    """Return the edge with the smallest squared distance plus penalty at each pixel.

    Args:
        segments: (B, E, 6) float32: midpoint (x, y), unit direction (x, y), half length, penalty.
        x, y: coordinates of the columns (W,) and of the rows (H,).

    Returns:
        (B, H, W) int64.
    """
    (batch, count), height, width = segments.shape[:2], len(y), len(x)
    out = segments.new_empty(batch, height, width, dtype=torch.int64)
    inputs = (tensor.contiguous() for tensor in (segments, x, y))
    programs = batch, triton.cdiv(height * width, BLOCK_SIZE)
    with torch.cuda.device_of(out):
        kernel[programs](*inputs, out, height, width, count, BLOCK_SIZE, **COMPILE_OPTIONS)
    return out


@triton.jit
def kernel(segments, xs, ys, out, height, width, count: tl.constexpr, block: tl.constexpr):
    """Write the edges of one block of pixels of one image; see :func:`nearest_segment`."""
    image = tl.program_id(0).to(tl.int64)
    pixel = tl.program_id(1) * block + tl.arange(0, block)
    inside = pixel < height * width
    x = tl.load(xs + pixel % width)
    y = tl.load(ys + pixel // width, mask=inside, other=0.0)
    min_cost = tl.full((block,), float("inf"), tl.float32)
    nearest = tl.zeros((block,), tl.int32)
    for edge in range(count):
        segment = segments + 6 * (image * count + edge)
        dx, dy = x - tl.load(segment), y - tl.load(segment + 1)
        ux, uy = tl.load(segment + 2), tl.load(segment + 3)
        overshoot = tl.maximum(tl.abs(dx * ux + dy * uy) - tl.load(segment + 4), 0.0)
        across = dx * uy - dy * ux
        cost = overshoot * overshoot + across * across + tl.load(segment + 5)
        nearest = tl.where(cost < min_cost, edge, nearest)
        min_cost = tl.minimum(cost, min_cost)
    tl.store(out + image * height * width + pixel, nearest, mask=inside)
