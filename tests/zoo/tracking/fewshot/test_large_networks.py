"""What `fit` chooses for many photographs, and what it takes over from its initial model."""

import json

import numpy as np
import pytest
import torch

import zoo
from components.data.formats.csv_tables import write_csv
from components.data.formats.labels import make_labels
from components.data.store.reader import FrameStore
from components.visualization.images import write_png
from registry import build, load_config
from registry.errors import ConfigError, MissingWeightsError
from registry.io import checkpoint
from tests.support.tiny.discovery import BACKBONE
from zoo.cli import main
from zoo.tracking.fewshot import settings
from zoo.tracking.fewshot.planning import sizes
from zoo.tracking.fewshot.planning.config_options import is_mostly_upright
from zoo.tracking.fewshot.planning.schedule import Schedule, Stage, StageMaker
from zoo.tracking.fewshot.recipe import load_recipe

ENCODER = {
    "type": "encoders/pretrained_unet",
    "name": "test_resnet",
    "weights": "random",
    "layers": [0, 1],
    "widths": [4, 6],
}


def photographs(folder, degrees):
    """Prepare images of a rod with three points, which is turned by these angles."""
    rng, angles = np.random.default_rng(0), np.radians(degrees)
    directions = np.column_stack((np.sin(angles), -np.cos(angles)))
    xy = 31.5 + directions[:, None] * np.array([28, 5, -28])[:, None]
    files = [f"{index:02d}.png" for index in range(len(xy))]
    for file in files:
        write_png(folder / "images" / file, rng.integers(256, size=(64, 64, 3), dtype=np.uint8))
    write_csv(folder / "points.csv", make_labels(("top", "middle", "bottom"), files, xy))
    options = ["--set", "autocrop=false", f"annotations={folder / 'points.csv'}", "--workers", "0"]
    assert not main(
        ["prepare", "video", str(folder / "images"), "--out", str(folder / "set"), *options]
    )
    return folder / "set"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("degrees", "expected"),
    [
        ([*range(-9, 9), 100, 170], True),
        (range(-10, 10), False),  # they are all upright, which needs less rotation
        (range(0, 360, 18), False),
        ([*range(-4, 4), 100], False),  # so few may agree by chance
    ],
)
def test_a_few_who_tumble_do_not_turn_all_photographs(degrees, expected, tmp_path):
    assert is_mostly_upright(FrameStore(photographs(tmp_path, list(degrees)))) == expected


@pytest.mark.slow
def test_larger_networks_need_many_photographs_and_time(monkeypatch):
    def chosen(count=1000, scale=40, is_filmed=False, has_backbone=True, download=lambda *_: None):
        monkeypatch.setattr(sizes, "_measure_subject", lambda _: (100, 0.1))
        monkeypatch.setattr(sizes, "is_filmed", lambda _: is_filmed)
        monkeypatch.setattr(settings, "build", download)
        recipe = load_recipe(None, {})
        return sizes.choose_sizes(StageMaker(recipe, count, has_backbone, True, 0), None, scale)

    def offline(*_):
        raise ConfigError("large_encoder") from MissingWeightsError("no network")

    large = {"type": "encoders/pretrained_unet"}
    with pytest.raises(MissingWeightsError, match=r"no network.*large_encoder=None"):
        chosen(download=offline)
    assert chosen()["model.encoder"] == large
    assert chosen(150) == chosen(is_filmed=True) == chosen(has_backbone=False) == {"width": 24}
    assert chosen(scale=10) == {}
    recipe = sizes.apply_sizes(load_recipe(None, {"num_landmarks": 5}), chosen())
    assert recipe.configs["encoder"]["model"]["encoder"] == {**large, "num_landmarks": 5}
    assert recipe.configs["feature_encoder"]["model"]["encoder"]["attention_layers"] == 2
    assert recipe.configs["encoder"]["train"]["lr"] < 0.01
    usual = load_recipe(None, {"num_landmarks": 5})
    batches = [each.configs["encoder"]["train"]["batch_size"] for each in (usual, recipe)]
    steps = [StageMaker(each, 1000, True, True, 0).first(1).iterations for each in (usual, recipe)]
    assert batches == [4, 16]
    assert steps == [800, 200]
    bend = recipe.configs["feature_encoder"]["model"]["augmentation"][1]["driving_warp"]
    assert (bend["displacement"], recipe.model["bottleneck"]["type"]) == (0, "bottlenecks/peak")
    assert recipe.chosen <= {"bottleneck"}  # so validation may still leave out the head


@pytest.mark.parametrize(("share", "is_trained"), [(0, True), (0.05, True), (1, False)])
def test_only_a_wholly_frozen_backbone_keeps_its_statistics(share, is_trained):
    encoder = build({**ENCODER, "num_landmarks": 2, "frozen_share": share}, "encoder")
    first, *_, last = encoder.backbone.parameters()
    assert (first.requires_grad, last.requires_grad) == (share == 0, is_trained)
    assert encoder.train()(torch.rand(2, 3, 32, 48)).maps.shape == (2, 2, 16, 24)
    assert bool(encoder.backbone.model.bn1.running_mean.any()) == is_trained


@pytest.mark.exhaustive
def test_fit_continues_from_a_model_with_larger_networks(tmp_path):
    data = photographs(tmp_path, [*range(-9, 9), 100, 170])
    options = {"model.instance_detector": None, "feature_weights": [0.5]}
    options |= {"model.feature_encoder.backbone": BACKBONE, "min_labels_for_split": 14}
    planned = {
        "model.encoder": ENCODER,
        "model.feature_encoder.attention_layers": 1,
        "image_size": 32,
    }
    Schedule([Stage(2, 2, 4)], split=True, sizes=planned, config_iterations=800).save(tmp_path)
    zoo.fit(data, tmp_path / "first", options=options, plan=tmp_path / "plan.json")
    first = zoo.load(tmp_path / "first")

    more = tmp_path / "more"
    options |= {"train.iterations": 1, "min_labels_for_split": 100, "num_unlabelled": 0}
    zoo.fit(data, more, options=options, init=tmp_path / "first")
    assert json.loads((more / "trials/all/config.json").read_text())["rotation"] == 30
    stages = Schedule.load(more / "plan.json").stages  # twenty labels only adapt these networks
    assert [stage.lr_factor for stage in stages] == pytest.approx([0.01, 0.1])
    trained = json.loads((more / "trials/all/config.json").read_text())["train"]
    assert trained["lr"] == pytest.approx(0.1 * load_config("named_frames")["train"]["lr"])
    head = checkpoint.load(more / "trials/init/head.pth")["model"]
    torch.testing.assert_close(head, first.feature_encoder.heads[0].state_dict())
    assert type(zoo.load(more).encoder) is type(first.encoder)
