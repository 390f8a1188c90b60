"""A U-Net whose downward path is a pretrained convolutional network."""

from collections.abc import Sequence
from itertools import pairwise

from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.attention import MapAttention
from components.layers.blocks import conv_block
from components.layers.conv import Conv2d, convert_pointwise_convs
from components.layers.pretrained.backbone import freeze_first, load_backbone
from components.layers.pretrained.backbone_encoder import BackboneEncoder
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS

RESNET18 = "hf:timm/resnet18.a1_in1k@491b427b45c94c7fb0e78b5474cc919aff584bbf"
ATTENTION_HEADS = 3
PROBE_SIZE = (64, 64)


@ENCODERS.register_module("encoders/pretrained_unet")
class PretrainedUNet(BackboneEncoder):
    """Some stages of a backbone -> self-attention on the coarsest -> a narrow upward path.

    This encoder learns highly variable subjects, such as people in photographs, from far fewer
    images than ``encoders/light_unet``. The default is ResNet-18 without its last stage, which
    holds three quarters of the parameters.

    Args:
        num_landmarks: K.
        name, weights: as in ``encoders/timm_features``; a convolutional network.
        layers: indices of the backbone's stages, the finest first.
        widths: channels of the upsampling path, one per entry of ``layers``.
        attention_layers: transformer layers on the coarsest maps, which use whole-body context to
            tell left from right. With 0, the network is fully convolutional, as a detector must be.
        frozen_share: fraction of the backbone's parameters to freeze, counted from the input. The
            default skips the backward pass through ResNet-18's finest maps. At 1, the batch
            statistics are frozen too, and a package refers to the backbone's weights on the Hub.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, h, w), features (B, widths[0], h, w), at the
        resolution of the first of ``layers``; by default, h = H / 2
    Range:
        input [0, 1], normalised by the model's own mean and std inside; output logits
    Raises:
        ConfigError: the model or weights do not exist; random weights are never a fallback.
        ValueError: ``widths`` do not fit the layers or the attention, or ``frozen_share`` is wrong.
    Source: none
    """

    fills: Ports = (Port("maps", channels="num_landmarks"), "features")

    _is_cached = False  # training runs it in float32, even if it is frozen

    def __init__(
        self,
        *,
        num_landmarks: int,
        name: str = "resnet18",
        weights: str = RESNET18,
        layers: Sequence[int] = (0, 1, 2, 3),
        widths: Sequence[int] = (16, 32, 48, 96),
        attention_layers: int = 2,
        frozen_share: float = 0.05,
    ) -> None:
        if not widths or len(widths) != len(layers):
            raise ValueError(f"widths={tuple(widths)} needs one number for each of the layers.")
        if attention_layers and widths[-1] % ATTENTION_HEADS:
            raise ValueError(f"with attention, the last width must divide by {ATTENTION_HEADS}.")
        if not 0 <= frozen_share <= 1:
            raise ValueError(f"frozen_share={frozen_share} must be from 0 to 1.")
        backbone = load_backbone(name, weights, None, layers)
        freeze_first(backbone, frozen_share)
        convert_pointwise_convs(backbone)
        super().__init__(backbone, frozen=frozen_share == 1)
        self.laterals = nn.ModuleList(
            conv_block(channels, width, kernel=1)
            for channels, width in zip(self.backbone.channels(), widths)
        )
        self.attention = (
            MapAttention(widths[-1], attention_layers, ATTENTION_HEADS)
            if attention_layers
            else nn.Identity()
        )
        pairs = list(pairwise(widths))
        self.before = nn.ModuleList(conv_block(b, a) for a, b in pairs)
        self.after = nn.ModuleList(conv_block(a, a) for a, _ in pairs)
        self.head = Conv2d(widths[0], num_landmarks, 3, padding=1)

    def in_precision(self, precision: str) -> nn.Module | None:
        """Return an inference copy with the backbone in ``precision``, or None if unsuitable."""
        return self._convert_backbone(precision, PROBE_SIZE)

    def forward(self, image: Tensor) -> Encoding:
        levels = self.backbone((image - self.mean) / self.std)
        *skips, x = (lateral(level) for lateral, level in zip(self.laterals, levels))
        x = self.attention(x)
        for before, after in zip(reversed(self.before), reversed(self.after)):
            skip = skips.pop()
            x = after(F.interpolate(before(x), skip.shape[-2:], mode="nearest") + skip)
        return Encoding(maps=self.head(x), features=x)
