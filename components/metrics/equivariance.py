"""Whether landmarks follow the content of images under known warps; needs no annotation."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any
from zlib import crc32

import numpy as np
import torch

from components.metrics._base import Array, get_landmarks, item_names, offset_lengths, to_numpy
from components.ops.per_item_random import ItemRandom
from components.ops.stats.aggregate import summarize
from components.ops.tps import affine_matrix, control_grid, fit
from components.ops.warp import warp
from registry.contract import Batch, Landmarks, Outputs, need
from registry.roles import METRICS

ROTATION, SCALE, SHIFT, BEND = math.radians(20), 0.15, 0.15, 0.04  # the largest; BEND: deviation


@METRICS.register_module("metrics/equivariance")
class Equivariance:
    """Squared error of landmarks under known warps, in percent of chance.

    Each image is rotated, scaled, shifted and bent (a thin-plate spline), the same way for every
    model. The landmarks of the warped image, mapped back, should be those of the original. What
    remains is divided by the mean squared distance between the two for *different* images, landmark
    by landmark: 0 follows the content exactly. Landmarks that ignore the image have 100, and so
    have those that mark a place of a still background, although they follow the warp. Also
    reported is the mean distance itself, in percent of the image.

    Source: none; for two series of points it is 1 minus Lin's concordance coefficient
    """

    baseline = "still_landmarks"

    def __init__(self) -> None:
        self.found: list[Array] = []
        self.back: list[Array] = []
        self.names: list[str] = []

    def view(self, batch: Batch) -> Batch:
        """Add the images under a warp that depends on their names alone."""
        images = need(batch, "driving", "the data set (data.test)")
        seeds = torch.tensor([crc32(name.encode()) for name in item_names(batch, len(images))])
        random = ItemRandom(seeds, 5, images.device)
        angle = random.uniform(-ROTATION, ROTATION)
        scale = 1 + random.uniform(-SCALE, SCALE, 1).expand(-1, 2)
        affine = affine_matrix(angle, scale, random.uniform(-SHIFT, SHIFT, 2))
        control = control_grid(4).to(images.device)
        moved = control @ affine[..., :2].mT + affine[..., None, :, 2]
        spline = fit(control, moved + BEND * random.normal(16, 2))
        warped = warp(images, spline.grid(*images.shape[-2:]), "border")
        return replace(batch, warped=warped, warp=spline)

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch: landmarks of the images and of their warped views; warp, name."""
        view: Landmarks = need(outputs, "warped_landmarks")
        spline = need(batch, "warp")
        self.found.append(to_numpy(get_landmarks(outputs).xy))
        self.back.append(to_numpy(spline(view.xy.float())))
        self.names += item_names(batch, len(view.xy))

    def guess(self, batch: Batch) -> Outputs:
        """Return one still landmark in the middle."""
        images = need(batch, "driving", "the data set (data.test)")
        return Outputs(landmarks=Landmarks(xy=images.new_zeros(len(images), 1, 2)))

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further figures under ``extra``."""
        found, back = np.concatenate(self.found), np.concatenate(self.back)
        error = ((back - found) ** 2).sum(axis=-1)  # (N, K)
        # the mean over all pairs of images, without going through them
        apart = ((back.mean(axis=0) - found.mean(axis=0)) ** 2).sum(axis=-1)
        unrelated = found.var(axis=0).sum(axis=-1) + back.var(axis=0).sum(axis=-1) + apart
        known = unrelated > 1e-12  # else a place that is the same in all images, found exactly
        share = np.divide(error, unrelated, out=np.ones_like(error), where=known)
        row = summarize(100 * share.mean(axis=1), self.names)
        row["extra"]["distance in % of image"] = float(offset_lengths(back - found, 100).mean())
        return {"metric": "equivariance_error", "unit": "% of chance", **row}
