"""Fast paths for grayscale recordings, which most laboratory cameras make."""

import cv2

from registry.type_aliases import Array


def expand_gray(image: Array) -> Array:
    """Return an image (H, W) or (H, W, 1) as (H, W, 3), and any other unchanged."""
    return cv2.cvtColor(image, cv2.COLOR_GRAY2RGB) if image.shape[2:] in ((), (1,)) else image


def squeeze_gray(image: Array) -> Array:
    """Return an image (H, W, 3) as (H, W) if its channels are equal, and unchanged otherwise."""
    if image.ndim == 2 or image[0, 0, 0] != image[0, 0, 2]:
        return image
    first, *others = cv2.split(image)
    return image if any(cv2.norm(first, other, cv2.NORM_INF) for other in others) else first
