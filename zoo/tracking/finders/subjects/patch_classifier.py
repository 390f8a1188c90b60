"""Turn noisy labels of image patches into clean scores, by regressing them on the features."""

import math
from collections.abc import Callable, Sequence
from typing import Any

import cv2
import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.stats.patch_features import principal_components
from registry.runtime.progress import progress_bar
from registry.type_aliases import Array

NUM_COMPONENTS = 96
NUM_COMPONENT_IMAGES = 24  # to which the principal components are fitted
RIDGE = 3e-3  # regularization weight, for features of unit norm
MAX_ASPECT = 4.0  # a more oblong image is squeezed


class PatchClassifier:
    """Ridge regression on the patch features of a set of images.

    A label that is wrong in some places is outvoted by the other patches that look alike.

    Args:
        backbone: an ``AttendingBackbone``.
        images: functions that each return an image (H, W, 3) uint8 RGB.
        num_patches: the approximate number of patches per image.
        description: for the progress bar.

    Attributes:
        attention: (h, w) for each image, with a mean of 1. Labels have these shapes.
    """

    def __init__(
        self,
        backbone: Any,
        images: Sequence[Callable[[], Array]],
        num_patches: int,
        description: str,
    ) -> None:
        self.attention: list[Array] = []
        self._features: list[Tensor] = []
        count = min(len(images), NUM_COMPONENT_IMAGES)
        first = np.unique(np.linspace(0, len(images) - 1, count).astype(int)).tolist()
        with progress_bar(len(images), description, "keyframes") as progress:

            def encode(index: int) -> Any:
                patches = backbone(_to_input(images[index](), num_patches, backbone.patch_size))
                progress.update()
                return patches

            encoded = {index: encode(index) for index in first}
            sample = torch.cat([each.features.flatten(0, 1) for each in encoded.values()])
            weight, bias = principal_components(sample, min(NUM_COMPONENTS, sample.shape[1]))
            for index in range(len(images)):
                features, attention = encoded.pop(index, None) or encode(index)
                unit = F.normalize(F.linear(features, weight, bias), dim=-1)
                self._features.append(unit.flatten(0, 1).half())
                self.attention.append(attention.numpy())

    def fit(self, labels: Sequence[Array | None]) -> list[Array]:
        """Return each image's scores (h, w) under the best linear map to the labels.

        Args:
            labels: (h, w) from 0 to 1 for each image; None for one that is only to be scored.
        """
        size = self._features[0].shape[1] + 1
        gram = torch.zeros(size, size)
        moments = torch.zeros(size)
        count = 0
        for index, values in enumerate(labels):
            if values is not None:
                rows = self._rows(index)
                gram += rows.T @ rows
                moments += rows.T @ torch.as_tensor(values, dtype=torch.float32).flatten()
                count += len(rows)
        weight = torch.linalg.solve(gram + RIDGE * max(count, 1) * torch.eye(size), moments)
        shapes = [attention.shape for attention in self.attention]
        return [(self._rows(i) @ weight).view(shape).numpy() for i, shape in enumerate(shapes)]

    def similarity(self, index: int, row: int, column: int) -> Array:
        """Return the cosine similarity (h, w) of an image's patches to one of them."""
        features = self._features[index].float().unflatten(0, self.attention[index].shape)
        return np.asarray((features @ features[row, column]).numpy())

    def _rows(self, index: int) -> Tensor:
        """Return an image's features with a column of ones, for the regression's bias."""
        return F.pad(self._features[index].float(), (0, 1), value=1.0)


def _to_input(image: Array, num_patches: int, patch_size: int) -> Tensor:
    aspect = min(max(image.shape[1] / image.shape[0], 1 / MAX_ASPECT), MAX_ASPECT)
    columns, rows = math.sqrt(num_patches * aspect), math.sqrt(num_patches / aspect)
    size = patch_size * round(columns), patch_size * round(rows)
    interpolation = cv2.INTER_AREA if size[0] < image.shape[1] else cv2.INTER_CUBIC
    resized = cv2.resize(image, size, interpolation=interpolation)
    return torch.from_numpy(resized).permute(2, 0, 1) / 255
