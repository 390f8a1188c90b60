"""Notice a trained model that gives nearly the same landmarks for every image."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor

from components.training.fit_encoder import read_prior_poses
from registry.data.loader import LazyDatasets, iter_batches, to_batch, training_subset

NUM_IMAGES = 24
MIN_IMAGES = 8  # fewer may well show one pose
BATCH_SIZE = 4
MIN_SPREAD = 0.5  # percent of the image
MIN_SHARE_OF_PRIOR = 0.3  # of the spread of its poses, apart from where they are placed


def describe_stillness(points: Tensor, datasets: LazyDatasets, seed: int) -> str:
    """Return a warning if the landmarks hardly differ among the images of ``data.train``, or ''.

    Args:
        points: (N, K, 2) from :func:`predict_some`.
        datasets: those of the run.
        seed: ``train.seed``, which chooses the poses of the prior.
    """
    spread = measure_spread(points)
    threshold = MIN_SPREAD
    advice = "Train for longer, and check in training.png that the subject is large and moves."
    poses = read_prior_poses(datasets("prior"), datasets.data.prior_size, seed)
    if poses is not None:
        prior_spread = measure_spread(poses - poses.mean(dim=1, keepdim=True))
        threshold = max(threshold, MIN_SHARE_OF_PRIOR * prior_spread)
        advice = (
            f"The poses of data.prior vary by {prior_spread:.2f} %. Train for longer, and check in "
            "training.png that they have the size, place and view of your subjects."
        )
    if not spread < threshold:
        return ""
    return (
        f"warning: the landmarks hardly depend on the image: over {len(points)} images of "
        f"data.train, they vary by {spread:.2f} % of the side. {advice}"
    )


def measure_spread(points: Tensor) -> float:
    """Return the RMS distance of points (N, K, 2) from their mean pose, in percent of the image."""
    variance = points.var(dim=0, correction=0).sum(dim=-1).mean()
    return 100 * float(variance.sqrt()) / 2  # the image is 2 wide


@torch.no_grad()
def predict_some(pipeline: Any, datasets: LazyDatasets) -> Tensor | None:
    """Return the landmarks (N, K, 2) of some training images; None if there are none."""
    dataset = datasets("train")
    finds_landmarks = "landmarks" in pipeline.infers and hasattr(pipeline, "predict")
    if dataset is None or not finds_landmarks or pipeline.frames != 1:
        return None
    indices = training_subset(len(dataset), datasets.data.train_size, NUM_IMAGES)
    if len(indices) < MIN_IMAGES:
        return None
    device = next(pipeline.eval().parameters()).device
    found = []
    for arrays in iter_batches(dataset, indices, BATCH_SIZE):
        images = to_batch(arrays, device).driving
        landmarks = None if images is None else pipeline.predict(images).landmarks
        if landmarks is None or not landmarks.xy.numel():
            return None
        found.append(landmarks.xy.float().cpu())
    return torch.cat(found)
