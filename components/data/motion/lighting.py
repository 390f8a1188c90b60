"""Tell changes of light from subjects: the brightness of a whole frame, and soft shadows.

Light multiplies the background, by a factor that varies smoothly over the image. A subject replaces
the background, and has a sharp outline. Frames are (H, W, 3) uint8 RGB.
"""

import cv2
import numpy as np

from components.data.motion.background import median_image
from registry.type_aliases import Array

GAIN_TOLERANCE = 0.03  # a smaller change of brightness is ignored
MIN_GAIN = 0.15  # a darker frame shows mostly noise
MIN_LEVEL, MAX_LEVEL = 16, 250  # grey levels between which a pixel measures the light
MAX_SOFT_STEP = 10  # grey levels across three pixels at the outline of a soft shadow
_GRID_SIZE = 24, 24  # pixels from which the gain is estimated
_SQUARE = np.ones((3, 3), np.uint8)


def estimate_gain(frame: Array, background: Array) -> Array:
    """Return the brightness of each channel (3,) relative to the background; 1 if it is the same.

    This is the median ratio, so subjects that cover less than half of the frame do not change it.
    Both images may also be gray, (H, W).
    """
    values, reference = _sample_grid(frame), _sample_grid(background)
    # an overexposed pixel only counts if it has become darker
    is_clipped = np.minimum(values, reference).max(axis=0) > MAX_LEVEL
    usable = np.flatnonzero((reference.max(axis=0) >= MIN_LEVEL) & ~is_clipped)
    if len(usable) < 0.25 * len(is_clipped):
        return np.ones(3)
    ratios = ((values + 1.0) / (reference + 1.0)).take(usable, axis=1)
    ratios.sort()
    gain = ratios[:, len(usable) // 2]
    return np.ones(3) * (gain if np.abs(gain - 1).max() > GAIN_TOLERANCE else 1)


def _sample_grid(image: Array) -> Array:
    """Return a grid of pixels, (channels, N)."""
    grid = cv2.resize(image, _GRID_SIZE, interpolation=cv2.INTER_NEAREST)
    return np.ascontiguousarray(grid.reshape(_GRID_SIZE[0] * _GRID_SIZE[1], -1).T)


def apply_gain(image: Array, gain: Array) -> Array:
    """Return an image with each channel multiplied by its gain (3,), clipped to 255."""
    return image if (gain == 1).all() else cv2.transform(image, np.diag(gain))


def equalize_brightness(frames: Array) -> Array:
    """Scale frames (N, H, W, 3) in place to their median brightness; return the well exposed."""
    grids = [cv2.resize(frame, _GRID_SIZE, interpolation=cv2.INTER_NEAREST) for frame in frames]
    # without the dark ones, which may be the majority
    levels = np.mean(grids, axis=(1, 2, 3))
    is_lit = levels >= MIN_GAIN * np.percentile(levels, 90)
    reference = median_image(np.array(grids)[is_lit])
    count = 0
    for frame, grid in zip(frames, grids):
        gain = estimate_gain(grid, reference)
        # dimming does not restore what was clipped
        newly_clipped = (grid > MAX_LEVEL).mean() - (reference > MAX_LEVEL).mean()
        if gain.max() >= MIN_GAIN and not (gain.max() > 1 and newly_clipped > 0.05):
            frames[count] = apply_gain(frame, 1 / gain)
            count += 1
    return frames[:count] if count else frames


def has_soft_outline(contour: Array, difference: Array) -> bool:
    """Return whether a region fades into the background along most of its outline.

    Args:
        contour: (N, 1, 2) all pixels of the outline.
        difference: (H, W) uint8 between frame and background.
    """
    x, y = contour[:, 0].T
    height, width = difference.shape
    inside = (x > 0) & (y > 0) & (x < width - 1) & (y < height - 1)
    left, top, w, h = cv2.boundingRect(contour)
    left, top = max(left - 1, 0), max(top - 1, 0)
    window = difference[top : top + h + 2, left : left + w + 2]
    steps = cv2.morphologyEx(window, cv2.MORPH_GRADIENT, _SQUARE)[y[inside] - top, x[inside] - left]
    return bool(2 * np.count_nonzero(steps < MAX_SOFT_STEP) >= len(steps))


def find_sharp_regions(frame: Array, background: Array, shadow: Array, threshold: float) -> Array:
    """Return what lies in a shadow, or a patch of light, and is enclosed by a sharp outline.

    Shapes: frame, background (H, W, 3); shadow (H, W) uint8, 1 inside -> (H, W) uint8
    """
    gray, reference = (
        cv2.cvtColor(image, cv2.COLOR_RGB2GRAY).astype(np.float32) + MIN_LEVEL / 2
        for image in (frame, background)
    )
    # The logarithm of the ratio is free of the background's texture, and its steps are as high in
    # the shadow as outside. The factor converts them to grey levels in full light.
    steps = cv2.morphologyEx(cv2.log(gray / reference), cv2.MORPH_GRADIENT, _SQUARE)
    is_smooth = steps * cv2.erode(reference, _SQUARE) < threshold
    count, parts = cv2.connectedComponents(is_smooth.astype(np.uint8), connectivity=4)
    labels = np.asarray(parts, np.int32)
    is_light = np.bincount(labels[shadow == 0], minlength=count) > 0
    is_light[0] = False  # the label of the outlines
    if count > 1:  # the shadow may leave nothing outside
        is_light[1 + np.bincount(labels.ravel())[1:].argmax()] = True
    # the gradient widens each outline by a pixel
    return np.asarray(cv2.erode((~is_light).astype(np.uint8)[labels], _SQUARE) & shadow)
