import pytest
import torch

from components.losses.mask_area import MaskArea
from registry.contract import Batch, Layers, Outputs


def test_it_is_the_weighted_share_of_the_foreground():
    mask, image = torch.zeros(2, 1, 4, 4), torch.zeros(2, 3, 4, 4)
    mask[0, 0, :2] = 1
    outputs = Outputs(layers=Layers(foreground=image, background=image, mask=mask))
    assert MaskArea(weight=2.0)(outputs, Batch()).item() == pytest.approx(0.5)
