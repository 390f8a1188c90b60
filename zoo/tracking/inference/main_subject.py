"""The points of the main subject of whole pictures, as a tensor with gradients."""

from collections.abc import Callable

import numpy as np
import torch
from torch import Tensor

from components.ops.grid import at_least_float32, plane
from components.ops.warp import warp
from registry.image_size import as_pair
from zoo.models.model import Model
from zoo.tracking.inference.predict import predict

CROP_SCALE = 1.4  # the side of the crop that gives the gradients, in extents of the points


def find_main_points(model: Model, pictures: Tensor, look: Callable[[Tensor], Tensor]) -> Tensor:
    """Return the points of the first individual that ``zoo.predict`` finds in each picture.

    A search has no gradient. So the points get that of the network on a crop around them.

    Args:
        model: a loaded one that looks for its subject.
        pictures: (B, 3, H, W) in [0, 1].
        look: returns the network's points (B, K, 2) in crops (B, 3, h, w), with gradients.

    Returns:
        (B, K, 2) in [-1, 1] of the pictures; NaN for a point that is not found.
    """
    assert model.preprocess is not None
    pictures = at_least_float32(pictures)
    found = np.full((len(pictures), model.keypoints["count"], 2), np.nan, np.float32)
    for row, picture in enumerate(pictures):  # one by one, since they are no clip
        if (xy := predict(model, picture.detach()).xy).size:
            found[row] = xy[0, 0]
    size = pictures.new_tensor(pictures.shape[:-3:-1])
    points = (2 * pictures.new_tensor(found) + 1) / size - 1
    if not torch.is_grad_enabled():
        return points
    low, high = points.nan_to_num(1).amin(dim=1), points.nan_to_num(-1).amax(dim=1)
    side = CROP_SCALE * ((high - low).abs() * size / 2).amax(dim=1, keepdim=True).clamp(min=1)
    centre, reach = ((low + high) / 2)[:, None], (side / size)[:, None]
    cells = plane(*as_pair(model.preprocess.image_size), like=pictures)
    seen = reach * look(warp(pictures, centre[:, None] + reach[:, None] * cells, "border"))
    return points + (seen - seen.detach())
