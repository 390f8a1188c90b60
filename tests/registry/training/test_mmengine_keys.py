"""mmengine's optimizers, schedulers, hooks and visualisation backends, from a config."""

import json
import math
import struct
import sys

import pytest
from mmengine.hooks import Hook

import registry
from components.diagnostics.schedule_notes import describe_early_end
from registry import ConfigError, load_config
from registry.io import checkpoint
from registry.training.engine.custom_hooks import build_hooks
from tests.support import processes
from tests.support.platforms import posix_only
from tests.support.runs import (
    CONFIG,
    PLAIN,
    await_success,
    environment,
    start_two_ranks,
    train_command,
    write_config,
)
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


def child(folder, text, base=CONFIG):
    write_config(folder, text=base)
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


@pytest.mark.slow
def test_sgd_follows_the_cosine_with_a_multiplier_for_one_part(seen, tmp_path):
    options = {
        "custom_hooks": [{"type": "Spy"}, {"type": "EmptyCacheHook"}],
        "optim_wrapper.paramwise_cfg": {"custom_keys": {"decoder": {"lr_mult": 0.1}}},
    }
    registry.train(load_config(child(tmp_path, SGD_COSINE, PLAIN), options), tmp_path / "run")
    cosine = [0.01 * (1 + math.cos(math.pi * step / 8)) / 2 for step in range(8)]
    assert {name for name, _ in seen} == {"SGD"}
    assert [max(rates) for _, rates in seen] == pytest.approx(cosine)
    assert [min(rates) for _, rates in seen] == pytest.approx([lr / 10 for lr in cosine])


@pytest.mark.exhaustive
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


STOPPING = """
data = dict(val=_base_.data.test)
train = dict(iterations=6, evaluate_every=1, batch_size=2, lr_factors=[], panels_every=0)
custom_hooks = [dict(type="EarlyStoppingHook", monitor="direct", min_delta=1e3, patience=1)]
"""


@pytest.mark.slow
def test_a_stopped_run_goes_on_only_with_more_patience(tmp_path, capsys):
    config = child(tmp_path, STOPPING, PLAIN)
    for patience, iteration, is_told in ((1, 2, False), (1, 2, True), (3, 4, False), (2, 4, True)):
        cfg = load_config(config, {"custom_hooks.0.patience": patience})
        registry.train(cfg, tmp_path / "run", resume="auto")
        assert checkpoint.load(tmp_path / "run/last.pth")["iteration"] == iteration
        assert ("raise its patience" in "".join(capsys.readouterr())) == is_told


@pytest.mark.parametrize(
    ("metric", "right", "wrong"),
    [("metrics/keypoint_error", "less", "greater"), ("metrics/psnr", "greater", "less")],
)
def test_the_rule_of_early_stopping_is_that_of_its_metric(metric, right, wrong, tmp_path):
    cfg = load_config(child(tmp_path, STOPPING), {"evaluate.metrics.direct.type": metric})
    assert build_hooks(cfg)[0].rule == right
    with pytest.raises(ConfigError, match=f"rule='{wrong}' would stop the run"):
        build_hooks(load_config(cfg, {"custom_hooks.0.rule": wrong}))


@pytest.mark.slow
def test_a_hook_sees_the_whole_run_after_resuming(tmp_path):
    ends = []

    @registry.HOOKS.register_module("hooks/acme/ends")
    class Ends(Hook):
        def after_train_iter(self, runner, batch_idx, data_batch=None, outputs=None):
            if self.end_of_epoch(runner.train_dataloader, batch_idx):
                ends.append((runner.train_loop._iter, runner.val_begin, runner.val_interval))

    for iterations in (1, 3):
        options = {"train.iterations": iterations, "train.evaluate_every": 5}
        cfg = load_config(write_config(tmp_path, text=PLAIN), {**options, "train.lr_factors": []})
        cfg["custom_hooks"] = [{"type": "hooks/acme/ends"}]
        registry.train(cfg, tmp_path / "run", resume="auto")
    del registry.HOOKS.module_dict["hooks/acme/ends"]
    assert ends == [(0, 1, 5), (2, 1, 5)]


@pytest.mark.parametrize(
    ("schedule", "note"),
    [
        ([[30, 1.0], [40, 0.02]], "the last 60 of 100 iterations run at 2 %"),
        ([[30, 1.0], [30, 0.1]], "the last 70 of 100 iterations run at 10 %"),
        ([[75, 1.0], [75, 0.1]], ""),
        ([[0, 0.0], [10, 1.0]], ""),
        ([[50, 1.0], [100, 0.1]], ""),
    ],
)
def test_a_schedule_that_does_not_fit_its_run_is_described(schedule, note):
    text = describe_early_end(schedule, 100)
    assert note in (text or "")
    assert bool(note) == bool(text)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("custom_hooks = [dict(type='EmptyCashHook')]", "Did you mean 'EmptyCacheHook'"),
        ("optim_wrapper = dict(optimizer=dict(type='LBFGS', lr=1.0))", "LBFGS is not supported"),
        ("optim_wrapper = dict(optimizer=dict(type='SGD', lr=1.0, momentun=0.9))", "'momentum'"),
        ("param_scheduler = [dict(type='CosineAnealingLR', by_epoch=False)]", "CosineAnnealingLR"),
        ("visualizer = dict(vis_backends=[dict(type='LocalBackend')])", "LocalVisBackend"),
    ],
)
def test_what_cannot_work_is_refused_by_name_before_training(text, message, tmp_path):
    with pytest.raises(ConfigError, match=message):
        registry.train(load_config(child(tmp_path, text, PLAIN)), tmp_path / "run")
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


@pytest.mark.exhaustive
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
    await_success(start_two_ranks(words, **offline))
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


TWO_PARTS = """
import registry
from mmengine.hooks import Hook
from registry.training.runner import train

@registry.HOOKS.register_module()
class Crash(Hook):
    def before_train_iter(self, runner, batch_idx, data_batch=None):
        if batch_idx == 3 and runner.max_iters == 5:
            raise ZeroDivisionError

def statuses():
    from mlflow import MlflowClient
    client = MlflowClient("sqlite:///run/vis_data/mlflow.db")
    runs = client.search_runs([e.experiment_id for e in client.search_experiments()])
    return client, runs, [run.info.status for run in runs]

try:
    train(registry.load_config("child.py", {"train.iterations": 5}), "run")
except ZeroDivisionError:
    assert statuses()[2] == ["FAILED"]
train(registry.load_config("child.py", {"train.iterations": 6}), "run", resume="auto")
client, [run], found = statuses()
assert found == ["FINISHED"]
assert sorted(m.step for m in client.get_metric_history(run.info.run_id, "loss")) == [*range(1, 7)]
assert run.data.params["train.iterations"] == "5"
assert run.data.tags["resumed.train.iterations"] == "6"
files = {item.path for item in client.list_artifacts(run.info.run_id)}
assert files == {"config.json", "config.py", "panel"}, files
"""


def read_wandb_records(folder):
    """Return what an offline run would upload: its log has blocks of 32 KiB, as LevelDB's does."""
    from wandb.proto.wandb_internal_pb2 import Record

    [file] = folder.glob("*.wandb")
    data, start, pending, records = file.read_bytes(), 7, b"", []
    while start + 7 <= len(data):
        if -start % 2**15 in range(1, 7):
            start += -start % 2**15
        length, kind = struct.unpack_from("<HB", data, start + 4)
        pending, start = pending + data[start + 7 : start + 7 + length], start + 7 + length
        if kind in (1, 4):  # a whole record, or the last part of one
            records.append(Record.FromString(pending))
            pending = b""
    return records


@pytest.mark.exhaustive
def test_a_crashed_run_continues_in_its_dashboards_which_get_no_code(tmp_path):
    text = """
train = dict(batch_size=2, panels_every=3, measure_images=False)
custom_hooks = [dict(type="Crash")]
visualizer = dict(vis_backends=[dict(type="MLflowVisBackend"), dict(type="WandbVisBackend")])
"""
    child(tmp_path, text)
    (tmp_path / "run").mkdir()
    (tmp_path / "run/settings.py").write_text("password = 1")
    (tmp_path / "main.py").write_text(TWO_PARTS)
    offline = {f"WANDB_{kind}_DIR": str(tmp_path) for kind in ("CACHE", "CONFIG", "DATA")}
    env = {**environment(), **offline, "WANDB_MODE": "offline"}
    done = processes.run([sys.executable, "main.py"], env=env, cwd=tmp_path)
    assert done.returncode == 0, done.stderr
    folders = sorted(tmp_path.glob("run/vis_data/wandb/offline-run-*"))
    parts = [read_wandb_records(folder) for folder in folders]
    assert len({r.run.run_id for part in parts for r in part if r.HasField("run")}) == 1
    assert [r.exit.exit_code for part in parts for r in part if r.HasField("exit")] == [1, 0]
    kinds = {record.WhichOneof("record_type") for part in parts for record in part}
    assert kinds.isdisjoint({"artifact", "output", "output_raw", "stats", "environment"}), kinds
    files = [file for folder in folders for file in (folder / "files").rglob("*.*")]
    assert {file.suffix for file in files} == {".png"}


@pytest.mark.exhaustive
def test_two_processes_train_a_module_with_an_unused_layer(tmp_path):
    module = """
import registry, torch
@registry.ENCODERS.register_module()
class Spare(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.used, self.unused = torch.nn.Conv2d(3, 8, 8, 8), torch.nn.Linear(1, 1)
    def forward(self, x):
        return self.used(x)
"""
    text = """
plugins = ["spare"]
model = dict(appearance_encoder=dict(_delete_=True, type="Spare"))
train = dict(iterations=3, batch_size=2, measure_images=False)
find_unused_parameters = True
"""
    (tmp_path / "spare.py").write_text(module)
    words = train_command(child(tmp_path, text), tmp_path / "run", "--launcher", "pytorch")
    for process in start_two_ranks(words, PYTHONPATH=str(tmp_path)):
        _, said = process.communicate(timeout=300)
        assert process.returncode == 0, said
    assert checkpoint.load(tmp_path / "run/last.pth")["iteration"] == 3
