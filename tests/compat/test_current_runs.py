"""The guesses about an earlier release's settings excuse no change in a run of this release."""

import json
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from registry._compat import stored_configs
from registry.config.loader import load_config
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.io.provenance import RELEASE
from registry.io.run_record import RECORD_KEY, RunRecord
from registry.training.stages import Stage, list_stages
from zoo.fewshot import settings
from zoo.fewshot.recipe import PIXELS
from zoo.training import part_training, sweep

pytestmark = pytest.mark.parametrize("release", [RELEASE, None])


@pytest.fixture
def configs(monkeypatch):
    """Return a stored and a changed config, under a guess that excuses any change."""
    monkeypatch.setattr(stored_configs, "MESSAGES", {lambda cfg, stored: stored: "excused"})
    return [load_config("discovery_frames", {"train.seed": seed}) for seed in (0, 1)]


def test_a_part_begins_again(configs, release, tmp_path, monkeypatch):
    stored, changed = configs
    record = RunRecord(release=release).to_json()
    state = {"iteration": 1, "model": {}, "config": json.dumps(stored), RECORD_KEY: record}
    checkpoint.save(state, tmp_path / "last.pth")
    monkeypatch.setattr(part_training, "train", MagicMock())
    part_training.train_part(changed, tmp_path, "encoder", None)
    assert (tmp_path / "last.pth").exists() == (release is None)


@pytest.mark.parametrize(
    ("begun_with", "named", "may_be_copy"),
    [
        ("copy.py", "discovery_frames", True),
        ("discovery_frames", "discovery_frames", False),
        ("discovery_frames", "mine.py", False),
        ("a.py", "b.py", False),
        ("a.py", None, False),
    ],
)
def test_only_a_copy_of_a_shipped_config_keeps_its_settings(
    configs, release, begun_with, named, may_be_copy, tmp_path
):
    stored, changed = configs
    record = RunRecord(release=release, config=begun_with).to_json()
    state = {"iteration": 1, "model": {}, "config": json.dumps(stored), RECORD_KEY: record}
    checkpoint.save(state, tmp_path / "last.pth")
    [stage] = list_stages(Stage(changed, tmp_path, tmp_path, name=named))
    is_excused = release is None or may_be_copy
    assert stage.cfg["train"]["seed"] == (0 if is_excused else 1)


def test_a_sweep_refuses_the_folder(configs, release, tmp_path):
    stored, changed = configs
    (tmp_path / "plan.json").write_text(json.dumps({"config": stored, "seconds": 1, "paces": {}}))
    (tmp_path / sweep.MAIN_STAGE).mkdir()
    RunRecord(release=release, config="discovery_frames").save(tmp_path / sweep.MAIN_STAGE)
    run = SimpleNamespace(given=(), folder=tmp_path, seconds=1, load_config=lambda: changed)
    with pytest.raises(ConfigError, match=r"train\.seed") if release else nullcontext():
        sweep.check_resumable(run)


def test_fit_refuses_the_folder(configs, release, tmp_path, monkeypatch):
    def begin(cfg):
        described = {"configs": {PIXELS: cfg}, "variables": {}, "detector": None}
        monkeypatch.setattr(settings, "_describe", lambda recipe: described)
        recipe = SimpleNamespace(model={}, required=())
        settings.begin(recipe, tmp_path, SimpleNamespace(root=tmp_path), None)

    stored, changed = configs
    file = tmp_path / settings.SETTINGS_FILE
    file.parent.mkdir()
    (tmp_path / settings.STORE_FILE).touch()
    monkeypatch.setattr(settings, "digest_labels", lambda store: "labels")
    begin(stored)
    if release is None:
        content = json.loads(file.read_text())
        del content[settings.RELEASE_KEY]
        file.write_text(json.dumps(content))
    monkeypatch.setattr(settings, "_finished_parts", lambda out: {PIXELS})
    begin(stored)  # which must not make an old folder a new one
    with pytest.raises(ConfigError, match=r"train\.seed") if release else nullcontext():
        begin(changed)
