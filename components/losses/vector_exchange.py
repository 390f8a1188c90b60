"""Descriptor vector exchange: match pixels through the descriptors of an auxiliary image."""

from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32, plane
from components.ops.warp import warp as warp_image
from registry.contract import Batch, Landmarks, Outputs, need
from registry.roles import LOSSES
from registry.testing.example_inputs import Example


@LOSSES.register_module("losses/vector_exchange")
class VectorExchange(nn.Module):
    """weight * mean over u of sum_v p(v | u) |v - T(u)|^power, in pixels of the image.

    u are the pixels of the warped view, v those of the driving image, and T maps the view to the
    image. The descriptor of u is first replaced by a similarity-weighted mean of the descriptors of
    an auxiliary image; p(v | u) is the softmax similarity of the result to the descriptor of v.
    Descriptors must therefore be consistent across individuals. A second term trains the landmarks'
    reference descriptors by using them in place of the auxiliary image. Each u is weighted by
    ``batch.weight`` at T(u), if any.

    Args:
        weight: loss weight.
        power: exponent of the distance; 0.5 in the official code.
        stride: use every stride-th pixel of the view along each axis.

    Shapes:
        descriptors (B, C, h, w) of both, references (B, K, C) -> scalar
    Source: dve sec 3
    Differs: the term with references is ours
    """

    reads = ("landmarks.descriptors", "landmarks.references", "warped_landmarks", "batch.warp")

    def __init__(self, *, weight: float = 1.0, power: float = 0.5, stride: int = 1) -> None:
        super().__init__()
        self.weight = weight
        self.power = power
        self.stride = stride

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        view = need(outputs, "warped_landmarks")
        warp = need(batch, "warp")
        landmarks = need(outputs, "landmarks")
        descriptors = at_least_float32(need(landmarks, "descriptors"))
        height, width = descriptors.shape[-2:]
        strided = (..., slice(None, None, self.stride), slice(None, None, self.stride))
        view_vectors = at_least_float32(need(view, "descriptors"))[strided].flatten(2).mT
        image_vectors = descriptors.flatten(2).mT  # both (B, n, C)
        with torch.no_grad():
            positions = plane(height, width, like=descriptors).flatten(0, 1)
            grid = warp.grid(height, width)
            true_positions = grid.movedim(-1, 1)[strided].flatten(2).mT.to(positions)
            side = batch.warped.shape[-1] if batch.warped is not None else width
            distances = (torch.cdist(true_positions, positions[None]) * side / 2) ** self.power
            if batch.weight is not None:
                weights = warp_image(batch.weight, grid)
                distances = distances * weights[strided].flatten(2).mT
        total = descriptors.new_zeros(())
        references = at_least_float32(need(landmarks, "references"))
        for auxiliary in (image_vectors.roll(1, 0), references):
            exchanged = (view_vectors @ auxiliary.mT).softmax(dim=-1) @ auxiliary
            matches = (exchanged @ image_vectors.mT).softmax(dim=-1)
            total = total + (matches * distances).sum(dim=-1).mean()
        return self.weight * total

    def example(self, make: Example) -> tuple[Any, ...]:
        def make_landmarks() -> Landmarks:
            maps = F.normalize(make.maps(5), dim=1)
            references = F.normalize(make.uniform(make.landmarks, 5, low=-1), dim=2)
            return Landmarks(xy=make.points().xy, descriptors=maps, references=references)

        return Outputs(landmarks=make_landmarks(), warped_landmarks=make_landmarks()), make.batch()
