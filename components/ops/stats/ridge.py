"""Ridge regression with a cross-validated penalty, for partly annotated keypoints."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

from components.ops.stats.aggregate import clip_name

Array = NDArray[Any]

PENALTIES = 10.0 ** np.arange(-6, 4.01, 1 / 3)  # times the mean row's sum of squares
MAX_ERROR_RATIO = 1.5  # the equivariant fit is used below this multiple of the linear fit's error
MIN_FOLDS = 5  # cross-validation groups when choosing a penalty
MAX_GROUP_FRAMES = 100  # frames of one cross-validation group
MAX_SWAP_ROUNDS = 100  # iterations of `fix_swapped_labels`; a few are enough
MAX_FIT_FRAMES = 20_000  # of the scores beside a paper's own; MAFL's 19,000 are used whole
BLOCK_ROWS = 20_000
MIN_SINGULAR_RATIO = 1e-6  # directions below this part of the largest one are float32 noise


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
    annotated = np.asarray(np.isfinite(truth).all(axis=-1))
    predictions = np.full((count, *truth.shape[1:]), np.nan)
    keypoints_by_pattern = defaultdict(list)
    for keypoint, rows in enumerate(annotated.T):
        keypoints_by_pattern[rows.tobytes()].append(keypoint)
    for _, keypoints in sorted(keypoints_by_pattern.items()):
        rows = annotated[:, keypoints[0]]
        if rows.any():
            targets = truth[np.ix_(rows, np.array(keypoints))].reshape(rows.sum(), -1)
            predictions[:, keypoints] = predict(rows, targets).reshape(count, len(keypoints), 2)
    return predictions


def cross_validation_groups(names: Sequence[str]) -> Array:
    """Return group indices (F,): `fit_ridge` holds out neighbouring frames of a clip together.

    A group has at most a fifth of the frames, and at most 100. If single frames were held out, the
    neighbouring frames of a resting animal would leak their labels, and any penalty would look
    good.

    Args:
        names: ``<clip>/<frame>`` of each frame, in the order of time within a clip.
    """
    size = min(MAX_GROUP_FRAMES, -(-len(names) // MIN_FOLDS))
    frames_seen: dict[str, int] = defaultdict(int)
    groups: dict[tuple[str, int], int] = {}
    group_ids = []
    for clip in map(clip_name, names):
        chunk = frames_seen[clip] // size
        frames_seen[clip] += 1
        group_ids.append(groups.setdefault((clip, chunk), len(groups)))
    return np.array(group_ids)


def fix_swapped_labels(
    x: Array, truth: Array, order: Sequence[int], *, shift: float = 0.0
) -> tuple[Array, Array]:
    """Swap left and right labels where that improves a linear fit, and find outliers.

    The map is fitted again until at most ten frames change. Frames are outliers if their mean
    distance to the last fit is more than three standard deviations above that of all. The official
    code of AutoLink does the same.

    Args:
        x: (F, P), the features of the least-squares fit.
        truth: (F, J, 2), every keypoint known. It is changed in place, to save memory.
        order: of the keypoints with left and right exchanged.
        shift: is added to the labels for the fit, which moves its origin.

    Returns:
        The labels (F, J, 2), and the inlier mask (F,).
    """
    blocks = row_blocks(len(x))
    error = np.empty(len(x))
    for _ in range(MAX_SWAP_ROUNDS):
        y = truth.reshape(len(truth), -1)
        weights = least_squares((x[rows], y[rows].astype(float) + shift) for rows in blocks)
        num_swapped = 0
        for rows in blocks:
            labels = truth[rows]  # a view
            fitted = (x[rows] @ weights - shift).reshape(labels.shape)
            kept_error = np.linalg.norm(fitted - labels, axis=-1).mean(axis=1)
            swapped_error = np.linalg.norm(fitted - labels[:, order], axis=-1).mean(axis=1)
            swap = swapped_error < kept_error
            labels[swap] = labels[swap][:, order]
            error[rows] = np.minimum(kept_error, swapped_error)
            num_swapped += swap.sum()
        if num_swapped <= 10:
            break
    return truth, error <= error.mean() + 3 * error.std()


def ridge_on_points(x: Array, y: Array, x_test: Array, groups: Array) -> Array:
    """Predict keypoints from landmarks by `fit_ridge` or its rotation-equivariant variant.

    The variant sums complex multiples of the centred landmarks, so a fit on an animal that faces
    left holds for any orientation and position. It is used unless the linear fit is clearly better
    on held-out groups, because these say little about orientations missing from the training rows.

    Shapes: x (F, K, 2), y (F, 2 J), x_test (N, K, 2), groups (F,) indices; returns (N, 2 J).
    """
    predict, linear_error = fit_ridge(x.reshape(len(x), -1), y, groups)
    linear = predict(x_test.reshape(len(x_test), -1))
    x, x_test, targets = (array.reshape(len(array), -1, 2) @ (1, 1j) for array in (x, x_test, y))
    centroid, test_centroid = x.mean(axis=1, keepdims=True), x_test.mean(axis=1, keepdims=True)
    predict, equivariant_error = fit_ridge(x - centroid, targets - centroid, groups)
    equivariant = predict(x_test - test_centroid)
    equivariant = np.ascontiguousarray(equivariant + test_centroid).view(float)
    return equivariant if equivariant_error < MAX_ERROR_RATIO * linear_error else linear


def fit_ridge(x: Array, y: Array, groups: Array) -> tuple[Callable[[Array], Array], float]:
    """Return the map (N, P) -> (N, Q) of a ridge regression, and its held-out squared error.

    The intercept is not penalised. The penalty is the one in `PENALTIES` with the smallest
    leave-one-group-out error. That needs no refitting: (I - H)^-1 (y - H y) is the error on the
    held-out group. With one group no penalty can be chosen, and the mean is predicted.

    Complex rows have no intercept, and half the penalty: this equals a real fit with each row
    repeated at four rotations of 90 degrees.

    Shapes: x (F, P), y (F, Q), groups (F,) indices.
    """
    is_complex = np.iscomplexobj(x)
    centre, mean = (0.0, np.zeros(y.shape[1])) if is_complex else (x.mean(axis=0), y.mean(axis=0))
    x = x - centre
    y = y - mean
    wide, adjoint = x.shape[0] <= x.shape[1], x.conj().T
    eigenvalues, vectors = np.linalg.eigh(x @ adjoint if wide else adjoint @ x)  # the smaller one
    keep = eigenvalues > 1e-10 * eigenvalues.max()
    group_ids, sizes = np.unique(groups, return_counts=True)
    if not keep.any() or len(group_ids) == 1:  # no predictors, or no way to choose the penalty
        return lambda x_test: np.broadcast_to(mean, (len(x_test), len(mean))), float("inf")
    eigenvalues, vectors = eigenvalues[keep], vectors[:, keep]
    singular = np.sqrt(eigenvalues)
    left = vectors if wide else x @ vectors / singular  # x = left * singular @ right.conj().T
    right = adjoint @ left / singular if wide else vectors
    projected = left.conj().T @ y

    intercept = 0.0 if is_complex else len(x) ** -0.5
    basis = np.column_stack([left, np.full(len(x), intercept)])
    projected = np.vstack([projected, np.zeros(y.shape[1])])
    batches = []  # groups of equal size together
    for size in np.unique(sizes):
        rows = np.stack(
            [np.flatnonzero(groups == group_id) for group_id in group_ids[sizes == size]]
        )
        group_basis, targets = basis[rows], y[rows]
        group_adjoint, products = group_basis.conj().swapaxes(1, 2), None
        if basis.shape[1] < size:
            products = group_adjoint @ group_basis, group_adjoint @ targets
        batches.append((group_basis, targets, products))

    def held_out_error(shrinkage: Array) -> float:
        """Return the squared error of held-out groups: (I - H)^-1 residual."""
        root, fitted, total = np.sqrt(shrinkage)[:, None], shrinkage[:, None] * projected, 0.0
        for group_basis, targets, products in batches:
            if products is None:
                hat = group_basis * shrinkage @ group_basis.conj().swapaxes(1, 2)
                residual = np.linalg.solve(
                    np.eye(len(hat[0])) - hat, targets - group_basis @ fitted
                )
            else:  # by Woodbury, to invert the smaller matrix
                gram, cross_product = products
                inner = np.eye(len(root)) - root * gram * root.T
                change = np.linalg.solve(inner, root * (cross_product - gram @ fitted))
                residual = targets - group_basis @ (fitted - root * change)
            total += float((np.abs(residual) ** 2).sum())
        return total

    penalties = PENALTIES * eigenvalues.sum() / len(x) / (2 if is_complex else 1)
    shrinkages = [np.append(eigenvalues / (eigenvalues + penalty), 1.0) for penalty in penalties]
    errors = [held_out_error(shrinkage) for shrinkage in shrinkages]
    shrinkage = shrinkages[int(np.argmin(errors))]
    weights = right @ ((shrinkage[:-1] / singular)[:, None] * projected[:-1])
    return lambda x_test: mean + (x_test - centre) @ weights, min(errors)


def row_blocks(count: int, size: int = BLOCK_ROWS) -> list[slice]:
    """Return consecutive slices of at most ``size`` rows that cover ``count`` rows."""
    return [slice(start, start + size) for start in range(0, max(count, 1), size)]


def least_squares(blocks: Iterable[tuple[Array, Array]]) -> Array:
    """Return the weights w of least norm that minimise |x w - y| over the rows of all blocks.

    With x = Q R, the rows seen so far are replaced by R and Q^T y. That keeps the solution and the
    singular values, whereas the normal equations would square the condition number.

    Shapes: each block has x (n, P) and y (n, Q); returns (P, Q).
    """
    remaining = iter(blocks)
    x, y = next(remaining)
    for next_x, next_y in remaining:
        orthonormal, triangular = np.linalg.qr(x)
        x = np.concatenate((triangular, next_x))
        y = np.concatenate((orthonormal.T @ y, next_y))
    # not a solve: unused landmarks may all collapse to one point
    return np.linalg.lstsq(x, y, rcond=MIN_SINGULAR_RATIO)[0]
