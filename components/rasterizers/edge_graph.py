"""AutoLink's edges: every pair of landmarks is a line of learned strength."""

from itertools import combinations

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.backend.transfer import indices
from components.ops.grid import Grid
from components.ops.segments import strongest_line
from registry.contract import Landmarks
from registry.ports import Port, Ports
from registry.roles import RASTERIZERS


@RASTERIZERS.register_module("rasterizers/edge_graph")
class EdgeGraph(nn.Module):
    """Draw the lines between all pairs of landmarks, and take their maximum at each pixel.

    A line's strength is softplus(rate * parameter), about 0.018 at the start, and the same for all
    images: the graph is learned with the rest.

    Args:
        num_landmarks: K; there are K (K - 1) / 2 edges.
        image_size: height and width of the image.
        thickness: squared distance at which a line has fallen to 1 / e.
        rate: learning-rate multiplier for the strengths under Adam, whose steps do not depend on
            the size of gradients.
        grid: coordinate convention of the image; ``corners`` in the official code.
        stride: downsampling factor of the drawing, whose side is H = W = image_size / stride.

    Shapes:
        Landmarks with xy (B, K, 2) -> (B, 1, H, W)
    Range:
        [0, greatest strength]
    Source: autolink sec 3
    """

    fills: Ports = (Port("drawn", channels=1, blank=0),)

    def __init__(
        self,
        *,
        num_landmarks: int,
        image_size: int,
        thickness: float = 1e-3,
        rate: float = 512.0,
        grid: Grid = "half_pixel",
        stride: int = 1,
    ) -> None:
        super().__init__()
        self.image_size = image_size
        self.thickness = thickness
        self.rate = rate
        self.grid = grid
        self._stride = stride
        # only its upper triangle is used; a matrix, as in official checkpoints
        initial = torch.randn(num_landmarks, num_landmarks) / 10 - 4
        self.raw = nn.Parameter(initial / rate)
        self.pairs = list(combinations(range(num_landmarks), 2))

    def forward(self, landmarks: Landmarks) -> Tensor:
        size = self.image_size // self._stride
        a, b = indices(self.pairs, self.raw).unbind(dim=1)
        strengths = F.softplus(self.rate * self.raw[a, b])
        xy = landmarks.xy
        thickness = self.thickness
        return strongest_line(xy, self.pairs, strengths, thickness, size, size, self.grid)[:, None]

    def edges(self) -> Tensor:
        """Return the strength of the line between each two landmarks (K, K)."""
        upper = F.softplus(self.rate * self.raw).triu(diagonal=1)
        return upper + upper.T
