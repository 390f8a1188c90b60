"""Named keypoints as an affine function of the landmarks that another model has discovered."""

from typing import Any

import torch
from torch import Tensor, nn

from components.base_pipeline import BasePipeline, predict_with_grad
from registry.contract import Batch, Landmarks, Outputs, need
from registry.protocols import Pipeline
from registry.roles import PIPELINES


@PIPELINES.register_module("pipelines/regression")
class Regression(BasePipeline):
    """image_pipeline -> linear layer, which learns from a few labels.

    Args:
        image_pipeline: trained and frozen; detects K landmarks in an image.
        num_landmarks: K.
        num_keypoints: J.

    Source: factorized sec 4.2; imm sec 4
    Differs: with an intercept
    """

    connect_parts = None
    main_group = "regression"
    frozen_parts = ("image_pipeline",)
    fills = infers = frozenset({"landmarks"})

    def __init__(self, *, image_pipeline: Pipeline, num_landmarks: int, num_keypoints: int) -> None:
        super().__init__()
        self.image_pipeline: Any = image_pipeline
        self.linear = nn.Linear(2 * num_landmarks, 2 * num_keypoints)

    def forward(self, batch: Batch) -> Outputs:
        """Predict the keypoints of the driving image."""
        return Outputs(landmarks=self.find_landmarks(need(batch, "driving")))

    def find_landmarks(self, images: Tensor) -> Landmarks:
        xy = need(predict_with_grad(self.image_pipeline, images), "landmarks").xy
        with torch.autocast(xy.device.type, enabled=False):  # bfloat16 would be off by pixels
            keypoints = self.linear(xy.flatten(1).to(self.linear.weight.dtype))
        return Landmarks(xy=keypoints.unflatten(1, (-1, 2)))
