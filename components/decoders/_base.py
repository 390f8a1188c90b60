"""Base classes of the decoders that generate an image, and of those that warp a source."""

from typing import Any

import torch
from torch import Tensor, nn

from components.ops.warp import warp_at_own_size
from registry.contract import Appearance, Motion
from registry.ports import Port, Ports, get_ports
from registry.testing.example_inputs import Example

RGB = 3
CODED_PARTS: Ports = (  # inputs of the decoders that combine part maps with appearance codes
    Port("drawn", channels="num_landmarks", stride=1, blank=0, layout="map"),
    Port("appearance.codes", channels="appearance_channels"),
)


class ImageDecoder(nn.Module):
    """Base class of decoders that output an RGB image, optionally with an opacity channel.

    Args:
        out_channels: 3, or 4 with an opacity.
    """

    out_channels = RGB

    def __init__(self, out_channels: int = RGB) -> None:
        super().__init__()
        self.out_channels = out_channels

    def _with_opacity(self, image: Tensor, logits: Tensor) -> Tensor:
        """Set the opacity channel of ``image`` (B, C, H, W), if any, to sigmoid(logits)."""
        if self.out_channels <= RGB:
            return image
        return torch.cat((image[:, :RGB], logits[:, RGB:].sigmoid()), dim=1)

    def example(self, make: Example) -> tuple[Any, ...]:
        """Return inputs for ``registry.check``, with the channels and strides of the ports."""
        ports = get_ports(self)
        if "drawn" not in ports:  # a subclass has another forward
            return make.decoders()
        channels = make.node[str(ports["drawn"].channels)] or 1
        drawn = make.maps(channels, ports["drawn"].stride or 1).abs()
        if not (width := make.node["appearance_channels"]):
            return drawn, None
        if port := ports.get("appearance.image"):
            return drawn, Appearance(image=make.maps(width, port.stride or 1))
        return drawn, Appearance(codes=make.uniform(channels, width, low=-1))


class WarpingDecoder(nn.Module):
    """Base class of decoders that ``encode`` a source once and ``decode`` it under many motions."""

    def forward(self: Any, source: Tensor, motion: Motion) -> Tensor:
        return self.decode(self.encode(source), motion)

    def encode(self, source: Tensor) -> Any:
        """Return what ``decode`` warps; by default, the source itself."""
        return source

    def deform(self, source: Tensor, motion: Motion) -> Tensor:
        """Return an image or a map, warped by the motion's grid, but not inpainted.

        Shapes:
            (B, C, i, j), Motion -> (B, C, i, j)
        """
        return warp_at_own_size(source, motion.grid)
