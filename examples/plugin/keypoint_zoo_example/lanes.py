"""A tracker for animals that cannot pass each other, as in the lanes of a divided arena."""

from collections.abc import Callable
from typing import Literal

import numpy as np
from numpy.typing import NDArray

from registry import TRACKERS
from registry.instances import Instances


@TRACKERS.register_module("trackers/example/lanes")
class Lanes:
    """Number the animals of each frame by their place along one axis.

    Args:
        axis: ``x`` numbers them from the left, ``y`` from the top.

    Shapes:
        the M Instances of a frame -> their individuals (M,)
    """

    def __init__(self, *, axis: Literal["x", "y"] = "x") -> None:
        self.axis = "xy".index(axis)

    def start(self, num_individuals: int | None) -> Callable[[Instances], NDArray[np.int64]]:
        """Return the function that is given each frame in turn; this one needs no memory."""

        def assign(instances: Instances) -> NDArray[np.int64]:
            places = np.nanmean(instances.xy[..., self.axis], axis=1)
            return places.argsort().argsort()

        return assign
