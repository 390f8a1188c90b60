"""Thewlis et al. 2017 against the paper's formulas (tests/golden/excerpt.py).

The file's numbers are those formulas written again in NumPy; no official code was published. Its
points are in map cells.
"""

import pytest
import torch
from torch import Tensor

from components.losses.alignment import alignment
from components.ops.gaussians import moments, spatial_softmax
from components.ops.grid import plane, to_pixels
from registry import build
from registry.contract import Batch, Landmarks, Outputs
from tests.support.official.golden_file import Golden, require_all_read


@pytest.fixture(scope="module")
def golden() -> Golden:
    return Golden("thewlis_operators")


class Moved:
    """A warp known at the cells of the maps only."""

    def __init__(self, places: Tensor) -> None:
        self.places = places

    def grid(self, height: int, width: int) -> Tensor:
        assert (height, width) == self.places.shape[1:3]
        return self.places


def test_alignment(golden):
    """Also with its gradients; 16 cells are 2 contract units, so squares grow 64 times."""
    logits = golden["input/logits"].double().requires_grad_()
    warped = golden["input/logits_warped"].double().requires_grad_()
    carried = golden["input/warp"].double()
    prob, seen = spatial_softmax(logits), spatial_softmax(warped)
    golden.check("probability", prob)
    xy = moments(prob)[0]
    golden.check("landmarks", to_pixels(xy, 16, 16))

    cells = to_pixels(plane(16, 16, like=prob), 16, 16)[None]
    golden.check("alignment/per_landmark", alignment(prob, seen, cells, carried))
    v = (seen[..., None] * carried[:, None]).sum(dim=(2, 3))
    golden.check("alignment/point", (to_pixels(xy, 16, 16) - v).square().sum(dim=-1).mean())

    outputs = Outputs(
        landmarks=Landmarks(xy=xy, prob=prob), warped_landmarks=Landmarks(xy=xy, prob=seen)
    )
    loss = build(dict(type="losses/alignment", weight=64.0), "l")
    value = loss(outputs, Batch(warp=Moved((2 * carried + 1) / 16 - 1)))
    golden.check("alignment/distribution", value)
    value.backward()
    golden.check("grad/alignment_logits", logits.grad)
    golden.check("grad/alignment_logits_warped", warped.grad)


@pytest.mark.parametrize(
    ("patch", "name"), [(1, "maximum"), (2, "pooled_sum_2"), (4, "pooled_sum_4")]
)
def test_diversity(golden, patch, name):
    logits = golden["input/logits"].double().requires_grad_()
    prob = spatial_softmax(logits)
    outputs = Outputs(landmarks=Landmarks(xy=moments(prob)[0], prob=prob))
    value = build(dict(type="losses/diversity", patch=patch), "l")(outputs, Batch())
    golden.check(f"diversity/{name}", value)
    value.backward()
    if patch == 4:
        golden.check("grad/diversity_logits", logits.grad)


def test_diversity_of_maps_that_patches_do_not_divide():
    """Two landmarks in the corners of 5 x 5 pixels, then both in one patch."""
    loss = build(dict(type="losses/diversity", weight=3.0, patch=4), "l")
    for other, expected in ((4, 0.0), (3, 3.0)):
        prob = torch.zeros(1, 2, 5, 5)
        prob[0, 0, 0, 0] = prob[0, 1, other, other] = 1
        outputs = Outputs(landmarks=Landmarks(xy=torch.zeros(1, 2, 2), prob=prob))
        assert loss(outputs, Batch()).item() == pytest.approx(expected)


def test_maps_of_the_detector_cover_the_image():
    """A pixel's response is centred on it: no side is cut off or moved."""
    torch.manual_seed(0)
    encoder = build(dict(type="encoders/thewlis", num_landmarks=1), "e").double().eval()
    for layer in encoder.modules():
        if isinstance(layer, torch.nn.Conv2d):
            torch.nn.init.constant_(layer.weight, 1 / layer.weight[0].numel())
            torch.nn.init.zeros_(layer.bias)
    image = torch.full((1, 3, 96, 96), 0.5, dtype=torch.float64)
    image[..., 44:46, 38:40] = 1
    maps = encoder(image).maps
    assert maps.shape == (1, 1, 48, 48)
    xy = moments(maps / maps.sum())[0]
    torch.testing.assert_close(to_pixels(xy, 96, 96)[0, 0], torch.tensor([38.5, 44.5]).double())


def test_every_tensor_is_read(request):
    replaced = "the paper replaces it by the maximum"
    other = "of somebody else's version: means over overlapping patches"
    unread = {
        "diversity/pairwise": replaced,
        "diversity/pooled_mean_stride1_2": other,
        "diversity/pooled_mean_stride1_4": other,
    }
    unread = {f"thewlis_operators/output/{key}": why for key, why in unread.items()}
    require_all_read(request, "thewlis_operators", unread=unread)
