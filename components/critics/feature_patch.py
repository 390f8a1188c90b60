"""The patch critic of FOMM and Monkey-Net, which also returns the features of its blocks."""

from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import Conv2d
from components.layers.instance_norm import InstanceNorm
from components.layers.spectral_norm import spectral_norm
from components.ops.image.rescale import antialias_downsample
from registry.contract import Judgement
from registry.ports import Port, Ports
from registry.roles import CRITICS


@CRITICS.register_module("critics/feature_patch")
class FeaturePatch(nn.Module):
    """Blocks of convolution 4x4 without padding, instance norm, leaky ReLU, pooling by 2.

    Args:
        widths: channels of the blocks.
        num_landmarks: K, the number of drawn maps concatenated with the image; 0 for none.
        pool_last: also pool after the last block (Monkey-Net).
        spectral: spectral normalisation of all convolutions.
        scales: number of scales 1, 1/2, 1/4 ..., each with its own weights.
        in_channels: 3 for images, 1 for pose images.

    Shapes:
        image (B, 3, H, W), condition: drawn landmarks (B, K, H, W), if K > 0
        -> Judgement with one score (B, 1, h, w) per scale, features: one (B, width, i, j) per block
        of each scale; 256 -> 126, 61, 29, 26 with four blocks
    Range:
        input [0, 1]; output linear (least squares)
    Source: fomm sec B; monkeynet sec 3
    Differs: as in both official codes, no norm in the first block; at smaller scales drawn maps are
        downsampled like the image; FOMM redraws them (its configs have one scale)
    """

    reads: Ports = (
        Port("sample", channels="in_channels", layout="map"),
        Port("condition", channels="num_landmarks", optional=True),
    )
    fills = ("features",)

    def __init__(
        self,
        *,
        widths: Sequence[int] = (64, 128, 256, 512),
        num_landmarks: int = 0,
        pool_last: bool = False,
        spectral: bool = False,
        scales: int = 1,
        in_channels: int = 3,
    ) -> None:
        super().__init__()
        convs = [Conv2d(a, b, 4) for a, b in pairwise((in_channels + num_landmarks, *widths))]
        last = Conv2d(widths[-1], 1, 1)
        self.convs = nn.ModuleList(spectral_norm(c) if spectral else c for c in convs)
        norms = [InstanceNorm(w, affine=True) for w in widths[1:]]
        self.norms = nn.ModuleList([nn.Identity(), *norms])
        self.last = spectral_norm(last) if spectral else last
        self.num_pools = len(widths) if pool_last else len(widths) - 1
        self.num_landmarks = num_landmarks
        self.conditional = num_landmarks > 0
        shared: dict[str, Any] = {
            "pool_last": pool_last,
            "spectral": spectral,
            "in_channels": in_channels,
        }
        self.further = nn.ModuleList(
            FeaturePatch(widths=widths, num_landmarks=num_landmarks, **shared)
            for _ in range(scales - 1)
        )

    def forward(self, image: Tensor, condition: Tensor | None = None) -> Judgement:
        num_maps = 0 if condition is None else condition.shape[1]
        if num_maps != self.num_landmarks:
            raise ValueError(
                f"critics/feature_patch: {num_maps} drawn landmarks, but num_landmarks is "
                f"{self.num_landmarks}. The pipeline's rasterizer draws them: set both or neither."
            )
        x = image if condition is None else torch.cat((image, condition), dim=1)

        features = []
        for i, (conv, norm) in enumerate(zip(self.convs, self.norms)):
            x = F.leaky_relu(norm(conv(x)), 0.2)
            if i < self.num_pools:
                x = F.avg_pool2d(x, 2)
            features.append(x)
        scores = [self.last(x)]
        for i, critic in enumerate(self.further, start=1):
            inputs = (image,) if condition is None else (image, condition)
            coarser = critic(*(antialias_downsample(each, 2**i) for each in inputs))
            scores += coarser.scores
            features += coarser.features
        return Judgement(scores=tuple(scores), features=tuple(features))
