"""The smallest part of a role fits the papers' configs, or ``registry.check`` says why not."""

import pytest
import torch
from torch import nn

import registry
from components.ops.grid import plane
from components.ops.soft_argmax import soft_argmax
from registry.build import build_model
from registry.composition.inferences import get_notes
from registry.contract import Encoding, Landmarks, Layers, need
from registry.errors import ConfigError
from registry.ports import Port
from registry.testing.fitting import ALL, FACTORIZED, FLOW, KEYPOINTGAN, STAND_INS
from registry.training.job_builder import build_job


class Halved(nn.Module):
    """Its points are half of the usual ones, so that a test can tell whose they are."""

    def forward(self, maps):
        return Landmarks(xy=soft_argmax(maps) / 2)


class Tiny(nn.Module):
    def __init__(self, *, out_channels: int = 15):
        super().__init__()
        self.out_channels = out_channels
        self.conv = nn.Conv2d(3, out_channels, 3, padding=1)

    def forward(self, image):
        return Encoding(maps=self.conv(image))


class Paint(nn.Module):
    reads = (Port("drawn", channels="in_channels", stride=1, blank=0),)
    fills = (Port("image", channels="out_channels"),)

    def __init__(self, *, in_channels: int, out_channels: int = 3):
        super().__init__()
        self.out_channels = out_channels
        self.conv = nn.Conv2d(in_channels, out_channels, 3, padding=1)

    def forward(self, drawn, appearance):
        return self.conv(drawn).sigmoid()


class Dots(nn.Module):
    def __init__(self, *, image_size: int):
        super().__init__()
        self.size = image_size

    def forward(self, landmarks):
        pixels = plane(self.size, self.size, like=landmarks.xy)
        return torch.exp(-(pixels - landmarks.xy[:, :, None, None]).square().sum(dim=-1))


class Paste(nn.Module):
    def forward(self, foreground, drawn, source, source_drawn):
        return (foreground + source) / 2, Layers(foreground=foreground, background=source)


class Opaque(nn.Module):
    reads = ("layers.mask",)

    def __init__(self, *, weight: float = 1.0):
        super().__init__()
        self.weight = weight

    def forward(self, outputs, batch):
        return self.weight * need(need(outputs, "layers"), "mask").mean()


BOTH_FACTORIZED = (FACTORIZED, "factorized_video_paper")
PARTS = {  # name -> class, arguments, the configs that it fits, and those that it does not
    "bottlenecks/acme/halved": (Halved, {}, ALL, ()),
    "encoders/acme/tiny": (Tiny, {"out_channels": 5}, ALL, ()),
    "decoders/acme/paint": (Paint, {"in_channels": 5}, (*BOTH_FACTORIZED, KEYPOINTGAN), (FLOW,)),
    "rasterizers/acme/dots": (Dots, {"image_size": 32}, BOTH_FACTORIZED, (KEYPOINTGAN,)),
    "compositors/acme/paste": (Paste, {}, (*BOTH_FACTORIZED, KEYPOINTGAN), ()),
    "losses/acme/opaque": (Opaque, {}, BOTH_FACTORIZED, (KEYPOINTGAN, FLOW)),
}


@pytest.fixture(autouse=True)
def registered(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    roles = {name: registry.ROLES[name.partition("/")[0]] for name in PARTS}
    for name, role in roles.items():
        role.register_module(name, module=PARTS[name][0])
    yield
    for name, role in roles.items():
        del role.module_dict[name]


@pytest.mark.parametrize("name", PARTS)
def test_check_names_the_configs_that_a_part_fits(name):
    _, arguments, fits, misfits = PARTS[name]
    report = registry.check(name, **arguments)
    assert (report.fits, tuple(dict(report.misfits))) == (fits, misfits)
    assert all(config in repr(report) for config in (*fits, *misfits))


def test_a_config_that_check_names_takes_the_swap():
    name = "compositors/acme/paste"
    for config in registry.check(name).fits:
        options = {**STAND_INS.get(config, {}), "model.compositor.type": name}
        assert isinstance(build_model(registry.load_config(config, options)).compositor, Paste)


@pytest.mark.parametrize(
    ("config", "derived"), [(FACTORIZED, "cov"), (KEYPOINTGAN, "prob"), (FLOW, "affine")]
)
def test_a_bottleneck_gives_the_points_and_the_former_one_the_rest(config, derived):
    options = {**STAND_INS.get(config, {}), "model.bottleneck.type": "bottlenecks/acme/halved"}
    cfg = registry.load_config(config, options)
    model, given = build_model(cfg).eval(), []
    model.bottleneck.readout.register_forward_hook(lambda _, __, found: given.append(found.xy))
    landmarks = model.predict(torch.rand(1, 3, cfg["image_size"], cfg["image_size"])).landmarks
    assert landmarks.xy.shape == (1, cfg["num_landmarks"], 2)
    assert torch.equal(landmarks.xy, given[0])
    assert getattr(landmarks, derived) is not None
    assert not [note for note in get_notes(cfg) if "dropped" in note]
    for stage in cfg.get("origins", {}).values():
        assert stage["model"]["bottleneck"] == cfg["model"]["bottleneck"]
    assert ("origins" in cfg) == (config != FACTORIZED)


def test_a_bottleneck_that_suffices_stands_alone():
    options = {"model.bottleneck.type": "bottlenecks/acme/halved"}
    found = registry.load_config("imm_puppets", options)["model"]["bottleneck"]
    assert found == {"type": "bottlenecks/acme/halved"}


def test_a_part_that_would_learn_wrongly_is_refused_before_the_run_begins(tmp_path):
    options = {"model.rasterizer.type": "rasterizers/edge_graph", "train.init": {}}
    config = registry.load_config("keypointgan_puppets", options)
    with pytest.raises(ConfigError, match="empty pixels of a pose image are -1"):
        build_job(config, tmp_path / "run")
