"""No method's transforms may let it solve its task on photographs without landmarks."""

import pytest
import torch

from registry import build, load_config
from registry.contract import Batch

SEEDS = torch.arange(64)
SIDE = 48
MIN_PIXELS = 0.5  # a guess that is closer than this needs no landmarks


def spot():
    image = torch.full((len(SEEDS), 3, SIDE, SIDE), 0.3)
    image[..., 16:20, 26:30] = 0.7
    return image


def locate(images):
    grey = images.mean(dim=1).flatten(1)
    mass = (grey - grey.median(dim=1, keepdim=True).values).clamp_min(0)
    pixels = torch.cartesian_prod(*[torch.arange(float(SIDE))] * 2).flip(1)
    return mass @ pixels / mass.sum(dim=1, keepdim=True)


def guess_error(given, wanted):
    """Return the pixels by which the best linear guess of one spot from another misses it."""
    inputs = torch.cat((locate(given), torch.ones(len(given), 1)), dim=1).double()
    truth = locate(wanted).double()
    return (inputs @ inputs.pinverse() @ truth - truth).norm(dim=1).mean()


def transformed(name, image, options=None):
    # These guard networks from random weights, and factorized_photos has pretrained features.
    name = name.replace("factorized_photos", "factorized_photos_crops")
    nodes = load_config(name, options)["data"]["transforms"]
    batch = Batch(source=image, driving=image, target=image)
    for transform in build(list(nodes), "data.transforms", "transforms"):
        batch = transform(batch, SEEDS)
    return batch


@pytest.mark.parametrize("data", ["photos", "celeba"])
@pytest.mark.parametrize("method", ["factorized", "imm", "lorenz", "sanchez"])
def test_copying_the_source_does_not_give_the_target(method, data):
    batch = transformed(f"{method}_{data}", spot())
    assert (locate(batch.source) - locate(batch.target)).std(dim=0).min() > MIN_PIXELS
    assert guess_error(batch.driving, batch.target) < MIN_PIXELS


@pytest.mark.parametrize("method", ["factorized", "imm", "lorenz", "sanchez"])
def test_the_pose_cannot_be_guessed_from_the_source(method):
    batch = transformed(f"{method}_photos", spot())
    assert guess_error(batch.source, batch.target) > MIN_PIXELS


def test_one_warp_for_both_images_is_found_out():
    pair = {"type": "transforms/tps_pair", "driving_warp": {"type": "warps/similarity"}}
    batch = transformed("imm_celeba", spot(), {"data.transforms": [pair]})
    assert guess_error(batch.source, batch.target) < MIN_PIXELS


@pytest.mark.parametrize("data", ["photos", "celeba"])
@pytest.mark.parametrize("method", ["thewlis", "dve", "zhang", "lorenz"])
def test_only_a_landmark_that_follows_the_image_is_equivariant(method, data):
    batch = transformed(f"{method}_{data}", spot())

    def error(in_view):
        mapped = batch.warp((2 * in_view[:, None] + 1) / SIDE - 1)[:, 0]
        return (((mapped + 1) * SIDE - 1) / 2 - locate(batch.driving)).norm(dim=1).median()

    assert error(locate(batch.warped)) < MIN_PIXELS < error(locate(batch.driving))


@pytest.mark.parametrize(
    ("method", "other"),
    [("thewlis", "warped"), ("dve", "warped"), ("factorized", "target"), ("lorenz", "target")],
)
def test_the_colours_of_the_driving_image_are_its_own(method, other):
    batch = transformed(f"{method}_photos", torch.full((len(SEEDS), 3, 8, 8), 0.5))
    assert (batch.driving - getattr(batch, other)).std() > 0.05


@pytest.mark.parametrize("data", ["photos", "celeba"])
def test_autolink_sees_a_fifth_of_its_target(data):
    batch = transformed(f"autolink_{data}", spot())
    is_shown = (batch.source - batch.target).abs() < 1e-3
    assert is_shown.float().mean() == pytest.approx(0.2, abs=0.02)


@pytest.mark.parametrize("method", ["thewlis", "dve"])
def test_a_detector_without_a_decoder_cannot_tell_positions_in_a_plain_image(method):
    torch.manual_seed(0)
    encoder = build(load_config(f"{method}_photos")["model"]["encoder"]).eval()
    for parameter in encoder.parameters():
        torch.nn.init.uniform_(parameter, 0, 0.1)
    maps = encoder(torch.full((1, 3, SIDE, SIDE), 0.5)).maps
    torch.testing.assert_close(maps, maps[..., :1, :1].expand_as(maps))
