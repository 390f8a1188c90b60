"""One table line makes each kind of rename invisible; retired components still build."""

import copy
import inspect
import json
from dataclasses import dataclass

import cv2
import numpy as np
import pytest
import torch
from torch import nn

import registry
import zoo
from components.data.store.writer import prepare
from registry import ConfigError, build, load_config
from registry._compat import tables
from registry._compat.configs import translate_tree, with_first_names
from registry._compat.signatures import accepts_old_names, current_signature
from registry.contract import Batch, Encoding, Layers, Outputs
from registry.field_checks import check_losses
from registry.training.resume_checks import config_difference
from tests.support.readers import penn_action
from zoo._compat import tables as zoo_tables
from zoo._compat.functions import open_model
from zoo.cli import main

WARP = {"type": "transforms/tps_l1"}


@pytest.fixture
def register():
    """Register classes for one test."""
    names = []

    def add(name, cls):
        names.append(name)
        return registry.ROLES[name.partition("/")[0]].register_module(name, module=cls)

    yield add
    for name in names:
        del registry.ROLES[name.partition("/")[0]].module_dict[name]


def test_the_tables_lead_to_current_names():
    current = {name for role in registry.ROLES.values() for name in role.names()}
    assert set(tables.COMPONENTS.values()) <= current
    assert current.isdisjoint({*tables.COMPONENTS, *tables.RETIRED_COMPONENTS})
    for owner, renamed in tables.ARGUMENTS.items():
        role = registry.ROLES.get(owner.partition("/")[0])
        cls = role.get(owner) if role is not None else registry.config.sections.SECTIONS[owner]
        parameters = set(current_signature(cls).parameters)
        assert set(renamed.values()) <= parameters, owner
        assert parameters.isdisjoint(renamed), owner


def test_an_old_registered_name_and_argument_build_the_current_component():
    warp = registry.WARPS.get("warps/tps_l1")
    assert registry.TRANSFORMS.get("transforms/tps_l1") is warp
    assert isinstance(registry.TRANSFORMS.build(WARP), warp)
    assert isinstance(build(WARP, role="transforms"), warp)
    given = build(WARP)
    built = build({"type": "transforms/second_view", "driving_transform": given})
    direct = type(built)(driving_transform=given)
    assert given in vars(built).values()
    assert vars(direct) == vars(built)


def test_both_names_of_an_argument_are_refused():
    with pytest.raises(ConfigError, match=r"model: .*'driving_transform' is the former name of"):
        build({"type": "transforms/second_view", "driving_transform": WARP, "driving_warp": WARP})
    with pytest.raises(TypeError, match="'path' is the former name of 'ref'"):
        load_config(path="imm_puppets", ref="imm_puppets")


def test_options_may_use_old_names_in_keys_and_values():
    old = {"data.transforms.1.driving_transform": WARP}
    old["data.transforms.0.source_transform.type"] = "transforms/tps_solved"
    new = {"data.transforms.1.driving_warp": {"type": "warps/tps_l1"}}
    assert load_config(path="lorenz_puppets", options=old) == load_config("lorenz_puppets", new)


def test_an_old_argument_reaches_the_inner_dataset(monkeypatch):
    monkeypatch.setitem(tables.ARGUMENTS, "datasets/puppets", {"count": "clips"})
    cfg = load_config("fomm_puppets_flow", {"data.train.count": 3})
    assert cfg["data"]["train"]["frame_dataset"]["clips"] == 3


def test_an_old_section_key_works_in_options_configs_and_resuming(monkeypatch):
    monkeypatch.setitem(tables.ARGUMENTS, "train", {"batch": "batch_size"})
    cfg = load_config("imm_puppets", {"train.batch": 6})
    assert cfg["train"]["batch_size"] == 6
    stored = copy.deepcopy(cfg)
    stored["train"]["batch"] = stored["train"].pop("batch_size")
    assert load_config(stored) == cfg
    assert config_difference(stored, cfg, whole_run=True) is None
    stored["train"]["batch"] = 2
    assert config_difference(stored, cfg, whole_run=True) == "train.batch_size"


def test_an_old_variable_works_in_options_files_and_results(monkeypatch, tmp_path):
    monkeypatch.setitem(tables.VARIABLES, "points", "num_landmarks")
    expected = load_config("imm_puppets", {"num_landmarks": 5})
    old_file = tmp_path / "mine.py"
    text = registry.config.files.find_config("imm_puppets").read_text()
    old_file.write_text(
        text.replace("\nnum_landmarks =", "\npoints =").replace("=num_landmarks", "=points")
    )
    for ref in ("imm_puppets", old_file):
        for key in ("points", "num_landmarks"):
            assert load_config(ref, {key: 5}) == expected
    assert (expected["points"], expected.get("points"), "points" in expected) == (5, 5, True)
    assert "points" not in json.loads(json.dumps(copy.deepcopy(expected)))


def test_an_old_config_name_stands_for_a_config_with_options():
    expected = load_config("factorized_bbc", {"num_landmarks": 20, "data.test.split": "val"})
    assert load_config("factorized_bbc_20") == expected
    assert (
        load_config(registry.config.files.SHIPPED_CONFIG_DIR / "factorized_bbc_20.py") == expected
    )
    assert load_config("factorized_bbc_20", {"num_landmarks": 7})["num_landmarks"] == 7
    with pytest.raises(ConfigError, match="there is no config"):
        load_config("elsewhere/factorized_bbc_20.py")


def test_the_motion_network_of_an_old_config_keeps_the_settings_of_its_group():
    cfg = load_config("fomm_puppets_flow", {"train.groups": {"generator": {"lr": 0.5}}})
    assert "motion" not in load_config(cfg)["train"]["groups"]
    cfg["model"]["motion"]["type"] = "compositors/dense_motion"
    assert load_config(cfg)["train"]["groups"]["motion"] == {"lr": 0.5}


def test_a_cache_key_survives_a_rename(monkeypatch):
    before = [{"type": "rasterizers/gaussian", "spread": 0.5}]
    monkeypatch.setitem(tables.ARGUMENTS, "rasterizers/gaussian", {"spread": "variance"})
    assert translate_tree(before) != before
    assert with_first_names(translate_tree(before)) == before


def test_a_set_prepared_with_an_old_option_can_be_continued(monkeypatch, tmp_path):
    monkeypatch.setitem(tables.ARGUMENTS, "readers/penn_action", {"folder": "raw"})
    penn_action.write(tmp_path, videos=1)
    reader = build({"type": "readers/penn_action", "folder": str(tmp_path)})

    def prepare_with(**options):
        origin = {"reader": "penn_action", "options": options}
        return prepare(reader, tmp_path / "set", origin=origin, image_size=16)

    assert prepare_with(folder="a").frames == prepare_with(raw="a").frames == penn_action.FRAMES
    with pytest.raises(ConfigError, match="was prepared with raw=a, not b"):
        prepare_with(raw="b")


def test_overrides_of_a_model_may_use_old_names(monkeypatch):
    monkeypatch.setitem(tables.ARGUMENTS, "rasterizers/gaussian", {"spread": "variance"})
    old, new = (
        zoo.build("imm-puppets", overrides={f"rasterizer.{key}": 0.5})
        for key in ("spread", "variance")
    )
    assert old.rasterizer.variance == new.rasterizer.variance == 0.5


def test_functions_and_classes_accept_old_keywords(monkeypatch):
    def scale(x, *, factor):
        return x * factor

    @dataclass(frozen=True, slots=True, kw_only=True)
    class Box:
        size: int

        def area(self):
            return self.size**2

    package = __name__.partition(".")[0]
    monkeypatch.setitem(tables.KEYWORDS, f"{package}.{scale.__qualname__}", {"by": "factor"})
    monkeypatch.setitem(tables.KEYWORDS, f"{package}.{Box.__qualname__}", {"side": "size"})
    monkeypatch.setitem(tables.ATTRIBUTES, f"{package}.{Box.__qualname__}", {"room": "area"})
    wrapped, box = accepts_old_names(scale), accepts_old_names(Box)(side=3)
    assert wrapped(2, by=4) == wrapped(2, factor=4) == 8
    inspect.signature(wrapped).bind(2, by=4)
    assert current_signature(wrapped) == inspect.signature(scale)
    assert (box.size, box.side, box.room()) == (3, 3, 9)
    maps = torch.zeros(1, 2, 4, 4)
    assert Encoding(pose=maps).maps is Encoding(maps=maps).pose is maps


def test_old_commands_and_flags_work_and_are_hidden(monkeypatch, capsys):
    monkeypatch.setitem(zoo_tables.COMMANDS, "catalogue", "list")
    monkeypatch.setitem(zoo_tables.FLAGS, "list", {"--purpose": "--task"})
    printed = []
    for words in ("list --task forecasting", "catalogue --purpose=forecasting", "list"):
        assert main(words.split()) == 0
        printed.append(capsys.readouterr().out)
    assert printed[0] == printed[1] != printed[2]
    for words in ("--help", "list --help", "predict --help"):
        assert main(words.split()) == 0
        shown = capsys.readouterr().out
        assert not any(old in shown for old in ("catalogue", "--purpose", "--checkpoint"))


def test_an_encoder_may_return_a_tensor_and_name_its_input_freely(register):
    class Tiny(nn.Module):
        """One convolution.

        Shapes:
            (B, 3, H, W) -> (B, 1, H, W)
        """

        def __init__(self, *, width: int = 8) -> None:
            super().__init__()
            self.net = nn.Sequential(nn.Conv2d(3, width, 3, padding=1), nn.Conv2d(width, 1, 1))

        def forward(self, x):
            return self.net(x)

    register("encoders/acme/tiny", Tiny)
    registry.check("encoders/acme/tiny", width=4)
    options = {"model.encoder": {"type": "encoders/acme/tiny"}}
    model = build(load_config("keypointgan_puppets", options)["model"]).eval()
    batch = torch.rand(2, 3, 64, 64, generator=torch.Generator().manual_seed(0))
    assert torch.equal(model.predict(batch).landmarks.xy, model.bottleneck(model.encoder(batch)).xy)
    assert "pose_image" in model.fills


def test_a_bottleneck_of_a_plugin_need_not_declare_what_it_fills(register):
    class Spread(nn.Module):
        def forward(self, logits):
            return build({"type": "bottlenecks/gaussian", "covariance": "fitted"})(logits)

    register("bottlenecks/acme/spread", Spread)
    cfg = load_config("lorenz_puppets", {"width": 4})
    losses, batch_fields = build(cfg["losses"]), {"driving", "target", "warped", "warp"}

    def check_with(name, **arguments):
        model = build({**cfg["model"], "bottleneck": {"type": name, **arguments}})
        check_losses(model, losses, batch_fields)

    check_with("bottlenecks/acme/spread")
    with pytest.raises(ConfigError, match=r"reads Outputs\.landmarks\."):
        check_with("bottlenecks/coordinates", num_landmarks=16)


def test_penn_action_labels_are_read_with_their_filters(tmp_path):
    penn_action.write(tmp_path, videos=1, actions=("squat", "bowl"))
    arguments = {"source": str(tmp_path / "labels"), "format": "penn_action"}
    arguments |= {"actions": ("bowl",), "views": ("front",), "stride": 2}
    built = build({"type": "datasets/poses", **arguments})
    for poses in (built, registry.DATASETS.get("datasets/poses")(**arguments)):
        assert len(poses) == 2
        # the head in frame 2 is at pixel (22, 10) of 120 x 90
        np.testing.assert_allclose(poses.keypoints(1)[0], (45 / 120 - 1, 21 / 90 - 1), atol=1e-6)


def test_a_video_folder_pairs_each_frame_with_the_first(tmp_path):
    (tmp_path / "test" / "clip").mkdir(parents=True)
    for t in range(3):
        cv2.imwrite(str(tmp_path / f"test/clip/{t}.png"), np.full((8, 8, 3), 50 * t, np.uint8))
    node = {"root": str(tmp_path), "image_size": 4, "split": "test", "pair": "first"}
    dataset = build({"type": "datasets/video_folder", **node})
    item = dataset.sample(2, np.random.default_rng(0))
    assert (len(dataset), item["source"].max(), item["target"].min()) == (3, 0, 100)


def test_the_entropy_of_an_undecided_mask_is_one_bit():
    image = torch.zeros(1, 3, 4, 4)
    layers = Layers(foreground=image, background=image, mask=torch.full((1, 1, 4, 4), 0.5))
    loss = build({"type": "losses/mask_entropy", "weight": 2.0})
    assert loss(Outputs(layers=layers), Batch()).item() == pytest.approx(2.0)
    assert "losses/mask_entropy" not in registry.LOSSES.names()


def test_open_model_asks_for_the_weights_of_a_config():
    with pytest.raises(ConfigError, match="is a config"):
        open_model(registry.config.files.find_config("imm_puppets"))
