"""A stored run is reused only if everything that trained it is the same."""

import json

import pytest

from registry import load_config
from registry.training.resume_checks import config_difference
from registry.training.stages import digest_settings, find_init_dirs
from zoo.training.comparison.first_stages import locate_first_stages

FIRST = {
    "model": {"type": "pipelines/reconstruction"},
    "losses": {"late": {"type": "losses/delayed", "start": 4}},
    "data": {"train": {"type": "datasets/puppets"}},
    "train": {"iterations": 10, "batch_size": 2, "lr": 1.0},
}
SECOND = {**FIRST, "train": {**FIRST["train"], "init": {"encoder": "first"}}}
SECOND["origins"] = {"first": FIRST}
STOP = {"type": "EarlyStoppingHook", "monitor": "error"}


def store(cfg, folder):
    folder.mkdir(parents=True)
    (folder / "config.json").write_text(json.dumps(cfg))


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("data.train_size", 2),
        ("data.views", 3),
        ("train.amp", True),
        ("train.micro_batches", 2),
        ("train.hooks", [{"type": "hooks/stopwatch", "seconds": 1}]),
        ("custom_hooks", [STOP]),
    ],
)
def test_another_setting_gets_another_first_stage(key, value, tmp_path):
    store(FIRST, tmp_path / "first")
    other = load_config(SECOND, {f"origins.first.{key}": value})
    assert config_difference(SECOND, other, whole_run=True) == f"origins.first.{key}"
    assert find_init_dirs(SECOND, tmp_path)["first"] == tmp_path / "first"
    assert find_init_dirs(other, tmp_path)["first"] != tmp_path / "first"
    assert locate_first_stages(other, tmp_path) != locate_first_stages(SECOND, tmp_path)


def test_reports_and_spelled_out_defaults_make_no_other_run():
    options = {"data.workers": 2, "train.log_every": 1, "train.seed": 0, "data.transforms": []}
    other = load_config(FIRST, {**options, "train.evaluate_every": 5})
    assert digest_settings(other) == digest_settings(FIRST)


def test_the_validation_counts_if_a_hook_may_act_on_it():
    old, new = (
        load_config(FIRST, {"custom_hooks": [STOP], "train.evaluate_every": n}) for n in (2, 5)
    )
    assert config_difference(old, new, whole_run=True) == "train.evaluate_every"


def test_a_run_resumes_with_stretched_schedules_but_not_with_other_data():
    longer = load_config(FIRST, {"train.iterations": 20})
    assert longer["losses"]["late"]["start"] == 8
    assert config_difference(FIRST, longer, whole_run=False) is None
    fewer = load_config(FIRST, {"data.train_size": 2})
    assert config_difference(FIRST, fewer, whole_run=False) == "data.train_size"


def test_a_first_stage_is_found_under_an_earlier_digest(tmp_path):
    store(load_config(FIRST, {"train.lr": 0.5}), tmp_path / "first")
    store(FIRST, tmp_path / "first-0123abcd")
    assert find_init_dirs(SECOND, tmp_path) == {"first": tmp_path / "first-0123abcd"}
    store(FIRST, tmp_path / "first_stages/0123abcd/first")
    assert locate_first_stages(SECOND, tmp_path) == tmp_path / "first_stages/0123abcd"
