"""The first order motion model's detector: an image to maps of landmarks and local affine maps."""

from typing import Any, Literal, cast

import torch
from torch import Tensor, nn

from components.layers.conv import Conv2d
from components.layers.networks.avgpool_hourglass import AvgpoolHourglass, fit_hourglass
from components.ops.image.rescale import antialias_downsample
from registry.contract import Encoding
from registry.ports import Ports, Sizes
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/keypoint_hourglass")
class KeypointHourglass(nn.Module):
    """An hourglass on the downsampled image, then one 7x7 convolution for all maps.

    Args:
        num_landmarks: K.
        stride: downsampling factor; the sides of the image must be multiples of stride *
            2^depth.
        width: block expansion of the hourglass; 32 in the official code.
        max_width: maximum channels of a level.
        depth: number of levels of the hourglass.
        padding: padding of the last convolution; 3 keeps the size, 0 (as published) loses 6 pixels.
        jacobian: local affine maps for ``each`` landmark, a ``single`` one for all, or None.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K + M, h, w), h = H / stride - 6 + 2 padding
        with M = 4 K for ``each``, 4 for ``single``, 0 for None; features at H / stride
    Range:
        input [0, 1]; output K maps of logits, then the matrices row by row, initially the identity
    Source: fomm sec 3.1; fomm sec B
    """

    fills: Ports = ("maps", "features")

    def __init__(
        self,
        *,
        num_landmarks: int,
        stride: int = 4,
        width: int = 32,
        max_width: int = 1024,
        depth: int = 5,
        padding: int = 0,
        jacobian: Literal["each", "single"] | None = "each",
    ) -> None:
        super().__init__()
        self.stride = stride
        self.hourglass = AvgpoolHourglass(inputs=3, width=width, max_width=max_width, depth=depth)
        num_matrices = {"each": num_landmarks, "single": 1, None: 0}[jacobian]
        self.head = Conv2d(
            self.hourglass.channels, num_landmarks + 4 * num_matrices, 7, padding=padding
        )
        with torch.no_grad():
            self.head.weight[num_landmarks:] = 0
            bias = cast(Tensor, self.head.bias)
            bias[num_landmarks:] = torch.eye(2).flatten().repeat(num_matrices)

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Fit the hourglass to the image size, and drop affine maps that nothing reads."""
        arguments = fit_hourglass(sizes)
        if sizes.is_new:
            arguments["padding"] = 3  # other methods assume that the maps cover the whole image
        if "further_maps" not in sizes.wanted:
            arguments["jacobian"] = None
        return arguments

    def forward(self, image: Tensor) -> Encoding:
        features = self.hourglass(antialias_downsample(image, self.stride))
        return Encoding(maps=self.head(features), features=features)
