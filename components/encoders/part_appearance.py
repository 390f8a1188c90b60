"""The factorized model's appearance encoder: one vector per part, from maps and pose features."""

from collections.abc import Sequence
from typing import Literal

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import init_xavier
from components.layers.networks.factorized_unet import factorized_unet
from components.ops.image.rescale import resize
from components.ops.part_pooling import pool_parts
from registry.conditions import only_with
from registry.contract import Encoding, Pose, need
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/part_appearance")
@only_with("down_widths=None", lambda a: a.down_widths is None, "stem_width")
class PartAppearance(nn.Module):
    """One-level U-Net over the source's part maps and pose features or pixels, pooled per part.

    Args:
        num_landmarks: K.
        features: channels of the pose encoder's first block, whose output is concatenated with the
            maps; 0 uses the image instead, averaged to the size of the maps, as in the paper.
        out_channels: D.
        stem_width: width of the first block; 0 for twice the input channels.
        widths: widths of the decoder stages.
        down_widths: width of the downsampling module, for the U-Net of the paper's text; None for
            that of the official code, set by ``stem_width``.
        reduction: ``mean`` over the map (official code) or ``sum`` (paper).

    Shapes:
        image (B, 3, H, W), its Pose -> Encoding with codes (B, K, D)
    Source: factorized eq 1; factorized eq 4
    Differs: as in the official code, it never sees pixels unless ``features`` is 0
    """

    reads: Ports = (
        Port("encoding.features", channels="features"),
        Port("landmarks.prob", channels="num_landmarks"),
    )
    fills = ("codes",)
    needs_pose = True

    def __init__(
        self,
        *,
        num_landmarks: int,
        features: int = 24,
        out_channels: int = 32,
        stem_width: int = 0,
        widths: Sequence[int] = (64,),
        down_widths: Sequence[int] | None = None,
        reduction: Literal["sum", "mean"] = "mean",
    ) -> None:
        super().__init__()
        self.use_pixels = not features
        inputs = num_landmarks + (features or 3)
        self.net = factorized_unet(inputs, out_channels, widths, down_widths, stem_width, downs=1)
        self.reduction = reduction
        init_xavier(self)

    def forward(self, image: Tensor, pose: Pose) -> Encoding:
        prob = need(pose.landmarks, "prob")
        if self.use_pixels:
            inputs = 2 * F.interpolate(image, prob.shape[-2:], mode="area") - 1
        else:
            inputs = resize(need(pose.encoding, "features"), prob.shape[-2:])
        appearance, _ = self.net(torch.cat((prob.to(inputs.dtype), inputs), dim=1))
        return Encoding(codes=pool_parts(prob, appearance, self.reduction))
