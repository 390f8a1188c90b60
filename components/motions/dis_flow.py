"""Optical flow without weights: OpenCV's dense inverse search."""

import numpy as np
import torch
from torch import Tensor, nn
from torchvision.transforms.v2.functional import rgb_to_grayscale

from components.data.motion.optical_flow import make_fine_flow
from components.ops.flow import normalize_flow
from registry.roles import MOTIONS
from registry.testing.example_inputs import Example


@MOTIONS.register_module("motions/dis_flow")
class DisFlow(nn.Module):
    """Dense inverse search (Kroeger et al., 2016), down to the images' own resolution.

    The flow is computed on the CPU, whatever the images' device, and has no gradient.

    Args:
        patch_size: side of the matched patches, in pixels.
        patch_stride: stride between patches, in pixels.
        smoothness: the weight of the smoothness term in the variational refinement.
        iterations: number of variational refinement iterations at each scale.

    Shapes:
        driving (B, 3, H, W), source (B, 3, H, W) -> (B, 2, H, W)
    Range:
        images [0, 1]; displacements from driving to source, in normalized coordinates
    Source: none
    """

    differentiable = False

    def __init__(
        self,
        *,
        patch_size: int = 8,
        patch_stride: int = 4,
        smoothness: float = 20.0,
        iterations: int = 2,
    ) -> None:
        super().__init__()
        self.patch_size = patch_size
        self.patch_stride = patch_stride
        self.smoothness = smoothness
        self.iterations = iterations

    def forward(self, driving: Tensor, source: Tensor) -> Tensor:
        estimate = make_fine_flow(
            self.patch_size, self.patch_stride, self.smoothness, self.iterations
        )
        first, second = (
            rgb_to_grayscale(images.detach())[:, 0].mul(255).round().clamp(0, 255).byte().cpu()
            for images in (driving, source)
        )
        pairs = zip(first.contiguous().numpy(), second.contiguous().numpy(), strict=True)
        flow = np.stack([estimate(*pair) for pair in pairs])
        return normalize_flow(torch.from_numpy(flow).to(driving).movedim(-1, 1))

    def example(self, make: Example) -> tuple[Tensor, ...]:
        return make.image(), make.image()
