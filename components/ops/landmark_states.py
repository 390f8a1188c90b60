"""Landmark states: a point and its shape as a flat vector.

``cholesky``: mean (x, y) and the lower Cholesky factor (l11, l21, l22) of the covariance;
``scored``: these five and the score, for landmarks that can be absent; ``covariance`` and
``affine``: mean and that matrix, row by row; ``points``: the mean alone;
``weighted``: the mean and a confidence, for ``pipelines/pose_forecast``.

Legend: B batch, T time, K landmarks, S state dimensions.
"""

from collections.abc import Sequence
from typing import Literal

import torch
from torch import Tensor

from components.ops.backend.transfer import upload
from components.ops.gaussians import positive_definite
from components.ops.grid import at_least_float32

StateType = Literal["cholesky", "covariance", "affine", "points", "scored", "weighted"]
STATE_DIMS: dict[StateType, int] = {
    "cholesky": 5,
    "covariance": 6,
    "affine": 6,
    "points": 2,
    "scored": 6,
    "weighted": 3,
}
MIN_EIGENVALUE = 1e-6  # of a covariance, as in ops/gaussians.positive_definite
MIN_SCORED_VARIANCE = 1e-4  # a thinner ellipse would fall between the pixels of its map
MIN_DETERMINANT = 1e-2  # of a predicted affine map


def to_states(
    xy: Tensor, matrix: Tensor | None, kind: StateType = "cholesky", score: Tensor | None = None
) -> Tensor:
    """Return points and their covariances (or affine maps) as states.

    Shapes:
        xy (..., 2), matrix (..., 2, 2), None for points alone, score (...), 1 if None
        -> (..., S)
    Source: factorized sec D; monkeynet sec 3.5
    Differs: Cholesky factors use the closed form, which also works for nearly singular matrices
    """
    if matrix is None:
        return at_least_float32(xy)
    xy, matrix = at_least_float32(xy), at_least_float32(matrix)
    if kind == "scored":
        score = torch.ones_like(xy[..., 0]) if score is None else score
        return torch.cat((to_states(xy, matrix), score[..., None].to(xy)), dim=-1)
    if kind != "cholesky":
        return torch.cat((xy, matrix.flatten(-2)), dim=-1)
    l11 = matrix[..., 0, 0].clamp_min(MIN_EIGENVALUE).sqrt()
    l21 = matrix[..., 0, 1] / l11
    l22 = (matrix[..., 1, 1] - l21.square()).clamp_min(MIN_EIGENVALUE**2).sqrt()
    return torch.cat((xy, torch.stack((l11, l21, l22), dim=-1)), dim=-1)


def from_states(states: Tensor, kind: StateType = "cholesky") -> tuple[Tensor, Tensor | None]:
    """Return points and matrices; covariances are positive definite, whatever was predicted.

    For a Cholesky factor L the covariance is L L^T + MIN_EIGENVALUE I. An affine map that is nearly
    singular becomes the identity, since motion transfer needs its inverse.

    Shapes:
        (..., S) -> (..., 2), (..., 2, 2), or None for points alone
    Source: factorized sec D; monkeynet sec 3.5
    """
    states = at_least_float32(states)
    if kind == "points":
        return states, None
    if kind == "scored":
        xy, cov = from_states(states[..., :5])
        assert cov is not None
        return xy, positive_definite(cov, MIN_SCORED_VARIANCE)
    if kind != "cholesky":
        matrix = states[..., 2:].unflatten(-1, (2, 2))
        if kind == "covariance":
            return states[..., :2], positive_definite(matrix, MIN_EIGENVALUE)
        det = matrix[..., 0, 0] * matrix[..., 1, 1] - matrix[..., 0, 1] * matrix[..., 1, 0]
        singular = (det.abs() < MIN_DETERMINANT)[..., None, None]
        return states[..., :2], torch.where(singular, upload(torch.eye(2), matrix), matrix)
    l11, l21, l22 = states[..., 2:].unbind(-1)
    cross = l11 * l21
    rows = (
        l11.square() + MIN_EIGENVALUE,
        cross,
        cross,
        l21.square() + l22.square() + MIN_EIGENVALUE,
    )
    return states[..., :2], torch.stack(rows, dim=-1).unflatten(-1, (2, 2))


def keep_grounded(seen: Tensor, future: Tensor, feet: Sequence[int], max_rise: float) -> Tensor:
    """Lower the future states in which a body floats, as that of an unfamiliar motion may.

    Args:
        seen, future: ``weighted`` states (T, K, 3) with T from 2, and those that follow (S, K, 3).
        feet: the landmarks that stand on the ground. Unless one is seen last, nothing changes.
        max_rise: in heights of the body, how far they may rise above where their trend leads.
    """
    is_seen = seen[-1, :, 2] > 0
    if not is_seen[list(feet)].any():
        return future
    ground, lowest = (each[:, list(feet), 1].amax(dim=1) for each in (seen, future))
    trend = ((ground[-1] - ground[0]) / (len(seen) - 1)).clamp_max(0)  # y points down
    height = ground[-1] - seen[-1, is_seen, 1].min()
    steps = torch.arange(1, len(future) + 1, device=future.device)
    excess = (ground[-1] + trend * steps - max_rise * height - lowest).clamp_min(0)
    return future + excess[:, None, None] * future.new_tensor((0, 1, 0))


def constant_velocity(states: Tensor, steps: int) -> Tensor:
    """Predict each next state by repeating the last change, then ``steps`` more after the last one.

    Shapes:
        (B, T, K, S) -> (B, T - 1 + steps, K, S), the predictions of states 2 ... T + steps
    """
    velocity = torch.diff(states, dim=1, prepend=states[:, :1])
    displacement = velocity[:, -1:].expand(-1, steps, -1, -1).cumsum(dim=1)
    return torch.cat(((states + velocity)[:, :-1], states[:, -1:] + displacement), dim=1)
