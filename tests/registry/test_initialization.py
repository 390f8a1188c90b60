"""However weights enter a part, the first step has them; a finished run needs no file of them."""

import json
from types import SimpleNamespace

import pytest
import timm
import torch
from mmengine.hooks import Hook
from mmengine.logging import MessageHub
from mmengine.model import BaseModule
from torch import nn

import registry
import zoo
from components.layers.pretrained.backbone import load_backbone
from registry import ConfigError, load_config
from registry.build import build_initialized
from registry.training.runner import train, train_and_evaluate
from tests.support.runs import FEW_LAYERS, write_config
from zoo.cli import main

pytestmark = pytest.mark.usefixtures("short_summaries")

RUN = """
data = dict(
    train=dict(type="datasets/puppets", image_size=image_size, clips=1),
    fit=dict(type="datasets/puppets", image_size=image_size, clips=1),
    test=dict(type="datasets/puppets", split="test", image_size=image_size, clips=1))
train = dict(iterations=1, batch_size=2, lr=0.1, panels_every=0, measure_images=False,
             hooks=[dict(type="hooks/acme/first_step")])
evaluate = dict(metrics=dict(error=dict(type="metrics/regression")), max_items=4, fit_items=16)
"""
ONES = {"type": "Constant", "layer": ["Conv2d", "Linear"], "val": 1.0}


def make_vit():
    return timm.create_model("test_vit", img_size=32, num_classes=0)


def make_encoder(base):
    class Encoder(base):
        fetches_weights = True

        def __init__(self, file=None, weights="random", init_cfg=None):
            super().__init__()
            self.init_cfg, self.out_channels = init_cfg, 3
            self.vit = load_backbone("test_vit", weights, 32, layers=[5]).model
            if file:
                self.vit.load_state_dict(torch.load(file))
            self.head = nn.Conv2d(64, 3, 1)

        def forward(self, x):
            return self.head(self.vit.forward_features(x)[:, 1:].mT.unflatten(2, (2, 2)))

    return Encoder


class Distance(BaseModule):
    def __init__(self, init_cfg=None):
        super().__init__(init_cfg)
        self.layer = nn.Conv2d(3, 2, 1).requires_grad_(False)

    def forward(self, outputs, batch):
        return (self.layer(outputs.render) - self.layer(batch.target)).abs().mean()


class Volume(nn.Module):
    out_channels = 3

    def __init__(self, flattens=False):
        super().__init__()
        self.layer, self.flattens = nn.Conv3d(1, 1, (1, 4, 4), (1, 4, 4)), flattens

    def forward(self, x):
        if self.flattens:
            x.view(len(x), -1)
        return self.layer(x[:, None])[:, 0]


@pytest.fixture
def project(tmp_path, monkeypatch):
    """Registers the parts; ``first`` gets the state dict that the first step begins with."""
    first, vit = {}, {k: 0.02 * torch.randn_like(v) for k, v in make_vit().state_dict().items()}

    class FirstStep(Hook):
        def before_train_iter(self, runner, batch_idx, data_batch=None):
            first.update({k: v.clone() for k, v in runner.model.state_dict().items()})

    for name, cls in {
        "encoders/acme/plain": make_encoder(nn.Module),
        "encoders/acme/base": make_encoder(BaseModule),
        "encoders/acme/volume": Volume,
        "losses/acme/distance": Distance,
        "hooks/acme/first_step": FirstStep,
    }.items():
        role = registry.ROLES[name.partition("/")[0]]
        monkeypatch.setitem(role.module_dict, name, None)  # so that it is removed afterwards
        role.register_module(name, force=True, module=cls)
    monkeypatch.chdir(tmp_path)
    torch.save(vit, "vit.pth")
    torch.save({f"vit.{key}": value for key, value in vit.items()}, "encoder.pth")
    torch.save({"model": {f"pipeline.encoder.vit.{k}": v for k, v in vit.items()}}, "run.pth")
    return SimpleNamespace(first=first, vit=vit, file=write_config(tmp_path, text=FEW_LAYERS + RUN))


def pretrained(file, **arguments):
    return {"type": "Pretrained", "checkpoint": file, **arguments}


WAYS = {
    "constructor": {"model.encoder.file": "vit.pth"},
    "weights": {"model.encoder.weights": "vit.pth"},
    "init_cfg": {"model.encoder.init_cfg": [pretrained("encoder.pth"), ONES]},
    "train.init": {"train.init": {"encoder.vit": "run.pth"}},
}


def configure(project, kind, way):
    encoder = {"type": f"encoders/acme/{kind}", "init_cfg": ONES}
    return load_config(project.file, {"model.encoder": encoder, **WAYS[way]})


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["plain", "base"])
@pytest.mark.parametrize("way", WAYS)
def test_the_first_step_has_the_given_weights_and_initialises_the_rest(project, way, kind):
    train(configure(project, kind, way), "run")
    for key, value in project.vit.items():
        assert project.first[f"pipeline.encoder.vit.{key}"].equal(value), key
    assert (project.first["pipeline.encoder.head.weight"] == 1).all()


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "way",
    ["init_cfg", *(pytest.param(w, marks=pytest.mark.slow) for w in ("weights", "train.init"))],
)
def test_a_finished_run_does_not_need_the_file_that_it_began_with(project, way, tmp_path):
    before = train_and_evaluate(configure(project, "base", way), "run").rows[0]
    for file in tmp_path.glob("*.pth"):
        file.unlink()
    assert main(["evaluate", "run", "--json", "scores.json"]) == 0
    row = json.loads((tmp_path / "scores.json").read_text())[0]
    assert row["value"] == pytest.approx(before["value"], rel=1e-4)
    if way != "train.init":  # its untrained baseline never had that file
        assert row["baselines"]["untrained"] is None
        assert "not available" in row["baseline_notes"]["untrained"]
    assert main(["evaluate", "run", "--without-labels"]) == 0
    longer = load_config("run/config.json", {"train.iterations": 2})
    assert train_and_evaluate(longer, "run", resume="auto").iteration == 2
    assert main(["publish", "run", "--license", "mit", "--name", "mine"]) == 0
    assert zoo.load("run/package").encoder.head.weight.equal(zoo.load("run").encoder.head.weight)


@pytest.mark.slow
def test_a_loss_starts_from_a_checkpoint_of_mmengines_runner(project):
    hub, layer = MessageHub("of_a_run"), nn.Conv2d(3, 2, 1)
    hub.update_scalar("train/loss", 0.5)
    state = {f"neck.layer.{key}": value for key, value in layer.state_dict().items()}
    torch.save({"state_dict": state, "meta": {"iter": 1}, "message_hub": hub.state_dict()}, "a.pth")
    loss = {"type": "losses/acme/distance", "init_cfg": pretrained("a.pth", prefix="neck")}
    train(load_config(project.file, {"losses.mine": loss}), "run")
    assert project.first["losses.mine.layer.weight"].equal(layer.weight)


@pytest.mark.parametrize(
    ("file", "message"),
    [
        ("gone.pth", "gone.pth can not be found"),
        ("run.pth", "no tensor of 'run.pth' fits"),
        ("objects.pth", r"more than tensors \(types.SimpleNamespace\)"),
    ],
)
def test_a_checkpoint_that_gives_nothing_is_an_error(project, file, message):
    torch.save({"state_dict": {}, "args": SimpleNamespace()}, "objects.pth")
    node = {"type": "losses/acme/distance", "init_cfg": pretrained(file)}
    with pytest.raises(ConfigError, match=f"losses.mine.init_cfg: .*{message}"):
        build_initialized({"mine": node}, "losses", "losses")


@pytest.mark.slow
def test_a_3d_convolution_trains_and_a_view_is_explained(project):
    node = {"type": "encoders/acme/volume"}
    train(load_config(project.file, {"model.encoder": node}), "run")
    assert zoo.load("run").predict(torch.rand(1, 3, 32, 32)).landmarks.xy.shape == (1, 3, 2)
    with pytest.raises(ConfigError, match=r"channels_last .* x\.reshape"):
        train(load_config(project.file, {"model.encoder": node | {"flattens": True}}), "b")
