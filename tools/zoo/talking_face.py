"""A clip of the drawn face, which drives the portraits of previews and benchmarks."""

import math
from collections.abc import Iterator
from functools import cache
from typing import Any

import cv2

from components.data.synthetic.face_drawing import draw_face
from registry.type_aliases import Array


def iter_talking_face(size: int, num_frames: int, **colours: Any) -> Iterator[Array]:
    """Yield frames (size, size, 3) of a face that speaks, blinks and sways; 24 are one cycle."""

    @cache
    def draw(t: int) -> Array:
        mouth, eyes = 0.8 * math.sin(math.pi * t / 8) ** 2, min(abs(t - 15) / 2, 1)
        angle = 5 * math.sin(math.pi * t / 12)  # degrees, around the base of the neck
        sway = cv2.getRotationMatrix2D((size / 2, 0.9 * size), angle, 1)
        face = draw_face(size, mouth=mouth, eyes=eyes, **colours)
        return cv2.warpAffine(face, sway, (size, size), borderMode=cv2.BORDER_REPLICATE)

    return (draw(t % 24) for t in range(num_frames))
