"""Motion from the landmarks alone: a smooth warp, which is slit where lips part."""

from collections.abc import Sequence

import torch
from torch import Tensor, nn

from components.ops.grid import at_least_float32, plane
from components.ops.image.windows import smoothstep
from components.ops.tps import fit
from components.ops.warp import warp
from registry.contract import Landmarks, Motion
from registry.roles import MOTIONS

SPLINE_SIZE, SLIT_SIZE = 80, 320  # sides of the maps of the smooth warp, and of the openings
NUM_ANCHORS = 20  # on the circle that stays still
NUM_STEPS = 4  # one spline folds where points travel far, and a chain of short ones does not
MIN_SMOOTHING, SMOOTHING_PER_NOISE = 2e-4, 4.0
NEIGHBOURHOOD = 0.1  # within which landmarks should move alike, in an image that is 2 wide
MIN_CHANGE = 0.2  # in half widths of an opening; a smaller change may be noise, and only stretches
UPPER_SHARE = 0.8  # of what an opening shows, this much stays with its upper edge
MIN_THICKNESS = 0.7  # share of its thickness that a lip keeps when an opening presses on it
OVERHANG = 1.12  # of an opening over its corners, so that its ends are not pinched
SOFT_EDGE = 0.12  # in half widths of an opening


@MOTIONS.register_module("motions/landmark_spline")
class LandmarkSpline(nn.Module):
    """Thin-plate splines take the landmarks to those of the source; it has no weights.

    Nothing moves outside the circle that fits into the image. If only a few landmarks have moved,
    the warp passes through them. If all differ irregularly, as those of two pictures do, it is
    smoothed.

    An opening is not stretched. When it widens, its edges part, and the gap is marked as not
    visible in the source. When it narrows, its lower edge covers what lies within.

    Args:
        openings: rings of an even number of landmarks. Each begins at the picture's left corner,
            and runs along the upper edge and back, as the inner lips 60 to 67 of iBUG do.

    Shapes:
        source (B or 1, 3, S, S), Landmarks (B, K, 2) of driving, those (B or 1, K, 2) of the source
        -> Motion with grid (B, h, w, 2) and visibility (B, 1, h, w)
    Source: keypointgan sec 5.6
    Differs: the paper draws swapped and edited landmarks with its decoder
    """

    fills = ("visibility",)

    def __init__(self, *, openings: Sequence[Sequence[int]] = ()) -> None:
        super().__init__()
        if any(len(ring) < 4 or len(ring) % 2 or min(ring) < 0 for ring in openings):
            raise ValueError("openings must be rings of 4, 6 or more landmarks, an even number.")
        self.openings = [list(ring) for ring in openings]

    def forward(self, source: Tensor, landmarks: Landmarks, source_landmarks: Landmarks) -> Motion:
        xy = at_least_float32(landmarks.xy)
        origins = source_landmarks.xy.to(xy).expand_as(xy)
        if any(max(ring) >= xy.shape[1] for ring in self.openings):
            raise ValueError(f"openings must name landmarks from 0 to {xy.shape[1] - 1}.")
        grid = plane(SLIT_SIZE, SLIT_SIZE, like=xy).expand(len(xy), -1, -1, -1)
        visibility = torch.ones_like(grid[..., 0])
        with torch.autocast(xy.device.type, enabled=False):
            noise = _measure_noise(xy, origins)
            for ring in self.openings:
                grid, xy, gap = _undo_opening(grid, xy, origins, ring, noise)
                visibility = visibility * (1 - gap)
            grid = grid + warp(_find_shifts(xy, origins, noise), grid).movedim(1, -1)
        return Motion(grid=grid, visibility=visibility[:, None])


def _find_shifts(xy: Tensor, origins: Tensor, noise: Tensor) -> Tensor:
    """Return the smooth field (B, 2, h, w) that leads from points (B, K, 2) to their origins."""
    angles = torch.arange(NUM_ANCHORS).to(xy) * (2 * torch.pi / NUM_ANCHORS)
    anchors = torch.stack((angles.cos(), angles.sin()), dim=-1)
    cells = plane(SPLINE_SIZE, SPLINE_SIZE, like=xy).flatten(0, 1)
    fields = []
    for start, end, own_noise in zip(xy, origins, noise):
        smoothing = MIN_SMOOTHING + SMOOTHING_PER_NOISE * float(own_noise)
        step = torch.cat(((end - start) / NUM_STEPS, 0 * anchors))[None]
        control, moved = torch.cat((start, anchors))[None], cells[None]
        for number in range(NUM_STEPS):
            moved = moved + fit(control + number * step, step, smoothing)(moved)
        fields.append((moved[0] - cells) * smoothstep(5 * (1 - cells.norm(dim=-1, keepdim=True))))
    return torch.stack(fields).mT.unflatten(2, (SPLINE_SIZE, SPLINE_SIZE))


@torch.no_grad()
def _measure_noise(xy: Tensor, origins: Tensor) -> Tensor:
    """Return how much (B, 1) a typical point (B, K, 2) shifts against its close neighbour."""
    shifts, apart = origins - xy, 4 * torch.eye(xy.shape[1]).to(xy)
    distances, nearest = (torch.cdist(origins, origins) + apart).min(dim=2)
    differences = (shifts - shifts.take_along_dim(nearest[..., None], dim=1)).norm(dim=-1)
    weighted = differences * (-(distances / NEIGHBOURHOOD).square()).exp()
    return weighted.quantile(0.5, dim=1, keepdim=True)


class _Opening:
    """The edges of a ring (B, N, 2), as smooth curves over the line between its corners.

    A place along that line runs from -1 to 1. Distances below it are in the image's units.
    """

    def __init__(self, ring: Tensor) -> None:
        count = ring.shape[1] // 2
        left, right = (torch.complex(*ring[:, k, None].unbind(-1)) for k in (0, count))
        self._centre = (left + right) / 2
        self.half_width = OVERHANG * (right - left).abs() / 2 + 1e-4
        self._direction = torch.sgn(right - left + 1e-6)
        along, down = self.locate(ring)
        self._edges = []
        for edge in (slice(1, count), slice(count + 1, None)):
            basis = _arches(along[:, edge].clamp(-0.8, 0.8))
            # The ridge prefers a plain arch, since the points are few and noisy.
            normal = basis.mT @ basis + ring.new_tensor((1e-3, 0.2)).diag()
            self._edges.append(torch.linalg.solve(normal, basis.mT @ down[:, edge, None]))

    def locate(self, xy: Tensor) -> tuple[Tensor, Tensor]:
        """Return how far points (B, P, 2) lie along the opening, and below its corners."""
        local = (torch.complex(*xy.unbind(-1)) - self._centre) * self._direction.conj()
        return local.real / self.half_width, local.imag

    def measure(self, along: Tensor) -> tuple[Tensor, Tensor]:
        """Return the upper edge and the height (B, P) at some places; edges may have crossed."""
        upper, lower = ((_arches(along) @ edge)[..., 0] for edge in self._edges)
        return upper, lower - upper

    def lower(self, xy: Tensor, distance: Tensor) -> Tensor:
        """Return points (B, P, 2), moved down across the opening by distances (B, P)."""
        return xy + torch.view_as_real(1j * self._direction * distance)


def _arches(along: Tensor) -> Tensor:
    """Return an even and an odd arch (..., 2), which are 0 at the corners and beyond them."""
    arch = (1 - along.abs() ** 2.5).relu()
    return torch.stack((arch, arch * along), dim=-1)


def _undo_opening(
    grid: Tensor, xy: Tensor, origins: Tensor, ring: list[int], noise: Tensor
) -> tuple[Tensor, Tensor, Tensor]:
    """Give a ring the height that it has in the source, by moving what lies below it.

    Returns:
        The moved grid (B, h, w, 2) and landmarks (B, K, 2), and the gap (B, h, w) from 0 to 1.
    """
    new, old = _Opening(xy[:, ring]), _Opening(origins[:, ring])
    unit = new.half_width

    def compare(along: Tensor) -> tuple[Tensor, Tensor, Tensor]:
        """Return the new upper edge and height, and how much of that height the source lacks."""
        (top, height), old_height = new.measure(along), old.measure(along)[1]
        # Crossed edges are closed. Those of the source part at once, unless noise would part them.
        height = (height + (-old_height - 3 * noise).relu()).relu()
        return top, height, height - old_height.relu()

    share = smoothstep(compare(0 * unit)[2].abs() / (MIN_CHANGE * unit + noise))

    def drop(along: Tensor, depth: Tensor) -> Tensor:
        """The skin under the lower edge follows it, ever more widely and weakly."""
        depth = depth.relu() / unit
        return share * compare(along / (1 + depth))[2] / (1 + (depth / 2).square()).square()

    along, down = new.locate(cells := grid.flatten(1, 2))
    top, height, change = compare(along)
    change = share * change
    slit = down - top - UPPER_SHARE * (height - change.relu())  # the distance below the cut
    dropped = drop(along, down - top - height) * (slit > 0)
    cells = new.lower(cells, -torch.minimum(dropped, slit.relu()))
    # The lower lip curves away into the dark, so its edge is softer than that of the teeth.
    inside = torch.minimum(slit, (change - slit) / 2) / (SOFT_EDGE * unit)
    gap = smoothstep(inside + 0.5) * smoothstep(change / (SOFT_EDGE * unit))

    # The source says on which side a landmark is, since the gap may have swallowed it.
    old_along, old_down = old.locate(origins)
    old_top, old_height = old.measure(old_along)
    depth = old_down - old_top - old_height.relu()
    along, down = new.locate(xy)
    top, height, change = compare(along)
    edge = top + height - share * change
    undone = down - (depth > 0) * drop(along, down - top - height)
    is_pressed = (depth > 0) & (old_along.abs() < 1)
    undone = undone + is_pressed * (edge + MIN_THICKNESS * depth - undone).relu()
    # The ring's own points keep their distance from its curves, so that one alone makes no spike.
    upper, lower = ring[1 : len(ring) // 2], ring[len(ring) // 2 + 1 :]
    undone[:, upper], undone[:, lower] = (
        (top + old_down - old_top)[:, upper],
        (edge + depth)[:, lower],
    )
    fade = smoothstep(5 * (1 - grid.norm(dim=-1, keepdim=True)))
    grid = torch.lerp(grid, cells.view(grid.shape), fade)
    return grid, new.lower(xy, undone - down), gap.view(grid.shape[:-1])
