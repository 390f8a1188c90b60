"""Correct a head's landmarks with a view of it that is upright, centred and mirrored."""

from collections.abc import Callable, Sequence

import torch
from torch import Tensor

from components.ops.flip_order import flip_order
from components.ops.grid import at_least_float32, plane
from components.ops.warp import warp


def look_again(
    look: Callable[[Tensor], Tensor],
    images: Tensor,
    xy: Tensor,
    usual: Tensor,
    flip_pairs: Sequence[Sequence[int]],
) -> Tensor:
    """Return the mean of some landmarks and of those that a second view gives.

    A network that has learned from aligned heads errs towards their place, size and angle. In the
    second view, the head has these. It is also mirrored, so that the two errors differ.

    Args:
        look: returns the landmarks of square crops.
        images: (B, 3, S, S).
        xy: (B, K, 2), the landmarks of these.
        usual: (K, 2), their mean in the crops of training.
        flip_pairs: the landmarks that change places in a mirror.
    """
    xy, usual = at_least_float32(xy), at_least_float32(usual)
    with torch.autocast(xy.device.type, enabled=False):
        middle, usual_middle = xy.detach().mean(dim=1, keepdim=True), usual.mean(dim=0)
        own, shape = xy.detach() - middle, usual - usual_middle
        turned = torch.stack((-shape[:, 1], shape[:, 0]), dim=1)
        power = shape.square().sum().clamp(min=1e-9)  # an untrained model has no usual pose
        cos, sin = ((own * each).sum(dim=(1, 2)) / power for each in (shape, turned))
        linear = torch.stack((cos, sin, -sin, cos), dim=1).view(-1, 2, 2)
        shift, mirror = middle - usual_middle[None] @ linear, xy.new_tensor((-1, 1))
        cells = plane(images.shape[2], images.shape[3], like=xy)
        grid = ((mirror * cells).flatten(0, 1) @ linear + shift).unflatten(1, cells.shape[:2])
    seen = at_least_float32(look(warp(images, grid, "border").to(images.dtype)))
    with torch.autocast(xy.device.type, enabled=False):
        second = (mirror * seen[:, flip_order(xy.shape[1], flip_pairs)]) @ linear + shift
    return (xy + second) / 2
