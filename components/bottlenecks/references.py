"""Landmarks located by matching learned reference descriptors against the image."""

import torch
from torch import Tensor, nn

from components.ops.gaussians import moments, spatial_softmax
from components.ops.grid import at_least_float32
from registry.contract import Landmarks
from registry.ports import Port, Ports
from registry.roles import BOTTLENECKS
from registry.testing.example_inputs import Example


@BOTTLENECKS.register_module("bottlenecks/references")
class References(nn.Module):
    """A descriptor for each pixel, compared with K learned ones.

    Args:
        num_landmarks: K; 50 for each annotated keypoint in DVE.
        in_channels: C, dimension of a descriptor.
        scale: L2 norm to which descriptors are scaled; None disables the normalisation. The
            official code has 20 for its hourglass, and None for its small network.

    Shapes:
        maps (B, C, h, w) -> Landmarks with xy (B, K, 2), prob (B, K, h, w),
        descriptors (B, C, h, w), references (B, K, C)
    Range:
        inside the map's outermost pixel centres
    Source: dve sec 3
    Differs: references are learned without annotation, by ``losses/vector_exchange``; in the paper
        they are learned from keypoints
    """

    reads: Ports = (Port("maps", channels="in_channels", layout="map"),)
    fills = ("prob", "descriptors", "references")

    def __init__(self, *, num_landmarks: int, in_channels: int, scale: float | None = 20.0) -> None:
        super().__init__()
        self.references = nn.Parameter(torch.randn(num_landmarks, in_channels))
        self.scale = scale

    def forward(self, maps: Tensor) -> Landmarks:
        descriptors = self._normalize(at_least_float32(maps))
        references = self._normalize(self.references.to(descriptors)).expand(maps.shape[0], -1, -1)
        logits = (references @ descriptors.flatten(2)).unflatten(2, maps.shape[2:])
        prob = spatial_softmax(logits)
        xy, _ = moments(prob)
        return Landmarks(xy=xy, prob=prob, descriptors=descriptors, references=references)

    def _normalize(self, vectors: Tensor) -> Tensor:
        return vectors if self.scale is None else self.scale * nn.functional.normalize(vectors)

    def example(self, make: Example) -> tuple[Tensor, ...]:
        return (make.maps(self.references.shape[1]),)
