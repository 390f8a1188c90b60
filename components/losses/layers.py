"""Supervise foreground, mask and background by background subtraction."""

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from components.training.foreground import find_foreground
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/layers")
class Layers(nn.Module):
    """Compare each layer with a pseudo-label derived from the clip's background.

    The foreground is the finder's mask, or else the pixels that differ from the clip's background.
    The target of the mask is 1 on the foreground and 0 elsewhere. The target of the foreground
    layer is the image, on the foreground only. The target of the background layer is the source's
    background: the layer is decoded from the source, and cannot know the other view of a moving
    camera. Without a predicted mask, the first two terms are the render's errors outside and inside
    the foreground. Without a compositor, there is no background layer and no third term.

    Args:
        mask, foreground, background: weights of the three errors: cross-entropy, and two mean
            absolute differences of colours.
        pos_weight: weight of a foreground pixel in the cross-entropy; background pixels have 1.
        weight: loss weight.

    Shapes:
        outputs.layers or render, batch.target, batch.scene and the source's (B, 3, H, W) -> scalar
    Source: none
    """

    reads = ("render", "batch.target", "batch.scene", "batch.source", "batch.source_scene")

    def __init__(
        self,
        *,
        mask: float = 1.0,
        foreground: float = 2.0,
        background: float = 1.0,
        pos_weight: float = 2.0,
        weight: float = 1.0,
    ) -> None:
        super().__init__()
        self.weight = weight
        self.weights = (mask, foreground, background)
        self.pos_weight = pos_weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        layers = outputs.layers
        target = need(batch, "target")
        # a pseudo-label: no gradient flows through it
        foreground = at_least_float32(find_foreground(batch).detach())
        weight = 1 + (self.pos_weight - 1) * foreground
        scene = need(batch, "source_scene")
        background_weight = 1 + 9 * find_foreground(batch, "source")
        if layers is None or layers.mask is None:
            render = need(outputs, "render")
            errors = [_weighted_l1(render, target, 1 - foreground)]
            errors.append(_weighted_l1(render, target, foreground))
        else:
            mask = at_least_float32(layers.mask).clamp(1e-6, 1 - 1e-6)
            errors = [F.binary_cross_entropy(mask, foreground, weight)]
            errors.append(_weighted_l1(layers.foreground, target, foreground))
        if layers is not None:
            errors.append(_weighted_l1(layers.background, scene, background_weight))
        total: Tensor = sum(weight * error for weight, error in zip(self.weights, errors))  # type: ignore[assignment]
        return self.weight * total


def _weighted_l1(image: Tensor, target: Tensor, weight: Tensor) -> Tensor:
    """Return the weighted mean over pixels and colours of |image - target|."""
    error = (at_least_float32(image) - target).abs().mean(dim=1, keepdim=True)
    return (weight * error).sum() / (weight.sum() + 1)
