"""Panels of maps whose size is not that of the images."""

import pytest
import torch

from components.visualization.panels import draw_panel
from registry.contract import Batch, Landmarks, Outputs


def draw(size, grid):
    images = torch.zeros(1, 3, *size)
    foreground = torch.zeros(1, 1, *grid)
    foreground[..., -1, -1] = 1
    outputs = Outputs(landmarks=Landmarks(xy=torch.zeros(1, 1, 2)), foreground=foreground)
    return draw_panel(Batch(source=images, driving=images), outputs, ())


@pytest.mark.parametrize(("size", "grid"), [((256, 192), (18, 13)), ((256, 256), (18, 18))])
def test_a_grid_of_patches_that_do_not_divide_the_image_fills_its_cell(size, grid):
    panel = draw(size, grid)
    assert panel.shape[1] == 4 * size[1]
    cell = panel[-size[0] :, -size[1] :, 0]
    assert cell[-14:, -14:].min() == 255
    assert cell[:-15].max() == cell[:, :-15].max() == 0


def test_a_square_map_of_an_oblong_image_is_refused():
    with pytest.raises(ValueError, match="'object' has another shape than the images"):
        draw((256, 192), (16, 16))
