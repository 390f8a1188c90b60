"""Fit parts to training images, or to the poses of a prior, before the first step."""

from collections.abc import Container, Iterator, Sequence
from itertools import batched
from typing import Any

import torch
from torch import Tensor, nn

from registry.contract import need
from registry.data.loader import (
    RunCache,
    collate,
    evenly_spaced,
    iter_batches,
    prior_subset,
    to_batch,
    training_subset,
)
from registry.errors import prefix_errors
from registry.framing import unwrap_dataset
from registry.roles import DATASETS, ENCODERS
from registry.runtime.progress import progress_bar
from registry.signatures import call_optional, find_method
from registry.subjects import has_training_masks

NUM_FIT_IMAGES = 128
NUM_FIT_POSES = 1000
BATCH_SIZE = 16
MIN_MASKED_SHARE = 0.5  # of the frames; fewer masks do not speak for the others


def is_head(encoder: Any) -> bool:
    """Return whether an encoder is ``encoders/head``, which every pipeline fits to its images."""
    return isinstance(encoder, ENCODERS.get("encoders/head"))


def is_frames(dataset: Any) -> bool:
    """Return whether a dataset is ``datasets/frames``, which may have a finder's masks.

    A subclass is not, since its images may differ from those that were masked.
    """
    return type(dataset) is DATASETS.get("datasets/frames")


def read_prior_poses(
    prior: Any, prior_size: int | None, seed: int, limit: int = NUM_FIT_POSES
) -> Tensor | None:
    """Return complete poses (N, K, 2) among those of ``data.prior`` that a run uses, or None."""
    if prior is None:
        return None
    used = prior_subset(len(prior), prior_size, seed)
    poses = (prior.keypoints(int(used[i])) for i in evenly_spaced(len(used), limit))
    complete = [torch.as_tensor(pose) for pose in poses if pose is not None]
    return torch.stack(complete) if complete else None


def fit_to_prior(pipeline: nn.Module, cache: RunCache) -> Tensor | None:
    """Pass the prior's poses (N, K, 2) to each part that has ``learn_prior_poses``; return them."""
    poses = read_prior_poses(cache.prior, cache.prior_size, cache.seed)
    for part in pipeline.modules() if poses is not None else ():
        call_optional(part, "learn_prior_poses", poses)
    return poses


def fit_to_images(
    encoder: Any,
    dataset: Any,
    cache: RunCache,
    mean_pose: Tensor | None = None,
    among: Container[int] | None = None,
) -> None:
    """Pass images of ``data.train`` and a mean pose (K, 2) to the encoder's ``learn_images``.

    Any part of it that has ``learn_masks`` is first given the masks of a prepared set. Masks of
    what moves go to ``learn_motion_masks`` instead, and only if the crops follow the subject.
    ``among`` limits the masks to these frames, whose features the caller needs anyway.

    Raises:
        ConfigError: they show no object.
    """
    device = next(encoder.parameters()).device
    _fit_to_masks(encoder, unwrap_dataset(dataset), cache, device, among)
    images = iter_fit_images(dataset, cache, device)
    advice = "Use images with some background around the subject."
    with prefix_errors("data.train", ValueError, advice=advice):
        encoder.learn_images(images, mean_pose)


def iter_fit_images(dataset: Any, cache: RunCache, device: torch.device) -> Iterator[Tensor]:
    """Yield the batches (B, 3, H, W) of those training images to which parts are fitted."""
    indices = training_subset(len(dataset), cache.train_size, NUM_FIT_IMAGES)
    with progress_bar(len(indices), "studying data.train", "images") as progress:
        for arrays in iter_batches(dataset, indices, BATCH_SIZE):
            images = need(to_batch(arrays, device), "driving")
            yield images
            progress.update(len(images))


def iter_masked_images(
    frames: Any, indices: Sequence[int], device: torch.device
) -> Iterator[tuple[Tensor, Tensor]]:
    """Yield images (B, 3, H, W) and masks (B, 1, H, W) of those of some frames that have a mask."""
    masks = ((index, frames.subject_mask(index)) for index in indices)
    items = ({"target": frames.image(i), "mask": mask} for i, mask in masks if mask is not None)
    for chunk in batched(items, BATCH_SIZE, strict=False):
        batch = to_batch(collate(chunk), device)
        yield need(batch, "driving"), need(batch, "mask")


def _fit_to_masks(
    encoder: nn.Module,
    frames: Any,
    cache: RunCache,
    device: torch.device,
    among: Container[int] | None,
) -> None:
    if not is_frames(frames):
        return
    findings = frames.findings()
    method = "learn_masks"
    is_usable = list(map(has_training_masks, findings))
    if not any(is_usable):
        # Masks by motion lack what rests, but nothing rests on a subject that its crop follows.
        method = "learn_motion_masks"
        is_usable = [frames.has_moving_crop(clip) for clip in range(len(findings))]
    if not any(is_usable):
        return
    clips = zip(frames.clip_ranges(), is_usable)
    places = [
        (i, usable) for (_, clip), usable in clips for i in clip if among is None or i in among
    ]
    places = [places[i] for i in training_subset(len(places), cache.train_size, NUM_FIT_IMAGES)]
    chosen = [index for index, _ in places]
    num_masks = sum(usable and frames.subject_mask(i) is not None for i, usable in places)
    if num_masks >= MIN_MASKED_SHARE * len(chosen):
        if method == "learn_motion_masks":
            chosen = [index for index, usable in places if usable]
        for part in encoder.modules():
            if learn_masks := find_method(part, method):
                learn_masks(iter_masked_images(frames, chosen, device))
