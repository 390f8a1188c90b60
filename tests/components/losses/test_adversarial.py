"""Losses of the factorized model's extras, by hand: its critic on KTH, and binary masks."""

import math

import pytest
import torch
from torch import Tensor

from registry import build
from registry.contract import Batch, CriticScores, Landmarks, Outputs

BATCH = Batch()


def scores(*values: float) -> tuple[Tensor, ...]:
    """One tensor per scale; the means over its elements are taken first."""
    return tuple(torch.full((2, 1, n, n), value) for n, value in enumerate(values, start=1))


OUTPUTS = Outputs(
    image_critic=CriticScores(
        generator=scores(3.0, 0.5), fake=scores(1.0, -2.0), real=scores(0.0, 3.0)
    )
)


@pytest.mark.parametrize(
    ("name", "reduction", "value"),
    [
        # (3 - 1)^2 and (0.5 - 1)^2
        ("adversarial", "sum", 4.25),
        ("adversarial", "mean", 2.125),
        # (1^2 + (0 - 1)^2) / 2 and ((-2)^2 + (3 - 1)^2) / 2
        ("critic", "sum", 5.0),
        ("critic", "mean", 2.5),
    ],
)
def test_least_squares_over_two_scales(name, reduction, value):
    loss = build(dict(type=f"losses/{name}", scores="image_critic", reduction=reduction))
    assert loss(OUTPUTS, BATCH).item() == pytest.approx(value)


def test_the_critic_of_the_official_code():
    """facts.md section 1.2: number of parameters, and the sizes of all layers."""
    with torch.device("meta"):
        critic = build(dict(type="critics/pix2pix"))
        found = critic(torch.empty(1, 3, 128, 128)).scores
        x, sides = torch.empty(1, 3, 128, 128), []
        for layer in critic.scales[0]:
            x = layer(x)
            if isinstance(layer, torch.nn.Conv2d):
                sides.append(x.shape[-1])
    assert [sum(p.numel() for p in s.parameters()) for s in critic.scales] == [2_764_737] * 2
    assert sides == [65, 33, 17, 18, 19]
    assert [tuple(score.shape) for score in found] == [(1, 1, 19, 19), (1, 1, 11, 11)]


def test_initial_weights_of_the_critic():
    critic = build(dict(type="critics/pix2pix", width=8))
    conv = critic.scales[1][2]
    assert (conv.bias == 0.1).all()
    # Xavier uniform: sqrt(6 / (inputs + outputs)), each times the 16 places of the kernel
    bound = math.sqrt(6 / (16 * (8 + 16)))
    assert 0.98 * bound < conv.weight.abs().max() <= bound


def test_a_prior_of_other_points_than_the_model():
    loss = build({"type": "losses/prior_points"}, "l", "losses")
    read = Outputs(prior_landmarks=Landmarks(xy=torch.zeros(2, 4, 2)))
    assert loss(read, Batch(poses=torch.full((2, 4, 2), 0.5))) == pytest.approx(0.25)
    with pytest.raises(ValueError, match=r"have 6 points, but the model has 4. Set num"):
        loss(read, Batch(poses=torch.zeros(2, 6, 2)))
