"""Which floats are the pixels of a picture. Every function that takes pictures asks here."""

import math
from typing import Any

# Bicubic resizing overshoots [0, 1] by up to 0.45, but only at sharp edges. A picture on another
# scale goes further, or lies beyond the tolerance in whole areas.
TOLERANCE, MAX_OVERSHOOT = 0.1, 0.5
MAX_MEAN_EXCESS = 0.01  # beyond the tolerance, over one picture
MAX_STANDARDISED = 10.0  # standard deviations; it only chooses the advice


def check_float_range(pictures: Any, name: str = "images") -> None:
    """Refuse floats that are not in [0, 1], except for the overshoot of a filter or a generator.

    Args:
        pictures: an array or a tensor, not empty, whose last three axes are one picture.
        name: what the message calls them.

    Raises:
        ValueError: they are on another scale, such as 0 to 255 or [-1, 1], or are not finite.
    """
    low, high = float(pictures.min()), float(pictures.max())
    if math.isnan(low):
        raise ValueError(f"{name} must have floats in [0, 1], but some are NaN.")
    if low >= -TOLERANCE and high <= 1 + TOLERANCE:
        return
    if low >= -MAX_OVERSHOOT and high <= 1 + MAX_OVERSHOOT:
        excess = (abs(pictures - 0.5) - (0.5 + TOLERANCE)).clip(min=0)
        if excess.mean(tuple(range(excess.ndim))[-3:]).max() <= MAX_MEAN_EXCESS:
            return
    raise ValueError(
        f"{name} must have floats in [0, 1], not from {low:.3g} to {high:.3g}. {_advise(low, high)}"
    )


def _advise(low: float, high: float) -> str:
    is_standardised = low < 0 and high < MAX_STANDARDISED
    if 1 + MAX_OVERSHOOT < high < math.inf and low > -high and not is_standardised:
        return "Divide by 255."
    if low >= -1 - TOLERANCE and high <= 1 + TOLERANCE:
        return "Undo the normalisation, such as to [-1, 1]: (images + 1) / 2."
    return "Undo the normalisation (mean and std), and remove infinities, if any."
