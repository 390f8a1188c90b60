"""KeypointGAN's beta: draws the skeleton of a set of keypoints, differentiably."""

from collections.abc import Sequence
from typing import Literal

import torch
from torch import Tensor, nn

from components.ops.grid import Grid
from components.ops.segments import adjacency, nearest_squared_distance, squared_distances
from registry.contract import Landmarks
from registry.image_size import ImageSize, as_pair, aspect_of
from registry.ports import Port, Ports
from registry.roles import RASTERIZERS


@RASTERIZERS.register_module("rasterizers/skeleton")
class Skeleton(nn.Module):
    """Draw keypoints as one image of their limbs, brightest on the limb.

    Args:
        edges: limbs, pairs of landmark indices; (k, k) draws point k alone.
        image_size: side of the image, or (height, width).
        stride: downsampling factor of the drawing.
        sigma: fall-off; a limb's value is exp(-d^2 / sigma^2), or exp(-d / sigma^2) if not squared.
        squared: use the squared distance (paper) or the distance (official code).
        reduction: how limbs are combined; ``max`` is exact, with memory independent of the edges.
        grid: coordinate convention of the image; ``corners`` in the official code.

    Shapes:
        Landmarks with xy (B, K, 2) -> (B, 1, H / stride, W / stride)
    Range:
        [-1, 1] for max, mean and softmax; ``sum`` may exceed 1
    Source: keypointgan eq 2
    Differs: ``squared=False`` is the official code's distance (the default, since published numbers
        and regressors come from it)
    """

    fills: Ports = (Port("drawn", channels=1, blank=-1),)
    blank = -1.0
    adjacency: Tensor

    def __init__(
        self,
        *,
        edges: Sequence[Sequence[int]],
        image_size: ImageSize,
        stride: int = 1,
        sigma: float = 0.2,
        squared: bool = False,
        reduction: Literal["max", "mean", "sum", "softmax"] = "max",
        grid: Grid = "half_pixel",
    ) -> None:
        super().__init__()
        if not edges:
            raise ValueError("edges is empty; set at least one limb, for example edges=((0, 1),).")
        self.limbs = [tuple(edge) for edge in edges]
        self.register_buffer("adjacency", adjacency(self.limbs), persistent=False)
        self.image_size, self.stride = image_size, stride
        self.sigma = sigma
        self.squared = squared
        self.reduction = reduction
        self.grid = grid

    def forward(self, landmarks: Landmarks) -> Tensor:
        xy = landmarks.xy
        size = as_pair(self.image_size, self.stride)
        aspect = aspect_of(self.image_size)
        if max(map(max, self.limbs)) >= xy.shape[1]:
            raise ValueError(
                f"edges name landmark {max(map(max, self.limbs))}, but there are only "
                f"{xy.shape[1]} landmarks."
            )
        if self.reduction == "max":
            sq_distance = nearest_squared_distance(xy, self.limbs, *size, self.grid, aspect)
            value = self._intensity(sq_distance)[:, None]
        else:
            limbs = self._intensity(squared_distances(xy, self.limbs, *size, self.grid, aspect))
            if self.reduction == "softmax":
                value = (limbs.softmax(dim=1) * limbs).sum(dim=1, keepdim=True)
            else:
                value = getattr(torch, self.reduction)(limbs, dim=1, keepdim=True)
        return 2 * value - 1

    def edges(self) -> Tensor:
        """Return 1 for each drawn limb (N, N), with N one more than the highest landmark."""
        return self.adjacency

    def _intensity(self, sq_distance: Tensor) -> Tensor:
        distance = sq_distance if self.squared else (sq_distance + 1e-6).sqrt()
        return torch.exp(-distance / self.sigma**2)
