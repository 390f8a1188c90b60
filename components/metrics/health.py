"""How many landmarks are of no use; needs no annotation."""

from __future__ import annotations

from collections import defaultdict
from typing import Any

import cv2
import numpy as np

from components.baselines import MOVED, background_difference, to_grayscale
from components.metrics._base import Array, get_landmarks, item_names, to_numpy
from components.ops.stats.aggregate import clip_name, summarize
from registry.contract import Batch, Landmarks, Outputs, need
from registry.roles import METRICS

STILL = 0.02  # 1 % of the image: a landmark that moves less, root mean square, is dead
TOGETHER = 0.04  # 2 % of the image: of two landmarks that are never farther apart, one is enough
BESIDE = 0.05  # of the side: this near to what moves, a landmark is not on the background
MOST = 0.8  # of the pixels: where more of them differ, the camera has moved


@METRICS.register_module("metrics/health")
class Health:
    """Share of landmarks that are dead, duplicates, or on the background, mean over frames.

    Dead landmarks hardly move within a clip (among all images, if no clip has several frames).
    Duplicates always coincide with one of a lower number. The background is what equals the median
    picture of the clip; in clips of fewer than 5 frames, and if the camera moves, what is the same
    in source and driving image. Where neither tells, no landmark is on the background. The number
    of landmarks of each kind is also reported; one that is on the background in most of the frames
    is counted.
    """

    baseline = "still_landmarks"

    def __init__(self) -> None:
        self.found: list[Array] = []
        self.images: list[Array] = []
        self.changed: list[Array] = []
        self.names: list[str] = []

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch: landmarks; driving, name and, if there is one, source."""
        images = to_grayscale(need(batch, "driving", "the data set (data.test)"))
        sources = images if batch.source is None else to_grayscale(batch.source)
        self.found.append(to_numpy(get_landmarks(outputs).xy))
        self.images += list(images)
        self.changed += [cv2.absdiff(*pair) for pair in zip(images, sources)]
        self.names += item_names(batch, len(images))

    def guess(self, batch: Batch) -> Outputs:
        """Return one still landmark in the middle."""
        images = need(batch, "driving", "the data set (data.test)")
        return Outputs(landmarks=Landmarks(xy=images.new_zeros(len(images), 1, 2)))

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further figures under ``extra``."""
        points, clips = np.concatenate(self.found), defaultdict(list)
        for row, name in enumerate(self.names):
            clips[clip_name(name)].append(row)
        several = [rows for rows in clips.values() if len(rows) > 1] or [[*range(len(points))]]
        moved = np.concatenate([points[rows] - points[rows].mean(axis=0) for rows in several])
        dead = _size(moved) < STILL
        apart = _size(points[:, :, None] - points[:, None])  # (K, K)
        duplicate = np.tril(apart < TOGETHER, -1).any(axis=1)
        behind = np.zeros(points.shape[:2], bool)
        for rows in clips.values():
            away = background_difference(np.stack([self.images[row] for row in rows]))
            for place, row in enumerate(rows):
                behind[row] = _behind(
                    self.changed[row] if away is None else away[place], points[row]
                )
        useless = dead | duplicate | behind
        found = summarize(100 * useless.mean(axis=1), self.names)
        found["extra"] = {
            "dead": float(dead.sum()),
            "duplicates": float(duplicate.sum()),
            "on the background": float((behind.mean(axis=0) > 0.5).sum()),
        }
        return {"metric": "useless_landmarks", "unit": "% of landmarks", **found}


def _size(offsets: Array) -> Array:
    """Return the root mean square length over the first axis."""
    return np.sqrt((offsets**2).sum(axis=-1).mean(axis=0))


def _behind(difference: Array, points: Array) -> Array:
    """Return which points (K, 2) are far from all pixels that differ; none if that tells nothing.

    Shapes: difference (H, W) uint8, points (K, 2) -> (K,)
    """
    moving = (difference > MOVED).astype(np.uint8)
    if not 0 < moving.mean() < MOST:
        return np.zeros(len(points), bool)
    height, width = moving.shape
    reach = round(BESIDE * max(height, width))
    disc = cv2.getStructuringElement(cv2.MORPH_ELLIPSE, (2 * reach + 1, 2 * reach + 1))
    near = cv2.dilate(moving, disc)
    x, y = ((points.T + 1) / 2 * [[width], [height]]).astype(int)
    return near[y.clip(0, height - 1), x.clip(0, width - 1)] == 0
