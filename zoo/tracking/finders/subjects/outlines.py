"""Refine coarse keyframe masks: classify the patches of a crop, then snap to colour edges."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import cv2
import numpy as np

from components.data.motion.windows import mask_box, move_window, remove_specks
from registry.runtime.progress import track_progress
from registry.subjects import Box, Mask
from registry.type_aliases import Array
from zoo.tracking.finders.subjects.keyframes import Keyframe
from zoo.tracking.finders.subjects.patch_classifier import PatchClassifier

NUM_CLOSE_PATCHES = 400
MARGIN = 0.18  # crop margin on each side, relative to the subject's length
MIN_MARGIN = 0.016  # additional margin, relative to the frame's longer side
FULL_ATTENTION = 2.0  # attention in a crop saturates at this multiple of the mean
UNATTENDED_WEIGHT = 0.3  # of a patch that looks like the subject, but draws no attention
OUTLINE_SIZE = 256  # longer side of a crop in pixels, for GrabCut
# The scores from which a pixel may be the subject, probably is, and surely is.
MAYBE, PROBABLY, SURELY = 0.15, 0.5, 0.85
MIN_PIECE = 0.05  # of the largest piece of a mask; smaller ones are dropped

# (image (h, w, 3) uint8 RGB, scores (h, w)) -> mask (h, w) bool, of any size but the same window
Redraw = Callable[[Array, Array], Array]


def draw_outlines(
    backbone: Any, keyframes: Sequence[Keyframe], coarse: Sequence[Array], redraw: Redraw
) -> list[Mask | None]:
    """Return the subject's mask in each keyframe; None where it is absent.

    Args:
        backbone: an ``AttendingBackbone``.
        keyframes: all of them.
        coarse: the patch scores of each keyframe.
        redraw: turns a crop and its upsampled scores into a mask, as `snap_to_colours` does.
    """
    windows = {
        index: window
        for index, (keyframe, scores) in enumerate(zip(keyframes, coarse))
        if (window := _place_window(keyframe, scores)) is not None
    }
    masks: list[Mask | None] = [None] * len(keyframes)
    if not windows:
        return masks
    images = [partial(_cut, keyframes[index], window) for index, window in windows.items()]
    classifier = PatchClassifier(backbone, images, NUM_CLOSE_PATCHES, "looking at the subject")
    labels = [
        _label_patches(coarse[index], keyframes[index], window, attention.shape)
        for (index, window), attention in zip(windows.items(), classifier.attention)
    ]
    close = zip(windows.items(), images, _score_patches(classifier, labels))
    for (index, window), read, scores in track_progress(
        close, len(windows), "drawing outlines", "keyframes"
    ):
        image = read()
        smooth = cv2.resize(scores, image.shape[1::-1], interpolation=cv2.INTER_CUBIC)
        if (smooth > PROBABLY).any() and (pixels := redraw(image, smooth)).any():
            masks[index] = Mask(remove_specks(pixels, MIN_PIECE), window)
    return masks


def snap_to_colours(image: Array, scores: Array) -> Array:
    """Return a mask (h, w) bool that follows the edges of an image, by OpenCV's GrabCut."""
    scale = min(OUTLINE_SIZE / max(image.shape[:2]), 1)
    size = [max(round(scale * side), 1) for side in image.shape[1::-1]]
    image = cv2.resize(image, size, interpolation=cv2.INTER_AREA)
    scores = cv2.resize(scores, size, interpolation=cv2.INTER_AREA)
    levels = [scores > SURELY, scores > PROBABLY, scores > MAYBE]
    kinds = cv2.GC_FGD, cv2.GC_PR_FGD, cv2.GC_PR_BGD
    labels = np.select(levels, kinds, cv2.GC_BGD).astype(np.uint8)
    is_subject = levels[1]
    if min(is_subject.sum(), (~is_subject).sum()) < 16:  # too few colours to model
        return np.asarray(is_subject)
    grab_cut: Any = cv2.grabCut  # its type stub does not allow None
    cv2.setRNGSeed(0)  # it clusters the colours with this thread's generator
    grab_cut(image, labels, None, None, None, 1, cv2.GC_INIT_WITH_MASK)
    snapped = np.isin(labels, kinds[:2])
    # a subject in the colours of its background would vanish
    return snapped if 2 * snapped.sum() > is_subject.sum() else is_subject


def _place_window(keyframe: Keyframe, scores: Array) -> Box | None:
    """Return the crop box around the subject, clipped to the frame; None without a subject."""
    box = mask_box(scores > 0, keyframe.window)
    if box is None:
        return None
    margin = MARGIN * max(box[2:]) + MIN_MARGIN * max(keyframe.size)
    left, top = np.maximum(np.subtract(box[:2], margin), 0).astype(int).tolist()
    far_corner = np.minimum(np.add(box[:2], box[2:]) + margin, keyframe.size)
    right, bottom = np.ceil(far_corner).astype(int).tolist()
    return left, top, right - left, bottom - top


def _cut(keyframe: Keyframe, window: Box) -> Array:
    image = keyframe.image()
    scale = image.shape[1] / keyframe.size[0]
    left, top, width, height = (round(scale * value) for value in window)
    return image[top : top + max(height, 1), left : left + max(width, 1)]


def _label_patches(scores: Array, keyframe: Keyframe, window: Box, shape: Sequence[int]) -> Array:
    """Return the fraction of each patch of a crop that the coarse mask covers."""
    height, width = shape
    padded = np.pad(scores, 1, mode="edge")  # a subject may touch the border
    patch_x, patch_y = np.divide(keyframe.size, scores.shape[::-1])
    whole = -patch_x, -patch_y, keyframe.size[0] + 2 * patch_x, keyframe.size[1] + 2 * patch_y
    is_subject = move_window(padded, whole, window, (4 * width, 4 * height)) > PROBABLY
    return cv2.resize(is_subject.astype(np.float32), (width, height), interpolation=cv2.INTER_AREA)


def _score_patches(classifier: PatchClassifier, labels: Sequence[Array]) -> list[Array]:
    """Return scores that are 1 on the subject; attention suppresses its shadow and its halo."""
    attended = [np.minimum(each / FULL_ATTENTION, 1) for each in classifier.attention]
    alike, salient = (_scale_to_one(classifier.fit(each), labels) for each in (labels, attended))
    weights = (UNATTENDED_WEIGHT + (1 - UNATTENDED_WEIGHT) * each.clip(0, 1) for each in salient)
    return [scores * weight for scores, weight in zip(alike, weights)]


def _scale_to_one(maps: Sequence[Array], labels: Sequence[Array]) -> list[Array]:
    inside = np.concatenate([each[share >= 0.9 * share.max()] for each, share in zip(maps, labels)])
    typical = max(float(np.median(inside)), 1e-6)
    return [each / typical for each in maps]
