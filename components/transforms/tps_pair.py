"""Thin-plate warps of an image pair: two warps of one image, or one warp of both."""

from dataclasses import dataclass, replace
from typing import Any

from torch import Tensor

from components.ops.grid import plane
from components.ops.tps import ImageSpline, match_aspect
from components.ops.warp import warp
from registry.contract import Batch, need
from registry.protocols import Warp
from registry.roles import TRANSFORMS


@TRANSFORMS.register_module("transforms/tps_pair")
@dataclass(kw_only=True, eq=False)
class TpsPair:
    """Warp driving (with all that belongs to it) and source, each with its own spline.

    The flow between the two images is transformed by both warps, or dropped if ``chained``.

    Args:
        source_warp: sampler of the source's splines; None warps it like the driving image, so
            that a pair of video frames keeps its still background.
        driving_warp: sampler of the driving image's splines; None leaves it unchanged.
        chained: warp the source from the warped driving image (IMM) instead of from the original.

    Shapes:
        Batch, seeds (B,) -> Batch
    Source: keypointgan sec 3.2; imm sec 3
    Differs: keypoints follow the warp, which no official code does; those that leave the image
        become invisible
    """

    source_warp: Warp | None = None
    driving_warp: Warp | None = None
    chained: bool = False

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        image = need(batch, "driving")
        source = need(batch, "source")
        spline = driving_spline = None
        flow = batch.flow
        if self.driving_warp is not None:
            spline = driving_spline = match_aspect(self.driving_warp(seeds, 1, image.device), image)
            batch = warp_driving(batch, spline)
        if self.chained:
            source = batch.driving
        if self.source_warp is not None:
            spline = match_aspect(self.source_warp(seeds, 2, image.device), image)
        if spline is None:
            return batch
        if source is image and self.source_warp is None:
            warped_source = batch.driving
        else:
            warped_source = warp(source, spline.grid(*image.shape[-2:]), padding="border")
        scene = batch.source_scene
        if scene is not None and not self.chained:
            scene = warp(scene, spline.grid(*image.shape[-2:]), padding="border")
        mask = batch.finder_mask if self.chained else batch.source_finder_mask
        if mask is not None:
            mask = warp(mask, spline.grid(*image.shape[-2:]), padding="border")
        if flow is not None:
            flow = None if self.chained else _warp_flow(flow, driving_spline, spline)
        return replace(
            batch, source=warped_source, source_scene=scene, source_finder_mask=mask, flow=flow
        )


def _warp_flow(flow: Tensor, driving: ImageSpline | None, source: ImageSpline) -> Tensor:
    """Return the flow (B, 2, h, w) between two images after each has been warped."""
    pixels = grid = plane(flow.shape[-2], flow.shape[-1], like=flow)
    if driving is not None:
        grid = driving.grid(*flow.shape[-2:])
        flow = warp(flow, grid, padding="border")
    ends = grid + flow.movedim(1, -1)
    return (source.invert(ends.flatten(1, 2)).view_as(ends) - pixels).movedim(-1, 1)


def warp_driving(batch: Batch, spline: ImageSpline) -> Batch:
    """Warp driving, target, scene, masks, weight and keypoints of a batch by one spline per item.

    Flow and a second view, which no longer match the driving image, are dropped.
    """
    driving = need(batch, "driving")
    grid = spline.grid(*driving.shape[-2:])
    target_is_driving = batch.target is driving
    updates: dict[str, Any] = {"driving": warp(driving, grid, padding="border")}
    if batch.target is not None:
        updates["target"] = (
            updates["driving"] if target_is_driving else warp(batch.target, grid, padding="border")
        )
    if batch.scene is not None:
        updates["scene"] = warp(batch.scene, grid, padding="border")
    if batch.finder_mask is not None:
        updates["finder_mask"] = warp(batch.finder_mask, grid, padding="border")
    if batch.mask is not None:
        updates["mask"] = warp(batch.mask, grid)
    if batch.weight is not None:
        updates["weight"] = warp(batch.weight, grid)  # 0 outside: padded pixels do not count
    if batch.keypoints is not None:
        keypoints = spline.invert(batch.keypoints)
        inside = (keypoints.abs() <= 1).all(dim=-1).float()
        updates["keypoints"] = keypoints
        updates["visible"] = inside if batch.visible is None else batch.visible * inside
    return replace(batch, **updates, flow=None, warped=None, warp=None)
