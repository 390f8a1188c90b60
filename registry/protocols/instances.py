"""Protocols of the parts that find animals in whole frames."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Sequence
from typing import TYPE_CHECKING, Protocol

from registry.protocols.networks import Network

if TYPE_CHECKING:  # registering a dataset must not import torch
    import numpy as np
    from numpy.typing import NDArray

    from registry.instances import Detections


class InstanceDetector(Network, Protocol):
    """Finds a square crop around each animal in whole frames; it is an ``nn.Module``.

    A detector with trainable parameters also has ``forward(batch) -> Outputs``, whose result the
    losses of its training config read (see ``configs/instance_detector.py``).

    Attributes:
        single: whether a frame is expected to show only one animal, unless the user gives a number.
    """

    single: bool = False

    @abstractmethod
    def find_instances(
        self, frames: Sequence[NDArray[np.uint8]], min_score: float, zoom: float
    ) -> list[Detections]:
        """Return the instances of each frame. Several threads may call this at the same time.

        Args:
            frames: uint8 RGB images (H, W, 3), which may differ in size.
            min_score: instances with a lower score are left out.
            zoom: how many times as large the animals are as in the training frames.
        """
