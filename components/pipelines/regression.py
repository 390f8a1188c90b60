"""Named keypoints as an affine function of the landmarks that another model has discovered."""

from __future__ import annotations

import torch
from torch import Tensor, nn

from registry.contract import Batch, Landmarks, Outputs, need
from registry.protocols import Pipeline
from registry.roles import PIPELINES


@PIPELINES.register_module("pipelines/regression")
class Regression(nn.Module):
    """image_pipeline -> linear layer, which ``keypoint-zoo fit --model`` fits to a few labels.

    Args:
        image_pipeline: trained and frozen; detects K landmarks in an image.
        num_landmarks: K.
        num_keypoints: J.

    Source: factorized sec 4.2; imm sec 4
    Differs: with an intercept
    """

    fills = infers = frozenset({"landmarks"})

    def __init__(self, *, image_pipeline: Pipeline, num_landmarks: int, num_keypoints: int) -> None:
        super().__init__()
        self.image_pipeline = image_pipeline.requires_grad_(False).eval()
        self.linear = nn.Linear(2 * num_landmarks, 2 * num_keypoints)

    def train(self, mode: bool = True) -> Regression:
        """Set the mode; the image pipeline stays in evaluation mode."""
        super().train(mode)
        self.image_pipeline.eval()
        return self

    def forward(self, batch: Batch) -> Outputs:
        """Predict the keypoints of the driving image."""
        return self._regress_keypoints(need(batch, "driving", "the training dataset (data.train)"))

    def _regress_keypoints(self, images: Tensor) -> Outputs:
        xy = self.image_pipeline.predict(images).landmarks.xy
        with torch.autocast(xy.device.type, enabled=False):  # bfloat16 would be off by pixels
            keypoints = self.linear(xy.flatten(1).to(self.linear.weight.dtype))
        return Outputs(landmarks=Landmarks(xy=keypoints.unflatten(1, (-1, 2))))

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the parameters of the linear layer as the only group."""
        return {"regression": list(self.linear.parameters())}

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Predict the keypoints of images.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks, xy (B, J, 2)
        """
        return self._regress_keypoints(images)

    def infer(self, batch: Batch) -> Outputs:
        """Return the outputs for evaluation: the keypoints of the driving image.

        Shapes:
            Batch with driving (B, 3, H, W) -> Outputs with landmarks
        """
        return self.predict(need(batch, "driving"))
