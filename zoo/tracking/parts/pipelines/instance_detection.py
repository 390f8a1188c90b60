"""Train a detector of the animals in whole frames."""

from dataclasses import replace
from typing import Any, cast

import torch
from torch import Tensor, nn

from components.base_pipeline import BasePipeline
from registry.contract import Batch, Landmarks, Outputs
from registry.data.loader import RunCache
from registry.protocols import InstanceDetector
from registry.roles import PIPELINES
from registry.signatures import call_optional


@PIPELINES.register_module("pipelines/instance_detection")
class InstanceDetection(BasePipeline):
    """Pass a batch through a detector, whose outputs the losses read.

    Other configs take the trained detector with ``train.init``, as ``named_ensemble_v2`` does.

    Args:
        detector: such as ``detectors/centernet``.

    Source: none
    """

    connect_parts = None
    main_group = "detector"
    infers = frozenset()
    task = "object-detection"

    def __init__(self, *, detector: InstanceDetector) -> None:
        super().__init__()
        self.detector = cast(nn.Module, detector)
        self.fills = frozenset(detector.fills)

    def forward(self, batch: Batch) -> Outputs:
        """Return the detector's outputs for the driving image."""
        return self.detector(batch)

    def prepare(self, dataset: Any, cache: RunCache) -> Any:
        """Return the dataset, after passing it to the detector's ``learn_boxes``, if it has one."""
        call_optional(self.detector, "learn_boxes", dataset)
        return dataset

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Return the detector's raw outputs; use ``detector.find_instances`` for its boxes.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks (B, 0, 2)
        """
        no_landmarks = Landmarks(xy=images.new_zeros(len(images), 0, 2))
        return replace(self(Batch(driving=images)), landmarks=no_landmarks)
