"""The small parts and the pixel weights of the configs for photographs."""

import math
from dataclasses import replace

import pytest
import torch

from registry import build, load_config
from registry.contract import Batch, Landmarks

SEEDS = torch.arange(2)


@pytest.fixture(autouse=True)
def seed():
    torch.manual_seed(0)


def test_the_weight_is_a_gaussian_times_the_earlier_weight():
    transform = build({"type": "transforms/center_weight", "deviation": 0.4})
    batch = Batch(target=torch.rand(2, 3, 3, 5), weight=torch.full((2, 1, 3, 5), 0.5))
    row = transform(batch, SEEDS).weight[1, 0, 1]
    assert row.tolist() == pytest.approx([math.exp(-(x**2) / 2) / 2 for x in range(-2, 3)])


@pytest.mark.parametrize(
    ("method", "key"), [("zhang", "likelihood"), ("lorenz", "window"), ("dve", "exchange")]
)
def test_the_losses_of_two_halves_add_up_to_that_of_the_image(method, key):
    cfg = load_config(f"{method}_photos", {"image_size": 32, "width": 4})
    image = torch.rand(2, 3, 32, 32)
    zoom = {"type": "warps/zoom", "scale": (1.2, 1.3)}
    view = build({"type": "transforms/second_view", "driving_warp": zoom})
    batch = view(Batch(source=image, driving=image, target=image), SEEDS)
    outputs = build(cfg["model"])(batch)
    loss = build(cfg["losses"][key])
    left = (torch.arange(32) < 16).float().expand(2, 1, 32, 32)
    halves = [loss(outputs, replace(batch, weight=weight)) for weight in (left, 1 - left)]
    torch.testing.assert_close(sum(halves), loss(outputs, batch))
    border = 1 - torch.nn.functional.pad(torch.ones(2, 1, 30, 30), (1, 1, 1, 1))
    assert loss(outputs, replace(batch, weight=border)) < loss(outputs, batch) / 4


@pytest.mark.parametrize(
    "node", [{"type": "rasterizers/shares"}, {"type": "rasterizers/edge_graph", "num_landmarks": 3}]
)
def test_a_stride_samples_the_full_drawing(node):
    full, strided = (build(node | {"image_size": 24, "stride": stride}) for stride in (1, 3))
    strided.load_state_dict(full.state_dict())
    landmarks = Landmarks(xy=torch.rand(2, 3, 2) - 0.5)
    torch.testing.assert_close(strided(landmarks), full(landmarks)[..., 1::3, 1::3])


def test_the_encoder_ignores_a_tint():
    encoder = build({"type": "encoders/coarse", "num_landmarks": 3}).eval()
    image = torch.rand(1, 3, 20, 28) / 2
    torch.testing.assert_close(encoder(image + torch.rand(3, 1, 1) / 2).maps, encoder(image).maps)


def test_a_full_mask_shows_the_foreground_and_hides_the_source():
    compositor = build({"type": "compositors/coarse", "num_landmarks": 3}).eval()
    torch.nn.init.constant_(compositor.mask_net[-1].bias, 30)
    foreground, sources = torch.rand(2, 2, 3, 16, 16)
    drawn = torch.rand(2, 3, 4, 4)
    image, layers = compositor(foreground, drawn, sources, drawn)
    torch.testing.assert_close(image, foreground)
    torch.testing.assert_close(*layers.background)


def test_without_a_mask_the_layers_are_added_around_grey():
    compositor = build({"type": "compositors/coarse", "num_landmarks": 3, "use_mask": False})
    sources = torch.rand(2, 3, 16, 16)
    drawn = torch.rand(2, 3, 4, 4)
    image, layers = compositor(torch.full_like(sources, 0.75), drawn, sources, drawn)
    assert layers.mask is None
    torch.testing.assert_close(image, layers.background + 0.25)
