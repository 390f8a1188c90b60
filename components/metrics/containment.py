"""How much of each landmark's probability lies on the foreground."""

from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.metrics._base import get_landmarks, item_names, to_numpy
from components.ops.backend.transfer import to_float64
from components.ops.stats.aggregate import summarize
from registry.contract import Batch, Landmarks, Outputs, need
from registry.roles import METRICS
from registry.type_aliases import Array


@METRICS.register_module("metrics/containment")
class Containment:
    """Fraction of each landmark's softmax mass in the foreground, mean over images and landmarks.

    Every landmark is also reported, the least contained first. The baseline is a uniform map: the
    fraction of the image that is foreground.

    Source: factorized sec 4.2; factorized fig 2
    Differs: the mask is averaged down to the size of the maps; the mean over landmarks is ours:
        the paper plots the landmarks and names the least contained
    """

    reads = ("landmarks.prob",)
    baseline = "uniform_map"
    higher_is_better = True
    _tallies = ("masses", "names")

    def __init__(self) -> None:
        self.masses: list[Array] = []
        self.names: list[str] = []

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch."""
        mask = to_float64(_get_mask(batch))
        prob = to_float64(need(get_landmarks(outputs), "prob"))
        height, width = prob.shape[-2:]
        masses = (prob * F.adaptive_avg_pool2d(mask, (height, width))).sum(dim=(2, 3))
        self.masses.append(100 * to_numpy(masses))
        self.names += item_names(batch, len(mask))

    def guess(self, batch: Batch) -> Outputs:
        """Return one landmark spread over the whole image."""
        prob = torch.ones_like(_get_mask(batch))
        prob /= prob[0].numel()
        return Outputs(landmarks=Landmarks(xy=prob.new_zeros(len(prob), 1, 2), prob=prob))

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        masses = np.concatenate(self.masses)
        row = summarize(masses.mean(axis=1), self.names)
        per_landmark = masses.mean(axis=0)
        row["extra"]["least contained"] = float(np.min(per_landmark))
        for k in np.argsort(per_landmark):
            row["extra"][f"landmark {k}"] = float(per_landmark[k])
        return {"metric": "containment", "unit": "% of mass", **row}


def _get_mask(batch: Batch) -> Tensor:
    return need(batch, "mask", "a dataset with foreground masks (data.test)")
