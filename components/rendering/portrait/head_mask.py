"""Tell a head from what is behind it: roughly by pretrained features, then by colour."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F
from torchvision.transforms.v2.functional import gaussian_blur

from components.ops.grid import plane
from components.ops.image.foreground_mask import dilate
from components.ops.image.inpaint import push_pull
from components.ops.image.windows import cut, ellipse

SIZE = 256  # of the mask, in pixels
NEIGHBOURS, TEMPERATURE = 3, 0.05  # of the comparison of a feature with those of known places
MIN_CONTRAST = 0.1  # of colours in [0, 1]; with less, the features decide


def head_mask(picture: Tensor, head: Tensor, features: Tensor) -> Tensor:
    """Return where a head window shows its person, with a narrow margin.

    Face, neck and chest are certain to be the person, and the upper corners are not. Any other
    place, such as hair or a hat, goes with those whose features it resembles more.

    Shapes:
        (1, 3, H, W) in [0, 1], the window (2, 3), its features (1, C, n, n) of length 1
        -> (1, 1, SIZE, SIZE) of 0 and 1
    """
    size, image = SIZE, cut(picture, head, SIZE)
    places = plane(features.shape[-2], features.shape[-1], like=image)
    x, y = places.unbind(dim=-1)
    is_person = (_core(places) > 0.5) | ((x.abs() < 0.15) & (y > 0))
    is_other = (ellipse(places, (0.0, 0.1), 0.85, 1.0, 0.01) == 0) & (y < 0.3)
    vectors = features[0].flatten(1).T
    to_person, to_other = (
        (vectors @ vectors[seeds.flatten()].T)
        .topk(min(NEIGHBOURS, int(seeds.sum())))
        .values.mean(dim=1)
        for seeds in (is_person, is_other)
    )
    scores = ((to_person - to_other) / TEMPERATURE).sigmoid()
    rough = F.interpolate(scores.view(1, 1, *x.shape), size, mode="bicubic").clamp(0, 1)

    # Near the outline, a pixel belongs to the side whose nearby colour it has.
    reach, inside = size // len(x), (rough > 0.5).to(image)
    sure, possible = 1 - dilate(1 - inside, 2 * reach), dilate(inside, reach)
    sure = torch.maximum(sure, _core(plane(size, size, like=image)))
    person, other = push_pull(image, sure), push_pull(image, 1 - possible)
    contrast = (person - other).square().sum(dim=1, keepdim=True)
    along = ((image - other) * (person - other)).sum(dim=1, keepdim=True)
    alpha = ((along + MIN_CONTRAST**2 * rough) / (contrast + MIN_CONTRAST**2)).clamp(0, 1)
    alpha = gaussian_blur(torch.maximum(alpha * possible, sure), [5, 5])
    return dilate((alpha > 0.25).to(image), max(size // 100, 1))


def _core(places: Tensor) -> Tensor:
    """Return 1 at those places (..., 2) of a head window that every head covers."""
    return ellipse(places, (0.0, -0.03), 0.3, 0.54, 0.01)
