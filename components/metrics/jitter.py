"""How unsteadily landmarks move from frame to frame."""

from typing import Any

import numpy as np
import torch

from components.metrics._base import (
    UNITS,
    StillBaseline,
    get_landmarks,
    isotropic_scales,
    item_names,
    offset_lengths,
    to_numpy,
)
from components.ops.stats.aggregate import aggregate_frames, split_frame_number
from registry.contract import Batch, Outputs
from registry.roles import METRICS
from registry.type_aliases import Array


@METRICS.register_module("metrics/jitter")
class Jitter(StillBaseline):
    """Mean length of the second differences p(t + 1) - 2 p(t) + p(t - 1) of landmarks.

    Uniform motion has no jitter, whatever its speed. A frame is scored if its previous and next
    frames are present, by the number in the name ``<clip>/<frame>``. The movement per frame is also
    reported, since static landmarks (the baseline) have no jitter either. Jitter and movement of
    the annotated keypoints are reported as a reference for real motion. Landmarks that jump at
    random have about 1.7 times as much jitter as movement.

    Raises:
        ValueError: no frame has both neighbours.
    Source: none
    """

    _tallies = ("predictions", "targets", "names")

    def __init__(self) -> None:
        self.predictions: list[Array] = []
        self.targets: list[Array] = []
        self.names: list[str] = []

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch."""
        xy = get_landmarks(outputs).xy
        unknown = xy.new_full((len(xy), 1, 2), torch.nan)
        scales = isotropic_scales(batch)
        self.predictions.append(scales * to_numpy(xy))
        self.targets.append(
            scales * to_numpy(unknown if batch.keypoints is None else batch.keypoints)
        )
        self.names += item_names(batch, len(xy))

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        triples = _consecutive_triples(self.names)
        if not len(triples):
            raise ValueError(
                "metrics/jitter: no three consecutive frames of a clip are evaluated. "
                "Set evaluate.max_items to None to keep every frame (to evaluate less, give "
                "data.test fewer clips). Names must end in frame numbers."
            )
        names = [self.names[i] for i in triples[:, 1]]
        jitter, movement = _finite_differences(self.predictions, triples)
        row = aggregate_frames(jitter, names)
        row["extra"]["movement"] = float(movement.mean())
        if movement.any():
            row["extra"]["jitter per movement"] = row["value"] / row["extra"]["movement"]
        target_differences = [
            values[np.isfinite(values)] for values in _finite_differences(self.targets, triples)
        ]
        for name, values in zip(("keypoints", "movement of keypoints"), target_differences):
            if len(values):
                row["extra"][name] = float(values.mean())
        return {"metric": "jitter", "unit": UNITS["image"], **row}


def _consecutive_triples(names: list[str]) -> Array:
    """Return the indices (N, 3) of the frames before, at and after each scored frame."""
    indices: dict[tuple[str, int], int] = {}
    for index, name in enumerate(names):
        if key := split_frame_number(name):
            indices[key] = index
    triples = [
        (indices[clip, i - 1], index, indices[clip, i + 1])
        for (clip, i), index in indices.items()
        if (clip, i - 1) in indices and (clip, i + 1) in indices
    ]
    return np.array(triples, int).reshape(-1, 3)


def _finite_differences(points: list[Array], triples: Array) -> tuple[Array, Array]:
    """Return second and first differences in percent of the image, mean over known points (N,)."""
    before, current, after = np.concatenate(points)[triples.T]
    second = offset_lengths(after - 2 * current + before, 100)
    first = offset_lengths(after - current, 100)
    valid = np.isfinite(second)
    count = valid.sum(axis=1)
    unknown = np.full(len(count), np.nan)
    means = [
        np.divide(np.where(valid, d, 0).sum(axis=1), count, out=unknown.copy(), where=count > 0)
        for d in (second, first)
    ]
    return means[0], means[1]
