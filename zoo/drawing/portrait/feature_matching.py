"""Match two images by their pretrained features: find a window, then a smooth map between them."""

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import plane
from components.ops.image.rescale import shrink
from components.ops.image.windows import square
from components.ops.warp import warp

CHANNELS = 48  # principal components on which a map is fitted; more only cost time
STIFFNESS = 0.3  # of a map between two faces
NUM_STEPS = 60  # of gradient descent on a map
SIZE_STEP = 1.25  # between the sides of the windows that are tried


def search(pattern: Tensor, features: Tensor, max_share: float = 1.0) -> tuple[float, Tensor]:
    """Return the similarity and the upright window (2, 3) of the place most like a pattern.

    Args:
        pattern: (1, C, i, i), vectors of length 1 or, where they do not count, 0.
        features: (1, C, n, n), vectors of length 1.
        max_share: the window's side is at most this share of n.
    """
    side, best = features.shape[-1], (-torch.inf, 0, 0, 1)
    sizes = {round(SIZE_STEP**power) for power in range(3, 25)}
    for cells in sorted(size for size in sizes if size <= max(max_share * side, 2)):
        kernel = shrink(pattern, cells)
        margin = cells // 4  # a face may be cut off
        scores = F.conv2d(F.pad(features, (margin,) * 4, "replicate"), kernel)[0, 0] / cells**2
        row, column = divmod(int(scores.argmax()), scores.shape[1])
        best = max(best, (float(scores.max()), row - margin, column - margin, cells))
    score, row, column, cells = best
    x, y = ((2 * index + cells) / side - 1 for index in (column, row))
    return score, square(x, y, cells / side, features)


def fit_map(
    features: Tensor, other: Tensor, weights: Tensor, stiffness: float
) -> tuple[Tensor, float]:
    """Return a smooth map from one image to another that makes their features agree.

    It starts as the identity, so the images must be roughly aligned.

    Args:
        features, other: (1, C, n, n), vectors of length 1.
        weights: (n, n), how much each place of the first image counts.
        stiffness: the weight of the penalty on bending; an affine map costs nothing.

    Returns:
        The displacement (1, 2, n, n) of each place, and the mean cosine of the matched features.
    """
    side, weights = features.shape[-1], weights / weights.sum()
    vectors = torch.cat((features, other), dim=-1).flatten(2)[0]
    basis = torch.linalg.eigh(vectors @ vectors.T)[1][:, -CHANNELS:]
    # Clones are ordinary tensors also if the caller is in inference mode.
    with torch.inference_mode(False), torch.enable_grad():
        first, second = (
            F.normalize(torch.einsum("bchw,cd->bdhw", each.clone(), basis.clone()), dim=1)
            for each in (features, other)
        )
        pixels, weights = plane(side, side, like=first), weights.clone()
        affine = first.new_zeros(2, 3, requires_grad=True)
        levels = [first.new_zeros(1, 2, k, k, requires_grad=True) for k in (4, 8, 16)]
        optimizer = torch.optim.Adam(levels, 4e-3)
        optimizer.add_param_group({"params": [affine], "lr": 0.015})
        schedule = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, NUM_STEPS)
        for _ in range(NUM_STEPS):
            enlarged = [F.interpolate(each, side, mode="bicubic") for each in levels]
            bend = torch.stack(enlarged).sum(dim=0)
            shifts = pixels @ affine[:, :2].T + affine[:, 2] + bend.movedim(1, -1)
            moved = F.normalize(warp(second, pixels + shifts, padding="border"), dim=1)
            penalty = bend.diff(dim=2).square().mean() + bend.diff(dim=3).square().mean()
            loss = (
                stiffness * (side / 2) ** 2 * penalty - ((moved * first).sum(dim=1) * weights).sum()
            )
            optimizer.zero_grad()
            loss.backward()
            optimizer.step()
            schedule.step()
    shifts = shifts.detach()
    moved = F.normalize(warp(other, pixels + shifts, padding="border"), dim=1)
    return shifts.movedim(-1, 1), float(((moved * features).sum(dim=1) * weights).sum())
