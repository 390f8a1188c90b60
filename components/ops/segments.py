"""Line segments: distances to them, and drawings made from these distances.

Legend: B batch, K points, E edges, H W map size.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Sequence
from functools import cache
from importlib.util import find_spec

import torch
from torch import Tensor

from components.ops.backend.tracing import is_traced
from components.ops.grid import Grid, at_least_float32, axis

_SHORTEST = 1e-6  # squared length below which a segment is a point


def squared_distances(
    xy: Tensor, edges: Sequence[Sequence[int]], height: int, width: int, grid: Grid = "half_pixel"
) -> Tensor:
    """Return the squared distance of every pixel to every segment.

    Shapes:
        xy (B, K, 2) -> (B, E, H, W)
    Source: keypointgan eq 2
    """
    xy = at_least_float32(xy)
    start, end = _ends(xy, edges)  # (B, E, 2)
    a, along = start[..., None, None, :], (end - start)[..., None, None, :]
    x, y = axis(width, grid, xy), axis(height, grid, xy)[:, None]
    return _squared(a[..., 0] - x, a[..., 1] - y, along[..., 0], along[..., 1])


def nearest_squared_distance(
    xy: Tensor, edges: Sequence[Sequence[int]], height: int, width: int, grid: Grid = "half_pixel"
) -> Tensor:
    """Return the squared distance of every pixel to its nearest segment, exact gradients included.

    The nearest segment is found a few edges at a time without gradients, then only its distance
    is recomputed with gradients: memory does not grow with the number of edges, and the result is
    exact, since the minimum has the (sub)gradient of its argument.

    Shapes:
        xy (B, K, 2) -> (B, H, W)
    Source: keypointgan eq 2
    Differs: of segments that are equally near to 1e-5 (float32), any one gets the gradient
    """
    if is_traced():  # ONNX cannot read a float's bits
        return squared_distances(xy, edges, height, width, grid).amin(dim=1)
    xy = at_least_float32(xy)
    start, end = _ends(xy, edges)
    x, y = axis(width, grid, xy), axis(height, grid, xy)
    with torch.no_grad():
        nearest = _least(start, end, xy.new_zeros(len(edges)), x, y)
    return _to_chosen(start, end, nearest, x, y[:, None])


def strongest_line(
    xy: Tensor,
    edges: Sequence[Sequence[int]],
    strengths: Tensor,
    thickness: float,
    height: int,
    width: int,
    grid: Grid = "half_pixel",
) -> Tensor:
    """Return max over edges of strength * exp(-d^2 / thickness), exact gradients included.

    The winner at a pixel is the edge of least d^2 - thickness * log(strength), a number that needs
    no exponential. It is found without gradients, a few edges at a time; only the winner's line is
    then drawn with gradients. So memory does not grow with the number of edges.

    Args:
        xy: points (B, K, 2).
        edges: E pairs of point numbers.
        strengths: (E,), at least 0.
        thickness: squared distance at which a line has fallen to 1 / e.
        height: of the map.
        width: of the map.
        grid: coordinate convention of the map.

    Shapes:
        xy (B, K, 2), strengths (E,) -> (B, H, W)
    Source: autolink sec 3
    Differs: of lines that agree to 1e-5 of the greatest strength (float32), any one may win
    """
    xy = at_least_float32(xy)
    strengths = strengths.to(xy)
    start, end = _ends(xy, edges)
    x, y = axis(width, grid, xy), axis(height, grid, xy)
    with torch.no_grad():
        logs = strengths.log()
        handicap = thickness * (logs.max() - logs)
        winner = _least(start, end, handicap, x, y)
    d2 = _to_chosen(start, end, winner, x, y[:, None])
    return strengths[winner] * torch.exp(-d2 / thickness)


def _least(start: Tensor, end: Tensor, handicap: Tensor, x: Tensor, y: Tensor) -> Tensor:
    """Return the edge of least squared distance plus handicap (E,), at least 0, at each pixel.

    The edge's number replaces the last bits of that sum. Floats from 0 up are ordered like the
    integers of the same bits, so one minimum finds value and number; an argmin takes ten times as
    long on a CPU.

    Shapes:
        start (B, E, 2), end (B, E, 2) -> (B, H, W)
    """
    batch, count = start.shape[:2]
    integer = torch.int64 if start.dtype == torch.float64 else torch.int32
    last = (1 << (count - 1).bit_length()) - 1
    number = torch.arange(count, device=start.device, dtype=integer)[:, None, None]
    # along each segment, from its middle, and across it: sums of a function of x and one of y
    middle, half = (start + end) / 2, (end - start) / 2
    reach = half.norm(dim=-1, keepdim=True)
    anywhere = half.new_tensor((1, 0))  # the direction of a point
    ux, uy = torch.where(reach > _SHORTEST, half / reach, anywhere).split(1, dim=-1)  # (B, E, 1)
    if start.dtype == torch.float32 and not is_traced() and (kernel := _kernel(start.device)):
        handicaps = handicap[:, None].expand_as(reach)
        return kernel(torch.cat((middle, ux, uy, reach, handicaps), dim=-1), x, y)
    dx, dy = x - middle[..., :1], y - middle[..., 1:]
    terms = (dx * ux)[:, :, None], (dy * uy)[..., None], (dx * uy)[:, :, None], (dy * ux)[..., None]
    reach, handicap = reach[..., None], handicap[:, None, None]
    # as many edges at a time as fit a CPU's cache, or keep a GPU busy
    room = 1 << (24 if start.is_cuda else 17)
    step = max(1, room // (batch * len(x) * len(y)))
    least = None
    for first in range(0, count, step):
        part = slice(first, first + step)
        along_x, along_y, across_x, across_y = (term[:, part] for term in terms)
        beyond = (along_x + along_y).abs_().sub_(reach[:, part]).relu_()
        across = across_x - across_y
        total = torch.addcmul(handicap[part], across, across).addcmul_(beyond, beyond)
        code = total.view(integer).bitwise_and_(~last).bitwise_or_(number[part])
        code = code.amin(dim=1) if step > 1 else code[:, 0]
        least = code if least is None else torch.minimum(least, code)
    assert least is not None
    return (least & last).long()


@cache
def _kernel(device: torch.device) -> Callable[[Tensor, Tensor, Tensor], Tensor] | None:
    """Return Triton's search for the nearest segment, if it runs on this device."""
    if device.type != "cuda" or find_spec("triton") is None:
        return None
    try:
        from components.ops.backend.segments_triton import nearest_segment

        nearest_segment(*(torch.zeros(shape, device=device) for shape in ((1, 2, 6), (2,), (2,))))
    except Exception as error:  # no C compiler, an old GPU, a read-only cache ...
        warnings.warn(f"skeletons are drawn without Triton, which failed: {error}", stacklevel=2)
        return None
    return nearest_segment


def _to_chosen(start: Tensor, end: Tensor, chosen: Tensor, x: Tensor, y: Tensor) -> Tensor:
    """Return the squared distance of each pixel to the edge chosen for it (B, H, W)."""
    edges = torch.cat((start, end - start), dim=-1).unbind(-1)  # four of (B, E)
    ax, ay, dx, dy = (each.gather(1, chosen.flatten(1)).view_as(chosen) for each in edges)
    return _squared(ax - x, ay - y, dx, dy)


def _ends(xy: Tensor, edges: Sequence[Sequence[int]]) -> tuple[Tensor, Tensor]:
    index = torch.as_tensor(edges, device=xy.device)
    return xy[:, index[:, 0]], xy[:, index[:, 1]]


def _squared(ax: Tensor, ay: Tensor, dx: Tensor, dy: Tensor) -> Tensor:
    """Return the squared distances of the origin to segments from a to a + d, x and y apart.

    The nearest place on a segment counts as fixed. That leaves the gradient as it is, since the
    distance is least there, and halves the backward pass; second derivatives would be wrong.
    """
    with torch.no_grad():
        t = -(ax * dx + ay * dy) / (dx * dx + dy * dy).clamp_min(_SHORTEST)
        t = t.clamp(0, 1)
    rx, ry = ax + t * dx, ay + t * dy
    return rx * rx + ry * ry
