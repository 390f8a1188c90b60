"""Classes and options that were written for 0.7.0 do what they did there."""

import dataclasses
import gzip
import json

import pytest
import torch
from torch import nn

import registry
import zoo
from components.decoders.imm import Imm
from components.losses.concentration import Concentration
from registry._compat.tables import LATER_COMPONENTS
from registry.contract import Encoding
from registry.fixed_networks import freeze_pretrained_networks
from registry.training.runner import train
from registry.training.step_counter import StepCounter
from tests.support.paths import ROOT
from zoo._compat.tables import LATER_ENTRIES
from zoo.catalog import index
from zoo.models.preprocess import Preprocess

PUPPETS = dict(type="datasets/puppets", image_size=32, clips=2, frames_per_clip=4)
ENCODER = dict(type="encoders/light_unet", num_landmarks=3, width=4, levels=1)


@pytest.fixture
def register(monkeypatch):
    registry.ENCODERS.get("encoders/dve")

    def register(name, cls):
        role = registry.ROLES[name.partition("/")[0]]
        former = role.module_dict.get(name)
        monkeypatch.setitem(role.module_dict, name, former)  # restored afterwards
        role.register_module(name, force=former is None, module=cls)
        return {"type": name}

    return register


def detector(loss=None, encoder=ENCODER, iterations=2, micro_batches=1, **data):
    bottleneck = dict(type="bottlenecks/gaussian")
    settings = dict(batch_size=2, lr=0.01, panels_every=0, measure_images=False)
    return dict(
        model=dict(type="pipelines/detector", encoder=encoder, bottleneck=bottleneck),
        losses=dict(own=loss or dict(type="losses/concentration")),
        data={"train": PUPPETS, **data},
        train=dict(iterations=iterations, micro_batches=micro_batches, **settings),
    )


class Dve(nn.Module):
    def __init__(self):
        super().__init__()
        self.conv = nn.Conv2d(3, 3, 2, stride=2)

    def forward(self, image):
        return Encoding(maps=self.conv(image))


def test_a_class_keeps_a_name_that_has_become_built_in(register):
    register("encoders/acme/dve", Dve)
    register("encoders/acme/imm", type("Imm", (Dve,), {}))
    assert registry.ENCODERS.find("Dve") == "encoders/acme/dve"
    assert registry.ENCODERS.find("Imm") == "encoders/imm"


def test_a_registered_name_that_has_become_built_in_is_the_users(register, capsys):
    assert type(registry.build(register("encoders/dve", Dve))) is Dve
    assert "replaces the built-in one" in capsys.readouterr().err


def test_an_index_keeps_an_entry_that_has_become_built_in(tmp_path, monkeypatch):
    monkeypatch.setattr(index, "_registered", {})
    shipped = json.loads((ROOT / "zoo/index.json").read_text("utf-8"))
    row = shipped["entries"]["imm-photos"]
    keys = ("task", "architecture", "dataset")
    own = {key: row[key] for key in keys} | {"summary": "Mine."}
    header = {key: value for key, value in shipped.items() if key.startswith("format")}
    (tmp_path / "index.json").write_text(json.dumps({**header, "entries": {"imm-photos": own}}))
    zoo.register_index(tmp_path / "index.json")
    assert index.all_entries()["imm-photos"].summary == "Mine."


def test_a_subclass_may_fix_an_argument_of_an_inherited_rule(register):
    class Dim(Imm):
        def __init__(self, *, num_landmarks: int, appearance_channels: int, out_channels: int = 3):
            sizes = dict(num_landmarks=num_landmarks, appearance_channels=appearance_channels)
            super().__init__(**sizes, out_channels=out_channels, width=4, white_level=0.5)

    register("decoders/acme/dim", Dim)
    cfg = registry.load_config("factorized_puppets", {"model.decoder.type": "decoders/acme/dim"})
    assert cfg["model"]["decoder"]["out_channels"] == 4  # colours and an opacity


@pytest.mark.slow
def test_a_users_part_gets_ordinary_tensors(register, tmp_path):
    seen = set()

    class InPlace(Dve):
        def forward(self, image):
            if self.training:
                seen.add((type(image), bool(image.min() >= 0)))
            return super().forward(image.sub_(2))

    view = dict(type="transforms/second_view", driving_warp=dict(type="warps/similarity"))
    loss = dict(type="losses/equivariance_points")
    encoder = register("encoders/acme/in_place", InPlace)
    train(detector(loss, encoder, views=1, transforms=[view]), tmp_path)
    assert seen == {(torch.Tensor, True)}


@pytest.mark.slow
@pytest.mark.parametrize("micro_batches", [1, 2])
def test_a_count_that_its_owner_stops_stays_there_after_resuming(register, tmp_path, micro_batches):
    class Ramp(StepCounter):
        def forward(self, value):
            return (1 + self.done) * value

    class Owner(Concentration):
        def __init__(self):
            super().__init__()
            self.ramp = Ramp()

        def forward(self, outputs, batch):
            is_warm = bool(self.ramp.done >= 3)
            value = self.ramp(super().forward(outputs, batch))
            self.ramp.done.add_(not is_warm)
            return value

    loss = register("losses/acme/owner", Owner)
    counts = []
    for iterations in (1, 4, 6):
        job = train(detector(loss, ENCODER, iterations, micro_batches), tmp_path, resume="auto")
        counts.append(int(job.module.losses["own"].ramp.done))
    assert counts == [1, 3, 3]


def test_a_layer_from_a_generator_of_its_own_is_trained(register):
    class Seeded(Concentration):
        def __init__(self):
            super().__init__()
            self.layer = nn.Linear(4, 4, bias=False)
            nn.init.normal_(self.layer.weight, generator=torch.Generator().manual_seed(5))

    nodes = {"own": register("losses/acme/seeded", Seeded)}
    assert not freeze_pretrained_networks({"own": Seeded()}, nodes)
    assert freeze_pretrained_networks({"own": Seeded()}, nodes, also_seeded=True)


@pytest.mark.parametrize(
    ("name", "key", "value"),
    [
        ("sanchez_celeba", "model.decoder.white_level", 1.0),
        ("dve_celeba", "data.transforms.0.padding", "zeros"),
    ],
)
def test_an_option_for_a_part_that_was_corrected_gives_the_released_config(name, key, value):
    file = ROOT / "tests/compat/releases/0.7.0/configs.json.gz"
    released = json.loads(gzip.decompress(file.read_bytes()))[name]
    expected = registry.load_config(released, {key: value})
    cfg = registry.load_config(name, {key: value})
    assert (cfg["model"], cfg["data"]) == (expected["model"], expected["data"])
    assert "before its correction" in cfg["worked_out"][-1]


def test_preprocess_is_rebuilt_from_its_fields():
    preprocess = Preprocess(32, fit="pad")
    assert Preprocess(**dataclasses.asdict(preprocess)) == preprocess


def test_every_later_name_gives_way_to_a_users():
    frozen = json.loads((ROOT / "tests/compat/releases/0.7.0/frozen.json").read_text("utf-8"))
    built_in = {name for role in registry.ROLES.values() for name in role.built_in()}
    assert built_in - frozen["registered"].keys() == LATER_COMPONENTS
    assert index._builtin_index().entries.keys() - frozen["entries"] == LATER_ENTRIES
