"""Heatmaps from a frozen backbone's features, sharpened by a shallow network on the pixels."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.attention import MapAttention
from components.layers.blocks import conv_block
from components.layers.conv import Conv2d
from components.ops.image.rescale import enlarge
from registry.contract import Encoding, as_encoding, need
from registry.ports import Port, Ports
from registry.protocols import Encoder
from registry.roles import ENCODERS

CHANNEL_DROPOUT = 0.15
PATCH_DROPOUT = 0.1
ATTENTION_HEADS = 3


@ENCODERS.register_module("encoders/fusion")
class Fusion(nn.Module):
    """Average the logits of small heads that take both the backbone's features and the pixels.

    The features identify the parts of an object; the pixels localise them within a patch.

    Args:
        backbone: an encoder that defines ``out_channels``, such as ``encoders/pretrained``.
        num_landmarks: K.
        width: channels of a head at the resolution of the features.
        num_heads: number of separately trained heads; each is cheap compared with the backbone.
        attention_layers: transformer layers in each head. They relate distant parts, such as a
            wrist and its shoulder, but need thousands of training images.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H/4, W/4) and the backbone's features;
        H and W are multiples of 8
    Range:
        input [0, 1]; output logits
    Source: none
    """

    fills: Ports = (Port("maps", channels="num_landmarks", stride=4), "features")

    def __init__(
        self,
        *,
        backbone: Encoder,
        num_landmarks: int,
        width: int = 64,
        num_heads: int = 1,
        attention_layers: int = 0,
    ) -> None:
        super().__init__()
        if backbone.out_channels is None:
            raise ValueError("the backbone must state its out_channels; use encoders/pretrained.")
        self.backbone = backbone
        self._head_sizes = backbone.out_channels, num_landmarks, width, attention_layers
        self.heads = nn.ModuleList(self.new_head() for _ in range(num_heads))

    def new_head(self) -> FusionHead:
        """Return an untrained head for this backbone."""
        return FusionHead(*self._head_sizes)

    def features(self, image: Tensor) -> Tensor:
        """Return the backbone's maps (B, C, h, w) of images (B, 3, H, W)."""
        return need(as_encoding(self.backbone(image)), "maps")

    def read_out(self, pixels: Tensor, features: Tensor) -> tuple[Tensor, Tensor]:
        """Return the logits and their linear part, each averaged over the heads.

        Shapes:
            the halved image (B, 3, H/2, W/2), features (B, C, h, w) -> two of (B, K, H/4, W/4)
        """
        if len(self.heads) == 1:
            return self.heads[0](pixels, features)
        logits, linear = zip(*(head(pixels, features) for head in self.heads))
        return torch.stack(logits).mean(dim=0), torch.stack(linear).mean(dim=0)

    def forward(self, image: Tensor) -> Encoding:
        features = self.features(image)
        return Encoding(maps=self.read_out(F.avg_pool2d(image, 2), features)[0], features=features)


class FusionHead(nn.Module):
    """A linear read-out of the features, plus a correction from their context and the pixels.

    Shapes:
        pixels (B, 3, H, W), features (B, C, h, w) -> logits and their linear part, each
        (B, K, H/2, W/2)
    """

    def __init__(
        self, in_channels: int, num_landmarks: int, width: int, attention_layers: int = 0
    ) -> None:
        super().__init__()
        fine = 3 * width // 8
        middle = width // 2
        self.stem = conv_block(3, width // 4, kernel=5, stride=2)
        self.down = conv_block(width // 4, middle, stride=2)
        self.skip = conv_block(width // 4, fine, kernel=1)
        coarse = ATTENTION_HEADS * middle if attention_layers else width
        self.project = conv_block(in_channels, coarse, kernel=1)
        self.context = (
            MapAttention(coarse, attention_layers, ATTENTION_HEADS)
            if attention_layers
            else nn.Sequential(conv_block(width, width, stride=2), conv_block(width, width))
        )
        self.merge = conv_block(coarse, middle)
        self.up = nn.Sequential(conv_block(middle, middle), conv_block(middle, fine, kernel=1))
        self.out = Conv2d(fine, num_landmarks, 3, padding=1)
        self.linear = nn.Conv2d(coarse if attention_layers else in_channels, num_landmarks, 1)
        nn.init.zeros_(self.linear.weight)

    def forward(self, pixels: Tensor, features: Tensor) -> tuple[Tensor, Tensor]:
        if self.training:
            kept = F.dropout(torch.ones_like(features[:, :1]), PATCH_DROPOUT)
            features = F.dropout2d(features, CHANNEL_DROPOUT).mul_(kept)
        fine = self.stem(pixels - 0.5)
        middle = self.down(fine)
        x = self.project(features)
        if isinstance(self.context, MapAttention):
            features = x = self.context(x)
        else:
            x = x + _resize(self.context(x), x)
        x = self.up(_resize(self.merge(x), middle) + middle)
        coarse = self.linear(features)
        # Both give the same values, but the backward pass of enlarge is much faster.
        linear = enlarge(coarse, fine.shape[-2:]) if self.training else _resize(coarse, fine)
        return self.out(F.relu(_resize(x, fine) + self.skip(fine) - 0.5)) + linear, linear


def _resize(maps: Tensor, like: Tensor) -> Tensor:
    return F.interpolate(maps, like.shape[-2:], mode="bilinear")
