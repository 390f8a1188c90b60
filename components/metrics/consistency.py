"""Whether a landmark marks the same body part on every individual."""

import warnings
from collections import defaultdict
from typing import Any

import numpy as np

from components.metrics._base import (
    StillBaseline,
    get_landmarks,
    isotropic_scales,
    item_names,
    offset_lengths,
    to_numpy,
)
from components.ops.stats.aggregate import clip_name, summarize
from registry.contract import Batch, Outputs, need
from registry.roles import METRICS
from registry.type_aliases import Array


@METRICS.register_module("metrics/consistency")
class Consistency(StillBaseline):
    """How much the offset of landmarks from annotated keypoints varies between individuals.

    Each landmark is assigned to the keypoint from which its offset varies least. Each clip shows a
    different individual, and the mean offset should be the same in all clips. The score is the
    distance of a clip's mean offset from the mean over all clips, in percent of the image, averaged
    over landmarks. Body proportions differ, so even a landmark that tracks a body part scores
    slightly above 0. With a single clip, its frames are compared instead. On unlabelled data, the
    metric is skipped with a note.

    Source: none
    """

    _skipped_without_labels = True
    _tallies = ("offsets",)

    def __init__(self) -> None:
        self.offsets: dict[str, list[Array]] = defaultdict(list)  # clip -> (K, J, 2) of each frame

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch: landmarks; keypoints, name."""
        keypoints = to_numpy(need(batch, "keypoints", "an annotated dataset (data.test)"))
        landmarks = to_numpy(get_landmarks(outputs).xy)
        for name, xy, points in zip(item_names(batch, len(landmarks)), landmarks, keypoints):
            self.offsets[clip_name(name)].append((xy[:, None] - points) * isotropic_scales(batch))

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``.

        Raises:
            ValueError: no keypoint is annotated twice.
        """
        clips = {name: np.stack(offsets) for name, offsets in self.offsets.items()}
        if len(clips) == 1:
            ((name, frames),) = clips.items()
            clips = {f"{name}/{i}": frames[i : i + 1] for i in range(len(frames))}
        with warnings.catch_warnings():  # keypoints may be missing in a clip
            warnings.simplefilter("ignore", RuntimeWarning)
            means = np.stack([np.nanmean(clip, axis=0) for clip in clips.values()])
            squares = np.stack([np.nanmean(clip**2, axis=0) for clip in clips.values()])
            overall_mean = np.nanmean(means, axis=0)  # (K, J, 2)
            variance = (np.nanmean(squares, axis=0) - overall_mean**2).sum(axis=-1)
        variance[:, np.isfinite(means).all(axis=(1, 3)).sum(axis=0) < 2] = np.nan
        if np.isnan(variance).all():
            raise ValueError(
                "metrics/consistency compares clips, but no keypoint is annotated in two of them."
            )
        keypoint_ids = np.nanargmin(variance, axis=1)
        landmark_ids = np.arange(len(keypoint_ids))
        deviations = offset_lengths(
            means[:, landmark_ids, keypoint_ids] - overall_mean[landmark_ids, keypoint_ids], 100
        )  # (clips, K)
        valid_clips = np.flatnonzero(np.isfinite(deviations).any(axis=1))
        names = [f"{list(clips)[i]}/" for i in valid_clips]
        row = summarize(np.nanmean(deviations[valid_clips], axis=1), names)
        return {"metric": "inconsistency", "unit": "% of image", **row}
