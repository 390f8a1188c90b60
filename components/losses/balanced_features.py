"""BKinD's reconstruction loss: VGG feature errors, each normalised by its typical size."""

from collections.abc import Sequence

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.losses.perceptual import Perceptual, mean_error
from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/balanced_features")
class BalancedFeatures(nn.Module):
    """Sum over taps of e / (0.99 c + 0.01 e), e the mean squared difference of VGG19's features.

    The squared difference is multiplied by ``batch.weight``, if any, before the mean; that mask is
    resized bilinearly to each tap (feature layer). Gradients also flow through the divisor, so a
    tap with a large error is weighted less.

    Args:
        weights: VGG19 weights: ``torchvision`` (downloads once), a file, or ``random`` for runs and
            tests without a download, as in ``losses/perceptual``.
        name, feature_scale: a model of timm in place of the VGG, as in ``losses/perceptual``.
        taps: layers to compare: ``input``, or names of convolutions, read after their ReLU.
        layer_scales: c, the typical error of each tap.
        width: channels of the first convolution, 64 in VGG; others only with random filters.
        weight: loss weight.

    Shapes:
        outputs.render and batch.target (B, 3, H, W) in [0, 1] -> scalar
    Range:
        VGG receives the images in [0, 2], the original range of ``transforms/difference_target``

    Raises:
        ConfigError: weights are unavailable; random ones are never a fallback.
    Source: bkind sec 3
    Differs: the official code calls the divisor a running average, but keeps none
    """

    reads = ("render", "batch.target")
    fetches_weights = True
    autocasts = True

    usual: Tensor  # layer_scales

    def __init__(
        self,
        *,
        weights: str,
        name: str | None = None,
        feature_scale: float = 1.0,
        taps: Sequence[str] = ("input", "conv1_2", "conv2_2", "conv3_2", "conv4_2", "conv5_2"),
        layer_scales: Sequence[float] = (100.0, 1.6, 2.3, 1.8, 2.8, 100.0),
        width: int = 64,
        weight: float = 1.0,
    ) -> None:
        super().__init__()
        self.weight = weight
        self.vgg = Perceptual(
            weights=weights,
            name=name,
            feature_scale=feature_scale,
            taps=taps,
            relu=True,
            tap_weights=[1.0] * len(taps),
            input_range="difference",
            width=width,
        )
        self.register_buffer("usual", torch.tensor(layer_scales), persistent=False)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        render = need(outputs, "render")
        target = need(batch, "target")
        with torch.no_grad():
            target_features = self.vgg.features(target)
        errors = [
            _masked_error(a, b, batch.weight)
            for a, b in zip(self.vgg.features(render), target_features)
        ]
        return self.weight * balance_error(torch.stack(errors), self.usual).sum()


def _masked_error(a: Tensor, b: Tensor, mask: Tensor | None) -> Tensor:
    if mask is not None:  # mean_error would resize by nearest neighbour, as IMM does
        mask = F.interpolate(at_least_float32(mask), a.shape[-2:], mode="bilinear")
    return mean_error(a, b, mask, "l2")


def balance_error(error: Tensor, scale: Tensor | float) -> Tensor:
    """Return error / (0.99 scale + 0.01 error).

    Source: bkind sec 3
    """
    return error / (0.99 * scale + 0.01 * error)
