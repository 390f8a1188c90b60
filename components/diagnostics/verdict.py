"""Judge discovered landmarks without labels, at the end of a run."""

from __future__ import annotations

from itertools import compress
from typing import Any

import numpy as np
import torch
from torch import Tensor

from components.data.store.training_masks import has_training_masks
from components.data.subjects.find import POINTING_HINT, PREPARE_AGAIN_HINT
from components.diagnostics.landmarks import Foreground, measure_landmarks
from components.diagnostics.moving_camera import PREPARE_HINT, moves_without_masks
from components.ops.pixel_coordinates import to_pixel
from components.training.fit_encoder import is_frames, iter_masked_images, read_prior_poses
from registry.data.loader import (
    LazyDatasets,
    evenly_spaced,
    iter_batches,
    to_batch,
    training_subset,
)
from registry.findings import Finding
from registry.framing import unwrap_dataset
from registry.type_aliases import Array
from registry.wording import format_count

NUM_IMAGES = 24
MIN_IMAGES = 8  # fewer may well show one pose
BATCH_SIZE = 4
MIN_SPREAD = 0.5  # percent of the image
MIN_SHARE_OF_PRIOR = 0.3  # of the spread of its poses, apart from where they are placed
COVER_RADIUS = 0.25  # of the root of the subject's area
MIN_ON_SUBJECT = 0.7
MIN_ON_MOVING = 0.25  # a part that rests is missing from masks by motion
MIN_ON_FOLLOWED = 0.4  # the same masks, of a subject that moves as a whole
MIN_DISTINCT_SHARE = 0.5


def judge_landmarks(pipeline: Any, datasets: LazyDatasets, seed: int) -> list[Finding]:
    """Return the verdict on a run's landmarks and any warnings.

    A run that learns from labels gets no verdict, and at most a warning.

    Args:
        pipeline: the trained model; it is set to evaluation mode.
        datasets: those of its run.
        seed: ``train.seed``.
    """
    points = predict_some(pipeline, datasets)
    if points is None:
        return []
    warnings = [describe_stillness(points, datasets, seed)]
    dataset = datasets("train")
    if datasets.data.annotated or getattr(dataset, "pseudo_labelled", False):
        return list(filter(None, warnings))
    total = points.shape[1]
    distinct = total - int(measure_landmarks(points.numpy()).duplicate.sum())
    values: dict[str, Any] = {"distinct": distinct, "total": total}
    has_place = "has a place of its own" if distinct == 1 else "have a place of their own"
    summary = f"{distinct} of the {format_count(total, 'landmark')} {has_place}"
    if distinct < MIN_DISTINCT_SHARE * total:
        message = "most landmarks coincide. Train for longer, or with fewer."
        warnings.append(Finding("coinciding_landmarks", message, **values))
    frames = unwrap_dataset(dataset)
    records = frames.findings() if is_frames(frames) else []
    if (shares := _compare_with_masks(pipeline, frames)) is None:
        summary += "; without masks, it is unknown whether they lie on the subject"
    else:
        what, required = "the subject", MIN_ON_SUBJECT
        if not any(map(has_training_masks, records)):
            is_followed = all(map(frames.has_moving_crop, range(len(frames.clip_ranges()))))
            what, required = "what moves", MIN_ON_FOLLOWED if is_followed else MIN_ON_MOVING
        values |= {"what": what, "on_subject": shares[0], "cover": shares[1]}
        summary = "{on_subject:.0%} lie on {what}, and they cover {cover:.0%} of it; " + summary
        if shares[0] < required:
            message = (
                "many landmarks do not lie on {what}. Look at the outlines in the set's folder "
                "`sheets`. Of the configs, discovery_frames keeps to the subject best."
            )
            warnings.append(Finding("landmarks_on_background", message, **values))
    if moves_without_masks(frames):
        message = (
            "the camera moves, and the data have no masks that allow for that. The landmarks may "
            f"well lie on the background. {PREPARE_HINT}"
        )
        warnings.append(Finding("no_masks", message))
    if doubts := [record["doubt"] for record in records if record.get("doubt")]:
        message = (
            "`prepare video` was unsure of the subject: {doubt}. Check the outlines in the set's "
            f"folder `sheets`. {POINTING_HINT} {PREPARE_AGAIN_HINT}"
        )
        warnings.append(Finding("uncertain_subject", message, doubt=doubts[0]))
    verdict = "doubtful" if any(warnings) else "undecided" if shares is None else "plausible"
    message = "verdict without labels: {verdict}; " + summary
    return [Finding("verdict", message, "info", verdict=verdict, **values), *filter(None, warnings)]


def describe_stillness(points: Tensor, datasets: LazyDatasets, seed: int) -> Finding | None:
    """Return a warning if the landmarks hardly differ among the images of ``data.train``.

    Args:
        points: (N, K, 2) from :func:`predict_some`.
        datasets: those of the run.
        seed: ``train.seed``, which chooses the poses of the prior.
    """
    spread = measure_landmarks(points.numpy()).spread
    threshold = MIN_SPREAD
    advice = "Train for longer, and check in training.png that the subject is large and moves."
    poses = read_prior_poses(datasets("prior"), datasets.data.prior_size, seed)
    if poses is not None:
        centred = poses - poses.mean(dim=1, keepdim=True)
        prior_spread = measure_landmarks(centred.cpu().numpy()).spread
        threshold = max(threshold, MIN_SHARE_OF_PRIOR * prior_spread)
        advice = (
            f"The poses of data.prior vary by {prior_spread:.2f} %. Train for longer, and check in "
            "training.png that they have the size, place and view of your subjects."
        )
    if not spread < threshold:
        return None
    message = (
        "the landmarks hardly depend on the image: over {count} images of data.train, they vary "
        "by {spread:.2f} % of the side. {advice}"
    )
    return Finding("still_landmarks", message, count=len(points), spread=spread, advice=advice)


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


def compare_with_mask(xy: Array, mask: Array) -> tuple[float, float]:
    """Return the share of landmarks on a mask, and the share of the mask that is near one.

    Shapes:
        (K, 2) in [-1, 1], (H, W) bool with some true pixel
    """
    on_subject = ~measure_landmarks(xy[None], [(0, Foreground(mask))]).on_background
    pixels = np.argwhere(mask)[:, ::-1]
    points = to_pixel(xy, np.array(mask.shape[::-1]))
    distances = np.linalg.norm(pixels[:, None] - points, axis=-1)
    covered = distances.min(axis=1) <= COVER_RADIUS * len(pixels) ** 0.5
    return float(on_subject.mean()), float(covered.mean())


@torch.no_grad()
def _compare_with_masks(pipeline: Any, frames: Any) -> tuple[float, float] | None:
    """Return the means of `compare_with_mask` over some frames; None without masks."""
    if not is_frames(frames):
        return None
    device = next(pipeline.parameters()).device
    clips = [clip for _, clip in frames.clip_ranges()]
    sharp = list(compress(clips, map(has_training_masks, frames.findings())))
    indices = [index for clip in sharp or clips for index in clip]
    chosen = [indices[i] for i in evenly_spaced(len(indices), NUM_IMAGES)]
    shares = []
    for images, masks in iter_masked_images(frames, chosen, device):
        landmarks = pipeline.predict(images).landmarks.xy.float().cpu().numpy()
        pairs = zip(landmarks, masks[:, 0].cpu().numpy() >= 0.5)
        shares += [compare_with_mask(xy, mask) for xy, mask in pairs if mask.any()]
    return tuple(np.mean(shares, axis=0).tolist()) if shares else None
