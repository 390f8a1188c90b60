"""Run a model on a list of frames, a few at a time."""

from collections.abc import Sequence
from typing import Any

import numpy as np
import torch
from torch import Tensor

from components.data.media.frame import Frame
from registry.runtime.device import select_device
from registry.type_aliases import Array
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import WholeFrames
from zoo.tracking.inference.chain.loop import Chain
from zoo.tracking.inference.chain.pose import PoseEstimator

BATCH_SIZE = 8


def to_batch(images: Sequence[Array]) -> Tensor:
    """Return images (S, S, 3) uint8 as a batch (B, 3, S, S) in [0, 1], on the selected device."""
    return torch.from_numpy(np.stack(images)).to(select_device()).movedim(-1, 1) / 255


def predict_keypoints(model: Any, images: Sequence[Array]) -> tuple[Array, Array]:
    """Return a model's keypoints (F, J, 2) in [-1, 1] and their confidences (F, J).

    Args:
        model: from ``zoo.load``. One that gives no scores has confidence 1.
        images: F uint8 RGB images of any size.
    """
    chain = Chain(WholeFrames(model.preprocess, BATCH_SIZE), PoseEstimator(model, BATCH_SIZE))
    # With the identity in place of the way back to pixels, the points stay in [-1, 1].
    frames = (Frame(model.preprocess.fitted(image)[0], np.eye(2, 3)) for image in images)
    found = Estimates.concatenate(chain.iter_estimates(frames))
    scores = np.nan_to_num(found.keypoint_scores, nan=1)
    return found.xy.astype(np.float64), scores.astype(np.float64)
