"""The mean position of a heatmap within a window."""

import math

import torch
from torch import Tensor

from components.ops.grid import around
from components.ops.pixel_coordinates import from_pixel


def find_peak(maps: Tensor, row_penalty: Tensor | float = 0.0) -> Tensor:
    """Return the flat index (B, K) of the maximum of maps (B, K, h, w), less a penalty (B, K, h).

    The row is found first, because ``amax`` is vectorised on a CPU and ``argmax`` is not.
    """
    width = maps.shape[-1]
    row = (maps.amax(dim=-1) - row_penalty).argmax(dim=-1)
    values = maps.gather(2, row[..., None, None].expand(-1, -1, 1, width))[:, :, 0]
    return row * width + values.argmax(dim=-1)


def mean_around_peak(prob: Tensor, peak: Tensor, radius: float) -> tuple[Tensor, Tensor]:
    """Return the mean position and the probability mass within ``radius`` of each map's peak.

    Shapes:
        prob (B, K, h, w), which sum to 1; peak (B, K), indices into the flattened maps
        -> (B, K, 2), (B, K)
    """
    height, width = prob.shape[-2:]
    (ys, sq_dy), (xs, sq_dx) = (
        _axis_window(index, size, radius)
        for index, size in ((peak // width, height), (peak % width, width))
    )
    # only the window around the peak is read, which is much smaller than the map
    window = ys.clamp(0, height - 1)[..., None] * width + xs.clamp(0, width - 1)[..., None, :]
    local_prob = prob.flatten(2).gather(2, window.flatten(2)).view(window.shape)
    local_prob = local_prob * (sq_dy[..., None] + sq_dx[..., None, :] <= radius**2)
    columns, rows = local_prob.sum(dim=-2), local_prob.sum(dim=-1)
    mass = rows.sum(dim=-1)
    x = (columns * from_pixel(xs.to(prob), width)).sum(dim=-1)
    y = (rows * from_pixel(ys.to(prob), height)).sum(dim=-1)
    return torch.stack([x, y], dim=-1) / mass[..., None], mass


def _axis_window(peak: Tensor, size: int, radius: float) -> tuple[Tensor, Tensor]:
    """Return the pixels (B, K, n) of an axis around a peak and their squared distances from it.

    The distance is infinite for pixels outside the map.
    """
    pixels = around(peak, min(math.ceil(radius * size / 2), size - 1))
    sq_distance = (2 * (pixels - peak[..., None]) / size).square()
    return pixels, torch.where((pixels >= 0) & (pixels < size), sq_distance, torch.inf)
