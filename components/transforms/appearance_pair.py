"""Colour jitter that separates appearance from shape, with independent parameters for each."""

from dataclasses import dataclass, replace

from torch import Tensor

from components.ops.per_item_random import ItemRandom
from components.transforms.color_jitter import shift_hue
from registry.contract import Batch, need
from registry.roles import TRANSFORMS


@TRANSFORMS.register_module("transforms/appearance_pair")
@dataclass(kw_only=True, eq=False)
class AppearancePair:
    """Jitter colours independently for driving, for source and target together, and ``warped``.

    Args:
        contrast, saturation: factors are drawn from [1 - x, 1 + x].
        brightness: the offset is drawn from [-x, x].
        hue: shift is drawn from [-hue, hue], in turns.

    Shapes:
        Batch, seeds (B,) -> Batch
    Source: lorenz sec 3
    Differs: values are clipped to [0, 1] after each step, not only at the end
    """

    contrast: float = 0.5
    brightness: float = 0.3
    saturation: float = 0.1
    hue: float = 0.3

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        driving = need(batch, "driving")
        source = need(batch, "source")
        ranges = self.contrast, self.brightness, self.saturation, self.hue
        randoms = [ItemRandom(seeds, stream, driving.device) for stream in (5, 6, 7)]
        pose_jitter, appearance_jitter, view_jitter = (
            [random.uniform(-r, r, 1, 1, 1) for r in ranges] for random in randoms
        )
        return replace(
            batch,
            driving=jitter(driving, pose_jitter),
            source=jitter(source, appearance_jitter),
            target=jitter(driving if batch.target is None else batch.target, appearance_jitter),
            warped=None if batch.warped is None else jitter(batch.warped, view_jitter),
        )


def jitter(image: Tensor, draw: list[Tensor]) -> Tensor:
    """Change contrast, brightness, saturation and hue of each image, in this order.

    Shapes:
        (B, 3, H, W) in [0, 1], four (B, 1, 1, 1) -> (B, 3, H, W)
    """
    contrast, brightness, saturation, hue = draw
    mean = image.mean(dim=(-2, -1), keepdim=True)
    image = (mean + (image - mean) * (1 + contrast) + brightness).clamp(0, 1)
    value = image.amax(dim=1, keepdim=True)  # HSV saturation: value and hue stay
    image = (value - (value - image) * (1 + saturation)).clamp(0, 1)
    return shift_hue(image, hue)
