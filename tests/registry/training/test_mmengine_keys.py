"""mmengine's optimizers, schedulers, hooks and visualisation backends, from a config."""

import json
import math
import sys

import pytest
from mmengine.hooks import Hook

import registry
from registry import ConfigError, load_config
from registry.io import checkpoint
from tests.support import processes
from tests.support.platforms import posix_only
from tests.support.runs import environment, start_two_ranks, train_command, write_config
from tests.support.tiny.compare_checkpoints import assert_same

pytestmark = pytest.mark.usefixtures("short_summaries")

SGD_COSINE = """
train = dict(iterations=8, batch_size=2)
optim_wrapper = dict(
    optimizer=dict(type="SGD", lr=0.01, momentum=0.9), clip_grad=dict(max_norm=1.0))
param_scheduler = [dict(type="CosineAnnealingLR", by_epoch=False)]
"""
KILLER = """
import os, signal
from mmengine.hooks import Hook
from mmengine.registry import HOOKS

@HOOKS.register_module()
class Kill(Hook):
    def after_train_iter(self, runner, batch_idx, data_batch=None, outputs=None):
        if batch_idx == 4:
            os.kill(os.getpid(), signal.SIGKILL)
"""


def child(folder, text):
    write_config(folder)
    return write_config(folder, "child.py", f"_base_ = 'tiny.py'\n{text}")


@pytest.fixture
def seen():
    seen = []

    @registry.HOOKS.register_module()
    class Spy(Hook):
        def before_train_iter(self, runner, batch_idx, data_batch=None):
            optimizer = runner.optim_wrapper.optimizer
            seen.append((type(optimizer).__name__, [g["lr"] for g in optimizer.param_groups]))

    yield seen
    del registry.HOOKS.module_dict["Spy"]


def test_sgd_follows_the_cosine_with_a_multiplier_for_one_part(seen, tmp_path):
    options = {
        "custom_hooks": [{"type": "Spy"}, {"type": "EmptyCacheHook"}],
        "optim_wrapper.paramwise_cfg": {"custom_keys": {"decoder": {"lr_mult": 0.1}}},
    }
    registry.train(load_config(child(tmp_path, SGD_COSINE), options), tmp_path / "run")
    cosine = [0.01 * (1 + math.cos(math.pi * step / 8)) / 2 for step in range(8)]
    assert {name for name, _ in seen} == {"SGD"}
    assert [max(rates) for _, rates in seen] == pytest.approx(cosine)
    assert [min(rates) for _, rates in seen] == pytest.approx([lr / 10 for lr in cosine])


@pytest.mark.slow
@posix_only
def test_sgd_with_a_cosine_schedule_resumes_exactly_after_a_kill(tmp_path):
    config, killed = child(tmp_path, SGD_COSINE), tmp_path / "killed"
    (tmp_path / "killer.py").write_text(KILLER)
    options = ("--cfg-options", "plugins=killer", "custom_hooks=[dict(type='Kill')]")
    env = {**environment(), "PYTHONPATH": str(tmp_path)}
    done = processes.run(train_command(config, killed, *options), env=env)
    assert done.returncode == -9, done.stderr
    assert checkpoint.load(killed / "last.pth")["iteration"] == 3
    registry.train(load_config(config), killed, resume="auto")
    registry.train(load_config(config), tmp_path / "whole")
    resumed, whole = (checkpoint.load(tmp_path / f"{run}/last.pth") for run in ("killed", "whole"))
    assert "momentum_buffer" in whole["optimizer"]["state"][0]
    for key in ("iteration", "model", "ema", "optimizer", "ranks"):
        assert_same(resumed[key], whole[key], key)


def test_early_stopping_ends_a_run_also_when_it_is_resumed(tmp_path):
    text = """
data = dict(val=_base_.data.test)
train = dict(evaluate_every=1, batch_size=2)
custom_hooks = [
    dict(type="EarlyStoppingHook", monitor="direct", rule="less", min_delta=1e3, patience=2)]
"""
    for resume in (None, "auto"):
        registry.train(load_config(child(tmp_path, text)), tmp_path / "run", resume=resume)
        assert checkpoint.load(tmp_path / "run/last.pth")["iteration"] == 3


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("custom_hooks = [dict(type='SyncBuffersHook')]", "SyncBuffersHook is not supported"),
        ("custom_hooks = [dict(type='EmptyCashHook')]", "Did you mean 'EmptyCacheHook'"),
        ("optim_wrapper = dict(optimizer=dict(type='LBFGS', lr=1.0))", "LBFGS is not supported"),
        ("optim_wrapper = dict(optimizer=dict(type='SGD', lr=1.0, momentun=0.9))", "'momentum'"),
        ("param_scheduler = [dict(type='CosineAnealingLR', by_epoch=False)]", "CosineAnnealingLR"),
        ("visualizer = dict(vis_backends=[dict(type='LocalBackend')])", "LocalVisBackend"),
    ],
)
def test_what_cannot_work_is_refused_by_name_before_training(text, message, tmp_path):
    with pytest.raises(ConfigError, match=message):
        registry.train(load_config(child(tmp_path, text)), tmp_path / "run")
    assert not (tmp_path / "run").exists()


READ_BACK = """
import json, subprocess, sys
from pathlib import Path
from mlflow import MlflowClient
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

folder, keys = Path(sys.argv[1]), ("loss", "test_direct")
events = EventAccumulator(str(folder)).Reload()
found = {"tensorboard": {k: [(e.step, e.value) for e in events.Scalars(k)] for k in keys}}
found["tensorboard"]["images"] = sum(len(events.Images(tag)) for tag in events.Tags()["images"])

client = MlflowClient(f"sqlite:///{folder}/mlflow.db")
[run] = client.search_runs([e.experiment_id for e in client.search_experiments()])
history = {k: client.get_metric_history(run.info.run_id, k) for k in keys}
found["mlflow"] = {k: sorted((m.step, m.value) for m in history[k]) for k in keys}
found["mlflow"]["images"] = len(client.list_artifacts(run.info.run_id, "panel"))

wandb = [sys.executable, "-m", "wandb", "leet", "history", "--keys", ",".join(keys)]
rows = json.loads(subprocess.check_output([*wandb, folder / "wandb"]))["rows"]
found["wandb"] = {k: [(row["iteration"], row[k]) for row in rows if k in row] for k in keys}
found["wandb"]["images"] = len(list(folder.glob("wandb/offline-run-*/files/media/images/*")))
print(json.dumps(found))
"""


@pytest.mark.slow
def test_two_processes_log_each_value_once_to_three_dashboards(tmp_path):
    text = """
train = dict(iterations=4, batch_size=2, panels_every=2)
visualizer = dict(vis_backends=[
    dict(type="TensorboardVisBackend"), dict(type="MLflowVisBackend"),
    dict(type="WandbVisBackend")])
"""
    offline = {"WANDB_MODE": "offline", "WANDB_ERROR_REPORTING": "false", "DO_NOT_TRACK": "true"}
    offline |= {f"WANDB_{kind}_DIR": str(tmp_path) for kind in ("CACHE", "CONFIG", "DATA")}
    run = tmp_path / "run"
    words = train_command(child(tmp_path, text), run, "--launcher", "pytorch")
    ranks = start_two_ranks(words, **offline)
    try:
        for process in ranks:
            _, said = process.communicate(timeout=300)
            assert process.returncode == 0, said
    finally:
        for process in ranks:
            process.kill()
    # in a process of their own, because these clients start threads and warn on import
    words = [sys.executable, "-c", READ_BACK, str(run / "vis_data")]
    done = processes.run(words, env={**environment(), **offline})
    assert done.returncode == 0, done.stderr
    records = map(json.loads, (run / "scalars.jsonl").read_text().splitlines())
    losses = [record["loss"] for record in records if "loss" in record]
    score = json.loads((run / "metrics.json").read_text())[0]["value"]
    assert len(list((run / "vis_data/mlflow").rglob("*.png"))) >= 2  # not in the current folder
    dashboards = json.loads(done.stdout.splitlines()[-1])
    assert len(dashboards) == 3
    for name, found in dashboards.items():
        assert [step for step, _ in found["loss"]] == [1, 2, 3, 4], name
        assert [value for _, value in found["loss"]] == pytest.approx(losses), name
        assert found["test_direct"] == [[4, pytest.approx(score, rel=1e-3)]], name
        assert found["images"] == len(list((run / "panels").iterdir())) > 0, name
