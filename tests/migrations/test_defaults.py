"""Stored settings keep the defaults of their release when today's change."""

import json
import shutil

import pytest

import zoo
from components.bottlenecks.gaussian import Gaussian
from registry import ROLES, load_config
from registry.config.sections import Train
from registry.io import checkpoint
from registry.migrations.configs import migrate_config
from registry.migrations.defaults import DEFAULTS_FILE, get_defaults
from registry.migrations.renames import ARGUMENTS, COMPONENTS
from registry.migrations.sets import migrate_about
from registry.thresholds import PredictThresholds
from registry.training.work_dir import save_config
from tests.migrations.freeze_release import RELEASES, TINY_DETECTOR


@pytest.fixture
def change_default(monkeypatch):
    return lambda cls, name, value: monkeypatch.setitem(cls.__init__.__kwdefaults__, name, value)


def test_a_stored_config_keeps_them_and_a_new_one_does_not(change_default, tmp_path):
    cfg = {**TINY_DETECTOR, "data": {"train": {"type": "datasets/puppets"}}}
    (tmp_path / "old.json").write_text(json.dumps(cfg))
    assert load_config(tmp_path / "old.json") == cfg
    change_default(Gaussian, "temperature", 0.25)
    change_default(Train, "seed", 7)
    old = load_config(tmp_path / "old.json")
    assert old["model"]["bottleneck"] == {"type": "bottlenecks/gaussian", "temperature": 1.0}
    assert old["train"] == {**cfg["train"], "seed": 0}
    save_config(cfg, tmp_path)
    assert load_config(tmp_path / "config.json") == cfg
    checkpoint.save({"model": {}, "config": json.dumps(cfg)}, tmp_path / "new.pth")
    assert json.loads(checkpoint.load(tmp_path / "new.pth")["config"]) == cfg


def test_a_stated_value_and_the_init_configs_count_too(change_default):
    change_default(Gaussian, "temperature", 0.25)
    stated = {"type": "bottlenecks/gaussian", "temperature": 3.0}
    cfg = migrate_config({"model": stated, "origins": {"first": TINY_DETECTOR}})
    assert cfg["model"] == stated
    assert cfg["origins"]["first"]["model"]["bottleneck"]["temperature"] == 1.0


@pytest.mark.slow
@pytest.mark.parametrize("ref", ["fitted", "fitted/last.pth", "dir:package"])
def test_a_stored_model_keeps_its_thresholds(ref, change_default, tmp_path, monkeypatch):
    shutil.unpack_archive(RELEASES / "0.4.0/fit.zip", tmp_path)
    monkeypatch.chdir(tmp_path)
    change_default(PredictThresholds, "bilinear_crops", True)
    assert PredictThresholds().bilinear_crops
    assert not zoo.load(ref).predict_thresholds.bilinear_crops


def test_a_set_keeps_the_defaults_of_its_reader(change_default):
    change_default(ROLES["readers"].get("readers/video"), "autocrop", False)
    about = {"reader": "video", "options": {"room": 2.0}, "release": "0.9.0"}
    assert migrate_about(about)["options"] == {"crop_scale": 2.0, "autocrop": True}
    assert "autocrop" not in migrate_about({**about, "release": "99.0.0"})["options"]


def test_the_motion_network_of_an_old_config_keeps_the_settings_of_its_group():
    model = {"type": "pipelines/motion_transfer", "motion": {"type": "compositors/dense_motion"}}
    cfg = migrate_config({"model": model, "train": {"groups": {"generator": {"lr": 0.5}}}})
    assert cfg["model"]["motion"]["type"] == "motions/dense_motion"
    assert cfg["train"]["groups"]["motion"] == {"lr": 0.5}


@pytest.mark.slow
def test_the_tables_use_the_names_of_today():
    """Or else a rename would silently cut an argument off from its former default."""
    for defaults in json.loads(DEFAULTS_FILE.read_text()).values():
        for owner, values in defaults.items():
            assert values.keys() <= get_defaults(owner).keys(), owner
    for name in (*COMPONENTS.values(), *ARGUMENTS):
        assert name in ROLES[name.partition("/")[0]].built_in()
