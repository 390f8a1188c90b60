"""The loss that keeps a pose image on the pixels that differ between two frames, by hand."""

import pytest
import torch

from registry import build
from registry.contract import Batch, Outputs


@pytest.mark.parametrize(
    ("rows", "change", "value"),
    [
        (1, 0.2, (0.1 * 0.5**2 + 3 * 1.5**2) / 4),
        (2, -0.2, (2 * 0.1 * 0.5**2 + 2 * 1.5**2) / 4),
        (3, 0.2, 0.0),  # the camera moves
        (1, 0.04, 0.0),  # nothing moves
    ],
)
def test_lines_cost_more_on_still_pixels(rows, change, value):
    source = torch.full((2, 3, 4, 4), 0.5)
    target = source.clone()
    target[0, 1, :rows] += change  # the second pair is one frame twice
    loss = build(dict(type="losses/frame_difference", weight=6.0))
    outputs = Outputs(pose_image=torch.full((2, 1, 4, 4), 0.5))
    found = loss(outputs, Batch(source=source, target=target))
    assert found.item() == pytest.approx(6 * value / 2)
