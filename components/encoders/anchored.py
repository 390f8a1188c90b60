"""Spread the landmarks early in training by pulling each towards its own anchor point."""

import math
from collections.abc import Sequence
from dataclasses import replace

import torch
from torch import Tensor, nn

from components.layers.warmup import Warmup
from components.ops.grid import plane
from components.ops.image.isotropic import aspect_ratio, to_isotropic
from registry.conditions import only_with
from registry.contract import Encoding, as_encoding, need
from registry.protocols import Encoder
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/anchored")
@only_with("anchors=None", lambda a: a.anchors is None, "radius")
class Anchored(nn.Module):
    """Add to the logits of landmark k: -strength |z - a_k|^2, with a strength that can fade.

    An untrained detector puts all landmarks in the centre of the image, where they are
    interchangeable and useless to the decoder. Separating them takes most of a short run, and some
    never separate. The anchors a_k lie on a sunflower spiral. They do not depend on the image, so
    the encoder still decides what each landmark tracks.

    Args:
        encoder: the wrapped encoder, whose first K maps are the logits.
        num_landmarks: K.
        steps: number of forward calls in training until the strength reaches ``final_strength``. A
            pipeline that encodes source and driving image separately makes two calls per step.
        strength: initial strength, in logits per squared distance in normalized coordinates.
        radius: radius of the spiral, in normalized coordinates.
        final_strength: strength after ``steps``, and at inference. A positive value keeps each
            landmark on its own side of a symmetric subject.
        anchors: K points (x, y) in place of the spiral.

    Shapes:
        as the encoder
    Source: none
    """

    anchors: Tensor
    schedule_arguments = ("steps",)

    def __init__(
        self,
        *,
        encoder: Encoder,
        num_landmarks: int,
        steps: int = 150,
        strength: float = 8.0,
        radius: float = 0.75,
        final_strength: float = 0.0,
        anchors: Sequence[tuple[float, float]] | None = None,
    ) -> None:
        super().__init__()
        if anchors is not None and len(anchors) != num_landmarks:
            raise ValueError(
                f"there are {len(anchors)} anchors for {num_landmarks} landmarks. Give one for "
                "each, or anchors=None."
            )
        points = spiral_anchors(num_landmarks, radius) if anchors is None else torch.tensor(anchors)
        self._final_strength = final_strength
        self.encoder = encoder
        self.strength = strength
        self.register_buffer("anchors", points.float(), persistent=False)
        self.warmup = Warmup(steps)
        self.fills = encoder.fills
        self.in_channels = encoder.in_channels
        self.out_channels = encoder.out_channels

    def forward(self, image: Tensor) -> Encoding:
        encoding = as_encoding(self.encoder(image))
        if need(encoding, "maps").shape[1] < len(self.anchors) and self.training:
            raise ValueError(
                f"its encoder must give {len(self.anchors)} heatmaps. Set num_landmarks."
            )
        if not (self.training or self._final_strength):
            return encoding
        strength: Tensor | float = self._final_strength
        if self.training:
            strength = strength + (self.strength - strength) * (1 - self.warmup())
        maps = need(encoding, "maps")
        coords = plane(maps.shape[-2], maps.shape[-1], like=maps)
        offsets = to_isotropic(coords - self.anchors[:, None, None], aspect_ratio(maps))
        sq_distance = offsets.square().sum(dim=-1)
        logits, others = maps.tensor_split([len(sq_distance)], dim=1)
        return replace(encoding, maps=torch.cat((logits - strength * sq_distance, others), dim=1))


def spiral_anchors(count: int, radius: float) -> Tensor:
    """Return points (count, 2) spread evenly over a disc around the centre of the image."""
    index = torch.arange(count) + 0.5
    angle = index * math.pi * (3 - math.sqrt(5))
    distance = radius * (index / count).sqrt()
    return torch.stack((distance * angle.cos(), distance * angle.sin()), dim=-1)
