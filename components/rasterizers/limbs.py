"""A skeleton in which each joint and each limb has a map of its own."""

from collections import Counter
from collections.abc import Sequence

import torch
from torch import Tensor, nn

from components.ops.backend.transfer import indices
from components.ops.segments import adjacency, squared_distances
from registry.contract import Landmarks
from registry.image_size import ImageSize, as_pair, as_size
from registry.ports import Port, Ports
from registry.roles import RASTERIZERS

MAX_EXPONENT = 30.0  # larger exponents would give denormal numbers, which are slow on a CPU


@RASTERIZERS.register_module("rasterizers/limbs")
class Limbs(nn.Module):
    """Draw the K keypoints, the E limbs and the T tips, each as exp(-d^2 / (2 sigma^2)).

    A tip extends a limb beyond an end keypoint of the skeleton, as a hand extends the forearm.
    Without tips, reconstruction pulls the wrist onto the hand in order to explain it.

    Args:
        image_size: side of the image, or (height, width).
        edges: limbs, pairs of landmark indices.
        map_size: size of the maps, whatever the image's; None for ``image_size``.
        sigma: standard deviation of a limb's profile, in normalized coordinates.
        tip: distance of a tip beyond its keypoint, as a fraction of the limb's length; 0 draws no
            tips.

    Shapes:
        Landmarks with xy (B, K, 2) -> (B, K + E + T, h, w)
    Range:
        (0, 1]
    Source: keypointgan eq 2
    Differs: the paper draws all limbs into one map, which hides which arm is which; it has no tips
    """

    fills: Ports = (Port("drawn", blank=0),)

    adjacency: Tensor | None

    def __init__(
        self,
        *,
        image_size: ImageSize,
        edges: Sequence[Sequence[int]] = (),
        map_size: ImageSize | None = None,
        sigma: float = 0.12,
        tip: float = 0.0,
    ) -> None:
        super().__init__()
        self.size = map_size or as_size(image_size)
        self.limbs = [(first, second) for first, second in edges]
        strengths = adjacency(self.limbs) if self.limbs else None
        self.register_buffer("adjacency", strengths, persistent=False)
        self.sigma = sigma
        self.tip = tip
        degrees = Counter(end for limb in self.limbs for end in limb)
        directed = [*self.limbs, *((second, first) for first, second in self.limbs)]
        self.outer_limbs = [(inner, end) for inner, end in directed if tip and degrees[end] == 1]
        self.min_landmarks = 1 + max(degrees, default=0)

    def forward(self, landmarks: Landmarks) -> Tensor:
        xy = landmarks.xy
        count = xy.shape[1]
        if count < self.min_landmarks:
            raise ValueError(
                f"edges name landmark {self.min_landmarks - 1}, but there are only {count} "
                "landmarks."
            )
        if self.outer_limbs:
            inner, ends = (xy[:, indices(each, xy)] for each in zip(*self.outer_limbs))
            xy = torch.cat((xy, ends + self.tip * (ends - inner)), dim=1)
        points = [(k, k) for k in range(xy.shape[1])]
        segments = [*points[:count], *self.limbs, *points[count:]]
        height, width = as_pair(self.size)
        distances = squared_distances(xy, segments, height, width, aspect=width / height)
        return torch.exp(-(distances / (2 * self.sigma**2)).clamp_max(MAX_EXPONENT))

    def edges(self) -> Tensor | None:
        """Return 1 for each limb (N, N), with N one more than the highest landmark; or None."""
        return self.adjacency
