"""An image to one vector."""

from torch import Tensor, nn

from components.layers.networks.vector_autoencoder import ToVector
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/embedding")
class Embedding(nn.Module):
    """Strided convolutions until one pixel is left.

    Args:
        out_channels: dimension of the vector.
        image_size: side of the images, a power of two.
        width: channels of the first map; 64 in X2Face.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, out_channels, 1, 1), levels: all intermediate feature
        maps, features: the second level
    Range:
        input [0, 1], mapped to [-1, 1] inside; output linear
    Source: x2face sec 3; drnet sec 3; svg sec 4
    """

    fills: Ports = (Port("maps", layout="vector"), "features", "levels")

    def __init__(self, *, out_channels: int = 128, image_size: int, width: int = 64) -> None:
        super().__init__()
        self.out_channels = out_channels
        self.net = ToVector(size=out_channels, image_size=image_size, width=width)

    def forward(self, image: Tensor) -> Encoding:
        vector, levels = self.net(2 * image - 1)
        return Encoding(maps=vector, features=levels[min(1, len(levels) - 1)], levels=levels)
