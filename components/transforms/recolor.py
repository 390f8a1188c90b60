"""Randomly remap the colours of an image, to diversify a dataset of few subjects."""

import math
from dataclasses import replace

from torch import Tensor

from components.ops.per_item_random import ItemRandom
from registry.contract import Batch, need
from registry.roles import TRANSFORMS

NUM_WAVES = 4
FREQUENCY = 2.0  # standard deviation, in radians from black to white in one channel
STREAM = 83


@TRANSFORMS.register_module("transforms/recolor")
class Recolor:
    """Add a random smooth function of each pixel's colour to ``driving``: a sum of four waves.

    Unlike ``transforms/color_jitter``, this can make a dark shirt brighter than the wall. Equal
    colours stay equal, so hands still match their face. Target and source stay as they are.

    Args:
        strength: the amplitude of an image's change is drawn from [0, strength].

    Shapes:
        Batch with driving (B, 3, H, W), seeds (B,) -> Batch
    Range:
        [0, 1]; an image that would exceed this loses contrast instead
    Source: none
    """

    def __init__(self, *, strength: float = 1.0) -> None:
        self.strength = strength

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        image = need(batch, "driving")
        random = ItemRandom(seeds, STREAM, image.device)
        frequencies = FREQUENCY * random.normal(NUM_WAVES, 3)
        phases = random.uniform(0, 2 * math.pi, NUM_WAVES, 1)
        amplitudes = random.uniform(0, self.strength, 1, 1) * random.normal(3, NUM_WAVES)
        colors = image.flatten(2)
        waves = (frequencies.to(colors) @ colors + phases).sin()
        colors = colors + amplitudes.to(waves) @ waves / math.sqrt(NUM_WAVES)
        low = colors.amin(dim=(1, 2), keepdim=True).clamp_max(0)
        high = colors.amax(dim=(1, 2), keepdim=True).clamp_min(1)
        driving = ((colors - low) / (high - low)).reshape(image.shape)
        target = image if batch.target is None else batch.target
        return replace(batch, driving=driving, target=target)
