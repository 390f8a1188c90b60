"""The papers' configs against facts of their official code: pairs, crops, sizes and weights."""

import math

import numpy as np
import pytest
import torch

from components.decoders.occlusion_aware import OcclusionAware
from components.losses.diversity import Diversity
from components.motions.dense_motion import DenseMotion
from registry import build, load_config
from registry.contract import Batch, Landmarks, Motion, Outputs
from registry.training.trial.dry_run import COPY_WARNING, dry_run
from tests.support.readers.celeba import celeba

SEEDS = torch.arange(400)
CPU = torch.device("cpu")


@pytest.fixture(autouse=True)
def seed():
    torch.manual_seed(0)


def transforms(name):
    return build(list(load_config(name)["data"]["transforms"]), "data.transforms", "transforms")


def transformed(name, image):
    batch = Batch(source=image, driving=image, target=image)
    for transform in transforms(name):
        batch = transform(batch, SEEDS[: len(image)])
    return batch


def test_sanchez_turns_the_two_images_independently():
    ramp = torch.linspace(0, 1, 9).expand(len(SEEDS), 3, 9, 9)
    batch = transformed("sanchez_celeba", ramp)
    images = torch.stack([batch.source, batch.target])[:, :, 0]
    down, right = images[..., 5, 4] - images[..., 3, 4], images[..., 4, 5] - images[..., 4, 3]
    degrees = torch.atan2(down, right).rad2deg()
    assert degrees.std(dim=1).tolist() == pytest.approx([15, 30], rel=0.1)
    assert degrees.corrcoef()[0, 1].abs() < 0.15


def test_sanchez_finds_any_number_of_landmarks_with_the_same_core():
    cfg = load_config("sanchez_celeba", {"num_landmarks": 7, "width": 4})
    assert cfg["origins"]["hourglass_h36m"]["num_landmarks"] == 32
    assert build(cfg["model"]["encoder"])(torch.rand(2, 3, 32, 32)).maps.shape == (2, 7, 16, 16)


@pytest.mark.parametrize("name", ["sanchez_celeba", "dve_celeba"])
def test_the_points_of_a_cropped_face_follow_its_pixels(name, tmp_path):
    node = load_config(name)["data"]["train"] | {"root": celeba(tmp_path, 20, ".png")}
    item = build(node).sample(0, np.random.default_rng(0))
    eye = np.argwhere(item["target"][..., 1] > 127).mean(axis=0)[::-1]
    assert item["keypoints"][0] == pytest.approx((2 * eye + 1) / node["image_size"] - 1, abs=0.01)
    assert item["size"].tolist() == list(node["face_box"][2:])


def test_dve_has_the_small_network():
    encoder = build(load_config("dve_celeba")["model"]["encoder"])
    assert round(sum(p.numel() for p in encoder.parameters()), -3) == 351_000
    assert encoder(torch.rand(1, 3, 70, 70)).maps.shape == (1, 64, 35, 35)


def test_descriptors_can_keep_their_length():
    maps = torch.randn(1, 3, 4, 4)
    bottleneck = build(load_config("dve_celeba", {"descriptor": 3})["model"]["bottleneck"])
    assert bottleneck(maps).descriptors.equal(maps)


def test_each_view_of_dve_has_its_own_colours():
    batch = transformed("dve_celeba", torch.full((len(SEEDS), 3, 4, 4), 0.5))
    greys = torch.stack([batch.driving, batch.warped]).mean(dim=(2, 3, 4))
    assert greys.std(dim=1).tolist() == pytest.approx([0.2 / math.sqrt(3)] * 2, rel=0.1)
    assert greys.corrcoef()[0, 1].abs() < 0.15


def test_lorenz_trains_at_the_scale_of_the_whole_image():
    pair, *_ = transforms("lorenz_video")
    for warp in (pair.source_warp, pair.driving_warp):
        left, right = warp(SEEDS, 1, CPU)(torch.tensor([[[-1.0, 0.0], [1.0, 0.0]]])).unbind(1)
        assert (right - left).norm(dim=1).mean() == pytest.approx(2, abs=0.02)


def test_zhang_keeps_the_hue_and_reconstructs_its_input():
    skin = torch.tensor([0.6, 0.4, 0.3]).view(1, 3, 1, 1).expand(8, 3, 4, 4)
    batch = transformed("zhang_celeba", skin)
    assert batch.driving.equal(batch.target)
    red, green, blue = batch.driving.unbind(1)
    torch.testing.assert_close(red - green, 2 * (green - blue))


def test_autolink_starts_from_the_weights_of_he_et_al():
    head = build(load_config("autolink_celeba", {"width": 16})["model"]["encoder"]).head
    assert head.weight.std().item() == pytest.approx(math.sqrt(2 / 1.04 / (32 * 9)), rel=0.05)
    assert not head.bias.any()


def test_diversity_adds_the_second_view():
    xy = torch.zeros(1, 4, 2)
    apart = Landmarks(xy=xy, prob=torch.eye(4).view(1, 4, 2, 2))
    alike = Landmarks(xy=xy, prob=torch.full((1, 4, 2, 2), 0.25))
    outputs = Outputs(landmarks=apart, warped_landmarks=alike)
    losses = [Diversity(patch=1, both_views=both)(outputs, Batch()) for both in (False, True)]
    assert losses == [0, 3]


def test_mraa_draws_regions_with_their_covariances():
    motion = DenseMotion(num_landmarks=1, stride=1, width=2, depth=1, draw_regions=True)
    cov = torch.tensor([[[[0.25, 0.0], [0.0, 1.0]]]])
    near, far = (Landmarks(xy=torch.full((1, 1, 2), at), cov=cov) for at in (0.25, 9.0))
    drawn = motion(torch.rand(1, 3, 4, 4), near, far).drawn[0, 0]
    assert [drawn[2, 3], drawn[3, 2]] == pytest.approx(np.exp([-1 / 2, -1 / 8]), abs=1e-3)


@pytest.mark.parametrize("visibility", [0.0, 1.0])
def test_skips_bypass_the_deep_layers_where_the_source_is_visible(visibility):
    decoder = OcclusionAware(width=4, blocks=1, skips=True)
    motion = Motion(grid=torch.rand(1, 2, 2, 2), visibility=torch.full((1, 1, 2, 2), visibility))
    decoder(torch.rand(1, 3, 8, 8), motion).sum().backward()
    assert decoder.first.weight.grad.any() == bool(visibility)
    assert any(p.grad.any() for p in decoder.ups.parameters()) != bool(visibility)


@pytest.mark.filterwarnings("ignore:model.appearance_encoder gets")
@pytest.mark.parametrize(
    ("name", "warps", "warns"),
    [
        ("imm_puppets", ["driving_warp"], True),
        ("imm_puppets", ["driving_warp", "source_warp"], False),
        ("zhang_celeba", [], False),  # its appearance is pooled
    ],
)
def test_the_trial_step_warns_if_the_decoder_can_copy(name, warps, warns, tmp_path):
    cfg = load_config(name, {"width": 4, "image_size": 32})
    warp = {"type": "warps/similarity"}
    cfg["data"] = {
        "train": {"type": "datasets/celeba", "root": celeba(tmp_path, 20), "image_size": 32},
        "transforms": [
            {"type": "transforms/tps_pair", **dict.fromkeys(warps, warp)},
            {"type": "transforms/second_view", "driving_warp": warp},
        ],
    }
    assert (
        COPY_WARNING in dry_run({**cfg, "evaluate": {"metrics": {"l1": {"type": "metrics/l1"}}}})
    ) == warns


def test_a_swap_inherits_no_correction_that_means_something_else():
    cfg = load_config("dve_celeba", {"data.train.type": "datasets/frames"})
    assert cfg["data"]["train"].keys() == {"type", "root", "image_size"}
    cfg = load_config("lorenz_video", {"data.transforms.0.driving_warp.type": "warps/similarity"})
    assert "scale" not in cfg["data"]["transforms"][0]["driving_warp"]


def test_muon_can_replace_the_optimizer_of_dve():
    cfg = load_config("dve_celeba", {"train.muon": 3.0, "optim_wrapper": {}})
    assert cfg["train"]["muon"] == 3
    assert not cfg.get("optim_wrapper")
