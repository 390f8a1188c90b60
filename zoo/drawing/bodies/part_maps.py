"""What a pipeline tells a decoder about the body parts of a source."""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import plane
from components.ops.image import windows
from registry.contract import Landmarks
from registry.type_aliases import Array
from zoo.drawing.bodies.belongings import find_belongings, find_skirt, share_opaque
from zoo.drawing.bodies.colours import refine_by_colour
from zoo.drawing.bodies.geometry import (
    MIN_CONFIDENCE,
    has_hips,
    is_shown,
    measure_size,
)


class Parts(NamedTuple):
    """Where the P parts of the subjects of B pictures are.

    Attributes:
        shown: (B, P, h, w), the probability that a cell shows each.
        shapes: (B, P, h, w), that it lies on each, whether that is hidden or not.
        windows: (B, 2, 3), from these maps to their pictures.
        skirts: for each picture, the mask (h, w) of a garment around both legs, or None.
    """

    shown: Tensor
    shapes: Tensor
    windows: Tensor
    skirts: Sequence[Tensor | None] | None = None


def find_parts(source: Tensor, pose: Landmarks, opacity: Tensor | None, adds_things: bool) -> Parts:
    """Return the parts of people, as the network and the pictures' own colours show them.

    Args:
        source, pose: pictures (B, 3, H, W), and their poses with the ``window`` of each crop.
        opacity: (B, 1, H, W), if the pictures are partly transparent.
        adds_things: also look for shoes, skirts and what the hands hold.
    """
    logits, crops = pose.extra["parts"], pose.extra["window"]
    side = logits.shape[-1]
    seen = torch.cat([windows.cut(each[None], crop, side) for each, crop in zip(source, crops)])
    shown = refine_by_colour(logits, seen).softmax(dim=1)[:, 1:]
    shapes = F.interpolate(pose.extra["shapes"], shown.shape[-2:], mode="bilinear").sigmoid()
    if not adds_things:
        return Parts(shown, shapes, crops)

    xy = torch.stack([windows.apply(windows.invert(w), each) for w, each in zip(crops, pose.xy)])
    xy = (xy + 1) * side / 2 - 0.5
    metres = measure_size(xy, has_hips(pose)).tolist()
    is_known = is_shown(pose) & (pose.extra["confidence"] > MIN_CONFIDENCE)
    added, skirts = [], []
    for row, (crop, metre) in enumerate(zip(crops, metres)):
        joints = _to_numpy(xy[row].where(is_known[row, :, None], torch.nan))
        maps, image = _to_numpy(shown[row]), _to_numpy(seen[row].movedim(0, -1))
        is_inside = _to_numpy(windows.apply(crop, plane(side, side, like=crop)).abs().amax(-1)) <= 1
        things = None
        if opacity is not None:
            alpha = windows.cut(opacity[row, None], crop, side)[0, 0]
            things = share_opaque(maps, _to_numpy(alpha), is_inside)
        if things is None:
            things = find_belongings(maps, image, joints, metre, is_inside)
        added.append(things)
        skirt = find_skirt(maps, image, joints, metre)
        skirts.append(None if skirt is None else shown.new_tensor(skirt))
    things_maps = shown.new_tensor(np.stack(added))
    shown = shown + things_maps * (1 - shown.sum(dim=1, keepdim=True))
    return Parts(shown, torch.maximum(shapes, things_maps), crops, skirts)


def _to_numpy(tensor: Tensor) -> Array:
    return tensor.detach().float().cpu().contiguous().numpy()
