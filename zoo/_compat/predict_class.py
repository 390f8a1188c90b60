"""``Predict`` of release 0.2.0, whose job :meth:`zoo.Model.predict` has."""

from __future__ import annotations

from typing import Any

from torch import Tensor

from registry.data.loader import evenly_spaced
from registry.data.out_of_distribution import NUM_CHECKED_IMAGES, warn_out_of_distribution
from zoo.models.model import to_model_input


class Predict:
    """Finds the landmarks of any images; models pickled with release 0.2.0 hold one.

    Args:
        model: a pipeline with the attributes ``preprocess`` and ``usual``.
    """

    def __init__(self, model: Any) -> None:
        self.model = model

    def __call__(self, images: Any) -> Any:
        """Return the Outputs of images, with ``landmarks``."""
        model = self.model
        batch = to_model_input(model, images)
        if model.usual is not None and not isinstance(images, Tensor):
            sample = batch[evenly_spaced(len(batch), NUM_CHECKED_IMAGES)]
            warn_out_of_distribution(model.usual.remarks(model, sample))
        return type(model).predict(model, batch)
