"""Train a detector of the animals in whole frames."""

from __future__ import annotations

from typing import cast

from torch import nn

from registry.contract import Batch, Outputs
from registry.protocols import InstanceDetector
from registry.roles import PIPELINES


@PIPELINES.register_module("pipelines/instance_detection")
class InstanceDetection(nn.Module):
    """Pass a batch through a detector, whose outputs the losses read.

    Other configs take the trained detector with ``train.init``, as ``named_ensemble`` does.

    Args:
        detector: such as ``detectors/centernet``.

    Source: none
    """

    task = "object-detection"

    def __init__(self, *, detector: InstanceDetector) -> None:
        super().__init__()
        self.detector = cast(nn.Module, detector)
        self.fills = frozenset(detector.fills)

    def forward(self, batch: Batch) -> Outputs:
        """Return the detector's outputs for the driving image."""
        return self.detector(batch)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return all parameters as the only group."""
        return {"detector": [p for p in self.parameters() if p.requires_grad]}
