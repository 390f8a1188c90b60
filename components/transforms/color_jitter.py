"""Colour jitter of the image the pose is read from, so that the pose cannot carry appearance."""

from dataclasses import dataclass, replace

import torch
from torch import Tensor
from torchvision.transforms.v2 import functional as F

from components.ops.backend.transfer import upload
from components.ops.per_item_random import ItemRandom
from registry.contract import Batch, need
from registry.roles import TRANSFORMS

CHANNEL_HUES = (0, 1 / 3, 2 / 3)  # of red, green and blue, in turns


@TRANSFORMS.register_module("transforms/color_jitter")
@dataclass(kw_only=True, eq=False)
class ColorJitter:
    """Brightness, contrast, saturation and hue of ``driving``; target and source stay as they are.

    Args:
        brightness, contrast, saturation: factors are drawn from [1 - x, 1 + x].
        hue: shift is drawn from [-hue, hue], in turns.
        pair: also jitter source, target and scenes with the same parameters, as plain data
            augmentation.
        second_view: also jitter ``warped`` with independent parameters, so that the two views
            cannot be matched by their colours (DVE); ``transforms/second_view`` must come first.

    Shapes:
        Batch, seeds (B,) -> Batch
    Source: factorized sec 3
    Differs: always in this order; torchvision and FOMM shuffle the four
    """

    brightness: float = 0.4
    contrast: float = 0.4
    saturation: float = 0.4
    hue: float = 0.3
    pair: bool = False
    second_view: bool = False

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        image = need(batch, "driving")
        random = ItemRandom(seeds, 3, image.device)
        ranges = self.brightness, self.contrast, self.saturation, self.hue
        draw = [random.uniform(-r, r, 1, 1, 1) for r in ranges]
        if self.second_view:
            view = need(batch, "warped", "an earlier transforms/second_view")
            view_draw = [random.uniform(-r, r, 1, 1, 1) for r in ranges]
            batch = replace(batch, warped=jitter(view, view_draw))
        driving = jitter(image, draw)
        target = image if batch.target is None else batch.target
        if not self.pair:
            return replace(batch, driving=driving, target=target)
        source = need(batch, "source")
        scene, source_scene = batch.scene, batch.source_scene
        return replace(
            batch,
            driving=driving,
            target=driving if target is image else jitter(target, draw),
            source=driving if source is image else jitter(source, draw),
            scene=None if scene is None else jitter(scene, draw),
            source_scene=None if source_scene is None else jitter(source_scene, draw),
        )


def jitter(image: Tensor, draw: list[Tensor]) -> Tensor:
    """Change brightness, contrast, saturation and hue of each image, in this order.

    Shapes:
        (B, 3, H, W) in [0, 1], four (B, 1, 1, 1) -> (B, 3, H, W)
    """
    brightness, contrast, saturation, hue = draw
    to_grey = F.rgb_to_grayscale
    image = (image * (1 + brightness)).clamp(0, 1)
    mean = to_grey(image).mean(dim=(-2, -1), keepdim=True)
    image = (image - mean).mul_(1 + contrast).add_(mean).clamp_(0, 1)
    grey_image = to_grey(image)
    image = (image - grey_image).mul_(1 + saturation).add_(grey_image).clamp_(0, 1)
    return shift_hue(image, hue)


def shift_hue(image: Tensor, turns: Tensor) -> Tensor:
    """Shift the hue of each image; torchvision shifts a batch by one number only.

    Shapes:
        (B, 3, H, W) in [0, 1], turns (B, 1, 1, 1) -> (B, 3, H, W)
    """
    high, low = image.amax(dim=1, keepdim=True), image.amin(dim=1, keepdim=True)
    chroma = (high - low).clamp_min(1e-8)
    red, green, blue = image.split(1, dim=1)
    # The hue in sixths of a turn from red. A CPU is slow at `where` and at remainders.
    distance = 1 + (green + blue - low - red) / chroma
    hue = distance.copysign(green - blue) / 6 + turns
    offsets = hue - upload(torch.tensor(CHANNEL_HUES), image.device).view(1, 3, 1, 1)
    sixths = offsets.sub_(offsets.round()).abs_().mul_(6)
    return high - (high - low) * sixths.sub_(1).clamp_(0, 1)
