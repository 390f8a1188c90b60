"""Images to vectors and back: every step halves or doubles the map."""

from collections.abc import Sequence
from itertools import pairwise

import torch
from torch import Tensor, nn

from components.layers.blocks import upsample2
from components.layers.conv import Conv2d


class ToVector(nn.Module):
    """Strided convolutions until one pixel is left: the first half of pix2pix's U-Net.

    Args:
        size: dimension of the vector.
        image_size: side of the images, a power of two.
        width: channels of the first map; the next ones have 2, 4 and 8 times as many.
        inputs: channels of the images.

    Shapes:
        (B, inputs, H, W) -> vector (B, size, 1, 1) and all maps before it, largest first
    Source: x2face sec 3
    """

    def __init__(self, *, size: int, image_size: int, width: int, inputs: int = 3) -> None:
        super().__init__()
        widths = [inputs, *map_widths(image_size, width), size]
        self.steps = nn.ModuleList()
        for index, (a, b) in enumerate(pairwise(widths)):
            layers: list[nn.Module] = [Conv2d(a, b, 4, stride=2, padding=1, bias=False)]
            if index > 0:
                layers.insert(0, nn.LeakyReLU(0.2))
                if index < len(widths) - 2:
                    layers.append(nn.BatchNorm2d(b))
            self.steps.append(nn.Sequential(*layers))

    def forward(self, image: Tensor) -> tuple[Tensor, tuple[Tensor, ...]]:
        features = [image]
        for step in self.steps:
            features.append(step(features[-1]))
        return features[-1], tuple(features[1:-1])


class FromVector(nn.Module):
    """Upsample a vector to an image, optionally with skip connections from a :class:`ToVector`.

    Args:
        size: dimension of the vector.
        image_size, width: as in the :class:`ToVector`.
        outputs: channels of the image.
        joined: concatenate the encoder's maps as skip connections.

    Shapes:
        vector (B, size, 1, 1), maps -> (B, outputs, H, W)
    Source: x2face sec 3
    """

    def __init__(
        self, *, size: int, image_size: int, width: int, outputs: int, joined: bool = False
    ) -> None:
        super().__init__()
        self.steps, inputs = nn.ModuleList(), size
        for channels in reversed(map_widths(image_size, width)):
            conv = Conv2d(inputs, channels, 3, padding=1, bias=False)
            # the vector keeps its sign: half of all coordinates are negative
            first = nn.ReLU() if self.steps else nn.Identity()
            layers = (first, upsample2(), conv, nn.BatchNorm2d(channels))
            self.steps.append(nn.Sequential(*layers))
            inputs = channels * (1 + joined)
        last = Conv2d(inputs, outputs, 3, padding=1, bias=False)
        self.last = nn.Sequential(nn.ReLU(), upsample2(), last)

    def forward(self, vector: Tensor, maps: Sequence[Tensor] = ()) -> Tensor:
        x = vector
        for index, step in enumerate(self.steps, 1):
            x = step(x)
            if maps:
                x = torch.cat((x, maps[-index]), dim=1)
        return self.last(x)


def map_widths(image_size: int, width: int) -> list[int]:
    """Return the channels of the maps between an image and a vector, largest map first.

    Raises:
        ValueError: the side of the image is not a power of two.
    """
    num_levels = image_size.bit_length() - 1
    if image_size != 2**num_levels or num_levels < 2:
        raise ValueError(f"image_size={image_size} must be a power of two, and at least 4.")
    return [width * min(2**i, 8) for i in range(num_levels - 1)]
