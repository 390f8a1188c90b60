"""Notice, without labels, that the poses of a prior do not suit the frames or the model."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np

from components.data.poses.placement import Placement
from components.diagnostics.clip_checks import MAX_STRETCH_RATIO
from registry.data.loader import LazyDatasets
from registry.findings import Finding
from registry.roles import BOTTLENECKS, DATASETS
from registry.type_aliases import Array

MIN_POSES = 10  # fewer tell nothing of where poses usually are
MAX_OUTSIDE_SHARE = 0.1  # of the keypoints
MAX_CORNER_REACH = 0.1  # normalized; poses that end before it in x and y lie in the top left corner
MAX_UPRIGHT_SHARE = 0.1  # of people's poses, if their axes are wrong
MAX_SCATTER = 0.8  # in radii of the mean pose; signers have 0.4, and cows in a yard 1.1
SIZE_ADVICE = "Check data.prior.size, the width and height of their images, and data.prior.units."


def check_prior(pipeline: Any, datasets: LazyDatasets) -> Iterator[Finding]:
    """Yield the warnings on where the poses of a ``datasets/poses`` lie."""
    prior: Any = datasets("prior")
    if type(prior) is not DATASETS.get("datasets/poses"):
        return
    placement = prior.get_placement()
    poses = placement.poses
    if len(poses) < MIN_POSES:
        return
    problems = [_check_axes(poses, prior.keypoint_names)]
    if placement.keeps_places:
        problems.append(_check_place(poses, prior.keypoint_names))
        problems.append(_check_proportions(placement))
    near_prior: Any = BOTTLENECKS.get("bottlenecks/near_prior")
    if any(isinstance(part, near_prior) for part in pipeline.modules()):
        problems.append(_check_scatter(poses))
    yield from filter(None, problems)


def _check_axes(poses: Array, names: Sequence[str]) -> Finding | None:
    head, trunk, wrists, animal_parts = (
        [k for k, name in enumerate(names) if re.search(pattern, name, re.I)]
        for pattern in ("nose|head", "shoulder|hip", "wrist", "tail|paw|hoof|snout")
    )
    if animal_parts or not (head and trunk and wrists):  # only people are known to be upright
        return None
    right, down = (poses[:, head].mean(axis=1) - poses[:, trunk].mean(axis=1)).T
    if np.mean(down > np.abs(right)) > 1 - MAX_UPRIGHT_SHARE:
        message = "the poses are upside down. If their y grows upwards, set data.prior.y_up=True."
        return Finding("prior_upside_down", message)
    if np.mean(-right > np.abs(down)) > 1 - MAX_UPRIGHT_SHARE:
        message = (
            "the poses lie on their side. Unless your subjects do, x and y are exchanged in them."
        )
        return Finding("prior_sideways", message)
    return None


def _check_place(poses: Array, names: Sequence[str]) -> Finding | None:
    is_outside = (np.abs(poses) > 1).any(axis=-1)
    if is_outside.mean() > MAX_OUTSIDE_SHARE:
        message = (
            "{share:.0%} of the poses' keypoints lie outside the image, most often {name}. "
            + SIZE_ADVICE
            + " Leave out keypoints that your frames do not show with data.prior.select."
        )
        name = names[is_outside.sum(axis=0).argmax()]
        return Finding("prior_outside", message, share=is_outside.mean(), name=name)
    if (np.percentile(poses.max(axis=1), 95, axis=0) < MAX_CORNER_REACH).all():
        message = (
            "all poses lie in the top left corner, as if they were not in pixels. " + SIZE_ADVICE
        )
        return Finding("prior_in_corner", message)
    return None


def _check_proportions(placement: Placement) -> Finding | None:
    ratio = placement.stretch
    if max(ratio, 1 / ratio) <= MAX_STRETCH_RATIO:
        return None
    message = (
        "the poses' images have another shape than the clips, so stretching makes the poses "
        "{ratio:.1f} times as broad as the subjects. Check that data.prior.size is their width "
        "and height, and keep the proportions with data.train.fit=crop or pad."
    )
    return Finding("prior_stretched", message, ratio=ratio)


def _check_scatter(poses: Array) -> Finding | None:
    scatter = measure_scatter(poses)
    if scatter <= MAX_SCATTER:
        return None
    message = (
        "this model seeks each keypoint near its usual place, but the poses have none: they "
        "scatter by {scatter:.1f} times the radius of their mean, as if the subjects stood "
        "anywhere or faced both ways. It is likely to end at the mean pose. Train unpaired_frames "
        "instead, with the same data and num_keypoints={count} num_landmarks=40."
    )
    return Finding("prior_scattered", message, scatter=scatter, count=poses.shape[1])


def measure_scatter(poses: Array) -> float:
    """Return the RMS distance of poses (N, K, 2) from their mean, in RMS radii of that mean."""
    variance = poses.var(axis=0).sum(axis=-1).mean()
    squared_radius = poses.mean(axis=0).var(axis=0).sum()
    return float(np.sqrt(variance / max(squared_radius, np.finfo(np.float32).eps)))
