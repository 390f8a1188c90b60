"""A model has the number of landmarks that its config states, and a run keeps its own."""

import pytest
import torch
from torch import nn

import registry
from registry import load_config
from registry.training.trial.dry_run import dry_run

OWN = """
num_landmarks = 5
model = dict(type="pipelines/detector", encoder={}, bottleneck=dict(type="bottlenecks/gaussian"))
losses = dict(apart=dict(type="losses/separation"))
data = dict(train=dict(type="datasets/puppets", clips=2, frames_per_clip=4, image_size=64))
train = dict(iterations=1, batch_size=2, lr=1e-3, measure_images=False, panels_every=0)
"""
IMM = dict(type="encoders/imm", width=2)
BACKBONE = dict(
    type="encoders/pretrained", name="resnet10t", weights="random", layers=(2,), input_size=64
)
CHILD = """
_base_ = "imm_puppets"
width = 2
model = dict(encoder=dict(num_landmarks=6), decoder=dict(num_landmarks=6))
"""


class Adjustable(nn.Conv2d):
    def __init__(self, *, out_channels: int = 7):
        super().__init__(3, out_channels, 1)


class Fixed(nn.Conv2d):
    def __init__(self):
        super().__init__(3, 7, 1)


@pytest.fixture
def load(tmp_path):
    def load(text, options=None):
        (tmp_path / "mine.py").write_text(text)
        return load_config(tmp_path / "mine.py", options)

    return load


def count(cfg):
    model = registry.build(cfg["model"]).eval()
    return model.predict(torch.zeros(1, 3, 64, 64)).landmarks.xy.shape[1]


@pytest.mark.parametrize("options", [{}, {"model.bottleneck.type": "bottlenecks/separable"}])
def test_an_omitted_number_is_that_of_the_config(load, options):
    cfg = load(OWN.format(IMM), options)
    assert cfg["model"]["encoder"] == IMM | {"num_landmarks": 5}
    assert count(cfg) == 5


@pytest.mark.slow
def test_a_backbone_without_such_an_argument_gets_a_head(load):
    assert count(load(OWN.format(BACKBONE))) == 5


def test_the_default_of_a_plugin_gives_way_but_a_written_value_stays(register):
    node = register("encoders", Adjustable)
    cfg = load_config("thewlis_puppets", {"model.encoder": node})
    assert cfg["model"]["encoder"] == node | {"out_channels": 16}
    assert count(load_config("thewlis_puppets", {"model.encoder": node | {"out_channels": 3}})) == 3


def test_the_trial_warns_of_a_number_that_no_argument_can_change(load, register):
    cfg = load(OWN.format(register("encoders", Fixed)))
    with pytest.warns(UserWarning, match="num_landmarks is 5, but the model finds 7 landmarks"):
        dry_run(cfg)


def test_a_swap_keeps_the_number_that_a_child_or_a_saved_config_has_chosen(load):
    swap = {"model.bottleneck.type": "bottlenecks/gaussian"}
    for cfg in (load(CHILD, swap), load_config(load(CHILD), swap)):
        assert cfg["model"]["encoder"] == IMM | {"num_landmarks": 6}
    cfg = load(CHILD, {"model.decoder": dict(type="decoders/light_unet", width=2)})
    assert cfg["model"]["decoder"]["num_landmarks"] == count(cfg) == 6


def test_a_second_load_runs_no_model_and_shares_nothing_with_the_first(tmp_path, monkeypatch):
    (file := tmp_path / "own.py").write_text(OWN.format(IMM))
    first = load_config(file)
    assert first["model"]["encoder"]["num_landmarks"] == 5
    first["model"]["encoder"]["num_landmarks"] = 9
    assert load_config(file, {"num_landmarks": 3})["model"]["encoder"]["num_landmarks"] == 3
    monkeypatch.setattr("registry.composition.completion.complete", None)
    second = load_config(file, {"train.lr": 0.5})
    assert second["model"]["encoder"]["num_landmarks"] == 5
    assert second["worked_out"] == first["worked_out"]
