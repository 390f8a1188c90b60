"""Find the crop in which a trained model sees its subject as it did in training."""

import os
from collections.abc import Sequence
from pathlib import Path

import numpy as np
from numpy.typing import NDArray
from torch import nn

from components.ops.stats.procrustes import fit_scale_and_shift
from registry.instances import Detections
from registry.roles import DETECTORS
from registry.runtime.progress import log_to
from registry.type_aliases import Array
from zoo.models.load import load
from zoo.tracking.inference.predict import predict


@DETECTORS.register_module("detectors/usual_pose")
class UsualPose(nn.Module):
    """The square in which a model's keypoints lie nearest to the mean pose of its prior.

    It serves as the ``data.finder`` of a model that searches pictures without a detector.

    Args:
        model: as ``zoo.load`` takes it, such as ``keypointgan-upper-body``.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Detections
    Raises:
        ValueError: the model has no ``bottlenecks/near_prior``, which holds that pose.
    Source: none
    """

    def __init__(self, *, model: str) -> None:
        super().__init__()
        self._model = load(model).requires_grad_(False)
        if self._model.usual_pose is None:
            raise ValueError(f"'{model}' knows no mean pose. Take one with bottlenecks/near_prior.")
        usual = self._model.usual_pose.cpu().numpy()
        self._pose, self._weights = usual[:, :2], usual[:, 2]

    def find_instances(
        self, frames: Sequence[NDArray[np.uint8]], min_score: float, zoom: float = 1.0
    ) -> list[Detections]:
        """Return the subjects that the model accepts in each frame, at any size."""
        found = []
        for frame in frames:
            with log_to(Path(os.devnull)):  # the caller counts the frames without a subject
                poses = predict(self._model, frame).xy[0]
            size = np.array(frame.shape[1::-1])
            fits = [self._fit(xy, size) for xy in poses if np.isfinite(xy).all()]
            squares = np.reshape(fits, (-1, 3))
            scores = np.ones(len(squares), np.float32)
            found.append(Detections(squares[:, :2], squares[:, 2], scores))
        return found

    def _fit(self, xy: Array, size: Array) -> Array:
        """Return x, y and side of the square of a pose (K, 2), by weighted least squares.

        The square stays within a picture of this width and height as far as it can, since a
        repeated border turns an arm at the edge into a long stripe.
        """
        half_side, centre = fit_scale_and_shift(xy, self._pose, self._weights, (1, size.max() / 2))
        room = np.maximum(size / 2 - half_side, 0)
        middle = (size - 1) / 2
        centre = np.clip(centre, middle - room, middle + room)
        return np.append(centre, 2 * half_side)
