"""Continue the pattern of an image through a hole, with shifted copies of the image itself."""

import cv2
import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.image.inpaint import push_pull
from registry.type_aliases import Array

SEARCH_SIDE = 160  # pixels along the longer side of the copy in which shifts are compared
DIAGONAL_STEP = 16  # pixels of that copy between the shifts that are tried along both axes at once
MAX_SHIFTS = 8  # that are used
MIN_OVERLAP = 0.02  # of a pixel's surroundings, which a shift must have in common with the image
ODDNESS_COST = 0.3  # of a copy's difference from the smooth fill, so that no object appears twice
LENGTH_COST = 0.02  # for a shift across the whole image
SEAM_SIGMA, SEAM_WIDTH = 1.0, 6  # pixels of the copy
NO_MATCH = 1.0


def continue_pattern(image: Tensor, hole: Tensor, smooth: Tensor) -> Tensor:
    """Return an image whose hole is filled from where the surroundings look the same.

    Each pixel is copied by the shift under which its nearest known pixels agree best with the
    image. So lines, boards and bricks go on, and grass keeps its grain. What no shift reaches is
    taken from the smooth fill.

    Shapes:
        (1, 3, H, W), hole (1, 1, h, w) from 0 to 1, smooth (1, 3, i, j) -> (1, 3, H, W)
    Source: none. Related: He and Sun, Statistics of Patch Offsets for Image Completion (2012)
    """
    height, width = image.shape[-2:]
    factor = min(SEARCH_SIDE / max(height, width), 1)
    size = max(round(factor * height), 1), max(round(factor * width), 1)
    small, fill, unknown = (F.adaptive_avg_pool2d(each, size) for each in (image, smooth, hole))
    is_hole = _to_numpy(unknown)[..., 0] > 0
    shifts, weights = _choose_shifts(_to_numpy(small), is_hole, _to_numpy(fill))
    shares = image.new_tensor(weights)[:, None, None]
    rest = 1 - shares.sum(dim=0)

    # The copies are adjusted to the colours around the hole, as in Poisson editing.
    copied = rest * fill + sum(s * small.roll(by, (2, 3)) for by, s in zip(shifts, shares))
    known = image.new_tensor(_widen(is_hole, 2) & ~is_hole)[None, None]
    result = F.interpolate(
        rest * fill + push_pull(small - copied, known), (height, width), mode="bilinear"
    )
    for (down, across), share in zip(shifts, shares):
        by = round(down * height / size[0]), round(across * width / size[1])
        result.addcmul_(
            F.interpolate(share, (height, width), mode="bilinear"), image.roll(by, (2, 3))
        )
    return result.clamp_(0, 1).lerp_(
        image, 1 - F.interpolate(hole, (height, width), mode="bilinear")
    )


def _choose_shifts(
    image: Array, is_hole: Array, fill: Array
) -> tuple[list[tuple[int, int]], Array]:
    """Return N shifts (down, across), and the share (N, h, w) that each has of every pixel."""
    height, width = is_hole.shape
    if not is_hole.any():
        return [], np.zeros((0, height, width), np.float32)
    depths = cv2.distanceTransform(is_hole.astype(np.uint8), cv2.DIST_L2, 3)
    reach = min(round(float(depths.max())), SEARCH_SIDE) + 2  # from any pixel to a known one
    is_filled, known = _widen(is_hole, 2), (~_widen(is_hole, 1)).astype(np.float32)
    downs, acrosses = (range(-(side // 2), side // 2 + 1) for side in (height, width))
    shifts = [*((0, across) for across in acrosses), *((down, 0) for down in downs)]
    shifts += [(d, a) for d in downs[::DIAGONAL_STEP] for a in acrosses[::DIAGONAL_STEP]]
    # Only the hole, the seams and what these are compared with need costs.
    left, top, across, down = cv2.boundingRect(_widen(is_hole, reach + SEAM_WIDTH).astype(np.uint8))
    box = np.s_[top : top + down, left : left + across]
    costs = np.full((len(shifts), height, width), NO_MATCH, np.float32)
    for each, shift in zip(costs, shifts):
        each[box] = _measure_costs(image, known, fill, shift, reach, box)

    chosen, best = list[int](), np.full(int(is_filled.sum()), NO_MATCH, np.float32)
    in_hole = costs[:, is_filled]
    while len(chosen) < MAX_SHIFTS and (gains := (best - in_hole).clip(0).sum(axis=1)).any():
        chosen.append(int(gains.argmax()))
        best = np.minimum(best, in_hole[chosen[-1]])
    if not chosen:
        return [], np.zeros((0, height, width), np.float32)
    is_valid = costs[chosen] < NO_MATCH
    wins = (np.arange(len(chosen))[:, None, None] == costs[chosen].argmin(axis=0)) & is_valid
    weights = np.stack([cv2.GaussianBlur(w.astype(np.float32), (0, 0), SEAM_SIGMA) for w in wins])
    weights *= is_valid
    return [shifts[index] for index in chosen], weights / weights.sum(axis=0).clip(1e-3)


def _measure_costs(
    image: Array,
    known: Array,
    fill: Array,
    shift: tuple[int, int],
    reach: int,
    box: tuple[slice, slice],
) -> Array:
    """Return how badly a shifted copy suits the surroundings of each pixel of a box."""
    matrix = np.array(
        [[1, 0, shift[1] - box[1].start], [0, 1, shift[0] - box[0].start]], np.float32
    )
    copy, has_copy = (
        cv2.warpAffine(each, matrix, known[box].shape[::-1], flags=cv2.INTER_NEAREST)
        for each in (image, known)
    )
    image, known, fill = image[box], known[box], fill[box]
    grey = np.full((1, 3), 1 / 3, np.float32)
    errors, oddness = (cv2.transform(cv2.absdiff(copy, each), grey) for each in (image, fill))
    in_both, in_copy = has_copy * known, has_copy * (1 - known)
    maps = cv2.merge((errors * in_both, in_both, oddness * in_copy, in_copy))
    error, overlap, odd, copied = cv2.split(cv2.blur(maps, (2 * reach + 1,) * 2))
    costs = error / overlap.clip(MIN_OVERLAP) + ODDNESS_COST * odd / copied.clip(MIN_OVERLAP)
    costs += LENGTH_COST * np.hypot(*shift) / SEARCH_SIDE
    return np.where((has_copy > 0) & (overlap > MIN_OVERLAP), costs, NO_MATCH).astype(np.float32)


def _widen(mask: Array, pixels: int) -> Array:
    return np.asarray(cv2.dilate(mask.astype(np.uint8), np.ones((2 * pixels + 1,) * 2)) > 0)


def _to_numpy(image: Tensor) -> Array:
    return image[0].detach().movedim(0, -1).to("cpu", torch.float32).contiguous().numpy()
