"""The second look at a head, with a network that errs towards the usual pose."""

import torch

from components.ops.grid import plane
from zoo.drawing.heads.second_look import look_again

USUAL = torch.tensor([[-0.3, -0.2], [0.3, -0.2], [0.0, 0.4]])
CELLS = plane(96, 96)


def look(images):
    """Find three spots, name the upper two by their side, and go only 80 % of the way to them."""
    found = (images[..., None] * CELLS).sum(dim=(2, 3)) / images.sum(dim=(2, 3))[..., None]
    found[:, :2] = found[:, :2].take_along_dim(found[:, :2, :1].argsort(dim=1), dim=1)
    return torch.lerp(USUAL, found, 0.8)


def test_it_takes_away_much_of_the_error_of_a_head_that_is_turned_and_shifted():
    true = torch.view_as_real(torch.view_as_complex(USUAL) * (1.1 + 0.4j) + (0.2 - 0.1j))[None]
    images = (-((CELLS - true[:, :, None, None]) / 0.06).square().sum(dim=-1)).exp()
    better = look_again(look, images, look(images), USUAL, [(0, 1)])
    # The second view leaves a fifth of the first error, so the mean has six tenths of it.
    torch.testing.assert_close(better - true, 0.6 * (look(images) - true), atol=0.006, rtol=0)
