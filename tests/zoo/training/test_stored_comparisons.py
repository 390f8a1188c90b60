"""compare: what a repeated command takes from the runs in its folder."""

import json
from dataclasses import replace

import pytest

from registry import load_config
from registry.errors import ConfigError
from zoo.training.comparison.budget import apply_plan, check_resumable, get_plan
from zoo.training.comparison.runs import plan_runs

FIRST = {
    "model": {"type": "pipelines/reconstruction"},
    "losses": {"late": {"type": "losses/delayed", "start": 50}},
    "data": {},
    "train": {"iterations": 100, "batch_size": 2, "lr": 1.0},
}
SECOND = {**FIRST, "train": {**FIRST["train"], "init": {"encoder": "first"}}}
SECOND["origins"] = {"first": FIRST}


def make_run(folder, options=None):
    options = {"train.iterations": 10, **(options or {})}
    (run,) = plan_runs([SECOND], folder, 1, options=options)
    cfg = load_config(SECOND, options)
    given = [key for key in options if key.endswith("iterations")]
    return replace(run, cfg=cfg, timed=[cfg], given=given, full_length=100)


@pytest.mark.parametrize(
    ("key", "value"),
    [("train.lr", 0.5), ("data.views", 2), ("train.iterations", 5), ("train.iterations", 100)],
)
def test_a_changed_first_stage_is_refused(key, value, tmp_path):
    run = make_run(tmp_path)
    first = apply_plan(run.cfg, get_plan(run))["origins"]["first"]
    assert (first["train"]["iterations"], first["losses"]["late"]["start"]) == (10, 5)
    check_resumable(run)
    with pytest.raises(ConfigError, match=f"a different origins.first.{key}"):
        check_resumable(make_run(tmp_path, {f"origins.first.{key}": value}))


def test_a_run_with_unscaled_schedules_is_kept_and_named(tmp_path, capsys):
    run = make_run(tmp_path)
    plan = get_plan(run)
    del plan["scales_schedules"]
    plan["config"] = load_config(SECOND, {"train.iterations": 10, "losses.late.start": 50})
    (run.folder / "plan.json").write_text(json.dumps(plan))
    (run.folder / "run").mkdir()
    (run.folder / "run/config.json").write_text(json.dumps(plan["config"]))
    check_resumable(run)
    assert "losses.late.start as in the full run" in capsys.readouterr().err
    with pytest.raises(ConfigError, match="a different losses"):
        check_resumable(make_run(tmp_path, {"losses.late.start": 7}))
