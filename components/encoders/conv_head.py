"""A small convolutional network that turns a pretrained backbone's features into maps."""

from torch import Tensor, nn

from components.layers.blocks import conv_norm_relu, upsample2
from components.layers.conv import Conv2d
from registry.contract import Encoding, as_encoding, need
from registry.ports import Port, Ports
from registry.protocols import Encoder
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/conv_head")
class ConvHead(nn.Module):
    """backbone -> projection -> convolutions, which halve their width with each doubling of size.

    The head replaces a paper's pose encoder, and is trained with that paper's losses alone. Its
    receptive field is only a few patches, so its maps stay aligned with the features.

    Args:
        backbone: an encoder that defines ``out_channels``, such as ``encoders/pretrained``.
        out_channels: one for each landmark, or 1 for KeypointGAN's skeleton image.
        width: channels at the resolution of the backbone's features.
        upsamplings: number of 2x upsampling steps.
        dropout: probability of dropping a channel of the backbone in training.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, out_channels, h, w), features
        (B, width / 2 ** upsamplings, h, w)
    Range:
        input as the backbone; output linear
    Source: none
    """

    fills: Ports = (Port("maps", channels="out_channels"), "features")

    def __init__(
        self,
        *,
        backbone: Encoder,
        out_channels: int,
        width: int = 64,
        upsamplings: int = 0,
        dropout: float = 0.1,
    ) -> None:
        super().__init__()
        if backbone.out_channels is None:
            raise ValueError("the backbone must state its out_channels; use encoders/pretrained.")
        if width < 2**upsamplings:
            raise ValueError(f"width={width} cannot be halved {upsamplings} times. Raise it.")
        self.backbone = backbone
        self.out_channels = out_channels
        layers = [nn.Dropout2d(dropout), *conv_norm_relu(backbone.out_channels, width, kernel=1)]
        layers += conv_norm_relu(width, width)
        for _ in range(upsamplings):
            layers += [*conv_norm_relu(width, width := width // 2), upsample2()]
            layers += conv_norm_relu(width, width)
        self.hidden = nn.Sequential(*layers)
        self.last = Conv2d(width, out_channels, 3, padding=1)

    def forward(self, image: Tensor) -> Encoding:
        features = self.hidden(need(as_encoding(self.backbone(image)), "maps"))
        return Encoding(maps=self.last(features), features=features)
