"""Draw text and titles with OpenCV."""

from collections.abc import Sequence
from functools import lru_cache

import cv2
import numpy as np

FONT = cv2.FONT_HERSHEY_SIMPLEX


def title_strip(text: str, width: int) -> np.ndarray:
    """Return a white strip (24, width, 3) with a centred title, smaller if it would not fit."""
    strip = np.full((24, width, 3), 255, np.uint8)
    scale = min(0.5, 0.5 * (width - 4) / text_width(text, 0.5))
    draw_text(strip, text, ((width - text_width(text, scale)) // 2, 17), scale)
    return strip


@lru_cache(maxsize=1024)  # an overlay measures the same names in every frame
def text_width(text: str, scale: float) -> int:
    """Return the width of a text in pixels."""
    return int(cv2.getTextSize(_replace_surrogates(text), FONT, scale, 1)[0][0])


def _replace_surrogates(text: str) -> str:
    """Make a text safe for OpenCV, which crashes on file names that are not UTF-8."""
    return text.encode("utf-8", "replace").decode("utf-8")


def draw_text(
    image: np.ndarray,
    text: str,
    origin: tuple[int, int],
    scale: float = 0.5,
    colour: Sequence[int] = (40, 40, 40),
) -> None:
    """Write text into an image; ``origin`` is the start of its baseline, in pixels."""
    cv2.putText(
        image,
        _replace_surrogates(text),
        origin,
        FONT,
        scale,
        tuple(map(int, colour)),
        1,
        cv2.LINE_AA,
    )
