"""Landmarks that start apart: each is drawn to a place of its own while training begins."""

from __future__ import annotations

import math
from dataclasses import replace

import torch
from torch import Tensor, nn

from components.layers.warmup import Warmup
from components.ops.grid import plane
from registry.contract import Encoding, as_encoding, need
from registry.protocols import Encoder
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/anchored")
class Anchored(nn.Module):
    """Add to the logits of landmark k: -strength |z - a_k|^2, with a strength that fades to 0.

    Only in training. A detector that has learned nothing puts all landmarks in the middle of the
    image, where they are exchangeable and the decoder cannot use them; getting out of there takes
    most of a short training, and some landmarks never do. The anchors a_k lie on a sunflower
    spiral. They say nothing about an image, so what a landmark shows is up to the encoder.

    Args:
        encoder: its first K maps are the logits.
        num_landmarks: K.
        steps: training steps until the pull is gone.
        strength: at first, in logits per squared distance; the image is 2 wide.
        radius: of the spiral.

    Shapes:
        as the encoder
    Source: none
    """

    anchors: Tensor

    def __init__(
        self,
        *,
        encoder: Encoder,
        num_landmarks: int,
        steps: int = 150,
        strength: float = 8.0,
        radius: float = 0.75,
    ) -> None:
        super().__init__()
        self.encoder, self.strength = encoder, strength
        self.register_buffer("anchors", anchors(num_landmarks, radius), persistent=False)
        self.warmup = Warmup(steps)
        self.fills, self.in_channels = encoder.fills, encoder.in_channels
        self.out_channels = encoder.out_channels

    def forward(self, image: Tensor) -> Encoding:
        found = as_encoding(self.encoder(image))
        if not self.training:
            return found
        pull = self.strength * (1 - self.warmup())
        maps = need(found, "maps")
        places = plane(maps.shape[-2], maps.shape[-1], like=maps)
        away = (places - self.anchors[:, None, None]).square().sum(dim=-1)
        logits, others = maps.tensor_split([len(away)], dim=1)
        return replace(found, maps=torch.cat((logits - pull * away, others), dim=1))


def anchors(count: int, radius: float) -> Tensor:
    """Return points (count, 2) spread evenly over a disc around the middle of the image."""
    number = torch.arange(count) + 0.5
    turn = number * math.pi * (3 - math.sqrt(5))
    far = radius * (number / count).sqrt()
    return torch.stack((far * turn.cos(), far * turn.sin()), dim=-1)
