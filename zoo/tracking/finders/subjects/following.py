"""Track one subject through the keyframes of a shot, by segmenting a crop around it.

The segmenter gets a window around the subject's last position. Its low input resolution then
suffices for legs and tails, and it cannot jump to a similar subject far away.
"""

from collections.abc import Iterator, Sequence
from typing import Any

import cv2
import numpy as np

from components.data.motion.windows import box_centers, draw_mask, remove_specks
from registry.subjects import Box, Mask, Prompt
from registry.type_aliases import Array
from zoo.tracking.finders.subjects.keyframes import Keyframe

# Margins around the subject's last box, relative to the subject's length.
MARGIN = 0.2
WIDE_MARGIN = 0.5  # if the mask touches the edge of the window
SEARCH_MARGIN = 1.0  # if the subject is not found in the window
FIRST_MARGIN = 4.0  # if SEARCH_MARGIN fails too, in the first keyframe after the prompt
PROMPT_MARGIN = 0.05  # around a prompt's box, beyond which nothing belongs to the subject
MIN_LENGTH = 0.1  # of the frame's shorter side; a smaller subject gets the margins of this length
MAX_WIDENINGS = 3  # one widening is not enough if the window held only a runner's heel
STABILITY_OFFSET = 2.0  # of the logits
MASK_SIZE = 256
MIN_LOGIT = -1.0  # below 0, since thin parts are drawn with less confidence


def follow_subject(
    segmenter: Any, keyframes: Sequence[Keyframe], prompts: Sequence[Prompt], patience: float
) -> Iterator[tuple[int, Mask | None]]:
    """Yield the number and the mask of keyframes: the prompted one, then later and earlier ones.

    Args:
        segmenter: a ``VideoSegmenter``.
        keyframes: consecutive keyframes of one shot.
        prompts: points and at most one box, all in the same keyframe.
        patience: frames for which a lost subject is looked for.
    """
    anchor = next(i for i, each in enumerate(keyframes) if each.number == prompts[0].frame)
    first = _to_mask(*_start(segmenter, keyframes[anchor], prompts))
    yield keyframes[anchor].number, first
    if first is None:
        return
    for onward in (keyframes[anchor + 1 :], keyframes[:anchor][::-1]):
        last = expected = first.box
        last_number = keyframes[anchor].number
        step = 1
        is_lost = False
        for keyframe in onward:
            if is_lost and abs(keyframe.number - last_number) > patience:
                break
            mask = _find_near(segmenter, keyframe, expected, step, is_lost)
            yield keyframe.number, mask
            is_lost = mask is None
            # Otherwise the segmenter's memory keeps the last frames with the subject.
            if mask is not None:
                expected = _extrapolate(last, mask.box)
                last = mask.box
                last_number = keyframe.number
                step += 1


def measure_stability(segmenter: Any, keyframe: Keyframe, box: Box) -> float:
    """Return how little the mask of a box depends on its threshold, from 0 to 1.

    This is the stability score of Kirillov et al., Segment Anything, 2023.
    """
    logits, _ = _start(segmenter, keyframe, [Prompt(box, keyframe.number)])
    return int((logits > STABILITY_OFFSET).sum()) / max(int((logits > -STABILITY_OFFSET).sum()), 1)


def segment_box(segmenter: Any, keyframe: Keyframe, box: Box) -> Mask | None:
    """Return the mask of the object in ``box``; None if the segmenter finds none."""
    return _to_mask(*_start(segmenter, keyframe, [Prompt(box, keyframe.number)]))


def _start(segmenter: Any, keyframe: Keyframe, prompts: Sequence[Prompt]) -> tuple[Array, Box]:
    box = next((prompt.box for prompt in prompts if not prompt.is_point), None)
    image, window = keyframe.cut(_widen(box, MARGIN, keyframe) if box else keyframe.window)

    def in_window(xy: Any) -> Array:
        return np.subtract(xy, window[:2]) / window[2:]

    corners = [in_window(box[:2]), in_window(np.add(box[:2], box[2:]))] if box else []
    points = [in_window(prompt.center) for prompt in prompts if prompt.is_point]
    logits = segmenter.start(image, corners, points)
    if box:
        allowed = Mask(np.ones_like(logits), _widen(box, PROMPT_MARGIN, keyframe))
        logits = np.where(draw_mask(allowed, window, logits.shape), logits, logits.min())
    return logits, window


def _find_near(
    segmenter: Any, keyframe: Keyframe, box: Box, step: int, is_lost: bool
) -> Mask | None:
    def look(around: Box, margin: float) -> Mask | None:
        image, window = keyframe.cut(_widen(around, margin, keyframe))
        return _to_mask(segmenter.follow(image, step), window)

    mask = None if is_lost else look(box, MARGIN)
    if mask is None:
        mask = look(box, SEARCH_MARGIN)
        is_speed_unknown = step == 1 and not is_lost
        return mask or (look(box, FIRST_MARGIN) if is_speed_unknown else None)
    for _ in range(MAX_WIDENINGS):
        wider = look(mask.box, WIDE_MARGIN) if _is_cut_off(mask, keyframe) else None
        if wider is None:
            break
        mask = wider
    return mask


def _extrapolate(earlier: Box, box: Box) -> Box:
    """Return ``box`` extended to the subject's next position, assuming constant velocity."""
    shift = box_centers(box) - box_centers(earlier)
    return tuple(np.add(box, [*shift.clip(max=0), *np.abs(shift)]).tolist())


def _widen(box: Box, margin: float, keyframe: Keyframe) -> Box:
    left, top, width, height = box
    extra = margin * max(width, height, MIN_LENGTH * min(keyframe.size))
    return left - extra, top - extra, width + 2 * extra, height + 2 * extra


def _to_mask(logits: Array, window: Box) -> Mask | None:
    if logits.max() <= 0:
        return None
    pixels = cv2.resize(logits, (MASK_SIZE, MASK_SIZE), interpolation=cv2.INTER_CUBIC) > MIN_LOGIT
    pixels = remove_specks(pixels)
    return Mask(pixels, window) if pixels.any() else None


def _is_cut_off(mask: Mask, keyframe: Keyframe) -> bool:
    """Return whether a mask touches an edge of its window that is not an edge of the picture."""
    pixels = mask.pixels
    left, top, width, height = mask.window
    sides = pixels[:, 0], pixels[0], pixels[:, -1], pixels[-1]
    x, y, full_width, full_height = keyframe.picture or keyframe.window
    beyond = left - x, top - y, x + full_width - left - width, y + full_height - top - height
    return any(side.any() and length >= 1 for side, length in zip(sides, beyond))
