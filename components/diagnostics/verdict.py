"""Judge discovered landmarks without labels, at the end of a run."""

from __future__ import annotations

from itertools import combinations, compress
from typing import Any

import numpy as np
import torch

from components.data.store.training_masks import has_training_masks
from components.data.subjects.find import POINTING_HINT, PREPARE_AGAIN_HINT
from components.diagnostics.moving_camera import PREPARE_HINT, moves_without_masks
from components.diagnostics.still_landmarks import describe_stillness, predict_some
from components.ops.pixel_coordinates import to_pixel
from components.training.fit_encoder import is_frames, iter_masked_images
from registry.data.loader import LazyDatasets, evenly_spaced
from registry.framing import unwrap_dataset
from registry.type_aliases import Array
from registry.wording import format_count

NUM_MASKED_IMAGES = 24
MASK_TOLERANCE = 0.03  # of the image's side, by which a landmark may lie beside a mask
COVER_RADIUS = 0.25  # of the root of the subject's area
MIN_ON_SUBJECT = 0.7
MIN_ON_MOVING = 0.25  # a part that rests is missing from masks by motion
MIN_ON_FOLLOWED = 0.4  # the same masks, of a subject that moves as a whole
MIN_SEPARATION = 0.04  # 2 % of the image; two landmarks that stay closer are one
MIN_DISTINCT_SHARE = 0.5


def judge_landmarks(pipeline: Any, datasets: LazyDatasets, seed: int) -> list[str]:
    """Return the verdict on a run's landmarks and any warnings, as lines.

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
    num_distinct, num_landmarks = count_distinct(points.numpy()), points.shape[1]
    has_place = "has a place of its own" if num_distinct == 1 else "have a place of their own"
    findings = [f"{num_distinct} of the {format_count(num_landmarks, 'landmark')} {has_place}"]
    if num_distinct < MIN_DISTINCT_SHARE * num_landmarks:
        warnings.append("warning: most landmarks coincide. Train for longer, or with fewer.")
    frames = unwrap_dataset(dataset)
    shares, is_rough = _compare_with_masks(pipeline, frames), _has_rough_masks(frames)
    if shares is None:
        findings.append("without masks, it is unknown whether they lie on the subject")
    else:
        what = "what moves" if is_rough else "the subject"
        findings.insert(0, f"{shares[0]:.0%} lie on {what}, and they cover {shares[1]:.0%} of it")
        if shares[0] < _required_share(frames):
            warnings.append(
                f"warning: many landmarks do not lie on {what}. Look at the outlines in the set's "
                "folder `sheets`. Of the configs, discovery_frames keeps to the subject best."
            )
    if moves_without_masks(frames):
        warnings.append(
            "warning: the camera moves, and the data have no masks that allow for that. The "
            f"landmarks may well lie on the background. {PREPARE_HINT}"
        )
    if doubt := _find_doubt(frames):
        warnings.append(
            f"warning: `prepare video` was unsure of the subject: {doubt}. Check the outlines in "
            f"the set's folder `sheets`. {POINTING_HINT} {PREPARE_AGAIN_HINT}"
        )
    warnings = list(filter(None, warnings))
    verdict = "doubtful" if warnings else "undecided" if shares is None else "plausible"
    return [f"verdict without labels: {verdict}; {'; '.join(findings)}", *warnings]


def count_distinct(points: Array) -> int:
    """Return how many landmarks (N, K, 2) do not always coincide with an earlier one."""
    repeats = {
        later
        for earlier, later in combinations(range(points.shape[1]), 2)
        if np.square(points[:, earlier] - points[:, later]).sum(axis=1).mean() < MIN_SEPARATION**2
    }
    return int(points.shape[1] - len(repeats))


def compare_with_mask(xy: Array, mask: Array) -> tuple[float, float]:
    """Return the share of landmarks on a mask, and the share of the mask that is near one.

    Shapes:
        (K, 2) in [-1, 1], (H, W) bool with some true pixel
    """
    pixels = np.argwhere(mask)[:, ::-1]
    points = to_pixel(xy, np.array(mask.shape[::-1]))
    distances = np.linalg.norm(pixels[:, None] - points, axis=-1)
    on_subject = distances.min(axis=0) <= max(MASK_TOLERANCE * max(mask.shape), 1)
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
    chosen = [indices[i] for i in evenly_spaced(len(indices), NUM_MASKED_IMAGES)]
    shares = []
    for images, masks in iter_masked_images(frames, chosen, device):
        landmarks = pipeline.predict(images).landmarks.xy.float().cpu().numpy()
        pairs = zip(landmarks, masks[:, 0].cpu().numpy() >= 0.5)
        shares += [compare_with_mask(xy, mask) for xy, mask in pairs if mask.any()]
    return tuple(np.mean(shares, axis=0).tolist()) if shares else None


def _required_share(frames: Any) -> float:
    """Return the share of the landmarks that should lie on a dataset's masks."""
    if not _has_rough_masks(frames):
        return MIN_ON_SUBJECT
    is_followed = all(map(frames.has_moving_crop, range(len(frames.clip_ranges()))))
    return MIN_ON_FOLLOWED if is_followed else MIN_ON_MOVING


def _has_rough_masks(frames: Any) -> bool:
    findings = frames.findings() if is_frames(frames) else []
    return not any(map(has_training_masks, findings))


def _find_doubt(frames: Any) -> str:
    findings = frames.findings() if is_frames(frames) else []
    return str(next(filter(None, (finding.get("doubt") for finding in findings)), ""))
