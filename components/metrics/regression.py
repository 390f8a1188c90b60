"""Linear regression from landmarks to annotated keypoints, the standard unsupervised protocol."""

from collections.abc import Callable, Iterator, Sequence
from copy import copy
from itertools import chain
from typing import Any, Literal

import numpy as np
import torch
from torch import Tensor

from components.metrics._base import (
    UNITS,
    Eyes,
    KeypointScore,
    Normaliser,
    append_batch,
    get_landmarks,
    item_names,
    select_points,
    to_numpy,
)
from components.ops.flips import flip_order
from components.ops.stats.ridge import (
    MAX_FIT_FRAMES,
    cross_validation_groups,
    fit_by_visibility,
    fix_swapped_labels,
    least_squares,
    ridge_on_points,
    row_blocks,
)
from registry.contract import Batch, Outputs, need
from registry.data.loader import evenly_spaced
from registry.findings import Finding
from registry.roles import METRICS
from registry.type_aliases import Array

NUM_LABEL_DRAWS = 5  # random subsets of frames for each entry of `labels`


@METRICS.register_module("metrics/regression")
class Regression(KeypointScore):
    """Error of keypoints regressed from landmark positions, by least squares on ``data.fit``.

    Each keypoint is fitted on the frames of ``data.fit`` where it is annotated. Also reported are
    the error with the opposite ``intercept`` setting, the number of fitted frames, and
    ``with ridge``. The latter is the error of ridge regression with an intercept, whose penalty is
    cross-validated on held-out parts of clips; it uses weights that are equivariant to rotation and
    translation if these predict better. Ridge regression is not the papers' protocol, but is more
    informative if few frames are annotated. Like the baselines, it uses at most 20,000 evenly
    spaced frames.

    Args:
        normaliser: ``image``: percent of the image side; ``eyes``: percent of the distance between
            the two points of ``eyes``, skipping frames where that distance is below 1/64 (one pixel
            at size 128); ``pixels``: original pixels of the crop.
        origin: position of (0, 0) for landmarks and keypoints: the ``center`` of the image (BBC
            Pose, H3.6M) or its top left ``corner`` (MAFL); matters only without an intercept.
        intercept: also fit a constant; the papers do not.
        eyes: indices of the two eye keypoints, or a list of indices for each eye, whose points are
            averaged.
        flip_pairs: left/right keypoint indices. If given, also report the score of AutoLink's
            official code, which swaps the labels of a fit or test frame wherever that lowers the
            error, and drops outlier frames from the fit.
        radius_px: score the fraction of keypoints within this distance instead of the error; in
            original pixels, times ``accuracy_scale``.
        accuracy_scale: factor on distances before ``radius_px`` is applied. 1 gives the paper's 6
            image pixels. 0.5 follows the released BBC Pose code, which maps every coordinate to 0.5
            (p - 1) + 1, so that its 6 pixels are 12 pixels of the frame.
        labels: numbers of labelled frames. For each, also report the ridge score when fitting on
            that many fully annotated frames of ``data.fit``, averaged over five random draws.
        activities: name prefixes that group clips; the value is then the mean of the groups' means.
            The groups' means and the mean over frames are also reported.
        penalty: weight of the squared coefficients in the fit (ridge regression), for landmarks
            from -1 to 1; the papers have none.
        keypoints: indices of the keypoints to score, such as the wrists; None for all.

    Source: factorized sec 4.2; factorized sec A; factorized table 3; imm sec 4
    Differs: landmarks are kept in float32 (the official code dumps float16); directions below 1e-6
        of the largest singular value, float32 noise, are not fitted; the interval is a 95 %
        bootstrap over clips of the test set, with the fit unchanged
    """

    fits = True

    _fit_tallies = ("fit_predictions", "fit_targets", "fit_names")

    def __init__(
        self,
        *,
        normaliser: Normaliser = "image",
        origin: Literal["center", "corner"] = "center",
        intercept: bool = False,
        eyes: Eyes = (0, 1),
        flip_pairs: Sequence[Sequence[int]] = (),
        radius_px: float | None = None,
        accuracy_scale: float = 1.0,
        labels: Sequence[int] = (),
        activities: Sequence[str] = (),
        penalty: float = 0.0,
        keypoints: Sequence[int] | None = None,
    ) -> None:
        if penalty < 0:
            raise ValueError(f"penalty={penalty} must be 0 or more.")
        if flip_pairs and (penalty or keypoints is not None):
            raise ValueError("flip_pairs cannot be combined with penalty or keypoints.")
        if origin not in ("center", "corner"):
            raise ValueError(f"origin={origin!r} must be 'center' or 'corner'.")
        super().__init__(normaliser, eyes, activities, None, keypoints, radius_px, accuracy_scale)
        self.penalty = penalty
        self.shift = 1.0 if origin == "corner" else 0.0
        self.intercept = intercept
        self.flip_pairs = flip_pairs
        self.labels = labels
        self.fit_predictions: list[Array] = []
        self.fit_targets: list[Array] = []
        self.fit_names: list[str] = []

    def fit(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch of ``data.fit``."""
        targets = need(batch, "keypoints", "an annotated dataset (data.fit)")
        flip_order(targets.shape[1], self.flip_pairs)  # fail early on invalid pairs
        append_batch(self.fit_targets, _to_compact_array(targets))
        append_batch(self.fit_predictions, _to_compact_array(get_landmarks(outputs).xy))
        self.fit_names += item_names(batch, len(targets))

    def matched(self) -> tuple[Array, Array]:
        """Return keypoints predicted with ridge and annotated ones (N, J, 2), for plotting."""
        return self._predict(self._ridge()), self._scored_targets()

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        row = self.row(self._predict(self._least_squares(self.intercept)))
        other_key = "without intercept" if self.intercept else "with intercept"
        other_points = self._predict(self._least_squares(not self.intercept))
        row["extra"][other_key] = self.row(other_points)["value"]
        if self.flip_pairs:
            row["extra"]["oracle left/right"], _ = self._fit_with_oracle_flips()
        row["extra"]["with ridge"] = self.row(self._predict(self._ridge()))["value"]
        is_known = np.isfinite(np.concatenate(self.fit_targets)).all(axis=-1)  # (F, J)
        annotated = is_known.any(axis=-1)
        row["extra"]["frames fitted on"] = float(annotated.sum())
        num_parameters = self._features(self.fit_predictions[0], self.intercept).shape[1]
        if annotated.sum() <= num_parameters:
            message = (
                "least squares fits {num_parameters} parameters per coordinate on {frames} "
                "frames, so its score says little: look at the one with ridge"
            )
            finding = Finding(
                "underdetermined_fit",
                message,
                "note",
                num_parameters=num_parameters,
                frames=annotated.sum(),
            )
            row.setdefault("warnings", []).append(finding)
        complete = np.flatnonzero(is_known.all(axis=-1))
        for count in self.labels:
            if count < len(complete):
                row["extra"][f"labels {count}"] = self._score_with_subset(complete, count)
        if self.radius_px is None:
            return {"metric": "regression_error", "unit": UNITS[self.normaliser], **row}
        scale = f" at scale {self.accuracy_scale:g}" if self.accuracy_scale != 1 else ""
        unit = f"% within {self.radius_px:g} px{scale}"
        return {"metric": "regression_accuracy", "unit": unit, **row}

    def _score_with_subset(self, complete: Array, count: int) -> float:
        """Return the mean score with ridge over random subsets of `count` complete frames."""
        predictions = np.concatenate(self.fit_predictions)
        targets = np.concatenate(self.fit_targets)
        values = []
        for seed in range(NUM_LABEL_DRAWS):
            rows = np.sort(np.random.default_rng(seed).choice(complete, count, replace=False))
            subset = copy(self)
            subset.fit_predictions = [predictions[rows]]
            subset.fit_targets = [targets[rows]]
            subset.fit_names = [self.fit_names[row] for row in rows]
            values.append(self.row(subset._predict(subset._ridge()))["value"])
        return float(np.mean(values))

    def _predict(self, predict: Callable[[Array, Array], Array]) -> Array:
        """Return the test frames' keypoints (N, J, 2); for `predict` see `fit_by_visibility`."""
        targets = np.concatenate(self.fit_targets)
        annotated = np.isfinite(targets).all(axis=-1).any(axis=0)
        if not annotated.all():
            raise ValueError(
                f"keypoint {int(np.argmin(annotated))} is not annotated in any frame of data.fit, "
                "so it cannot be fitted; give data.fit more frames."
            )
        points = fit_by_visibility(targets, sum(map(len, self.predictions)), predict)
        return select_points(points, self.keypoints)

    def _least_squares(self, intercept: bool) -> Callable[[Array, Array], Array]:
        landmarks = np.concatenate(self.fit_predictions)
        x_test = self._features(np.concatenate(self.predictions), intercept)
        num_features = x_test.shape[1]

        def predict(rows: Array, y: Array) -> Array:
            blocks = self._iter_blocks(landmarks[rows], y, intercept)
            if self.penalty:  # a row for each penalised coefficient pulls it towards 0
                pulls = self.penalty**0.5 * np.eye(num_features - intercept, num_features)
                blocks = chain(blocks, [(pulls, np.zeros((len(pulls), y.shape[1])))])
            weights = least_squares(blocks)
            return x_test @ weights - self.shift

        return predict

    def _iter_blocks(
        self, landmarks: Array, y: Array, intercept: bool
    ) -> Iterator[tuple[Array, Array]]:
        """Yield features and targets in float64, from landmarks (F, K, 2) and targets (F, 2 J)."""
        for rows in row_blocks(len(y)):
            yield self._features(landmarks[rows], intercept), y[rows].astype(float) + self.shift

    def _fit_with_oracle_flips(self) -> tuple[float, float]:
        """Return the error with oracle left/right swaps, and the fraction of swapped frames."""
        targets = np.concatenate(self.fit_targets)
        order = flip_order(targets.shape[1], self.flip_pairs)
        annotated = np.isfinite(targets).all(axis=(1, 2))
        if not annotated.all():  # each copy takes hundreds of megabytes on Human3.6M
            targets = targets[annotated]
        x = self._features(np.concatenate(self.fit_predictions)[annotated], self.intercept)
        targets, inliers = fix_swapped_labels(x, targets, order, shift=self.shift)
        y = targets.reshape(len(targets), -1)
        blocks = row_blocks(len(y))
        weights = least_squares(
            (x[rows][inliers[rows]], y[rows][inliers[rows]].astype(float) + self.shift)
            for rows in blocks
        )
        x_test = self._features(np.concatenate(self.predictions), self.intercept)
        points = (x_test @ weights - self.shift).reshape(len(x_test), -1, 2)
        return self.oracle_flip_score(points, points[:, order])

    def _ridge(self) -> Callable[[Array, Array], Array]:
        x, x_test = np.concatenate(self.fit_predictions), np.concatenate(self.predictions)
        all_groups = cross_validation_groups(self.fit_names)

        def predict(rows: Array, y: Array) -> Array:
            chosen = evenly_spaced(len(y), MAX_FIT_FRAMES)
            frames = np.flatnonzero(rows)[chosen]
            groups = all_groups[frames]
            if len(chosen) < len(y):
                groups = cross_validation_groups([self.fit_names[frame] for frame in frames])
            return ridge_on_points(x[frames].astype(float), y[chosen].astype(float), x_test, groups)

        return predict

    def _features(self, landmarks: Array, intercept: bool) -> Array:
        """Return x then y of each landmark (N, 2 K), and a column of ones for the intercept."""
        count = landmarks.shape[1]
        features = np.ones((len(landmarks), 2 * count + intercept))
        features[:, :count] = landmarks[..., 0]
        features[:, count : 2 * count] = landmarks[..., 1]
        features[:, : 2 * count] += self.shift
        return features


def _to_compact_array(points: Tensor) -> Array:
    """Return a lossless copy, in float32 if possible, since data.fit may have a million frames."""
    return to_numpy(points).astype(np.float64 if points.dtype == torch.float64 else np.float32)
