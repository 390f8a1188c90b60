"""What detectors and trackers exchange: NumPy arrays in pixels of a recording's frames.

Pixel centres are at integers, and y points down. Importing this module does not load torch.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray


@dataclass(frozen=True, slots=True, eq=False)
class Detections:
    """The N instances that a detector found in one frame, sorted by descending score.

    Attributes:
        centers: (N, 2) float32, x and y of the centre of each instance's square crop.
        sides: (N,) float32, the side of each crop.
        scores: (N,) float32 in [0, 1].

    Raises:
        ValueError: the shapes do not agree.
    """

    centers: NDArray[np.float32]
    sides: NDArray[np.float32]
    scores: NDArray[np.float32]

    def __post_init__(self) -> None:
        for name in ("centers", "sides", "scores"):
            object.__setattr__(self, name, np.asarray(getattr(self, name), np.float32))
        shapes = self.centers.shape, self.sides.shape, self.scores.shape
        if self.scores.ndim != 1 or shapes[:2] != ((len(self), 2), (len(self),)):
            raise ValueError(
                f"centers, sides and scores must have the shapes (N, 2), (N,) and (N,), not "
                f"{shapes[0]}, {shapes[1]} and {shapes[2]}."
            )

    def __len__(self) -> int:
        return len(self.scores)

    def __getitem__(self, rows: slice | NDArray[Any] | list[int]) -> Detections:
        """Return the instances that a slice, a mask or a list of indices selects."""
        return Detections(self.centers[rows], self.sides[rows], self.scores[rows])
