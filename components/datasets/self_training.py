"""Labelled images together with images that a model has labelled."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

from registry.protocols import ImageDataset
from registry.roles import DATASETS


@DATASETS.register_module("datasets/self_training")
class SelfTraining:
    """The items of two datasets with the same keypoints, marked by the origin of their labels.

    Args:
        labelled: images with true labels.
        pseudo_labelled: images with the labels of a model. Their items come last, and have
            ``is_pseudo_labelled`` set. They may also be without labels, if the pipeline has a
            teacher that makes them, as ``pipelines/frozen_features`` may.

    Attributes:
        num_labelled: the number of items with true labels.

    Raises:
        ValueError: the datasets have different keypoints.
    """

    def __init__(self, *, labelled: ImageDataset, pseudo_labelled: ImageDataset) -> None:
        if tuple(pseudo_labelled.keypoint_names) not in ((), tuple(labelled.keypoint_names)):
            raise ValueError("labelled and pseudo_labelled must have the same keypoints.")
        self._datasets = labelled, pseudo_labelled
        self.num_labelled = len(labelled)
        self.source_files = [*labelled.source_files, *pseudo_labelled.source_files]
        self.keypoint_names = labelled.keypoint_names
        self.edges, self.flip_pairs = labelled.edges, labelled.flip_pairs
        self.random_target = labelled.random_target or pseudo_labelled.random_target

    def __len__(self) -> int:
        return sum(map(len, self._datasets))

    def keypoints(self, index: int) -> NDArray[np.float32] | None:
        """Return the keypoints (J, 2) of an item; None if one is missing."""
        is_pseudo_labelled, index = self._locate(index)
        return self._datasets[is_pseudo_labelled].keypoints(index)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return an item of either dataset, with the further key ``is_pseudo_labelled``."""
        is_pseudo_labelled, index = self._locate(index)
        item = self._datasets[is_pseudo_labelled].sample(index, rng)
        count = len(self.keypoint_names)
        unlabelled = {
            "keypoints": np.full((count, 2), np.nan, np.float32),
            "visible": np.zeros(count, np.float32),
        }
        item.pop("mask", None)  # the items of a batch need the same keys
        return {**unlabelled, **item, "is_pseudo_labelled": is_pseudo_labelled}

    def _locate(self, index: int) -> tuple[bool, int]:
        return (False, index) if index < self.num_labelled else (True, index - self.num_labelled)
