"""Line segments: distances to them, and drawings made from these distances.

Legend: B batch, K points, E edges, H W map size.
"""

from collections.abc import Sequence

import torch
from torch import Tensor

from components.ops.backend.tracing import is_traced
from components.ops.backend.transfer import constant, indices
from components.ops.grid import Grid, at_least_float32, axis
from components.ops.image.isotropic import axis_scales, to_isotropic

_MIN_SQ_LENGTH = 1e-6  # squared length below which a segment is a point


def adjacency(limbs: Sequence[Sequence[int]]) -> Tensor:
    """Return 1 for each limb (N, N), with N one more than the highest landmark."""
    count = 1 + max(map(max, limbs))
    strengths = torch.zeros(count, count)
    first, second = zip(*limbs)
    strengths[first, second] = strengths[second, first] = 1
    return strengths


def squared_distances(
    xy: Tensor,
    edges: Sequence[Sequence[int]],
    height: int,
    width: int,
    grid: Grid = "half_pixel",
    aspect: float = 1.0,
) -> Tensor:
    """Return the squared distance of every pixel to every segment.

    With the map's width / height as ``aspect``, it is in isotropic units.

    Shapes:
        xy (B, K, 2) -> (B, E, H, W)
    Source: keypointgan eq 2
    """
    xy = at_least_float32(xy)
    start, end = _endpoints(to_isotropic(xy, aspect), edges)  # (B, E, 2)
    a, along = start[..., None, None, :], (end - start)[..., None, None, :]
    x, y = _isotropic_axes(height, width, grid, aspect, xy)
    return _origin_sq_distance(a[..., 0] - x, a[..., 1] - y[:, None], along[..., 0], along[..., 1])


def nearest_squared_distance(
    xy: Tensor,
    edges: Sequence[Sequence[int]],
    height: int,
    width: int,
    grid: Grid = "half_pixel",
    aspect: float = 1.0,
) -> Tensor:
    """Return the squared distance of every pixel to its nearest segment, exact gradients included.

    The nearest segment is found a few edges at a time without gradients, then only its distance
    is recomputed with gradients: memory does not grow with the number of edges, and the result is
    exact, since the minimum has the (sub)gradient of its argument. For ``aspect``, see
    :func:`squared_distances`.

    Shapes:
        xy (B, K, 2) -> (B, H, W)
    Source: keypointgan eq 2
    Differs: of segments that are equally near to 1e-5 (float32), any one gets the gradient
    """
    if is_traced():  # ONNX cannot read a float's bits
        return squared_distances(xy, edges, height, width, grid, aspect).amin(dim=1)
    xy = at_least_float32(xy)
    start, end = _endpoints(to_isotropic(xy, aspect), edges)
    x, y = _isotropic_axes(height, width, grid, aspect, xy)
    with torch.no_grad():
        nearest = _nearest_edge(start, end, xy.new_zeros(len(edges)), x, y)
    return _distance_to_edge(start, end, nearest, x, y[:, None])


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

    The strongest edge at a pixel is the one with the smallest d^2 - thickness * log(strength),
    which needs no exponential. It is found without gradients, a few edges at a time; only that edge
    is then drawn with gradients. So memory does not grow with the number of edges.

    Args:
        xy: points (B, K, 2).
        edges: E pairs of point indices.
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
    start, end = _endpoints(xy, edges)
    x, y = axis(width, grid, xy), axis(height, grid, xy)
    with torch.no_grad():
        log_strengths = strengths.log()
        penalty = thickness * (log_strengths.max() - log_strengths)
        strongest = _nearest_edge(start, end, penalty, x, y)
    sq_distance = _distance_to_edge(start, end, strongest, x, y[:, None])
    return strengths[strongest] * torch.exp(-sq_distance / thickness)


def _nearest_edge(start: Tensor, end: Tensor, penalty: Tensor, x: Tensor, y: Tensor) -> Tensor:
    """Return the edge with the smallest squared distance plus penalty (E,) >= 0 at each pixel.

    The edge index replaces the lowest bits of that sum. Non-negative floats are ordered like the
    integers with the same bits, so one minimum finds both value and index; an argmin takes ten
    times as long on a CPU.

    Shapes:
        start (B, E, 2), end (B, E, 2) -> (B, H, W)
    """
    batch, num_edges = start.shape[:2]
    int_dtype = torch.int64 if start.dtype == torch.float64 else torch.int32
    index_mask = (1 << (num_edges - 1).bit_length()) - 1
    edge_ids = torch.arange(num_edges, device=start.device, dtype=int_dtype)[:, None, None]
    # offsets along and across each segment from its midpoint, as sums f(x) + g(y)
    midpoint, half = (start + end) / 2, (end - start) / 2
    half_length = half.norm(dim=-1, keepdim=True)
    default_direction = constant((1, 0), half)  # for segments of length zero
    direction = torch.where(half_length > _MIN_SQ_LENGTH, half / half_length, default_direction)
    ux, uy = direction.split(1, dim=-1)  # (B, E, 1)

    dx, dy = x - midpoint[..., :1], y - midpoint[..., 1:]
    terms = (dx * ux)[:, :, None], (dy * uy)[..., None], (dx * uy)[:, :, None], (dy * ux)[..., None]
    half_length, penalty = half_length[..., None], penalty[:, None, None]
    # as many edges at a time as fit a CPU's cache, or keep a GPU busy
    max_elements = 1 << (24 if start.is_cuda else 17)
    chunk_size = max(1, max_elements // (batch * len(x) * len(y)))
    best_code = None
    for first in range(0, num_edges, chunk_size):
        chunk = slice(first, first + chunk_size)
        along_x, along_y, across_x, across_y = (term[:, chunk] for term in terms)
        overshoot = (along_x + along_y).abs_().sub_(half_length[:, chunk]).relu_()
        across = across_x - across_y
        cost = torch.addcmul(penalty[chunk], across, across).addcmul_(overshoot, overshoot)
        code = cost.view(int_dtype).bitwise_and_(~index_mask).bitwise_or_(edge_ids[chunk])
        code = code.amin(dim=1) if chunk_size > 1 else code[:, 0]
        best_code = code if best_code is None else torch.minimum(best_code, code)
    assert best_code is not None
    return (best_code & index_mask).long()


def _distance_to_edge(
    start: Tensor, end: Tensor, edge_index: Tensor, x: Tensor, y: Tensor
) -> Tensor:
    """Return the squared distance of each pixel to the edge chosen for it (B, H, W)."""
    edges = torch.cat((start, end - start), dim=-1).unbind(-1)  # four of (B, E)
    ax, ay, dx, dy = (
        component.gather(1, edge_index.flatten(1)).view_as(edge_index) for component in edges
    )
    return _origin_sq_distance(ax - x, ay - y, dx, dy)


def _isotropic_axes(
    height: int, width: int, grid: Grid, aspect: float, like: Tensor
) -> tuple[Tensor, Tensor]:
    scale_x, scale_y = axis_scales(aspect)
    return scale_x * axis(width, grid, like), scale_y * axis(height, grid, like)


def _endpoints(xy: Tensor, edges: Sequence[Sequence[int]]) -> tuple[Tensor, Tensor]:
    index = indices(edges, xy)
    return xy[:, index[:, 0]], xy[:, index[:, 1]]


def _origin_sq_distance(ax: Tensor, ay: Tensor, dx: Tensor, dy: Tensor) -> Tensor:
    """Return the squared distances of the origin to segments from a to a + d, given per axis.

    The nearest point on a segment is treated as a constant. That leaves the gradient unchanged,
    since the distance is minimal there, and halves the backward pass; second derivatives would be
    wrong.
    """
    with torch.no_grad():
        t = -(ax * dx + ay * dy) / (dx * dx + dy * dy).clamp_min(_MIN_SQ_LENGTH)
        t = t.clamp(0, 1)
    rx, ry = ax + t * dx, ay + t * dy
    return rx * rx + ry * ry
