"""Whether landmarks follow the content of images under known warps; needs no annotation."""

import math
from dataclasses import replace
from typing import Any
from zlib import crc32

import numpy as np
import torch

from components.metrics._base import (
    StillBaseline,
    get_landmarks,
    isotropic_scales,
    item_names,
    offset_lengths,
    to_numpy,
)
from components.ops.per_item_random import ItemRandom
from components.ops.stats.aggregate import summarize
from components.ops.tps import affine_matrix, control_grid, fit, match_aspect
from components.ops.warp import warp
from registry.contract import Batch, Landmarks, Outputs, need
from registry.roles import METRICS
from registry.type_aliases import Array

MAX_ROTATION_RAD = math.radians(20)
MAX_SCALE_CHANGE = 0.15
MAX_SHIFT = 0.15  # normalized coordinates
BEND_STD = 0.04  # of the control points' offsets, in normalized coordinates


@METRICS.register_module("metrics/equivariance")
class Equivariance(StillBaseline):
    """Squared error of landmarks under known warps, in percent of chance.

    Each image is rotated, scaled, shifted and bent (a thin-plate spline), the same way for every
    model. The landmarks of the warped image, mapped back, should equal those of the original. Each
    landmark's squared error is divided by its chance level: the same error for *different* images.
    A score of 0 is exact equivariance. Landmarks that ignore the image score 100, as do landmarks
    on a static background, although these follow the warp. The mean distance, in percent of the
    image, is also reported.

    Source: none; for two series of points it is 1 minus Lin's concordance coefficient
    """

    _tallies = ("landmarks", "mapped_back", "names")

    def __init__(self) -> None:
        self.landmarks: list[Array] = []
        self.mapped_back: list[Array] = []
        self.names: list[str] = []

    def view(self, batch: Batch) -> Batch:
        """Add a warped view of each image, seeded by the image's name alone."""
        images = need(batch, "driving")
        seeds = torch.tensor([crc32(name.encode()) for name in item_names(batch, len(images))])
        random = ItemRandom(seeds, 5, images.device)
        angle = random.uniform(-MAX_ROTATION_RAD, MAX_ROTATION_RAD)
        scale = 1 + random.uniform(-MAX_SCALE_CHANGE, MAX_SCALE_CHANGE, 1).expand(-1, 2)
        affine = affine_matrix(angle, scale, random.uniform(-MAX_SHIFT, MAX_SHIFT, 2))
        control = control_grid(4).to(images.device)
        moved = control @ affine[..., :2].mT + affine[..., None, :, 2]
        bent = moved + BEND_STD * random.normal(16, 2)
        spline = match_aspect(fit(control, bent), images)
        warped = warp(images, spline.grid(*images.shape[-2:]), "border")
        return replace(batch, warped=warped, warp=spline)

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch: landmarks of the images and of their warped views; warp, name."""
        view: Landmarks = need(outputs, "warped_landmarks")
        spline = need(batch, "warp")
        scales = isotropic_scales(batch)
        self.landmarks.append(scales * to_numpy(get_landmarks(outputs).xy))
        self.mapped_back.append(scales * to_numpy(spline(view.xy.float())))
        self.names += item_names(batch, len(view.xy))

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        landmarks, mapped_back = np.concatenate(self.landmarks), np.concatenate(self.mapped_back)
        error = ((mapped_back - landmarks) ** 2).sum(axis=-1)  # (N, K)
        # the mean over all pairs of images, in closed form
        mean_offset = ((mapped_back.mean(axis=0) - landmarks.mean(axis=0)) ** 2).sum(axis=-1)
        chance_error = (
            landmarks.var(axis=0).sum(axis=-1) + mapped_back.var(axis=0).sum(axis=-1) + mean_offset
        )
        valid = chance_error > 1e-12  # zero for an exact landmark that is constant over images
        ratio = np.divide(error, chance_error, out=np.ones_like(error), where=valid)
        row = summarize(100 * ratio.mean(axis=1), self.names)
        row["extra"]["distance in % of image"] = float(
            offset_lengths(mapped_back - landmarks, 100).mean()
        )
        return {"metric": "equivariance_error", "unit": "% of chance", **row}
