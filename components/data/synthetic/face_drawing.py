"""A drawn face whose parts have known places, so that pretrained features can find real ones.

Coordinates are normalized: the picture is 2 wide, and y points down.
"""

from collections.abc import Sequence

import cv2
import numpy as np

from registry.type_aliases import Array

FACE_POINTS = {  # left and right are the person's own
    "right_eye": (-0.16, -0.05),
    "left_eye": (0.16, -0.05),
    "nose": (0.0, 0.13),
    "right_mouth": (-0.125, 0.29),
    "left_mouth": (0.125, 0.29),
    "mouth": (0.0, 0.29),
    "chin": (0.0, 0.52),
}
SIDE = 768  # at which it is drawn, before it is reduced

Colour = Sequence[float]


def draw_face(
    size: int,
    *,
    mouth: float = 0.0,
    eyes: float = 1.0,
    skin: Colour = (205, 155, 125),
    hair: Colour = (70, 48, 34),
    shirt: Colour = (60, 80, 120),
    backdrop: Colour = (190, 200, 205),
) -> Array:
    """Return head and shoulders from the front, as an image (size, size, 3) uint8 RGB.

    Args:
        size: side in pixels.
        mouth: how far the jaw has dropped, from 0 to 1, which is a tenth of a coordinate.
        eyes: how far they are open, from 0 to 1.
        skin, hair, shirt, backdrop: RGB colours from 0 to 255.
    """
    image = np.full((SIDE, SIDE, 3), backdrop, np.float32)
    tone, drop = np.array(skin, float), 0.1 * mouth

    def paint(
        colour: Colour | Array, x: float, y: float, a: float, b: float, blur: float = 0.003
    ) -> None:
        """Lay an ellipse with the half axes a and b over the image, and its mirror image."""
        mask = np.zeros((SIDE, SIDE), np.float32)
        for centre in {(x, y), (-x, y)}:
            box = (np.add(centre, 1) * SIDE / 2 - 0.5).tolist(), (a * SIDE, b * SIDE), 0
            cv2.ellipse(mask, box, 1, -1)
        left, top, width, height = cv2.boundingRect(mask.astype(np.uint8))
        room = round(2 * blur * SIDE) + 1
        part = np.s_[
            max(top - room, 0) : top + height + room, max(left - room, 0) : left + width + room
        ]
        alpha = cv2.GaussianBlur(mask[part], (0, 0), blur * SIDE / 2)[..., None]
        image[part] += alpha * (np.array(colour, np.float32) - image[part])

    paint(shirt, 0, 1.15, 0.85, 0.5)
    paint(0.8 * tone, 0, 0.5, 0.21, 0.33)  # the neck
    paint(hair, 0, -0.24, 0.42, 0.43, 0.008)
    paint(0.9 * tone, 0.365, 0.04, 0.05, 0.11)  # the ears
    paint(0.86 * tone, 0, 0.02 + drop / 2, 0.355, 0.5 + drop / 2)
    paint(tone, 0, 0.0, 0.28, 0.41, 0.025)
    paint(hair, 0, -0.5, 0.3, 0.13, 0.01)
    paint(0.8 * tone, 0.155, -0.055, 0.09, 0.045, 0.02)  # the eyes' sockets
    paint(hair, 0.165, -0.135, 0.09, 0.014, 0.007)  # the brows
    paint(0.8 * tone, 0.05, 0.09, 0.022, 0.075, 0.015)  # the nose
    paint(0.72 * tone, 0, 0.158, 0.075, 0.026, 0.009)
    paint(1.06 * tone, 0, 0.12, 0.04, 0.035, 0.012)
    paint(0.3 * tone, 0.036, 0.162, 0.018, 0.009, 0.004)
    paint(0.25 * tone, 0.16, -0.053, 0.068, 0.005 + 0.025 * eyes)  # the lashes
    if eyes > 0.1:
        paint((225, 220, 215), 0.16, -0.048, 0.06, 0.024 * eyes)
        paint((85, 60, 40), 0.16, -0.051, 0.028, 0.026 * eyes)
        paint((12, 10, 10), 0.16, -0.051, 0.012, 0.012 * eyes)
    paint(0.82 * tone, 0, 0.365 + drop, 0.07, 0.014, 0.012)
    lips = tone * (0.86, 0.62, 0.7)
    paint(lips, 0, 0.297 + drop / 2, 0.115, 0.042 + drop / 2, 0.005)
    paint((55, 22, 22), 0, 0.29 + drop / 2, 0.125 - drop / 3, 0.004 + drop / 2)
    if mouth > 0.2:
        paint((235, 230, 220), 0, 0.294 + drop / 8, 0.055, drop / 6)  # the teeth
    small = cv2.resize(image, (size, size), interpolation=cv2.INTER_AREA)
    return np.asarray(small.round().clip(0, 255), np.uint8)
