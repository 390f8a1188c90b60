"""Keypoint annotations in memory, as all readers return them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

Array = NDArray[Any]

MISSING, OCCLUDED, VISIBLE = 0, 1, 2  # COCO's flags


@dataclass(frozen=True, eq=False)
class Annotations:
    """Keypoints of N instances, one instance per row.

    Shapes: xy (N, J, 2) float32, original pixels with centres at integers, 0 where missing;
        visible (N, J) uint8, COCO's flags: 0 missing, 1 placed but occluded, 2 visible;
        sizes (N, 2) int, width and height of the image, 0 where unknown;
        scores (N, J) float32, confidence of a model in its points, in (0, 1]; None for annotations.

    Args:
        names: names of the J keypoints.
        edges: pairs of keypoint indices that form limbs.
        files: the image of each row, or `video/000012` for frame 12 of a video.
    """

    names: tuple[str, ...]
    edges: tuple[tuple[int, int], ...]
    files: tuple[str, ...]
    xy: Array
    visible: Array
    sizes: Array
    scores: Array | None = None

    def __post_init__(self) -> None:
        n, j = len(self.files), len(self.names)
        shapes = {"xy": (n, j, 2), "visible": (n, j), "sizes": (n, 2)}
        if self.scores is not None:
            shapes["scores"] = (n, j)
        for field, shape in shapes.items():
            if (actual := getattr(self, field).shape) != shape:
                raise ValueError(f"Annotations.{field} has shape {actual}; it must be {shape}.")


def make_annotations(
    names: Iterable[str],
    files: Iterable[str],
    xy: Any,
    visible: Any,
    sizes: Any = None,
    edges: Iterable[tuple[int, int]] = (),
    scores: Any = None,
) -> Annotations:
    """Build `Annotations` from raw numbers: non-finite points become missing."""
    files, xy = tuple(files), np.asarray(xy, np.float32)
    present = np.isfinite(xy).all(-1) & (np.asarray(visible) > MISSING)
    return Annotations(
        names=tuple(names),
        edges=tuple(edges),
        files=files,
        xy=np.where(present[..., None], xy, np.float32(0)),
        visible=np.where(present, visible, MISSING).astype(np.uint8),
        sizes=np.zeros((len(files), 2), int) if sizes is None else np.asarray(sizes, int),
        scores=None if scores is None else np.asarray(scores, np.float32),
    )


def keypoint_indices(names: tuple[str, ...], wanted: Iterable[str | int]) -> tuple[int, ...]:
    """Return the positions of keypoints given by name or by position.

    Raises:
        ValueError: a keypoint does not exist.
    """
    wanted = tuple(wanted)
    for key in wanted:
        if key not in (names if isinstance(key, str) else range(len(names))):
            raise ValueError(f"no keypoint {key!r} among these {len(names)}: {', '.join(names)}.")
    return tuple(names.index(key) if isinstance(key, str) else key for key in wanted)
