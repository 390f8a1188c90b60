"""The number of steps of each stage of a run, so that all its stages fit into its time.

A run's ``plan.json`` keeps that decision, with the config and the measured speeds behind it.
"""

import contextlib
import io
import json
import shutil
from collections.abc import Collection, Iterable, Iterator, Mapping
from copy import deepcopy
from pathlib import Path
from typing import Any

from components.hooks.stopwatch import TimingFinished
from registry.composition.misfit import get_node
from registry.config.files import read_config
from registry.config.init_from import GUIDED_START
from registry.config.loader import load_config
from registry.config.schedules import find_schedules, follow_init_schedules
from registry.data.digests import check_finished_run
from registry.errors import ConfigError, RunError
from registry.findings import Finding
from registry.io import provenance
from registry.io.atomic import write_json
from registry.io.folders import lock_file_of
from registry.io.locks import exclusive_lock
from registry.limits import MAX_ITERATIONS
from registry.migrations.folders import migrate_sweep_plan
from registry.runtime.progress import write_line, write_status
from registry.training.resume_checks import config_difference
from registry.training.runner import train
from zoo.training.comparison.first_stages import locate_first_stages
from zoo.training.comparison.runs import STEPS_KEY, SweepRun

# Before a run, its speed is measured for this fraction of its time budget, up to a limit.
CALIBRATION_FRACTION = 0.05
MAX_CALIBRATION_S = 30.0
PANELS_PER_RUN = 4
RECORDS_PER_RUN = 50
CHECKPOINT_INTERVAL_S = 60
MAIN_STAGE = "run"  # the config itself, as against those in its train.init; also its folder

Config = Mapping[str, Any]
Plan = Mapping[str, Any]


def check_resumable(run: SweepRun) -> None:
    """Check that a run's folder is empty, or was made with the same settings.

    Raises:
        ConfigError: it was trained with other settings or data, or for another time.
    """
    plan_file = run.folder / "plan.json"
    if not plan_file.is_file():
        return
    previous = read_plan(plan_file)
    cfg = run.load_config()
    stored = previous["config"]
    if not previous["scales_schedules"]:
        stored = _with_schedules_of(stored, cfg, {**run.options, **run.switch})
    changed = config_difference(stored, cfg, whole_run=True)
    if STEPS_KEY not in previous["given"] and previous["seconds"] != run.seconds:
        changed = "--minutes"
    # The same number means another length if it was only a proportion before, or is one now.
    newly_given = sorted({*previous["given"]} ^ {*run.given}, key=len)
    changed = next((key for key in newly_given if key.endswith(STEPS_KEY)), changed)
    if previous["paces"] is None:
        changed = "version of keypoint-zoo"
    if changed:
        raise ConfigError(
            f"{run.folder} was trained with a different {changed}. Move that folder away, or give "
            "another --out."
        )
    planned = apply_plan(cfg, previous)
    advice = "Move it away, or give another --out."
    check_finished_run(cfg, run.folder / MAIN_STAGE, advice)
    root = locate_first_stages(planned, run.folder.parent)
    for name, stage in collect_stages(planned).items():
        if name != MAIN_STAGE:
            check_finished_run(stage, root / name, "Give another --out.")
    if not previous["scales_schedules"]:
        _warn_of_unscaled_schedules(run.folder, planned)


def _with_schedules_of(stored: Config, cfg: Config, options: Collection[str]) -> Config:
    """Return a stored config with the schedules of another, except those that an option sets."""
    copy = deepcopy(dict(stored))
    stages = collect_stages(cfg)
    for name, stage in collect_stages(copy).items():
        old = find_schedules(stage)
        for key, new in find_schedules(stages.get(name, {})).items():
            if key in old and new.name in new.node and not _is_given(options, name, key):
                old[key].node[new.name] = new.value
    return copy


def _warn_of_unscaled_schedules(folder: Path, planned: Config) -> None:
    """Name the schedules that a run was trained with, if a new one would get others."""
    if not (file := folder / MAIN_STAGE / "config.json").is_file():
        return
    old, new = find_schedules(read_config(file, {})), find_schedules(planned)
    if keys := [
        k for k in new if k in old and json.dumps(old[k].value) != json.dumps(new[k].value)
    ]:
        message = (
            "{folder} was trained with {keys} as in the full run, and not in proportion to its "
            "length. To train it as a new run would be, move that folder away."
        )
        write_line(Finding("unscaled_schedules", message, folder=folder, keys=", ".join(keys)))


def discard_outdated_scores(run: SweepRun) -> None:
    """Have a run scored again if its metrics or the data that they use have changed."""
    if not (plan_file := run.folder / "plan.json").is_file():
        return
    plan, cfg = read_plan(plan_file), json.loads(json.dumps(run.load_config()))
    is_changed = any(plan["config"].get(key) != cfg.get(key) for key in ("data", "evaluate"))
    # Earlier releases have stored no digest, nor the scores of each frame.
    if is_changed or plan.get("labels") != _digest_labels(cfg):
        (run.folder / "result.json").unlink(missing_ok=True)
        write_json(plan_file, plan | _describe_config(cfg))


def _describe_config(cfg: Config) -> dict[str, Any]:
    return {"config": cfg, "labels": _digest_labels(cfg), "release": provenance.RELEASE}


def _digest_labels(cfg: Config) -> list[str]:
    files = (get_node(cfg, f"data.{split}.annotations") for split in ("fit", "test"))
    return [provenance.digest_files([file]) for file in files if file and Path(file).is_file()]


def collect_stages(cfg: Config, name: str = MAIN_STAGE) -> dict[str, Config]:
    """Return a config and, recursively, its init configs, each by the name of its folder."""
    stages = {name: cfg}
    for init_name, init_cfg in cfg.get("origins", {}).items():
        stages |= collect_stages(init_cfg, init_name)
    return stages


def get_plan(run: SweepRun) -> dict[str, Any]:
    """Return a run's plan.json, which is worked out once for its whole family.

    Raises:
        RunError: the stages of a given length alone take longer than the run may.
    """
    if plan := next(_read_plans([run.folder]), None):
        return plan
    paces: dict[str, float] = {}
    if STEPS_KEY not in run.given and not any(_read_plans(run.family)):
        write_status("measuring the time of an iteration ...")
        for cfg in run.timed:  # all get the same length, so the slowest decides
            for name, stage in collect_stages(cfg).items():
                paces[name] = max(_measure_step_time(stage, run), paces.get(name, 0.0))
    # Several processes may have measured at once; the first to get here decides.
    with exclusive_lock(lock_file_of(run.folder.parent / "plans")):
        plan = next(_read_plans(run.family), None) or draft_plan(run, paces)
        plan |= {**_describe_config(run.load_config()), "scales_schedules": True}
        write_json(run.folder / "plan.json", plan)
    return plan


def draft_plan(run: SweepRun, paces: Mapping[str, float]) -> dict[str, Any]:
    """Return a new plan without storing it; a run of a given length needs no ``paces``."""
    plan = {"paces": paces, "seconds": run.seconds, "given": run.given}
    return {**plan, "iterations": _find_lengths(run, paces), "config": run.load_config()}


def _find_lengths(run: SweepRun, paces: Mapping[str, float]) -> dict[str, int]:
    """Return the steps of each stage. Those that are still open keep their proportions."""
    stages = {name: each for cfg in run.timed for name, each in collect_stages(cfg).items()}
    lengths = {name: stage["train"]["iterations"] for name, stage in stages.items()}
    fixed = {name: n for name, n in lengths.items() if _is_given(run.given, name, STEPS_KEY)}
    if STEPS_KEY in run.given:  # a short experiment must not wait for a long first stage
        scale = min(lengths[MAIN_STAGE] / run.full_length, 1.0)
        # Loading a config has shortened its teacher and its guided start already.
        shortened = {GUIDED_START, *(cfg["train"].get("teacher") for cfg in run.timed)}
        fixed |= {name: count for name, count in lengths.items() if name in shortened}
    else:
        fixed = _find_planned_stages(run, stages) | fixed
        left = run.seconds - sum(paces[name] * count for name, count in fixed.items())
        if left <= 0:
            raise RunError(
                f"{', '.join(fixed)} alone would take longer than --minutes. Allow more time."
            )
        scale = left / sum(paces[name] * n for name, n in lengths.items() if name not in fixed)
    return {name: _scale(count, scale) for name, count in lengths.items()} | fixed


def _scale(iterations: int, factor: float) -> int:
    return min(max(round(iterations * factor), 1), MAX_ITERATIONS)


def _find_planned_stages(run: SweepRun, stages: Mapping[str, Config]) -> dict[str, int]:
    """Return the lengths that other runs have given to equal first stages, which are shared."""
    lengths: dict[str, int] = {}
    for plan in _read_plans(run.all_folders):
        if plan["seconds"] != run.seconds or STEPS_KEY in plan["given"]:
            continue
        for name, theirs in collect_stages(plan["config"]).items():
            is_first_stage = name != MAIN_STAGE and name in stages and name in plan["iterations"]
            if is_first_stage and not config_difference(theirs, stages[name], whole_run=True):
                lengths.setdefault(name, plan["iterations"][name])
    return lengths


def _is_given(given: Iterable[str], stage: str, key: str) -> bool:
    if stage == MAIN_STAGE:
        return key in given
    return any(each.endswith(f"origins.{stage}.{key}") for each in given)


def apply_plan(cfg: Config, plan: Plan, name: str = MAIN_STAGE) -> dict[str, Any]:
    """Return a config and its init configs with the schedule of a comparison."""
    # A switch that is added later may bring a stage of its own.
    scale = plan["iterations"][MAIN_STAGE] / plan["config"]["train"]["iterations"]
    iterations = plan["iterations"].get(name) or _scale(cfg["train"]["iterations"], scale)
    schedule = {
        STEPS_KEY: iterations,
        "train.log_every": max(iterations // RECORDS_PER_RUN, 1),
        "train.panels_every": max(iterations // PANELS_PER_RUN, 1),
        "train.evaluate_every": 0,
    }
    if step_time := plan["paces"].get(name):
        interval = round(CHECKPOINT_INTERVAL_S / step_time)
        schedule["train.checkpoint_every"] = max(min(interval, iterations), 1)
    options = {k: v for k, v in schedule.items() if not _is_given(plan["given"], name, k)}
    scaled = load_config(cfg, options)
    for init_name, init_cfg in cfg.get("origins", {}).items():
        scaled["origins"][init_name] = apply_plan(init_cfg, plan, init_name)
        follow_init_schedules(scaled, init_name, init_cfg, scaled["origins"][init_name])
    return scaled


def _measure_step_time(cfg: Config, run: SweepRun) -> float:
    seconds = min(CALIBRATION_FRACTION * run.seconds, MAX_CALIBRATION_S)
    return time_steps(cfg, run.folder / "pace", seconds)


def time_steps(cfg: Config, folder: Path, seconds: float) -> float:
    """Train a config briefly in a temporary folder, and return its seconds per iteration."""
    stopwatch = {"type": "hooks/stopwatch", "seconds": seconds}
    quiet = dict.fromkeys(("log_every", "panels_every", "checkpoint_every", "evaluate_every"), 0)
    # no init: the speed does not depend on the weights
    settings: dict[str, Any] = {**cfg["train"], **quiet, "iterations": 10**6}
    settings |= {"init": {}, "teacher": None}
    settings["hooks"] = [*settings.get("hooks", ()), stopwatch]
    shutil.rmtree(folder, ignore_errors=True)  # left by a killed comparison
    try:
        with contextlib.redirect_stderr(io.StringIO()):
            # the comparison has tried a step of each config
            train({**cfg, "train": settings, "origins": {}}, folder, trial_step=False)
    except TimingFinished as measured:
        return measured.pace
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    raise AssertionError("a million iterations took less than the time of a measurement")


def _read_plans(folders: Iterable[Path]) -> Iterator[dict[str, Any]]:
    files = filter(Path.is_file, (folder / "plan.json" for folder in folders))
    return map(read_plan, files)


def read_plan(file: Path) -> dict[str, Any]:
    """Return the content of a plan.json in today's form."""
    return migrate_sweep_plan(json.loads(file.read_text("utf-8")))
