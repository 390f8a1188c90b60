"""A trained model as a loss: the distance between its landmarks in two batches of images."""

import os
from copy import deepcopy
from pathlib import Path
from typing import Self

import torch
from torch import Tensor, nn

from components.data.media.float_range import check_float_range
from registry.runtime.progress import log_to
from registry.type_aliases import PathLike
from zoo.models.find_points import find_in_crops, find_in_pictures
from zoo.models.inference_methods import autocast_to_weights
from zoo.models.load import load
from zoo.models.model import Model


class LandmarkLoss(nn.Module):
    """The mean distance between a model's landmarks in two batches of images, with gradients.

    It holds a frozen copy of the model, which computes alike in training and in evaluation mode.
    A pair in which one picture shows no subject is left out. If all are, the loss is 0.

    Args:
        model: a loaded model, or a reference as :func:`zoo.load` takes it.
        crops: True if each image is a crop around one subject, like those that the model has
            learned from; none is then left out. False for whole pictures of any size, in which the
            model finds its subject first. That is slower.

    Attributes:
        valid: (B,) bool, the pairs that counted in the last call.

    Raises:
        TypeError: the model finds no landmarks in images.

    Example:
        >>> loss = zoo.LandmarkLoss("keypointgan-faces", crops=False)  # doctest: +SKIP
        >>> loss(generated, real).backward()  # doctest: +SKIP
    """

    valid: Tensor | None = None

    def __init__(self, model: Model | PathLike, *, crops: bool) -> None:
        super().__init__()
        self.model = deepcopy(model) if isinstance(model, Model) else load(model)
        if not self.model.keypoints["count"] or not hasattr(self.model, "predict"):
            raise TypeError(f"'{self.model.entry.name}' finds no landmarks in images.")
        self.model.requires_grad_(False).eval()
        self.crops = crops

    def train(self, mode: bool = True) -> Self:
        """Set the mode of this module, but never that of its model."""
        self.training = mode
        return self

    def forward(self, images: Tensor, targets: Tensor) -> Tensor:
        """Return the distance as a fraction of the images' longer side.

        Shapes:
            (B, 3, H, W) twice, RGB in [0, 1] -> scalar

        Raises:
            ValueError: the two shapes differ, or are not those of a batch; or the first targets
                are on another scale, such as [-1, 1].
        """
        if images.ndim != 4 or images.shape != targets.shape:
            raise ValueError(
                f"the two batches must have one shape (B, 3, H, W), not {tuple(images.shape)} and "
                f"{tuple(targets.shape)}."
            )
        if self.valid is None:  # only once, since the check waits for a GPU
            check_float_range(targets.detach(), "targets")
        find = find_in_crops if self.crops else _find_quietly
        with autocast_to_weights(self.model):
            offsets = find(self.model, images).float() - find(self.model, targets).float()
        is_found = offsets.isfinite().all(dim=-1)
        self.valid = is_found.any(dim=1)
        size = offsets.new_tensor(images.shape[:-3:-1])
        offsets = torch.where(is_found[..., None], offsets, 0) * size / (2 * size.max())
        distances: Tensor = offsets.norm(dim=-1)
        return distances.sum() / is_found.sum().clamp_min(1)


def _find_quietly(model: Model, pictures: Tensor) -> Tensor:
    """Search without a remark on each empty picture, which would flood a training's log."""
    with log_to(Path(os.devnull)):
        return find_in_pictures(model, pictures)
