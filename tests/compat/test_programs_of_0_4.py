"""Configs and hooks that release 0.4.0 accepted, in which it ignored every unknown variable."""

import json
import math

import pytest
from mmengine.hooks import CheckpointHook, Hook

import registry
import zoo
from registry import load_config
from registry.io import checkpoint
from registry.training.runner import train
from tests.support.runs import THREE_POINTS, write_config
from tests.support.tiny.compare_checkpoints import assert_same

pytestmark = pytest.mark.usefixtures("short_summaries")

TINY = f"""{THREE_POINTS}
data = dict(train=dict(type="datasets/puppets", image_size=image_size, clips=1))
train = dict(iterations=2, batch_size=2, lr=0.01, panels_every=0, measure_images=False)
"""
LEFT_OVER = {
    "work_dir": "mine",
    "load_from": "mine.pth",
    "optimizer": "adam",
    "optim_wrapper": "mine",
    "default_hooks": ["mine"],
    "visualizer": "mine",
    "custom_imports": ["mine"],
    "models": ["a", "b"],
    "custom_hook": ["mine"],
    "param_scheduler": [
        {"type": "LinearLR", "start_factor": 0.001, "by_epoch": False, "end": 500},
        {"type": "MultiStepLR", "milestones": [170, 200]},
    ],
    "custom_hooks": [
        {"type": "EMAHook", "ema_type": "ExpMomentumEMA"},
        {"type": "SyncBuffersHook"},
        {"type": "PoseVisualizationHook"},
        {"type": "EarlyStoppingHook", "monitor": "coco/AP"},
    ],
}


def assert_same_weights(first, second):
    states = [checkpoint.load(run / "last.pth") for run in (first, second)]
    assert_same(*({key: state[key] for key in ("model", "ema")} for state in states), "weights")


@pytest.mark.slow
def test_what_is_left_over_from_mmpose_is_kept_and_has_no_effect(tmp_path):
    train(load_config(write_config(tmp_path, text=TINY)), tmp_path / "plain")
    text = TINY + "".join(f"{key} = {value!r}\n" for key, value in LEFT_OVER.items())
    with pytest.warns(UserWarning) as warned:  # noqa: PT030, PT031
        cfg = load_config(write_config(tmp_path, text=text), {"train.iterations": 1})
        train(cfg, tmp_path / "run")
        cfg = load_config(tmp_path / "run/config.json", {"train.iterations": 2})
        train(cfg, tmp_path / "run", resume="auto")
    said = " ".join(str(warning.message) for warning in warned)
    assert [
        key for key in (*LEFT_OVER, *(f"hooks[{i}]" for i in range(4))) if key not in said
    ] == []
    assert LEFT_OVER.items() <= json.loads((tmp_path / "run/config.json").read_text()).items()
    assert_same_weights(tmp_path / "plain", tmp_path / "run")


@pytest.mark.slow
def test_a_run_goes_on_without_the_scheduler_and_the_average_that_it_never_had(tmp_path):
    file, run = write_config(tmp_path, text=TINY), tmp_path / "run"
    train(load_config(file), tmp_path / "plain")
    train(load_config(file, {"train.iterations": 1}), run)
    cfg = load_config(file)
    cfg["param_scheduler"] = [{"type": "ExponentialLR", "gamma": 0.1, "by_epoch": False}]
    cfg["custom_hooks"] = [{"type": "EMAHook"}]
    state = {**checkpoint.load(run / "last.pth"), "config": json.dumps(cfg)}
    del state["hooks"], state["stopped_early"]  # as 0.4.0 wrote it
    checkpoint.save(state, run / "last.pth")
    train(cfg, run, resume="auto")
    assert_same_weights(tmp_path / "plain", run)


@pytest.mark.slow
def test_notes_in_a_loaded_config_are_saved_with_a_run_that_opens(tmp_path):
    cfg = load_config(write_config(tmp_path, text=TINY))
    cfg["notes"] = {"commit": "abc", "best": math.inf, 1: "first"}
    train(cfg, tmp_path / "run")
    assert zoo.load(tmp_path / "run").run_config["notes"] == json.loads(json.dumps(cfg["notes"]))


def test_hooks_get_every_argument_and_may_extend_any_of_mmengine(tmp_path, monkeypatch):
    class Keep(CheckpointHook):
        def __init__(self):
            super().__init__(interval=1, by_epoch=False)

    class Queue(Hook):
        def __init__(self, *, priority):
            given.append(priority)

        def before_save_checkpoint(self, runner, checkpoint):
            checkpoint["queue"] = object  # no plain data

    given = []
    for name, cls in (("hooks/acme/keep", Keep), ("hooks/acme/queue", Queue)):
        monkeypatch.setitem(registry.HOOKS.module_dict, name, cls)
    hooks = [{"type": "hooks/acme/keep"}, {"type": "hooks/acme/queue", "priority": "urgent"}]
    cfg = load_config(write_config(tmp_path, text=TINY), {"train.hooks": hooks})
    with pytest.warns(UserWarning, match="'queue', which a hook has added, is left out"):
        train(cfg, tmp_path / "run")
    assert given == ["urgent"]
    files = sorted(file.name for file in (tmp_path / "run").glob("*.pth"))
    assert files == ["iter_1.pth", "iter_2.pth", "last.pth"]
