"""What a pipeline tells a decoder about the body parts of a source."""

from typing import NamedTuple

from torch import Tensor


class Parts(NamedTuple):
    """Where the P parts of the subjects of B pictures are.

    Attributes:
        shown: (B, P, h, w), the probability that a cell shows each.
        shapes: (B, P, h, w), that it lies on each, whether that is hidden or not.
        windows: (B, 2, 3), from these maps to their pictures.
    """

    shown: Tensor
    shapes: Tensor
    windows: Tensor
