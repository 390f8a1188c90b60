"""How well the predicted foreground mask matches the true one."""

from typing import Any

import numpy as np
import torch

from components.metrics._base import item_names, to_numpy
from components.ops.backend.transfer import to_float64
from components.ops.stats.aggregate import summarize
from registry.contract import Batch, Layers, Outputs, need
from registry.roles import METRICS
from registry.type_aliases import Array


@METRICS.register_module("metrics/mask_iou")
class MaskIou:
    """Intersection over union of predicted and true foreground (threshold 0.5), mean over frames.

    The baseline predicts the mean mask of ``data.fit``. Also reported are the mean of the predicted
    mask and its binarisation, the mean of ``|2 m - 1|``: 1 for a binary mask.

    Source: none
    """

    reads = ("layers.mask",)
    baseline = "mean_mask"
    fits = True
    higher_is_better = True
    _tallies = ("statistics", "names")
    _fit_tallies = _guess_tallies = ("mask_sum", "count")

    def __init__(self) -> None:
        self.mask_sum = torch.zeros(())
        self.count = 0
        self.statistics: list[Array] = []
        self.names: list[str] = []

    def fit(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch of ``data.fit`` to the mean mask."""
        mask = to_float64(need(batch, "mask", "a dataset with foreground masks (data.fit)"))
        self.mask_sum = self.mask_sum.to(mask) + mask.sum(dim=0)
        self.count += len(mask)

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch of the test set."""
        target = need(batch, "mask", "a dataset with foreground masks (data.test)") > 0.5
        layers = need(outputs, "layers")
        mask = to_float64(need(layers, "mask"))
        predicted, target = mask > 0.5, target.to(mask.device)
        intersection, union = (
            region.sum(dim=(1, 2, 3)) for region in (predicted & target, predicted | target)
        )
        iou = (intersection / union).nan_to_num(1.0)  # both masks are empty
        means = (mask.mean(dim=(1, 2, 3)), (2 * mask - 1).abs().mean(dim=(1, 2, 3)))
        self.statistics.append(np.stack([to_numpy(values) for values in (100 * iou, *means)]))
        self.names += item_names(batch, len(target))

    def guess(self, batch: Batch) -> Outputs:
        """Predict the mean mask of ``data.fit`` for any image."""
        image = need(batch, "driving")
        mask = (self.mask_sum / self.count).expand(len(image), -1, -1, -1)
        return Outputs(layers=Layers(foreground=image, background=image, mask=mask))

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        iou, mean, binarisation = np.concatenate(self.statistics, axis=1)
        row = summarize(iou, self.names)
        row["extra"] = {
            "mask mean": float(mean.mean()),
            "binarisation": float(binarisation.mean()),
        }
        return {"metric": "mask_iou", "unit": "%", **row}
