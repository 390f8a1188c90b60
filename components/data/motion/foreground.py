"""Background subtraction: estimate the background, and find what differs from it.

Everything here works on downscaled frames (H, W, 3) uint8 RGB, whose longer side is at most
`ANALYSIS_SIZE` pixels; sizes and positions are in their pixels.
"""

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import cv2
import numpy as np

from components.data.media.grayscale import expand_gray, squeeze_gray
from components.data.motion.background import median_image
from components.data.motion.blobs import (
    MIN_SUBJECT_AREA_RATIO,
    Blob,
    iter_regions,
    mask_blobs,
)
from components.data.motion.lighting import (
    MIN_GAIN,
    apply_gain,
    estimate_gain,
    find_sharp_regions,
    has_soft_outline,
)
from registry.type_aliases import Array

ANALYSIS_SIZE = 320  # pixels, the longer side of the frames that are analysed
NUM_BACKGROUND_SAMPLES = 100  # frames whose median is the background; up to twice as many
MIN_CONTRAST = 15  # grey levels by which the foreground differs, on top of the noise
MIN_SHADOW_AREA = 400  # pixels; a smaller region with a soft outline may be a blurred subject
MASK_MARGIN = 3  # pixels around another subject that are masked with it
_BAND_HEIGHT = 8  # rows over which a median is taken at once, to bound memory


class Foreground(NamedTuple):
    """What `subtract_background` finds in a frame.

    Attributes:
        mask: (H, W) uint8, 1 where a subject is.
        gain: (3,) brightness of the frame's channels relative to the background.
        shadows: regions of changed light, in which a subject may be missed.
    """

    mask: Array
    gain: Array
    shadows: list[Blob]


def downscale(frame: Array, side: int = ANALYSIS_SIZE, method: int = cv2.INTER_AREA) -> Array:
    """Return a frame whose longer side is `side`, or the frame itself if it is smaller."""
    scale = side / max(frame.shape[:2])
    if scale >= 1:
        return frame
    return cv2.resize(frame, None, fx=scale, fy=scale, interpolation=method)


def sample_frames(frames: Iterable[Array]) -> tuple[Array, int]:
    """Return evenly spaced, downscaled frames (N, H, W, 3) for a background, and the total."""
    samples = np.empty((0, 1, 1, 3), np.uint8)
    num_samples, stride, num_frames = 0, 1, 0
    for frame in frames:
        if num_frames % stride == 0:
            sample = expand_gray(downscale(frame))
            if not num_frames:  # one buffer of a fixed size, however long the recording is
                samples = np.empty((2 * NUM_BACKGROUND_SAMPLES, *sample.shape), sample.dtype)
            samples[num_samples] = sample
            num_samples += 1
            if num_samples == len(samples):
                for index in range(1, NUM_BACKGROUND_SAMPLES):
                    samples[index] = samples[2 * index]
                num_samples, stride = NUM_BACKGROUND_SAMPLES, 2 * stride
        num_frames += 1
    return samples[:num_samples], num_frames


def estimate_background(frames: Array) -> tuple[Array, float]:
    """Return the background (H, W, 3) and the difference above which a pixel is foreground.

    The median of the frames contains subjects that rested most of the time. In a frame in which
    such a subject has left, the outline of the difference is an edge of the median but not of the
    frame; such regions are replaced by the frame's pixels.
    """
    if all(squeeze_gray(frame).ndim == 2 for frame in frames):
        frames = np.ascontiguousarray(frames[..., 0])
    bands = [slice(top, top + _BAND_HEIGHT) for top in range(0, frames.shape[1], _BAND_HEIGHT)]
    background = np.concatenate([median_image(frames[:, band]) for band in bands])
    threshold = MIN_CONTRAST + 6 * _median_difference(frames, background)
    for _ in range(4):
        ghosts = list(_find_ghosts(frames, background, threshold))
        if not ghosts:
            break
        for band in bands:
            bits = np.stack([np.unpackbits(mask[band], axis=1) for _, mask in ghosts])
            masks = bits[..., : frames.shape[2]] > 0
            covered = masks.any(axis=0)
            if not covered.any():
                continue
            values = np.stack([frame[band][covered] for frame, _ in ghosts]).astype(np.float32)
            values[~masks[:, covered]] = np.nan
            background[band][covered] = np.nanmedian(values, axis=0).astype(np.uint8)
    return expand_gray(background), threshold


def _median_difference(frames: Array, background: Array) -> float:
    """Return the median of `color_difference` over all pixels of all frames, from a histogram."""
    histogram = np.zeros(256, np.int64)
    for frame in frames:
        histogram += np.bincount(color_difference(frame, background).ravel(), minlength=256)
    cumulative = np.cumsum(histogram)
    middle_ranks = [(cumulative[-1] - 1) // 2, cumulative[-1] // 2]
    return float(np.searchsorted(cumulative, middle_ranks, side="right").mean())


def _find_ghosts(
    frames: Array, background: Array, threshold: float
) -> Iterator[tuple[Array, Array]]:
    """Yield (frame, bit-packed mask) for regions where only the background shows a subject."""
    background_edges = edge_strength(background)
    for frame in frames:
        changed = (color_difference(frame, background) > threshold).astype(np.uint8)
        for _, window, region in iter_regions(changed, 3):
            outline = cv2.dilate(region, np.ones((3, 3))) > cv2.erode(region, np.ones((3, 3)))
            frame_edges = edge_strength(frame[window])
            if background_edges[window][outline].mean() > 2 * frame_edges[outline].mean():
                ghost = np.zeros(changed.shape, bool)
                ghost[window] = cv2.dilate(region, np.ones((5, 5)))
                yield frame, np.packbits(ghost, axis=1)


def color_difference(frame: Array, background: Array) -> Array:
    """Return the largest absolute difference of the three channels, (H, W)."""
    if frame.ndim == 2:
        return cv2.absdiff(frame, background)
    red, green, blue = cv2.split(cv2.absdiff(frame, background))
    return cv2.max(cv2.max(red, green), blue)


def changed_fraction(frames: Array, background: Array) -> float:
    """Return the fraction of pixels that differ clearly from the background."""
    num_changed = sum(
        np.count_nonzero(color_difference(frame, background) > 2 * MIN_CONTRAST) for frame in frames
    )
    return float(num_changed / frames[..., 0].size)


def edge_strength(frame: Array) -> Array:
    """Return the range of grey levels around each pixel, (H, W) float32."""
    gray = frame if frame.ndim == 2 else cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY)
    return cv2.morphologyEx(gray, cv2.MORPH_GRADIENT, np.ones((3, 3), np.uint8)).astype(np.float32)


def _threshold_mask(difference: Array, threshold: float) -> Array:
    """Return where a difference exceeds the threshold, without specks; (H, W) uint8."""
    changed = cv2.threshold(difference, threshold, 1, cv2.THRESH_BINARY)[1]
    return cv2.morphologyEx(changed, cv2.MORPH_OPEN, np.ones((2, 2), np.uint8))


def subtract_background(frame: Array, background: Array, threshold: float) -> Foreground:
    """Return where a frame differs from the background by more than a change of light.

    Either may be gray, (H, W); it is fastest if both are.
    """
    if frame.ndim != background.ndim:
        frame, background = expand_gray(frame), expand_gray(background)
    gain = estimate_gain(frame, background)
    height, width = frame.shape[:2]
    if gain.max() < MIN_GAIN:
        whole = Blob(0, 0, width, height, width / 2, height / 2, width * height)
        return Foreground(np.zeros((height, width), np.uint8), gain, [whole])
    if (gain != 1).any():  # brighten the darker one, so that both are overexposed alike
        frame = apply_gain(expand_gray(frame), np.maximum(1 / gain, 1))
        background = apply_gain(expand_gray(background), np.maximum(gain, 1))
        threshold *= max(gain.mean(), 1)
    difference = color_difference(frame, background)
    mask = _threshold_mask(difference, threshold)
    soft = [
        contour
        for contour in cv2.findContours(mask, cv2.RETR_EXTERNAL, cv2.CHAIN_APPROX_NONE)[0]
        if cv2.contourArea(contour) >= MIN_SHADOW_AREA and has_soft_outline(contour, difference)
    ]
    if not soft:
        return Foreground(mask, gain, [])
    shadow: Array = cv2.drawContours(np.zeros_like(mask), soft, -1, (1,), cv2.FILLED)
    frame, background = expand_gray(frame), expand_gray(background)
    mask = (mask & ~shadow) | find_sharp_regions(frame, background, shadow, threshold)
    return Foreground(mask, gain, mask_blobs(shadow))


def find_blobs(frame: Array, background: Array, threshold: float) -> list[Blob]:
    """Return the connected regions that differ from the background, largest first."""
    return mask_blobs(_threshold_mask(color_difference(frame, background), threshold))


def isolate_subject(
    frames: Iterable[Any], subjects: Iterable[Blob | None], background: Array, threshold: float
) -> Iterator[Any]:
    """Yield frames in which the background replaces all subjects but one.

    Args:
        frames: (H, W, 3) of any size, modified in place; exceptions are passed through.
        subjects: the blob to keep in each frame; where it is None, nothing is masked.
        background, threshold: as returned by `estimate_background`.
    """
    full_background = background
    for frame, subject in zip(frames, subjects):
        if subject is not None and not isinstance(frame, Exception):
            mask, gain, _ = subtract_background(downscale(frame), background, threshold)
            _, labels, stats, _ = cv2.connectedComponentsWithStats(mask)
            left, top, width, height, area = stats.T
            x, y, w, h = subject[:4]
            is_subject = (left >= x) & (left + width <= x + w)
            is_subject &= (top >= y) & (top + height <= y + h)
            inside = np.asarray(labels[y : y + h, x : x + w], np.int32)
            overlaps = np.bincount(inside.ravel(), minlength=len(stats))
            overlaps[0] = 0
            is_subject |= overlaps > subject.area / 2  # also if a hand touches it
            is_other = ~is_subject & (area >= MIN_SUBJECT_AREA_RATIO * subject.area)
            is_other[0] = False  # the background's label
            if is_other.any():
                # mask a margin too, but no small blobs, which could be the subject's limbs
                subject_distance, other_distance = (
                    cv2.distanceTransform((~selected[labels]).astype(np.uint8), cv2.DIST_L2, 3)
                    for selected in (is_subject, is_other)
                )
                reach = np.minimum(subject_distance, MASK_MARGIN)
                masked = (other_distance < reach).astype(np.uint8)
                size = frame.shape[1::-1]
                if full_background.shape != frame.shape:
                    full_background = cv2.resize(background, size)
                full_mask = cv2.resize(masked, size, interpolation=cv2.INTER_NEAREST)
                cv2.copyTo(apply_gain(full_background, gain), full_mask, frame)
        yield frame
