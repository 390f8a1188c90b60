"""Correct batch norm statistics that fit the augmented images but not the frames themselves."""

from __future__ import annotations

import copy
from typing import cast

import torch
from torch import Tensor, nn
from torch.optim.swa_utils import update_bn

from components.pipelines.detector import Detector

# Smaller gains on the training frames do not carry over to other recordings.
MAX_ERROR_RATIO = 0.5


@torch.no_grad()
def correct_batch_norm(model: Detector, images: Tensor, labels: Tensor) -> bool:
    """Measure the encoder's statistics on labelled frames; keep them if that halves the error.

    Training warps every image, which blurs it. Where a subject is a few pixels wide on a plain
    ground, the statistics of such images can be so far off that its own labels are missed.

    Args:
        model: in evaluation mode; it is changed in place.
        images: (F, 3, S, S) in [0, 1], without augmentation.
        labels: (F, K, 2) in [-1, 1], NaN where a keypoint is missing.

    Returns:
        Whether the new statistics were kept.
    """

    def error() -> float:
        landmarks = model.predict(images).landmarks
        assert landmarks is not None
        return float((landmarks.xy - labels).norm(dim=-1).nanmean())

    encoder = cast(nn.Module, model.encoder)
    before, state = error(), copy.deepcopy(encoder.state_dict())
    update_bn([images], encoder)
    if error() < MAX_ERROR_RATIO * before:
        return True
    encoder.load_state_dict(state)
    return False
