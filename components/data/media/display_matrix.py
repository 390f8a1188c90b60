"""Turn and mirror a decoded frame as its display matrix says, like the `ffmpeg` program.

It follows libavutil/display.h, and the option `autorotate` in fftools/ffmpeg_filter.c.
"""

import math
import struct
from typing import Any, NamedTuple, cast

import av
import cv2
from numpy.typing import NDArray

from components.data.media.images import Pixels

_QUARTER_TURNS = {
    90: cv2.ROTATE_90_CLOCKWISE,
    180: cv2.ROTATE_180,
    270: cv2.ROTATE_90_COUNTERCLOCKWISE,
}


class Orientation(NamedTuple):
    """How a stored frame is shown.

    Attributes:
        degrees: the clockwise rotation, from 0 to 359.
        is_mirrored: whether top and bottom are exchanged before it.
    """

    degrees: int = 0
    is_mirrored: bool = False

    @classmethod
    def of(cls, frame: av.VideoFrame) -> Orientation | None:
        """Read a frame's matrix, if any; PyAV's `rotation` mistakes a mirror for a half turn."""
        matrix = frame.side_data.get("DISPLAYMATRIX")
        if matrix is None:
            return None
        a, b, _, c, d = struct.unpack_from("=5i", matrix)
        if not (determinant := a * d - b * c):
            return cls()
        degrees = round(math.degrees(math.atan2(b / math.hypot(b, d), a / math.hypot(a, c)))) % 360
        return cls(degrees, determinant < 0 and not degrees % 90)  # FFmpeg mirrors no oblique frame

    @classmethod
    def of_quarter_turns(cls, frame: av.VideoFrame) -> Orientation:
        """Read only PyAV's `rotation`, and only a multiple of 90 degrees."""
        return cls(0 if frame.rotation % 90 else -frame.rotation % 360)

    @property
    def is_oblique(self) -> bool:
        """Whether the angle is no multiple of 90 degrees; such a frame keeps its size."""
        return bool(self.degrees % 90)

    def apply(self, image: NDArray[Any]) -> Pixels:
        """Return an image (H, W) or (H, W, 3) as it is shown; uncovered corners are black."""
        if self.is_mirrored:
            image = cv2.flip(image, 0)
        if self.is_oblique:
            height, width = image.shape[:2]
            affine = cv2.getRotationMatrix2D(((width - 1) / 2, (height - 1) / 2), -self.degrees, 1)
            image = cv2.warpAffine(image, affine, (width, height))
        elif self.degrees:
            image = cv2.rotate(image, _QUARTER_TURNS[self.degrees])
        return cast(Pixels, image)
