"""A second view of the driving image, for losses that make landmarks follow a known warp."""

from dataclasses import dataclass, replace
from typing import Literal

from torch import Tensor

from components.ops.grid import Grid
from components.ops.tps import Spline, match_aspect
from components.ops.warp import warp
from registry.contract import Batch, need
from registry.data.deferred_images import transform_images
from registry.protocols import Warp
from registry.roles import TRANSFORMS


@TRANSFORMS.register_module("transforms/second_view")
@dataclass(kw_only=True, eq=False)
class SecondView:
    """Set ``warped``, the driving image under one spline per item, and ``warp``, that spline.

    Args:
        driving_warp: sampler of the splines.
        padding: how to fill positions outside the image; FOMM reflects.
        grid: coordinate convention of the spline; ``corners`` in FOMM.
        align_corners: convention of the sampler; True is FOMM with torch before 1.3.

    Shapes:
        Batch, seeds (B,) -> Batch
    Source: lorenz sec 3; fomm sec 3.3
    Differs: Lorenz et al. warp one image twice and compare both views in it; here the driving image
        is the first view, and the spline relates it to the second
    """

    fills = ("warped", "warp")

    driving_warp: Warp
    padding: Literal["border", "reflection"] = "border"
    grid: Grid = "half_pixel"
    align_corners: bool = False

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        image = need(batch, "driving")
        drawn = self.driving_warp(seeds, 4, image.device)
        spline = match_aspect(drawn, image)
        height, width = image.shape[-2:]

        def warp_images(images: Tensor) -> Tensor:
            sampling_grid = spline.grid(height, width, self.grid)
            return warp(images, sampling_grid, self.padding, self.align_corners)

        # a user's spline class may depend on state that the cache key lacks
        if type(drawn) is Spline:
            name = "warp", self.padding, self.grid, self.align_corners, drawn.kernel, drawn.canvas
            tensors = (drawn.control, drawn.weight, drawn.affine)
            rows = (tensor.expand(len(image), -1, -1) for tensor in tensors)
            warped = transform_images(image, warp_images, name, *rows)
        else:
            warped = warp_images(image)
        return replace(batch, warped=warped, warp=spline)
