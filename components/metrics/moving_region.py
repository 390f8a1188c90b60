"""Reconstruction error on the moving region; needs no annotation."""

from typing import Any

import numpy as np

from components.baselines import FOREGROUND_THRESHOLD
from components.metrics._base import ImageScore, item_names, to_numpy
from components.ops.backend.transfer import to_float64
from components.ops.stats.aggregate import summarize
from registry.contract import Batch, Outputs, need
from registry.roles import METRICS

PAIR_FIELDS = ("source", "target")


@METRICS.register_module("metrics/moving_region")
class MovingRegion(ImageScore):
    """Absolute error of renders where source and target differ, in percent of copying the source.

    A static background is easy to reconstruct and would hide the error on the foreground. A pixel
    therefore counts only if source and target differ by more than 15 of 255 in some channel. The
    error is pooled over all such pixels, and pairs without any are skipped. Test data of single
    images (``pair="same"``) have no moving pixels.

    Raises:
        ValueError: no pair has a moving pixel.
    """

    reads = ("render",)

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch: render; source, target, name."""
        render = to_float64(need(outputs, "render")).clamp(0, 1)
        source, target = (to_float64(need(batch, k)) for k in PAIR_FIELDS)
        moving = (source - target).abs().amax(dim=1) > FOREGROUND_THRESHOLD / 255
        errors = [
            ((image - target).abs().mean(dim=1) * moving).sum(dim=(1, 2))
            for image in (render, source)
        ]
        self.scores.append(np.stack([to_numpy(error) for error in errors], axis=1))
        self.names += item_names(batch, len(render))

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        render_error, copy_error = np.concatenate(self.scores).T
        has_motion = copy_error > 0
        if not has_motion.any():
            raise ValueError(
                "metrics/moving_region: source and target are the same in all test images. "
                "Use test data whose pairs are different frames of a clip."
            )
        names = [name for name, keep in zip(self.names, has_motion) if keep]
        row = summarize(100 * render_error[has_motion] / copy_error[has_motion].mean(), names)
        return {"metric": "moving_region_error", "unit": "% of copying", **row}
