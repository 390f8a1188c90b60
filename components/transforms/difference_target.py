"""BKinD's target: where two frames differ, so that only the moving region must be reconstructed."""

from dataclasses import replace

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from components.ops.image.quality import gaussian_blur, ssim_terms
from components.training.foreground import keep_on_subject
from registry.contract import Batch, need
from registry.roles import TRANSFORMS


@TRANSFORMS.register_module("transforms/difference_target")
class DifferenceTarget:
    """Set the target to the difference of driving and source: a still background is black.

    Source and driving must be two frames of a clip. Put this transform after those that warp
    images, and before those that change the colours of only one image. With a finder's masks, the
    background is black even if the camera moves.

    Shapes:
        Batch, seeds (B,) -> Batch with target (B, 3, H, W), three equal channels
    Range:
        [0, 1]: 0 where nothing moved, 0.5 where the frames have nothing in common, more where light
        and dark are exchanged
    Source: bkind sec 3
    """

    fills = ("target",)
    subtracts_background = True

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        driving = need(batch, "driving")
        source = need(batch, "source")
        moving = keep_on_subject(difference(source, driving), batch)
        return replace(batch, target=moving.expand(-1, 3, -1, -1))


def difference(first: Tensor, second: Tensor) -> Tensor:
    """Return half of 1 - SSIM's factor of contrast and structure, averaged over colours, blurred.

    Shapes:
        (B, 3, H, W), (B, 3, H, W) -> (B, 1, H, W)
    Range:
        [0, 1]
    Source: bkind sec 3
    Differs: as in the official code, SSIM's luminance factor is left out, and the map is blurred.
        Half of the official values, which reach 2
    """
    # centring reduces cancellation in the variances and does not change the structure term
    both = at_least_float32(torch.cat((first, second))) - 0.5
    with torch.autocast(both.device.type, enabled=False):
        _, structure = ssim_terms(*F.pad(both, (10, 10, 10, 10), mode="replicate").chunk(2))
        return gaussian_blur((1 - structure).mean(dim=1, keepdim=True) / 2, 1.0)
