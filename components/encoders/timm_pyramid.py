"""BKinD's detector: a timm backbone whose levels are merged from coarse to fine."""

from itertools import pairwise

from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import Conv2d
from components.layers.pretrained.backbone import load_backbone
from components.layers.pretrained.backbone_encoder import BackboneEncoder
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS

NUM_LEVELS = 4  # strides 32 to 4 in a ResNet


@ENCODERS.register_module("encoders/timm_pyramid")
class TimmPyramid(BackboneEncoder):
    """The four coarsest levels of a backbone, added from coarse to fine, then two convolutions.

    Args:
        num_landmarks: K.
        name: model name in timm; ``resnet50.tv_in1k`` in the official code.
        weights: as in ``encoders/timm_features``.
        width: channels of the pyramid.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H/4, W/4), features (B, C, H/32, W/32)
    Range:
        input [0, 1], normalised by the model's own mean and std inside; output logits;
        features are the backbone's last
    Raises:
        ConfigError: the model or weights do not exist; random weights are never a fallback.
    Source: bkind sec 3
    Differs: the official code also has heads at the three coarser levels, which nothing uses
    """

    fills: Ports = (Port("maps", channels="num_landmarks"), "features")

    def __init__(
        self, *, num_landmarks: int, name: str = "resnet50.tv_in1k", weights: str, width: int = 256
    ) -> None:
        super().__init__(load_backbone(name, weights))
        channels = self.backbone.feature_info.channels()[: -NUM_LEVELS - 1 : -1]  # coarsest first
        self.laterals = nn.ModuleList(
            nn.Sequential(*_conv_norm(c, width), nn.ReLU()) for c in channels
        )
        self.climbs = nn.ModuleList(
            nn.Sequential(*_conv_norm(width, width)) for _ in pairwise(channels)
        )
        self.head = nn.Sequential(
            *_conv_norm(width, width),
            nn.ReLU(),
            Conv2d(width, num_landmarks, 3, padding=1, bias=False),
            nn.BatchNorm2d(num_landmarks),
        )

    def forward(self, image: Tensor) -> Encoding:
        features = self.backbone((image - self.mean) / self.std)[::-1]
        x, *finer = (lateral(level) for lateral, level in zip(self.laterals, features))
        for conv, level in zip(self.climbs, finer):
            up = F.interpolate(x, level.shape[-2:], mode="bilinear", align_corners=True)
            x = conv(up) + level
        return Encoding(maps=self.head(x), features=features[0])


def _conv_norm(inputs: int, outputs: int) -> tuple[nn.Module, nn.Module]:
    return Conv2d(inputs, outputs, 1, bias=False), nn.BatchNorm2d(outputs)
