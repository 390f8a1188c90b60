"""Find tracks of points through the keyframes of a dataset's clips."""

from collections.abc import Sequence
from functools import cache, partial
from itertools import pairwise
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.motion.cuts import are_photographs, sample_cuts
from components.data.motion.keyframe_choice import MAX_KEYFRAME_STEP, FrameId
from components.data.motion.point_tracker import (
    GRID_SIZE,
    Transition,
    link_frames,
    mask_to_grid,
)
from components.data.motion.track_discovery import discover_tracks
from components.data.wrapped_frames import read_rgb
from components.ops.stats.patch_features import MIN_FOREGROUND
from components.ops.warp import warp
from components.training.fit_encoder import is_frames
from registry.contract import as_encoding, need
from registry.data.loader import collate, to_batch
from registry.errors import ConfigError
from registry.runtime.progress import track_progress
from registry.subjects import has_training_masks
from registry.type_aliases import Array

NUM_SEGMENT_POINTS = 9  # at which a limb is compared with the mask
VARIATION_COST = 2.0  # of the deviation of a limb's length, against that length
BACKGROUND_COST = 4.0  # a limb that lies wholly beside the mask costs so many times more
EPSILON = 1e-6  # to scipy, a cost of 0 would mean no edge


@torch.no_grad()
def track_keyframes(
    dataset: Any, keyframes: Sequence[FrameId], encoder: Any, count: int, seed: int
) -> tuple[Array, Array]:
    """Return x, y and confidence (T, K, 3) of ``count`` points, and their skeleton (K - 1, 2).

    Args:
        dataset: of clips.
        keyframes: T of its frames.
        encoder: fitted to its images, and in evaluation mode; gives features and a foreground.
        count: K.
        seed: for the choice of the points.

    Raises:
        ConfigError: the images show no subject.
    """
    clips = [frames for _, frames in dataset.clip_ranges()]
    findings = dataset.findings() if is_frames(dataset) else []
    masked_clips = {clip for clip, each in enumerate(findings) if has_training_masks(each)}
    encoded = []
    for clip, t in track_progress(keyframes, len(keyframes), "features of the keyframes"):
        mask = dataset.subject_mask(clips[clip][t]) if clip in masked_clips else None
        encoded.append(_encode(encoder, read_rgb(dataset, clips[clip][t]), mask))
    features, masks = map(torch.stack, zip(*encoded))
    if not masks.any():
        raise ConfigError(
            "data.train: no subject is found in the images. Use images with some background "
            "around the subject, or prepare them with keypoint-zoo prepare video."
        )
    transitions = _estimate_transitions(dataset, clips, keyframes)
    xy, confidence = discover_tracks(features, masks, transitions, count, seed)
    skeleton = np.array(find_skeleton(xy, confidence, masks), np.float32).reshape(-1, 2)
    return torch.cat([xy, confidence[..., None]], dim=-1).numpy(), skeleton


def _encode(encoder: Any, image: Array, mask: Array | None) -> tuple[Tensor, Tensor]:
    """Return an image's features (C, h, w), and its subject (G, G) bool, on the CPU."""
    batch = to_batch(collate([{"target": image}]), next(encoder.parameters()).device)
    encoding = as_encoding(encoder(need(batch, "driving")))
    if mask is None:
        logits = need(encoding, "foreground").float().cpu().logit(MIN_FOREGROUND)
        subject = F.interpolate(logits, GRID_SIZE, mode="bilinear")[0, 0] > 0
    else:
        subject = mask_to_grid(mask)
    return need(encoding, "features")[0].float().cpu(), subject


def _estimate_transitions(
    dataset: Any, clips: Sequence[range], keyframes: Sequence[FrameId]
) -> list[Transition | None]:
    """Return how each keyframe moves to the next; None unless they are close in one shot."""
    read = partial(read_rgb, dataset)

    @cache
    def is_video(clip: int) -> bool:  # two photographs of like subjects may pass for one shot
        return not are_photographs(*sample_cuts(read, clips[clip]))

    transitions = []
    pairs = track_progress(pairwise(keyframes), len(keyframes) - 1, "optical flow")
    for (clip, start), (other, stop) in pairs:
        is_linked = clip == other and stop - start <= MAX_KEYFRAME_STEP and is_video(clip)
        frames = clips[clip][start : stop + 1]
        transitions.append(link_frames(list(map(read, frames))) if is_linked else None)
    return transitions


def find_skeleton(xy: Tensor, confidence: Tensor, masks: Tensor) -> list[tuple[int, int]]:
    """Return the tree of K - 1 short limbs that keep their length and lie on the subject.

    Two feet may be near each other, but their distance varies, and the ground lies between them.

    Args:
        xy: (T, K, 2) in [-1, 1], on the CPU.
        confidence: (T, K) from 0 to 1.
        masks: (T, h, w), true on the subject.
    """
    from scipy.sparse.csgraph import minimum_spanning_tree  # slow to import

    weights = confidence[:, :, None] * confidence[:, None] + EPSILON
    weights /= weights.sum(dim=0)
    lengths = torch.cdist(xy, xy)
    mean_length = (weights * lengths).sum(dim=0)
    deviation = (weights * (lengths - mean_length).square()).sum(dim=0).sqrt()

    on_subject = torch.zeros_like(lengths)
    subject = masks[:, None].float()
    for step in range(NUM_SEGMENT_POINTS):
        points = torch.lerp(xy[:, :, None], xy[:, None], (step + 0.5) / NUM_SEGMENT_POINTS)
        on_subject += warp(subject, points, "border")[:, 0] / NUM_SEGMENT_POINTS
    beside = 1 - (weights * on_subject).sum(dim=0)

    cost = (mean_length + VARIATION_COST * deviation) * (1 + BACKGROUND_COST * beside)
    first, second = minimum_spanning_tree((cost + EPSILON).triu(1).numpy()).nonzero()
    return sorted((int(min(limb)), int(max(limb))) for limb in zip(first, second))
