"""A run of 0.7.0 goes on as it began when its command is repeated with a corrected config."""

import gzip
import json

import pytest

from registry import load_config
from registry._compat.corrected_recipes import CORRECTIONS, config_of_model, without_corrections
from registry.io import checkpoint
from registry.training.resume_checks import config_difference
from registry.training.runner import train
from tests.support.paths import ROOT
from tests.support.readers.celeba import celeba
from zoo.catalog import index
from zoo.models.installed.matching import check_config
from zoo.models.publishing.run_history import _find_overrides

RELEASED = json.loads(
    gzip.decompress((ROOT / "tests/compat/releases/0.7.0/configs.json.gz").read_bytes())
)


@pytest.mark.parametrize("name", [correction.configs[-1] for correction in CORRECTIONS])
def test_the_same_options_give_the_stored_run(name):
    options = {"train.iterations": 70, "train.batch_size": 3, "train.lr": 0.5}
    cfg, stored = load_config(name, options), load_config(RELEASED[name], options)
    assert config_difference(stored, cfg, whole_run=True) is None
    assert without_corrections(cfg, stored) is not cfg
    assert without_corrections(cfg, cfg) is cfg


@pytest.mark.parametrize("name", ["dve_celeba", "sanchez_celeba"])
def test_an_option_within_replaced_transforms_gives_the_stored_run(name):
    options = {"data.transforms.0.driving_warp.type": "warps/similarity"}
    cfg = load_config(name, options)
    assert config_difference(load_config(RELEASED[name], options), cfg, whole_run=True) is None
    assert config_difference(RELEASED[name], cfg, whole_run=True) == "data.transforms"


@pytest.mark.parametrize(
    ("name", "options", "key"),
    [
        ("sanchez_celeba", {"num_landmarks": 7}, "model"),
        ("dve_celeba", {"image_size": 64}, "data.train"),
        ("zhang_puppets", {"data.transforms.0.hue": 0.1}, "data.transforms"),
    ],
)
def test_other_options_still_differ(name, options, key):
    assert config_difference(RELEASED[name], load_config(name, options), whole_run=False) == key


@pytest.mark.parametrize("name", [correction.configs[-1] for correction in CORRECTIONS])
def test_the_package_of_a_released_run_names_options_that_give_its_config(name):
    stored = load_config(RELEASED[name])
    file = ROOT / f"configs/{name}.py"
    rebuilt = load_config(config_of_model(file, stored["model"]), _find_overrides(stored, file))
    assert (rebuilt["model"], rebuilt["data"]) == (stored["model"], stored["data"])


@pytest.mark.parametrize("name", [name for each in CORRECTIONS for name in each.configs])
def test_an_entry_takes_the_released_model_and_the_corrected_one(name):
    for cfg in (RELEASED[name], load_config(name)):
        check_config(cfg, index.all_entries()[name.replace("_", "-")], "a run")


@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries")
def test_a_released_run_resumes(tmp_path, capsys):
    options = {"train.batch_size": 2, "data.workers": 0, "losses.exchange.stride": 8}
    options |= {"model.encoder.widths": [4] * 5}
    root = celeba(tmp_path / "celeba", 20)
    options |= {f"data.{split}.root": root for split in ("train", "fit", "test")}
    first = load_config(RELEASED["dve_celeba"], options | {"train.iterations": 1})
    train(first, tmp_path / "run")
    cfg = load_config("dve_celeba", options | {"train.iterations": 2})
    job = train(cfg, tmp_path / "run", resume="auto")
    assert (job.cfg["model"], job.cfg["data"]) == (first["model"], first["data"])
    assert checkpoint.load(tmp_path / "run/last.pth")["iteration"] == 2
    assert "began before its config was corrected" in capsys.readouterr().err
