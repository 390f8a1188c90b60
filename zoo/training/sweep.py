"""Train several configs for the same time on the same data, and compare what they learned."""

from __future__ import annotations

import contextlib
import io
import itertools
import json
import re
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from components.hooks.stopwatch import TimingFinished
from registry.config.files import config_name
from registry.config.loader import load_config
from registry.config.option_values import split_at_commas
from registry.config.options import parse_options
from registry.config.sections import parse_section
from registry.data.digests import digest_training_data
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError, RunError
from registry.io import provenance
from registry.io.folders import claim_folder
from registry.io.run_record import is_current_run
from registry.runtime.distributed import init_independent_ranks
from registry.runtime.progress import write_line, write_status
from registry.training.resume_checks import config_difference
from registry.training.runner import train, train_and_evaluate
from registry.training.trial.dry_run import dry_run
from registry.training.trial.preflight import config_to_start
from zoo.evaluation.label_free_scores import score_without_labels
from zoo.models.runs import training_seconds
from zoo.reports.html_pages import write_text
from zoo.reports.result_tables import write_comparison
from zoo.training.initial_weights import initial_weights
from zoo.training.process_pool import run_in_processes

# Before a run, its speed is measured for this fraction of its time budget, up to a limit.
CALIBRATION_FRACTION = 0.05
MAX_CALIBRATION_S = 30.0
PANELS_PER_RUN = 4
MAIN_STAGE = "run"  # folder of the main training stage, next to those of the configs in train.init


@dataclass(frozen=True, slots=True)
class SweepRun:
    """One run of a comparison.

    Attributes:
        name: the name of its folder.
        group: shared by runs that differ only in their seed.
        config, options, data: the arguments of :func:`registry.config.loader.load_config`.
        folder: holds plan.json, result.json and a work directory per training stage.
        seconds: its time budget for training.
    """

    name: str
    group: str
    config: str
    options: Mapping[str, Any]
    data: str | None
    folder: Path
    seconds: float

    def is_finished(self) -> bool:
        """Return whether the run has been scored; one that failed is tried again."""
        saved = self.folder / "result.json"
        return saved.is_file() and "failed" not in json.loads(saved.read_text("utf-8"))

    def load_config(self) -> dict[str, Any]:
        """Return its resolved config."""
        return load_config(self.config, self.options, data=self.data)


def parse_grid(pairs: Sequence[str]) -> dict[str, list[Any]]:
    """Parse ``key=a,b,c`` arguments: each value between commas is one choice.

    A value that is itself a list is written in brackets.

    Example:
        >>> parse_grid(["train.lr=1e-3,1e-4", "model.encoder.widths=(8,4),(16,8)"])
        {'train.lr': [0.001, 0.0001], 'model.encoder.widths': [[8, 4], [16, 8]]}

    Raises:
        ConfigError: an argument has no ``=``, or a value is empty.
    """
    grid: dict[str, list[Any]] = {}
    for pair in pairs:
        key, equals, text = pair.partition("=")
        try:
            choices = split_at_commas(text)
        except ValueError as error:
            raise ConfigError(f"--grid: '{pair}' is no list of values, as {error}.") from None
        if not equals or not all(choices):
            raise ConfigError(f"--grid: '{pair}' must have the form key=value,value.")
        grid[key] = [parse_options([f"{key}={choice}"])[key] for choice in choices]
    return grid


def plan_runs(
    configs: Sequence[str],
    out: Path,
    minutes: float,
    grid: Sequence[str] = (),
    seeds: int = 1,
    data: str | None = None,
) -> list[SweepRun]:
    """Return the runs of every config with every combination of values and every seed."""
    values = parse_grid(grid)
    runs = []
    # seeds come last, so that every group has a run early
    for seed, config, combination in itertools.product(
        range(seeds), configs, itertools.product(*values.values())
    ):
        options = dict(zip(values, combination))
        labels = [f"{key.rpartition('.')[2]}={value}" for key, value in options.items()]
        group = re.sub(r"[^\w.=+-]+", "_", " ".join([config_name(config), *labels]))
        name = f"{group}_seed={seed}" if seeds > 1 else group
        settings = {**options, "train.seed": seed} if seeds > 1 else options
        run = SweepRun(name, group, str(config), settings, data, out / name, 60 * minutes)
        runs.append(run)
    if len({run.name for run in runs}) < len(runs):
        raise ConfigError("two runs would have the same name. Name each config and value once.")
    return runs


def compare(
    configs: Sequence[str],
    out: str | Path,
    *,
    minutes: float = 10.0,
    sets: Sequence[str] = (),
    seeds: int = 1,
    data: str | None = None,
    launcher: str = "none",
) -> dict[str, Any] | None:
    """Train every combination for the same time, one on each GPU or CPU core, and compare them.

    The time per iteration is measured before a run; ``train.iterations`` follows from it, and the
    learning-rate schedule is scaled to match. Configs in ``train.init`` are trained first, within
    the same budget, which is divided in proportion to the stages' configured lengths. Repeating
    the call keeps finished runs and resumes interrupted ones.

    Args:
        configs: names or files.
        out: gets a folder per run, and compare.json, compare.md, compare.html.
        minutes: training time of each run, including its ``train.init`` stages but not start-up
            and evaluation.
        sets: ``key=a,b,c``: values to combine, see :func:`parse_grid`.
        seeds: runs of each combination.
        data: another config, whose data are used for all.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes share the runs, and the
            last one to finish compares them.

    Returns:
        The content of compare.json, see :func:`write_comparison`; None while other processes are
        still training.

    Raises:
        ConfigError: a config is wrong, or the folder holds other runs; nothing has been trained.
        Interrupted: Ctrl-C; the same call resumes.
    """
    out = Path(out)
    if not minutes > 0 or seeds < 1:
        raise ConfigError("a comparison needs --minutes above 0 and --seeds of at least 1.")
    rank, world_size = init_independent_ranks(launcher)
    runs = plan_runs(configs, out, minutes, sets, seeds, data)
    groups = {run.group: run for run in runs}
    for run in groups.values():
        try:
            cfg = run.load_config()
            if not run.is_finished():
                dry_run(config_to_start(cfg))
        except ConfigError as error:
            raise ConfigError(f"{run.group}: {error}") from error
    with claim_folder(out, rank=rank):
        for run in runs:
            _check_resumable(run)
        for run in runs[rank::world_size]:
            _discard_outdated_scores(run)
        if world_size == 1:
            run_in_processes(_run_sequentially, runs)
        else:
            _run_sequentially(runs[rank::world_size])
        files = [run.folder / "result.json" for run in runs]
        if not all(map(Path.is_file, files)):
            return None
        return write_comparison(
            [json.loads(file.read_text("utf-8")) for file in files], out, minutes
        )


def _check_resumable(run: SweepRun) -> None:
    """Check that a run's folder is empty, or was made with the same settings.

    Raises:
        ConfigError: it was trained with other settings or data, or for another time.
    """
    plan_file = run.folder / "plan.json"
    if not plan_file.is_file():
        return
    previous = json.loads(plan_file.read_text("utf-8"))
    work_dir = run.folder / MAIN_STAGE
    cfg = run.load_config()
    is_current = is_current_run(work_dir)
    changed = config_difference(previous["config"], cfg, whole_run=True, is_current=is_current)
    if previous["seconds"] != run.seconds:
        changed = "--minutes"
    if "paces" not in previous:  # the format of earlier releases
        changed = "version of keypoint-zoo"
    if changed:
        raise ConfigError(
            f"{run.folder} was trained with a different {changed}. Move that folder away, or give "
            "another --out."
        )
    if provenance.read_record(work_dir).get("inputs"):
        try:
            datasets = LazyDatasets(parse_section(cfg, "data"))
            inputs = digest_training_data(datasets, work_dir)
        except (ConfigError, OSError):  # a finished run is of use without its data
            inputs = {}
        provenance.check_unchanged(work_dir, inputs, "Move it away, or give another --out.")


def _discard_outdated_scores(run: SweepRun) -> None:
    """Have a run scored again if its metrics or the data that they use have changed."""
    if not (plan_file := run.folder / "plan.json").is_file():
        return
    plan, cfg = json.loads(plan_file.read_text("utf-8")), json.loads(json.dumps(run.load_config()))
    if any(plan["config"].get(section) != cfg.get(section) for section in ("data", "evaluate")):
        (run.folder / "result.json").unlink(missing_ok=True)
        write_text(plan_file, json.dumps({**plan, "config": cfg}, indent=2))


def _run_sequentially(runs: Sequence[SweepRun]) -> None:
    for number, run in enumerate(runs, 1):
        if not run.is_finished():
            write_line(f"run {number} of {len(runs)}: {run.name}")
            result = _train_and_score(run)
            write_text(run.folder / "result.json", json.dumps(result, indent=2))


def _train_and_score(run: SweepRun) -> dict[str, Any]:
    """Train or resume a run, score it, and return the content of its result.json."""
    result: dict[str, Any] = {"name": run.name, "group": run.group, "options": run.options}
    result |= {"config": run.config, "folder": f"{run.folder.name}/{MAIN_STAGE}"}
    try:
        cfg = run.load_config()
        step_times = _get_step_times(run, cfg)
        full_seconds = sum(
            step_times[name] * stage["train"]["iterations"]
            for name, stage in _collect_stages(cfg).items()
        )
        cfg = _scale_iterations(cfg, MAIN_STAGE, run.seconds / full_seconds, step_times)
        work_dir = run.folder / MAIN_STAGE
        job = train_and_evaluate(
            cfg, work_dir, resume="auto", find_weights=initial_weights, source=run.config
        )
        label_free = score_without_labels(job.evaluated(), cfg, job.datasets, job._start)
    except (FloatingPointError, RunError) as error:
        write_line(f"{run.name} failed: {error}")
        return {**result, "failed": str(error)}
    seconds = sum(training_seconds(run.folder / name) for name in step_times)
    panels = sorted((work_dir / "panels").glob("*.png"))
    return {
        **result,
        "iterations": cfg["train"]["iterations"],
        "minutes": seconds / 60,
        "panel": panels[-1].relative_to(run.folder.parent).as_posix() if panels else None,
        "scores": job.rows,
        "label_free": label_free,
        "left_out": job.left_out,
    }


def _collect_stages(cfg: Mapping[str, Any], name: str = MAIN_STAGE) -> dict[str, Mapping[str, Any]]:
    """Return a config and, recursively, its init configs, each by the name of its folder."""
    stages = {name: cfg}
    for init_name, init_cfg in cfg.get("origins", {}).items():
        stages |= _collect_stages(init_cfg, init_name)
    return stages


def _scale_iterations(
    cfg: Mapping[str, Any], name: str, factor: float, step_times: Mapping[str, float]
) -> dict[str, Any]:
    """Return a config whose iterations, and those of its init configs, are scaled by ``factor``."""
    iterations = max(round(cfg["train"]["iterations"] * factor), 1)
    schedule = {
        "iterations": iterations,
        "log_every": max(iterations // 50, 1),
        "panels_every": max(iterations // PANELS_PER_RUN, 1),
        "checkpoint_every": max(min(round(60 / step_times[name]), iterations), 1),
        "evaluate_every": 0,
    }
    scaled = load_config(cfg, {f"train.{key}": value for key, value in schedule.items()})
    for init_name, init_cfg in cfg.get("origins", {}).items():
        scaled["origins"][init_name] = _scale_iterations(init_cfg, init_name, factor, step_times)
    return scaled


def _get_step_times(run: SweepRun, cfg: Mapping[str, Any]) -> dict[str, float]:
    """Return the seconds per iteration of each stage, measured once and stored in plan.json."""
    plan_file = run.folder / "plan.json"
    if plan_file.is_file():
        return dict(json.loads(plan_file.read_text("utf-8"))["paces"])
    write_status("measuring the time of an iteration ...")
    step_times = {
        name: _measure_step_time(stage, run) for name, stage in _collect_stages(cfg).items()
    }
    plan = {"paces": step_times, "seconds": run.seconds, "config": cfg}
    write_text(plan_file, json.dumps(plan, indent=2))
    return step_times


def _measure_step_time(cfg: Mapping[str, Any], run: SweepRun) -> float:
    """Train a config briefly in a temporary folder, and return its seconds per iteration."""
    stopwatch = {
        "type": "hooks/stopwatch",
        "seconds": min(CALIBRATION_FRACTION * run.seconds, MAX_CALIBRATION_S),
    }
    quiet = dict.fromkeys(("log_every", "panels_every", "checkpoint_every", "evaluate_every"), 0)
    # no init: the speed does not depend on the weights
    settings = {**cfg["train"], **quiet, "iterations": 10**6, "init": {}}
    settings["hooks"] = [*settings.get("hooks", ()), stopwatch]
    folder = run.folder / "pace"
    shutil.rmtree(folder, ignore_errors=True)  # left by a killed comparison
    try:
        with contextlib.redirect_stderr(io.StringIO()):
            train({**cfg, "train": settings, "origins": {}}, folder)
    except TimingFinished as measured:
        return measured.pace
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    raise AssertionError("a million iterations took less than the time of a measurement")
