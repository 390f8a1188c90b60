"""Descriptor vector exchange: a place is found again by what other images' places look like."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32, plane
from registry.contract import Batch, Landmarks, Outputs, need
from registry.roles import LOSSES

if TYPE_CHECKING:
    from registry.testing.example_inputs import Example


@LOSSES.register_module("losses/vector_exchange")
class VectorExchange(nn.Module):
    """weight * mean over u of sum_v p(v | u) |v - T(u)|^power, in pixels of the image.

    u are the places of the warped view, v those of the driving image, and T maps the view to the
    image. p(v | u) compares descriptors, after that of u was replaced by the mean of the
    descriptors of another image, weighted by how much they look like it. So descriptors have to be
    the same on all individuals. The same with the landmarks' references instead of the other image
    teaches these.

    Args:
        weight: factor.
        power: of the distance; 0.5 in the official code.
        stride: look at every second place of the view along each side only, or fewer.

    Shapes:
        descriptors (B, C, h, w) of both, references (B, K, C) -> scalar
    Source: dve sec 3
    Differs: the term with references is ours
    """

    reads = ("landmarks.descriptors", "landmarks.references", "warped_landmarks", "batch.warp")

    def __init__(self, *, weight: float = 1.0, power: float = 0.5, stride: int = 1) -> None:
        super().__init__()
        self.weight, self.power, self.stride = weight, power, stride

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        view = need(outputs, "warped_landmarks", "transforms/second_view")
        warp = need(batch, "warp", "transforms/second_view")
        found = need(outputs, "landmarks", "a pipeline with landmarks")
        image = at_least_float32(need(found, "descriptors"))
        height, width = image.shape[-2:]
        some = (..., slice(None, None, self.stride), slice(None, None, self.stride))
        there = at_least_float32(need(view, "descriptors"))[some].flatten(2).mT  # (B, n, C)
        here = image.flatten(2).mT
        with torch.no_grad():
            places = plane(height, width, like=image).flatten(0, 1)
            carried = warp.grid(height, width).movedim(-1, 1)[some].flatten(2).mT.to(places)
            side = batch.warped.shape[-1] if batch.warped is not None else width
            apart = (torch.cdist(carried, places[None]) * side / 2) ** self.power
        total = image.new_zeros(())
        for others in (here.roll(1, 0), at_least_float32(need(found, "references"))):
            exchanged = (there @ others.mT).softmax(dim=-1) @ others
            total = total + ((exchanged @ here.mT).softmax(dim=-1) * apart).sum(dim=-1).mean()
        return self.weight * total

    def example(self, make: Example) -> tuple[Any, ...]:
        def seen() -> Landmarks:
            maps = F.normalize(make.maps(5), dim=1)
            references = F.normalize(make.uniform(make.landmarks, 5, low=-1), dim=2)
            return Landmarks(xy=make.points().xy, descriptors=maps, references=references)

        return Outputs(landmarks=seen(), warped_landmarks=seen()), make.batch()
