"""Decide which patches of the keyframes show the subject, from motion, attention and a prompt."""

from collections.abc import Sequence
from typing import NamedTuple

import cv2
import numpy as np

from components.data.motion.windows import box_centers, mask_box, move_window
from registry.subjects import Prompt
from registry.type_aliases import Array
from zoo.tracking.finders.subjects.keyframes import Keyframe
from zoo.tracking.finders.subjects.patch_classifier import PatchClassifier

FULL_ATTENTION = 4.0  # attention saturates at this multiple of the mean
# Minimum score of a patch labelled as subject, relative to the subject's typical score.
SEED_SCORE = 0.3
MIN_SCORE = 0.35  # minimum relative score of a patch in a region
MIN_PEAK = 0.55  # minimum relative score of a region's best patch
MAX_SCORE = 1.2
# Correlation of measured and predicted motion that gives a trust of 0 and of 1. It is low for water
# and parallax.
MOTION_CORRELATIONS = (0.5, 0.75)
MIN_AGREEMENT = 0.25  # minimum overlap of motion and attention; below it, motion is ignored
MIN_MOTION_SCORE = 0.03  # so that a part at rest is not lost altogether
# Minimum weight of a neighbouring region that is merged, relative to the best region.
MIN_PART_WEIGHT = 0.15
MAX_PART_GAP = 0.25  # of the subject's length
# The weight of a region far from the subject's last place, without and with a prompt.
FAR_WEIGHT, PROMPTED_FAR_WEIGHT = 0.15, 0.01
MIN_PROMPT_SIMILARITY = 0.25  # of a patch to the one that the user has pointed at


class CoarseMasks(NamedTuple):
    """The subject in the patches of each keyframe.

    Attributes:
        scores: (h, w) for each, about 1 on the subject, and 0 beyond its region.
        motion: from 0 to 1, how clearly the subject moves against the background.
        salience: the mean attention on the subject's patches, divided by that on the others.
    """

    scores: list[Array]
    motion: float
    salience: float


def find_coarse_masks(
    classifier: PatchClassifier, keyframes: Sequence[Keyframe], prompt: Prompt | None
) -> CoarseMasks:
    """Return the one subject that both moves and draws attention, or that a prompt names."""
    attended = [np.minimum(each / FULL_ATTENTION, 1) for each in classifier.attention]
    salient = _normalize(classifier.fit(attended))
    moving, trust = _score_motion(classifier, keyframes, salient)
    seeds = _normalize(
        [
            np.maximum(m, MIN_MOTION_SCORE) ** trust * s ** (2 - trust)
            for m, s in zip(moving, salient)
        ]
    )
    scores = _normalize(classifier.fit([each > SEED_SCORE for each in seeds]))
    anchor = None
    region = None
    if prompt is not None:
        anchor = next(i for i, each in enumerate(keyframes) if each.number == prompt.frame)
        cues = scores[anchor], salient[anchor], moving[anchor]
        region = _prompted_region(classifier, anchor, keyframes[anchor], prompt, cues)
        if (scores[anchor][region] > MIN_SCORE).mean() < 0.5:  # the user wants something else
            labels = [region if i == anchor else None for i in range(len(keyframes))]
            scores = _normalize(classifier.fit(labels))
    # Refit with the other regions as negatives, to tell similar subjects apart.
    chosen = _follow_regions(scores, keyframes, anchor, region)
    labels = [each > 0.5 for each in chosen]
    if anchor is not None and region is not None:
        labels[anchor] = region
    chosen = _follow_regions(_normalize(classifier.fit(labels)), keyframes, anchor, region)
    is_subject = np.concatenate([each.ravel() > 0.5 for each in chosen])
    attention = np.concatenate([each.ravel() for each in classifier.attention])
    if is_subject.all() or not is_subject.any():
        return CoarseMasks(chosen, trust, 0.0)
    return CoarseMasks(chosen, trust, attention[is_subject].mean() / attention[~is_subject].mean())


def _normalize(maps: Sequence[Array]) -> list[Array]:
    """Scale maps so that the subject scores about 1, even if many maps do not show it."""
    peak = max(_typical_peak(maps), 1e-6)
    return [np.clip(each / peak, 0, MAX_SCORE) for each in maps]


def _typical_peak(maps: Sequence[Array]) -> float:
    """Return the 70th percentile, over the maps, of each map's near-maximum score."""
    return float(np.percentile([np.percentile(each, 99.2) for each in maps], 70))


def _score_motion(
    classifier: PatchClassifier, keyframes: Sequence[Keyframe], salient: Sequence[Array]
) -> tuple[list[Array], float]:
    """Return each patch's motion as predicted from its features, and the trust in it, 0 to 1."""
    labels = [
        None
        if keyframe.moving is None
        else cv2.resize(keyframe.moving, each.shape[::-1], interpolation=cv2.INTER_AREA) / 255
        for keyframe, each in zip(keyframes, salient)
    ]
    scores = _normalize(classifier.fit(labels))
    pairs = [(a.ravel(), b.ravel()) for a, b in zip(labels, scores) if a is not None]
    if not pairs:
        return scores, 0.0
    measured, predicted = np.concatenate(pairs, axis=1)
    agreement = _typical_peak([m * s for m, s in zip(scores, salient)])
    if not measured.std() or not predicted.std() or agreement < MIN_AGREEMENT:
        return scores, 0.0
    correlation = np.corrcoef(measured, predicted)[0, 1]
    return scores, float(np.interp(correlation, MOTION_CORRELATIONS, (0, 1)))


def _prompted_region(
    classifier: PatchClassifier,
    index: int,
    keyframe: Keyframe,
    prompt: Prompt,
    cues: Sequence[Array],
) -> Array:
    """Return the patches (h, w) bool that a prompt selects.

    A point marks only one part of the subject, so it selects the connected region around it in the
    first of ``cues`` that covers it.
    """
    height, width = cues[0].shape
    x, y = prompt.center
    row, column = int(y * height / keyframe.size[1]), int(x * width / keyframe.size[0])
    if not prompt.is_point:
        inside = move_window(np.ones((height, width)), prompt.box, keyframe.window, (width, height))
        inside[row, column] = 1
        labels = [inside if i == index else None for i in range(len(classifier.attention))]
        for cue in (*cues[:2], classifier.fit(labels)[index]):
            region = (inside > 0.5) & (cue > 0.5)
            if region.sum() >= 0.2 * (inside > 0.5).sum():
                return np.asarray(region)
        return np.asarray(inside > 0.5)
    alike = classifier.similarity(index, row, column) > MIN_PROMPT_SIMILARITY
    covering = (cue > 0.5 for cue in cues if cue[row, column] > 0.5)
    regions = cv2.connectedComponents(next(covering, alike).astype(np.uint8))[1]
    return np.asarray(regions == regions[row, column])


def _follow_regions(
    scores: Sequence[Array], keyframes: Sequence[Keyframe], anchor: int | None, region: Array | None
) -> list[Array]:
    """Keep the scores of one subject, which is followed in both directions through each shot.

    Args:
        scores: (h, w) for each keyframe.
        keyframes: all of them.
        anchor, region: the index of the prompted keyframe, and the subject's patches in it. Any
            other shot starts from the keyframe with the highest scores.
    """
    chosen = [np.zeros_like(each) for each in scores]
    far_weight = FAR_WEIGHT if anchor is None else PROMPTED_FAR_WEIGHT
    shots: dict[range, list[int]] = {}
    for index, keyframe in enumerate(keyframes):
        shots.setdefault(keyframe.shot, []).append(index)
    for indices in shots.values():
        is_prompted = anchor is not None and anchor in indices
        start = anchor if is_prompted else max(indices, key=lambda i: (scores[i] ** 3).sum())
        assert start is not None
        chosen[start] = _choose_region(scores[start], region if is_prompted else None, 0.0)
        for order in (range(start + 1, indices[-1] + 1), range(start - 1, indices[0] - 1, -1)):
            previous = chosen[start]
            for index in order:
                previous = chosen[index] = _choose_region(scores[index], previous > 0, far_weight)
    return chosen


def _choose_region(scores: Array, previous: Array | None, far_weight: float) -> Array:
    """Return the scores of the best region and its parts, preferring regions near ``previous``."""
    count, labels = cv2.connectedComponents((scores > MIN_SCORE).astype(np.uint8))
    regions = [labels == label for label in range(1, count)]
    regions = [region for region in regions if scores[region].max() > MIN_PEAK]
    if not regions:
        return np.zeros_like(scores)
    window = 0, 0, *scores.shape[::-1]
    boxes = np.array([mask_box(region, window) for region in regions])
    weights = np.array([(scores[region] ** 3).sum() for region in regions])
    if previous is not None and (last := mask_box(previous, window)) is not None:
        distances = np.hypot(*(box_centers(boxes) - box_centers(np.array(last))).T)
        reach = max(*last[2:], 3) / 2
        weights *= far_weight + 1 / (1 + (distances / reach) ** 4)
    best = boxes[weights.argmax()]
    gaps = np.abs(box_centers(boxes) - box_centers(best)) - (boxes[:, 2:] + best[2:]) / 2
    is_near = gaps.max(axis=1) <= max(MAX_PART_GAP * best[2:].max(), 1)
    is_part = is_near & (weights >= MIN_PART_WEIGHT * weights.max())
    kept = np.any([region for region, keeps in zip(regions, is_part) if keeps], axis=0)
    return np.asarray(scores * kept, np.float32)
