"""A small pose encoder for training on a CPU."""

from torch import Tensor, nn

from components.layers.networks.light_unet import LightUNet as Net
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/light_unet")
class LightUNet(nn.Module):
    """U-Net whose finest maps have half the image's size.

    Args:
        num_landmarks: K.
        width: channels of the finest level.
        levels: number of further downsampling steps.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H/2, W/2), features (B, width, H/2, W/2);
        H and W are multiples of 2 ** (levels + 1)
    Range:
        input [0, 1], mapped to [-1, 1] inside; output logits
    Source: none; a light alternative to ``encoders/unet``, which works at full resolution
    """

    fills: Ports = (Port("maps", channels="num_landmarks", stride=2), "features")

    def __init__(self, *, num_landmarks: int, width: int = 16, levels: int = 3) -> None:
        super().__init__()
        self.net = Net(inputs=3, width=width, outputs=num_landmarks, halve=True, levels=levels)

    def forward(self, image: Tensor) -> Encoding:
        logits, features = self.net(2 * image - 1)
        return Encoding(maps=logits, features=features)

    def in_precision(self, precision: str) -> nn.Module | None:
        """Return None, since layers this narrow run about as fast in float32 in ONNX Runtime."""
        return None
