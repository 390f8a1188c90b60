"""Runs of the released keypointgan_puppets resume with the current config file."""

import gzip
import json

import pytest

from registry import load_config
from registry._compat.former_recipe import with_stored_recipe
from registry.io import checkpoint
from registry.training.resume_checks import config_difference
from registry.training.runner import train
from tests.support.paths import ROOT
from zoo.models.publishing.package_run import _find_overrides

pytestmark = pytest.mark.usefixtures("short_summaries")

NAME = "keypointgan_puppets"
RELEASED = json.loads(
    gzip.decompress((ROOT / "tests/compat/releases/0.2.0/configs.json.gz").read_bytes())
)


@pytest.mark.parametrize("options", [{}, {"losses.perceptual.weight": 2.0, "train.lr": 1e-4}])
def test_the_same_options_give_the_released_config(options):
    stored = load_config(RELEASED[NAME], options)
    resumed = with_stored_recipe(load_config(NAME, options), stored)
    assert config_difference(stored, resumed, whole_run=True) is None


@pytest.mark.parametrize(
    ("run", "options", "key"),
    [
        (NAME, {"width": 4}, "model"),
        (NAME, {"critic_width": 4}, "model"),
        (NAME, {"train.seed": 1}, "train.seed"),
        ("crossbreed_puppets", {}, "model"),
    ],
)
def test_other_options_and_other_runs_still_differ(run, options, key):
    resumed = with_stored_recipe(load_config(NAME, options), RELEASED[run])
    assert config_difference(RELEASED[run], resumed, whole_run=False) == key


def test_a_current_run_keeps_its_config():
    cfg = load_config(NAME)
    assert with_stored_recipe(cfg, load_config(NAME, {"train.lr": 1e-4})) is cfg


def test_the_package_of_a_released_run_names_options_that_give_its_config():
    stored = load_config(RELEASED[NAME])
    options = _find_overrides(stored, ROOT / f"configs/{NAME}.py")
    assert config_difference(stored, load_config(NAME, options), whole_run=True) is None


@pytest.mark.slow
def test_a_released_run_resumes(tmp_path, capsys):
    options = {"train.init": {}, "train.batch_size": 2, "train.evaluate_every": 0}
    options |= {"data.train.clips": 2, "data.prior.clips": 2}
    first = load_config(RELEASED[NAME], options | {"train.iterations": 1})
    train(first, tmp_path)
    job = train(load_config(NAME, options | {"train.iterations": 2}), tmp_path, resume="auto")
    assert (job.cfg["losses"], job.settings.lr, job.settings.muon) == (first["losses"], 3e-4, None)
    assert checkpoint.load(tmp_path / "last.pth")["iteration"] == 2
    assert "began with an earlier version of its config" in capsys.readouterr().err


def test_a_run_of_discovery_frames_from_0_3_matches_todays_config():
    stored = json.loads(json.dumps(load_config("discovery_frames")))
    del stored["losses"]["equivariance"], stored["data"]["transforms"]
    stored["data"]["train_size"] = 2000
    assert config_difference(stored, load_config("discovery_frames"), whole_run=False) is None
    other = load_config("discovery_frames", {"num_landmarks": 5})
    assert config_difference(stored, other, whole_run=False)
