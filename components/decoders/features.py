"""A decoder of pretrained features instead of pixels."""

from torch import Tensor, nn

from components.layers.blocks import conv_norm_relu
from registry.contract import Appearance, need
from registry.ports import Port, Ports
from registry.roles import DECODERS


@DECODERS.register_module("decoders/features")
class Features(nn.Module):
    """Three convolutions of the drawn landmarks, plus the spatial mean of the appearance.

    The appearance adds the same vector at every position, so all spatial variation must come from
    the landmarks.

    Args:
        num_landmarks: K.
        appearance_channels: D, also the number of output channels.
        width: channels of the hidden layers.

    Shapes:
        (B, K, h, w), Appearance with image (B, D, i, j) -> (B, D, h, w)
    Source: none
    """

    reads: Ports = (
        Port("drawn", channels="num_landmarks", layout="map"),
        Port("appearance.image", channels="appearance_channels"),
    )

    def __init__(self, *, num_landmarks: int, appearance_channels: int, width: int = 64) -> None:
        super().__init__()
        self.out_channels = appearance_channels
        self.net = nn.Sequential(
            nn.Conv2d(num_landmarks, width, 1),
            nn.ReLU(),
            *conv_norm_relu(width, width),
            nn.Conv2d(width, appearance_channels, 1),
        )

    def forward(self, drawn: Tensor, appearance: Appearance | None) -> Tensor:
        mean = need(appearance, "image", "pipelines/feature_reconstruction").mean((2, 3), True)
        return self.net(drawn) + mean
