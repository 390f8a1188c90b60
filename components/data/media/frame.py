"""A frame as the stages of prediction take it."""

from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from registry.type_aliases import Array


class Frame(NamedTuple):
    """A frame of a recording, or a crop of one.

    Attributes:
        image: uint8, (H, W, 3) RGB or (H, W) gray.
        affine: (2, 3), from pixels of the recording to [-1, 1] of an image that already has the
            model's size; None for a frame at its own size.
    """

    image: NDArray[np.uint8]
    affine: Array | None = None
