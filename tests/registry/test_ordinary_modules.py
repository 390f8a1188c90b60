"""A module that was written without reading our manual trains, loads and is packaged."""

import json
import logging
from functools import partial

import pytest
import torch
from mmengine.model import BaseModule
from torch import nn

import registry
import zoo
from registry.build import build_model
from registry.errors import ConfigError
from registry.io import checkpoint
from tests.support.runs import FEW_LAYERS, write_config
from zoo.errors import ZooError
from zoo.models.publishing.package_run import package_run

pytestmark = pytest.mark.usefixtures("short_summaries")

CHILD = """
_base_ = "base.py"
model = dict(encoder=dict(_delete_=True, type="Plain", channels=3, norm_cfg=dict(type="BN")))
data = dict(train=dict(type="Puppets", image_size=32, clips=2, frames_per_clip=8))
train = dict(iterations=2, batch_size=2, lr=1e-3, panels_every=0)
"""


class Plain(nn.Module):
    def __init__(self, channels, norm_cfg=None, activation=nn.Tanh, *args):
        super().__init__()
        assert norm_cfg in (None, {"type": "BN"})
        self.layers = nn.Sequential(nn.Conv2d(3, channels, 8, stride=8), activation())

    def forward(self, x):
        return x, self.layers(x)  # the stages, as mmpose's backbones return them


@pytest.fixture(autouse=True)
def registered():
    registry.ENCODERS.register_module()(Plain)
    yield
    registry.ENCODERS.module_dict.pop("Plain", None)


@pytest.fixture
def job(tmp_path):
    write_config(tmp_path, "base.py", FEW_LAYERS)
    return registry.train(
        registry.load_config(write_config(tmp_path, text=CHILD)), tmp_path / "run"
    )


def test_classes_are_built_by_their_names():
    unet = registry.ENCODERS.build({"type": "UNet", "out_channels": 4, "widths": (8, 8, 8)})
    assert unet(torch.rand(1, 3, 32, 32)).maps.shape == (1, 4, 16, 16)
    assert type(registry.ENCODERS.build({"type": "Plain", "channels": 2})) is Plain
    with pytest.raises(registry.ConfigError, match="Did you mean 'Plain'"):
        registry.ENCODERS.build({"type": "Plainn"})


def test_our_conventions_are_advice(caplog):
    with caplog.at_level(logging.INFO, "registry.testing.checks"):
        assert "backward" in registry.check("Plain", channels=3).checks
    assert "keyword-only" in caplog.text


@pytest.mark.slow
def test_its_run_and_its_package_give_the_same_points(job, tmp_path):
    images = torch.rand(2, 3, 32, 32, generator=torch.Generator().manual_seed(0))
    expected = job.evaluated().predict(images).landmarks.xy
    package_run(tmp_path / "run", tmp_path / "package", name="plain", license="mit")
    for folder in ("run", "package"):
        torch.testing.assert_close(
            zoo.load(tmp_path / folder).predict(images).landmarks.xy, expected
        )
    overrides = {"encoder.norm_cfg": {"type": "json.loads"}}
    with pytest.raises(ZooError, match="cannot be part of a model"):
        zoo.load(tmp_path / "package", overrides=overrides)
    del registry.ENCODERS.module_dict["Plain"]
    with pytest.raises(ZooError, match="Import the module that registers it"):
        zoo.load(tmp_path / "package")


@pytest.mark.slow
def test_a_loaded_run_is_saved_without_its_config(job, tmp_path):
    zoo.save(model := zoo.load(tmp_path / "run"), tmp_path / "saved", name="plain", license="mit")
    torch.testing.assert_close(zoo.load(tmp_path / "saved").state_dict(), model.state_dict())


@pytest.mark.slow
def test_a_run_starts_from_another_and_says_if_it_resumes_at_another_rate(job, tmp_path):
    options = {"train.init": {"pipeline": "run"}, "train.lr": 1e-12}
    second = registry.train(registry.load_config(job.cfg, options), tmp_path / "second")
    for started, trained in zip(second.evaluated().parameters(), job.evaluated().parameters()):
        torch.testing.assert_close(started, trained)
    longer = registry.load_config(job.cfg, {"train.iterations": 3, "train.lr": 0.5})
    registry.train(longer, tmp_path / "run", resume="auto")
    log = (tmp_path / "run/log.txt").read_text()
    assert "train.lr is 0.5, not 0.001" in log


@pytest.mark.slow
def test_muon_resumes_with_another_factor_but_cannot_be_switched_off(job, tmp_path):
    folder = tmp_path / "muon"

    def train(iterations, factor):
        options = {"train.iterations": iterations, "train.muon": factor}
        return registry.train(registry.load_config(job.cfg, options), folder, resume="auto")

    before = train(2, 5.0).evaluated().encoder.layers[0].weight.detach().clone()
    with pytest.raises(ConfigError, match=r"a different train\.muon"):
        train(3, None)
    after = train(3, 1e-9).evaluated().encoder.layers[0].weight.detach()
    torch.testing.assert_close(after, before, atol=1e-8, rtol=0)
    assert "train.muon is 1e-09, not 5.0" in (folder / "log.txt").read_text()


@pytest.mark.slow
def test_init_cfg_applies_and_a_loss_that_returns_a_dict_is_named(job, tmp_path, request):
    class Constant(BaseModule):
        def __init__(self):
            super().__init__({"type": "Constant", "layer": "Conv2d", "val": 0.25})
            self.conv = nn.Conv2d(3, 3, 1)

        def forward(self, images):
            return self.conv(images)

    class Terms(nn.Module):
        def forward(self, outputs, batch):
            return {"first": outputs.landmarks.xy.mean()}

    for role, cls in (registry.ENCODERS, Constant), (registry.LOSSES, Terms):
        role.register_module()(cls)
        request.addfinalizer(partial(role.module_dict.pop, cls.__name__))
    cfg = {"model": {**job.cfg["model"], "encoder": {"type": "Constant"}}}
    assert (build_model(cfg).encoder.conv.weight == 0.25).all()
    with pytest.raises(registry.ConfigError, match=r"losses\.mine returns a dict"):
        registry.train({**job.cfg, "losses": {"mine": {"type": "Terms"}}}, tmp_path / "terms")


@pytest.mark.slow
def test_a_checkpoint_imports_nothing(job, tmp_path):
    state = checkpoint.load(tmp_path / "run/last.pth")
    for extra in (
        {"custom_imports": {"imports": ["not_imported"]}},
        {"origins": {"first": {"plugins": ["not_imported"]}}},
    ):
        checkpoint.save({**state, "config": json.dumps({**job.cfg, **extra})}, tmp_path / "a.pth")
        with pytest.raises(
            (ZooError, registry.ConfigError), match="uses the plugin 'not_imported'"
        ):
            zoo.load(tmp_path / "a.pth")
