"""A resumed run keeps the settings of its config.json, apart from those that the user changes."""

import json
import shutil

import pytest

import registry
import zoo
from registry import ConfigError, load_config
from registry.io import checkpoint
from registry.training.resume_settings import describe_changes, with_run_settings
from registry.training.runner import train

CONFIG = "hourglass_puppets"
OPTIONS = {"image_size": 32, "width": 4, "data.train.clips": 2, "evaluate": {}, "data.val": None}
OPTIONS |= {"train.iterations": 2, "train.batch_size": 2, "train.lr": 0.125, "train.amp": False}
OPTIONS |= {"train.panels_every": 0, "train.measure_images": False}
OPTIONS |= {"model.encoder.stacks": 1, "model.encoder.depth": 1}


@pytest.fixture(scope="module")
def trained(tmp_path_factory):
    return train(load_config(CONFIG, OPTIONS), tmp_path_factory.mktemp("runs") / "run").work_dir


@pytest.fixture
def run(trained, tmp_path):
    return shutil.copytree(trained, tmp_path / "run")


def resume(run, options=None, config=CONFIG):
    return with_run_settings(load_config(config, options), run, "auto")


def test_options_need_no_repeating_and_each_difference_is_named(run, capsys):
    assert resume(run, OPTIONS) == load_config(CONFIG, OPTIONS)
    assert not capsys.readouterr().err
    assert resume(run) == load_config(CONFIG, OPTIONS)
    said = capsys.readouterr().err
    assert "image_size is 32, not 64" in said
    assert "train.lr is 0.125, not " in said


def test_a_changed_option_counts_even_with_the_value_of_the_config(run):
    usual = load_config(CONFIG)["train"]["iterations"]
    for iterations in (40, usual):
        longer = {"train.iterations": iterations}
        assert resume(run, longer) == load_config(CONFIG, OPTIONS | longer)


def test_a_shipped_config_that_has_changed_since_does_not_change_the_run(run):
    stored = json.loads((run / "config.json").read_text())
    stored["losses"]["annotated"]["weight"] = 0.3
    stored["train"]["lr_factors"] = [[1, 0.5]]
    (run / "config.json").write_text(json.dumps(stored))
    cfg = resume(run, OPTIONS)
    assert (cfg["losses"], cfg["train"]) == (stored["losses"], stored["train"])


def test_what_a_child_writes_counts_like_an_option(run, tmp_path):
    child = tmp_path / "child.py"
    child.write_text(f"_base_ = '{CONFIG}.py'\ntrain = dict(clip=0.5)")
    assert resume(run, config=child) == load_config(CONFIG, OPTIONS | {"train.clip": 0.5})


def test_a_change_is_named(run):
    stored = load_config(run)
    [note] = describe_changes(resume(run, OPTIONS | {"train.lr": 0.5}), stored, run / "last.pth")
    assert note.endswith("last.pth: train.lr is 0.5, not 0.125")


def test_an_option_that_has_overruled_a_child_still_does(tmp_path):
    child = tmp_path / "child.py"
    child.write_text(
        f"_base_ = '{CONFIG}.py'\nwidth = 8\nown = 9\ntrain = dict(lr=0.5, iterations=20, clip=own)"
    )
    run = train(load_config(child, OPTIONS), tmp_path / "run").work_dir
    assert resume(run, config=child) == load_config(child, OPTIONS)
    for change in ({"train.lr": 0.5}, {"train.iterations": 40}, {"own": 3}):
        assert resume(run, change, child) == load_config(child, OPTIONS | change)


@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries")
def test_both_functions_go_on_and_refuse_another_model(run):
    zoo.train(CONFIG, work_dir=run, resume=True, options={"train.iterations": 3})
    registry.train(load_config(CONFIG, {"train.iterations": 4}), run, resume=True)
    state = checkpoint.load(run / "last.pth")
    assert (state["iteration"], json.loads(state["config"])["train"]["lr"]) == (4, 0.125)
    for config, options in ((CONFIG, {"width": 8}), ("imm_puppets", {})):
        with pytest.raises(ConfigError, match="was trained with a different model"):
            zoo.train(config, work_dir=run, resume=True, options=options)
