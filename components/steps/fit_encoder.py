"""Fit parts to training images, or to the poses of a prior, before the first step."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor, nn

from registry._compat.members import call_optional
from registry.contract import need
from registry.data.loader import (
    RunCache,
    evenly_spaced,
    iter_batches,
    prior_subset,
    to_batch,
    training_subset,
)
from registry.errors import ConfigError
from registry.roles import ENCODERS

NUM_FIT_IMAGES = 128
NUM_FIT_POSES = 1000


def is_head(encoder: Any) -> bool:
    """Return whether an encoder is ``encoders/head``, which every pipeline fits to its images."""
    return isinstance(encoder, ENCODERS.get("encoders/head"))


def read_prior_poses(prior: Any, prior_size: int | None, seed: int) -> Tensor | None:
    """Return complete poses (N, K, 2) among those of ``data.prior`` that a run uses, or None."""
    if prior is None:
        return None
    used = prior_subset(len(prior), prior_size, seed)
    poses = (prior.keypoints(int(used[i])) for i in evenly_spaced(len(used), NUM_FIT_POSES))
    complete = [torch.as_tensor(pose) for pose in poses if pose is not None]
    return torch.stack(complete) if complete else None


def fit_to_prior(pipeline: nn.Module, cache: RunCache) -> Tensor | None:
    """Pass the prior's poses (N, K, 2) to each part that has ``learn_prior_poses``; return them."""
    poses = read_prior_poses(cache.prior, cache.prior_size, cache.seed)
    for part in pipeline.modules() if poses is not None else ():
        call_optional(part, "learn_prior_poses", "poses", poses)
    return poses


def fit_to_images(
    encoder: Any, dataset: Any, cache: RunCache, mean_pose: Tensor | None = None
) -> None:
    """Pass images of ``data.train`` and a mean pose (K, 2) to the encoder's ``learn_images``.

    Raises:
        ConfigError: they show no object.
    """
    device = next(encoder.parameters()).device
    batches = iter_batches(
        dataset, training_subset(len(dataset), cache.train_size, NUM_FIT_IMAGES), 16
    )
    images = (need(to_batch(arrays, device), "driving") for arrays in batches)
    try:
        encoder.learn_images(images, mean_pose)
    except ValueError as error:
        raise ConfigError(
            f"data.train: {error}. Use images with some background around the subject."
        ) from error
