"""Ridge regression with the penalty chosen by cross-validation, and gaps in annotation."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any

import numpy as np
from numpy.typing import NDArray

from components.ops.stats.aggregate import clip_name

Array = NDArray[Any]

PENALTIES = 10.0 ** np.arange(-6, 4.01, 1 / 3)  # times the mean row's sum of squares
CLEARLY = 1.5  # ratio of squared errors
PARTS = 5  # minimum number of groups left out in turn when choosing a penalty
TOGETHER = 100  # maximum frames of a group
ROUNDS = 100  # of exchanging labels; a few are enough


def fit_by_visibility(truth: Array, count: int, predict: Callable[[Array, Array], Array]) -> Array:
    """Predict keypoints, fitting together those that are annotated in the same frames.

    Args:
        truth: (F, J, 2) of the fitted frames, NaN where a keypoint is missing.
        count: N, the number of frames to predict.
        predict: called with the fitted frames to use (F,) bool, and the coordinates of some
            keypoints in them (f, 2 j); returns those of the frames to predict (N, 2 j).

    Returns:
        (N, J, 2); NaN for keypoints that are never annotated.
    """
    known = np.isfinite(truth).all(axis=-1)
    found = np.full((count, *truth.shape[1:]), np.nan)
    patterns, pattern_of = np.unique(known.T, axis=0, return_inverse=True)
    for number, rows in enumerate(patterns):
        own = np.flatnonzero(pattern_of.reshape(-1) == number)
        if rows.any():
            wanted = truth[rows][:, own].reshape(rows.sum(), -1)
            found[:, own] = predict(rows, wanted).reshape(count, len(own), 2)
    return found


def cross_validation_groups(names: Sequence[str]) -> Array:
    """Return group numbers (F,): `ridge` leaves out neighbouring frames of a clip together.

    A group has at most a fifth of the frames, and at most 100. Frame by frame, the next one of an
    animal that rests would say what the one left out is, and any penalty would look good.

    Args:
        names: ``<clip>/<frame>`` of each frame, in the order of time within a clip.
    """
    size = min(TOGETHER, -(-len(names) // PARTS))
    places: dict[str, int] = defaultdict(int)
    groups: dict[tuple[str, int], int] = {}
    found = []
    for clip in map(clip_name, names):
        part = places[clip] // size
        places[clip] += 1
        found.append(groups.setdefault((clip, part), len(groups)))
    return np.array(found)


def fix_swapped_labels(x: Array, truth: Array, order: Sequence[int]) -> tuple[Array, Array]:
    """Exchange left and right of the labels that a linear map then fits better; find outliers.

    The map is fitted again until at most ten frames change. Frames are outliers if their mean
    distance to the last fit is more than three standard deviations above that of all. The official
    code of AutoLink does the same.

    Args:
        x: (F, P), what the map is fitted on, by least squares.
        truth: (F, J, 2), every keypoint known.
        order: of the keypoints with left and right exchanged.

    Returns:
        The labels (F, J, 2), and which frames are no outliers (F,).
    """
    truth = truth.copy()
    for _ in range(ROUNDS):
        weights = np.linalg.lstsq(x, truth.reshape(len(x), -1), rcond=1e-6)[0]
        missed, other = (
            np.linalg.norm((x @ weights).reshape(truth.shape) - labels, axis=-1).mean(axis=1)
            for labels in (truth, truth[:, order])
        )
        better = other < missed
        truth[better] = truth[better][:, order]
        if better.sum() <= 10:
            break
    missed = np.minimum(missed, other)
    return truth, missed <= missed.mean() + 3 * missed.std()


def ridge_on_points(x: Array, y: Array, tested: Array, groups: Array) -> Array:
    """Predict keypoints from landmarks by `ridge`, or by one that turns and moves with them.

    The second one sums complex multiples of the landmarks, relative to their mean, so what it
    learned from an animal that looks to the left holds for any direction and place. It is used
    unless the plain one clearly better predicts groups left out of the fit, which say little about
    directions that no fitted row has.

    Shapes: x (F, K, 2), y (F, 2 J), tested (N, K, 2), groups (F,) numbers; returns (N, 2 J).
    """
    given = (x, y, tested, groups)
    return _on_points(*((part.tobytes(), part.dtype.str, part.shape) for part in given))


@lru_cache(maxsize=32)  # all protocols of an evaluation ask for the same
def _on_points(*given: tuple[bytes, str, tuple[int, ...]]) -> Array:
    x, y, tested, groups = (np.frombuffer(data, kind).reshape(shape) for data, kind, shape in given)
    plain, error = _ridge(x.reshape(len(x), -1), y, tested.reshape(len(tested), -1), groups)
    x, tested, wanted = (part.reshape(len(part), -1, 2) @ (1, 1j) for part in (x, tested, y))
    here, there = x.mean(axis=1, keepdims=True), tested.mean(axis=1, keepdims=True)
    turning, other = _ridge(x - here, wanted - here, tested - there, groups)
    turning = np.ascontiguousarray(turning + there).view(float)
    return turning if other < CLEARLY * error else plain


def ridge(x: Array, y: Array, tested: Array, groups: Array) -> Array:
    """Predict other rows by ridge regression with an unpenalised intercept.

    The one of `PENALTIES` is used that best predicts each group of rows when it is left out of the
    fit. This needs no second fit: (I - H)^-1 (y - H y) is the error on the group left out. With one
    group no penalty can be chosen, and the mean is predicted.

    Shapes: x (F, P), y (F, Q), tested (N, P), groups (F,) numbers; returns (N, Q).
    """
    return _ridge(x, y, tested, groups)[0]


def _ridge(x: Array, y: Array, tested: Array, groups: Array) -> tuple[Array, float]:
    """Return what `ridge` does, and the squared error of groups left out of the fit.

    Complex rows have no intercept, and half the penalty: this is what real rows would get if each
    were there in four directions, a quarter turn apart.
    """
    turns = np.iscomplexobj(x)
    centre, mean = (0.0, np.zeros(y.shape[1])) if turns else (x.mean(axis=0), y.mean(axis=0))
    x, y, tested = x - centre, y - mean, tested - centre
    wide, adjoint = x.shape[0] <= x.shape[1], x.conj().T
    squares, vectors = np.linalg.eigh(x @ adjoint if wide else adjoint @ x)  # the smaller one
    keep = squares > 1e-10 * squares.max()
    numbers, sizes = np.unique(groups, return_counts=True)
    if not keep.any() or len(numbers) == 1:  # no predictors, or no way to choose the penalty
        return np.broadcast_to(mean, (len(tested), y.shape[1])), float("inf")
    squares, vectors = squares[keep], vectors[:, keep]
    singular = np.sqrt(squares)
    left = vectors if wide else x @ vectors / singular  # x = left * singular @ right.conj().T
    right = adjoint @ left / singular if wide else vectors
    projected = left.conj().T @ y

    intercept = 0.0 if turns else len(x) ** -0.5
    basis = np.column_stack([left, np.full(len(x), intercept)])
    projected = np.vstack([projected, np.zeros(y.shape[1])])
    members = []  # groups of equal size together
    for size in np.unique(sizes):
        rows = np.stack([np.flatnonzero(groups == number) for number in numbers[sizes == size]])
        own, wanted = basis[rows], y[rows]
        across, products = own.conj().swapaxes(1, 2), None
        if basis.shape[1] < size:
            products = across @ own, across @ wanted
        members.append((own, wanted, products))

    def left_out(shrinkage: Array) -> float:
        """Return the squared error of groups left out of the fit: (I - H)^-1 residual."""
        root, fitted, total = np.sqrt(shrinkage)[:, None], shrinkage[:, None] * projected, 0.0
        for own, wanted, products in members:
            if products is None:
                hat = own * shrinkage @ own.conj().swapaxes(1, 2)
                missed = np.linalg.solve(np.eye(len(hat[0])) - hat, wanted - own @ fitted)
            else:  # by Woodbury, to invert the smaller matrix
                gram, crossed = products
                inner = np.eye(len(root)) - root * gram * root.T
                change = np.linalg.solve(inner, root * (crossed - gram @ fitted))
                missed = wanted - own @ (fitted - root * change)
            total += float((np.abs(missed) ** 2).sum())
        return total

    penalties = PENALTIES * squares.sum() / len(x) / (2 if turns else 1)
    tried = [np.append(squares / (squares + penalty), 1.0) for penalty in penalties]
    errors = [left_out(shrinkage) for shrinkage in tried]
    shrinkage = tried[int(np.argmin(errors))]
    found: Array = mean + tested @ right @ ((shrinkage[:-1] / singular)[:, None] * projected[:-1])
    return found, min(errors)
