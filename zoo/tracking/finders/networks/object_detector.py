"""DETR of the transformers library, which names the people and animals in an image.

Its paper is Carion et al., End-to-End Object Detection with Transformers, 2020.
"""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
import torch

from registry.errors import ConfigError, did_you_mean
from registry.runtime.device import select_device
from registry.subjects import Box
from registry.type_aliases import Array
from zoo.tracking.finders.networks.transformers_files import (
    fetch_model,
    load_model,
    loading,
    to_input,
)

KIND = "DETR"
NUM_PIXELS = 640 * 360  # of its input; a subject is large, and more take longer
MIN_CONFIDENCE = 0.7


class Detection(NamedTuple):
    """One object in an image.

    Attributes:
        box: (left, top, width, height).
        label: the likeliest of the wanted classes.
        confidence: that it is of any of them. An animal that DETR does not know resembles several.
        label_confidence: that it is of that class.
    """

    box: Box
    label: str
    confidence: float
    label_confidence: float


class ObjectDetector:
    """Finds the objects of some classes.

    Args:
        source: ``hf:OWNER/REPO[@REVISION]``, or a folder of ``save_pretrained``.
        classes: names that the model's config has.

    Raises:
        ConfigError: the files are unavailable or hold no DETR, or a class is unknown.
    """

    def __init__(self, source: str, classes: Sequence[str]) -> None:
        folder = fetch_model(source, KIND)
        with loading(source, KIND):
            from transformers import DetrForObjectDetection

            model = load_model(DetrForObjectDetection, folder)
        self.model = model.to(select_device())
        known = self.model.config.label2id
        for name in classes:
            if name not in known:
                raise ConfigError(f"'{source}' has no class '{name}'.{did_you_mean(name, known)}")
        self.classes = list(classes)
        self._indices = [known[name] for name in classes]

    @torch.no_grad()
    def detect(self, image: Array, window: Sequence[float]) -> list[Detection]:
        """Return the objects in an image (H, W, 3) uint8 RGB that shows a window of a frame."""
        height, width = image.shape[:2]
        scale = (NUM_PIXELS / (height * width)) ** 0.5
        size = round(scale * width), round(scale * height)
        outputs = self.model(to_input(image, size, self.model.device))
        scores = outputs.logits[0].softmax(dim=-1).cpu().numpy()[:, self._indices]
        centers, sizes = np.split(outputs.pred_boxes[0].cpu().numpy(), 2, axis=1)
        starts = (centers - sizes / 2).clip(0, 1) * window[2:]
        ends = (centers + sizes / 2).clip(0, 1) * window[2:]
        boxes = np.hstack((starts + window[:2], ends - starts)).tolist()
        return [
            Detection(tuple(box), self.classes[row.argmax()], float(row.sum()), float(row.max()))
            for box, row in zip(boxes, scores)
            if row.sum() >= MIN_CONFIDENCE
        ]
