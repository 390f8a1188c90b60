"""Any backbone as a pose encoder, with a light head that upsamples to half the size."""

from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import conv_norm_relu
from components.layers.conv import Conv2d
from components.layers.pretrained.backbone import fixed_input_size, load_backbone
from components.layers.pretrained.backbone_encoder import BackboneEncoder
from registry.contract import Encoding
from registry.image_size import ImageSize, as_size
from registry.ports import Port, Ports, Sizes
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/timm_features")
class TimmFeatures(BackboneEncoder):
    """Every backbone level reduced to ``width`` channels, upsampled and added; two convolutions.

    Args:
        num_landmarks: K.
        name: model name in timm: ``resnet18``, ``convnext_atto``, ``vit_small_patch16_dinov3``;
            or one of another library: ``torchvision:resnet18``,
            ``transformers:microsoft/resnet-50``.
        weights: the library's name (``timm``, ``torchvision``, ``transformers``) downloads its
            pretrained weights once; ``hf:OWNER/REPO[@REVISION]`` downloads them from that Hub
            repository; a ``.safetensors`` or ``.pth`` file must hold the whole model as the library
            saves it; ``random`` trains from scratch.
        frozen: never train the backbone or update its batch statistics.
        width: channels of the head and of ``features``.
        image_size: input size of a transformer, which fixes its position embeddings; a multiple of
            the patch size. None for convolutional networks, which accept any size.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H/2, W/2), features (B, width, H/2, W/2)
    Range:
        input [0, 1], normalised by the model's own mean and std inside; output logits;
        features are those of the finest level
    Raises:
        ConfigError: the model or weights do not exist; random weights are never a fallback.
    Source: none; an alternative to ``encoders/unet``
    """

    fills: Ports = (Port("maps", channels="num_landmarks", stride=2), "features")

    def __init__(
        self,
        *,
        num_landmarks: int,
        name: str = "resnet18",
        weights: str,
        frozen: bool = False,
        width: int = 32,
        image_size: ImageSize | None = None,
    ) -> None:
        backbone = load_backbone(name, weights, image_size)
        super().__init__(backbone.requires_grad_(not frozen), frozen)
        channels = self.backbone.feature_info.channels()
        self.levels = nn.ModuleList(Conv2d(c, width, 1) for c in channels)
        head = conv_norm_relu(width, width, norm="instance")
        self.head = nn.Sequential(*head, Conv2d(width, num_landmarks, 1))

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Set ``image_size`` for a backbone that needs a fixed input size."""
        takes_one_size = fixed_input_size(sizes.arguments["name"]) is not None
        return {"image_size": as_size(sizes.image_size)} if takes_one_size else {}

    def forward(self, image: Tensor) -> Encoding:
        size = (image.shape[-2] // 2, image.shape[-1] // 2)
        maps = [
            F.interpolate(level(x), size, mode="bilinear")
            for level, x in zip(self.levels, self.backbone((image - self.mean) / self.std))
        ]
        return Encoding(maps=self.head(torch.stack(maps).sum(dim=0)), features=maps[0].relu())
