"""Run a model on a list of frames, a few at a time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import torch
from numpy.typing import NDArray

BATCH_SIZE = 8

Array = NDArray[Any]


def predict_keypoints(model: Any, images: Sequence[Array]) -> tuple[Array, Array]:
    """Return a model's keypoints (F, J, 2) in [-1, 1] and their confidences (F, J).

    Args:
        model: from ``zoo.load``. One that gives no scores has confidence 1.
        images: F uint8 RGB images of any size.
    """
    xy, scores = [], []
    for start in range(0, len(images), BATCH_SIZE):
        batch = model.preprocess(images[start : start + BATCH_SIZE]).images
        landmarks = model.predict(batch).landmarks
        xy.append(landmarks.xy)
        score = landmarks.score
        scores.append(torch.ones(landmarks.xy.shape[:2]) if score is None else score)
    return torch.cat(xy).cpu().double().numpy(), torch.cat(scores).cpu().double().numpy()
