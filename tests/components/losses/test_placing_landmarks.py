"""losses/mask_likelihood and losses/landmark_templates."""

import math
from dataclasses import replace

import pytest
import torch

from components.losses.landmark_templates import LandmarkTemplates
from components.losses.mask_likelihood import MaskLikelihood
from registry.contract import Batch, Landmarks, Outputs


def at(*points, prob=None):
    return Outputs(landmarks=Landmarks(xy=torch.tensor([points]), prob=prob))


def marking(row, column):
    mask = torch.zeros(1, 1, 8, 8)
    mask[..., row, column] = 1
    return Batch(mask=mask)


def test_the_likelihood_of_one_pixel_by_hand():
    """The pixel lies at (0.125, -0.125), a tenth from the chosen landmark."""
    outputs = at((-0.9, 0.9), (0.225, -0.125), prob=torch.full((1, 2, 8, 8), 1 / 64))
    loss = MaskLikelihood(landmarks=[1], weight=2.0, variance=0.01)
    expected = -2 / 1.01 * (math.log(1 / 64 + 1e-4) + math.log(math.exp(-0.5) + 5e-3))
    assert loss(outputs, marking(3, 4)).item() == pytest.approx(expected, rel=1e-4)
    faint = Batch(mask=0.1 * marking(3, 4).mask)  # its square is as large as the floor
    assert loss(outputs, faint).item() == pytest.approx(1.01 * expected / 2, rel=1e-4)
    assert loss(outputs, Batch(mask=torch.zeros(1, 1, 8, 8))) == 0
    with pytest.raises(ValueError, match=r"landmarks=\(2,\) must be from 0 to 1"):
        MaskLikelihood(landmarks=[2])(outputs, marking(3, 4))


def test_a_far_mask_raises_only_the_chosen_heatmap():
    logits = torch.zeros(1, 2, 64)
    logits[..., 0] = 8
    logits.requires_grad_()
    prob = logits.softmax(dim=-1).view(1, 2, 8, 8)
    outputs = at((-0.875, -0.875), (-0.875, -0.875), prob=prob)
    MaskLikelihood(landmarks=[0])(outputs, marking(6, 6)).backward()
    chosen, other = logits.grad.view(2, 8, 8)
    assert chosen[6, 6] < 0 < chosen[0, 0]
    assert not other.any()


class Pixels(torch.nn.Module):
    """Stands for a backbone whose features are the image."""

    def forward(self, images):
        return [images]


def test_a_template_learned_in_one_place_fits_best_where_its_part_has_moved():
    loss = LandmarkTemplates(num_landmarks=1, name="test_resnet", weights="random", layers=[0])
    loss.backbone = Pixels()
    loss.templates = torch.nn.ParameterList([torch.zeros(1, 3, 144)])
    image = torch.zeros(1, 3, 16, 16)
    image[:, 0, 7:9, 6:10] = 1
    optimizer = torch.optim.Adam(loss.parameters(), lr=0.1)
    for _ in range(30):
        optimizer.zero_grad()
        loss(at((0.0, 0.0)), Batch(target=image)).backward()
        optimizer.step()

    moved = Batch(target=image.roll((-2, 3), dims=(2, 3)))
    places = [(x / 8, y / 8) for x in range(-4, 5) for y in range(-4, 5)]
    assert min(places, key=lambda place: loss(at(place), moved).item()) == (3 / 8, -2 / 8)
    halved = replace(moved, weight=torch.full((1, 1, 16, 16), 0.5))
    torch.testing.assert_close(2 * loss(at((0.0, 0.0)), halved), loss(at((0.0, 0.0)), moved))
