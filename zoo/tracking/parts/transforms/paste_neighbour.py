"""A second animal beside the labelled one, so that a network learns to ignore neighbours."""

import math
from dataclasses import dataclass, replace

import torch
from torch import Tensor

from components.ops.grid import axis
from components.ops.image.isotropic import aspect_ratio, axis_scales, from_isotropic
from components.ops.per_item_random import ItemRandom
from components.ops.segments import squared_distances
from components.ops.warp import warp
from registry.contract import Batch, need
from registry.roles import TRANSFORMS

FLOOR_CONTRAST = 0.4  # of the copy's; a pixel of the subject's region with less is the floor


@TRANSFORMS.register_module("transforms/paste_neighbour")
@dataclass(kw_only=True, eq=False)
class PasteNeighbour:
    """Paste a moved and rotated copy of the subject into the driving image, behind the subject.

    The subject is whatever lies near the lines from its keypoints to their mean. The copy also
    covers the floor within that region, so that the two bodies can touch. Lengths are in normalized
    coordinates: the image is 2 wide.

    Args:
        probability: that an image gets a neighbour.
        distance: least and largest distance between the subject and its copy.
        rotation: degrees by which the copy is rotated, at most, to either side.
        radius: of the subject around those lines.

    Shapes:
        Batch with driving, keypoints and visible, seeds (B,) -> Batch
    Source: none; after Ghiasi et al. 2021, "Simple Copy-Paste"
    """

    probability: float = 0.5
    distance: tuple[float, float] = (0.3, 1.1)
    rotation: float = 180.0
    radius: float = 0.17

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        images, visible = need(batch, "driving"), need(batch, "visible")
        subject = self._mask(need(batch, "keypoints"), visible > 0, images)
        random = ItemRandom(seeds, 31, images.device)
        offset = torch.polar(
            random.uniform(*self.distance, 1, 1), random.uniform(0, math.tau, 1, 1)
        )
        angle = random.uniform(-self.rotation, self.rotation, 1, 1).deg2rad()
        aspect = aspect_ratio(images)
        scale_x, scale_y = axis_scales(aspect)
        x = scale_x * axis(images.shape[-1], like=angle)
        y = scale_y * axis(images.shape[-2], like=angle)[:, None]
        origins = (x + 1j * y - offset) * torch.polar(torch.ones_like(angle), angle)
        grid = from_isotropic(torch.view_as_real(origins), aspect)
        copy = warp(torch.cat((images, subject), dim=1), grid)
        is_pasted = random.uniform(0, 1, 1, 1, 1) < self.probability
        floor = images[..., ::4, ::4].flatten(2).sort().values
        floor = floor[..., floor.shape[-1] // 2, None, None]
        own, other = ((each - floor).abs().sum(1, keepdim=True) for each in (images, copy[:, :3]))
        opacity = copy[:, 3:] * (1 - subject * (own >= FLOOR_CONTRAST * other)) * is_pasted
        return replace(batch, driving=torch.lerp(images, copy[:, :3], opacity))

    def _mask(self, xy: Tensor, visible: Tensor, images: Tensor) -> Tensor:
        """Return (B, 1, H, W): 1 on the subject, falling to 0 at 1.5 radii."""
        count = visible.sum(dim=1)[:, None, None]
        mean = xy.where(visible[..., None], 0).sum(dim=1, keepdim=True) / count.clamp_min(1)
        points = torch.cat((mean, xy.where(visible[..., None], mean)), dim=1)
        edges = [(0, k) for k in range(1, points.shape[1])]
        height, width = images.shape[-2:]
        sq_distances = squared_distances(points, edges, height, width, aspect=width / height)
        distance = sq_distances.amin(dim=1).sqrt()
        return ((3 - 2 * distance / self.radius).clamp(0, 1) * (count > 0))[:, None].to(images)
