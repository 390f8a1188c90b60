"""Labelled images together with images that a model has labelled."""

from typing import Any

import numpy as np
from numpy.typing import NDArray

from registry.data.map_style import MapStyleDataset
from registry.framing import Framing, describe_dataset
from registry.protocols import ImageDataset
from registry.roles import DATASETS


@DATASETS.register_module("datasets/self_training")
class SelfTraining(MapStyleDataset):
    """The items of two datasets with the same keypoints, marked by the origin of their labels.

    Args:
        labelled: images with true labels.
        pseudo_labelled: images with the labels of a model. Their items come last, and have
            ``is_pseudo_labelled`` set.
        unlabelled: in place of ``pseudo_labelled``, images that the pipeline's teacher labels, as
            that of ``pipelines/frozen_features`` does. Any labels that they have are dropped.

    Attributes:
        joined_datasets: the labelled dataset, and the other one.
        num_labelled: the number of items with true labels.
        needs_teacher: whether the other items have no labels yet.

    Raises:
        ValueError: the datasets have different keypoints, or there are not exactly two.
    """

    def __init__(
        self,
        *,
        labelled: ImageDataset,
        pseudo_labelled: ImageDataset | None = None,
        unlabelled: ImageDataset | None = None,
    ) -> None:
        given = [each for each in (pseudo_labelled, unlabelled) if each is not None]
        if len(given) != 1:
            raise ValueError("give either pseudo_labelled or unlabelled.")
        [other], self.needs_teacher = given, unlabelled is not None
        if not self.needs_teacher and tuple(labelled.keypoint_names) != tuple(other.keypoint_names):
            raise ValueError("labelled and pseudo_labelled must have the same keypoints.")
        self.joined_datasets = labelled, other
        self.num_labelled = len(labelled)
        self.source_files = [*labelled.source_files, *other.source_files]
        self.keypoint_names = labelled.keypoint_names
        self.edges, self.flip_pairs = labelled.edges, labelled.flip_pairs
        self.random_target = labelled.random_target or other.random_target

    def describe_framing(self) -> Framing:
        """Return how the labelled frames are made, which a trained model records."""
        return describe_dataset(self.joined_datasets[0])

    def __len__(self) -> int:
        return sum(map(len, self.joined_datasets))

    def keypoints(self, index: int) -> NDArray[np.float32] | None:
        """Return the keypoints (J, 2) of an item; None if one is missing."""
        is_pseudo_labelled, index = self._locate(index)
        if is_pseudo_labelled and self.needs_teacher:
            return None
        return self.joined_datasets[is_pseudo_labelled].keypoints(index)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return an item of either dataset, with the further key ``is_pseudo_labelled``."""
        is_pseudo_labelled, index = self._locate(index)
        item = self.joined_datasets[is_pseudo_labelled].sample(index, rng)
        item = {key: value for key, value in item.items() if key != "mask"}  # which few have
        if is_pseudo_labelled and self.needs_teacher:
            item["keypoints"] = np.full((len(self.keypoint_names), 2), np.nan, np.float32)
            item["visible"] = np.zeros(len(self.keypoint_names), np.float32)
        return {**item, "is_pseudo_labelled": is_pseudo_labelled}

    def _locate(self, index: int) -> tuple[bool, int]:
        return (False, index) if index < self.num_labelled else (True, index - self.num_labelled)
