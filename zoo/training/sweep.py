"""The runs of a comparison: their names, their lengths, and their training."""

import contextlib
import io
import itertools
import json
import math
import re
import shutil
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from components.hooks.stopwatch import TimingFinished
from registry.config.files import read_config
from registry.config.loaded import ConfigRef, get_load_record, source_file
from registry.config.loader import load_config, plain_options
from registry.config.locations import config_name
from registry.config.option_values import split_at_commas
from registry.config.options import parse_options
from registry.data.digests import check_finished_run
from registry.errors import ConfigError, RunError, prefix_errors
from registry.io import provenance
from registry.io.atomic import write_json
from registry.io.folders import lock_file_of
from registry.io.locks import exclusive_lock
from registry.limits import MAX_ITERATIONS, MAX_RUNS, refuse_above
from registry.migrations.folders import migrate_sweep_plan
from registry.runtime.progress import write_line, write_status
from registry.training.resume_checks import config_difference
from registry.training.runner import train, train_and_evaluate
from registry.training.trial.dry_run import dry_run
from registry.type_aliases import PathLike
from registry.typecheck import to_plain
from zoo.evaluation.label_free_scores import score_without_labels
from zoo.models.runs import training_seconds
from zoo.training.initial_weights import initial_weights

# Before a run, its speed is measured for this fraction of its time budget, up to a limit.
CALIBRATION_FRACTION = 0.05
MAX_CALIBRATION_S = 30.0
PANELS_PER_RUN = 4
RECORDS_PER_RUN = 50
CHECKPOINT_INTERVAL_S = 60
STEPS_KEY = "train.iterations"
SEED_KEY = "train.seed"
# A comparison chooses these settings, unless the user has.
SCHEDULE_KEYS = ("iterations", "log_every", "panels_every", "checkpoint_every", "evaluate_every")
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
        seed_folders: those of the runs of all its seeds, also in a grid. They get one length.
        cfg: its resolved config, after :func:`resolve_runs`.
        given: the keys of the schedule that the user has set, such as ``train.iterations``.
    """

    name: str
    group: str
    config: ConfigRef
    options: Mapping[str, Any]
    data: PathLike | None
    folder: Path
    seconds: float
    seed_folders: Sequence[Path] = ()
    cfg: dict[str, Any] | None = None
    given: Sequence[str] = ()

    def is_finished(self) -> bool:
        """Return whether the run has been scored; one that failed is tried again."""
        saved = self.folder / "result.json"
        return saved.is_file() and "failed" not in json.loads(saved.read_text("utf-8"))

    def load_config(self) -> dict[str, Any]:
        """Return its resolved config."""
        return self.cfg or load_config(self.config, self.options, data=self.data)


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
    configs: Sequence[ConfigRef],
    out: Path,
    minutes: float,
    grid: Mapping[str, Any] | Sequence[str] = (),
    seeds: int = 1,
    data: PathLike | None = None,
    options: Mapping[str, Any] | None = None,
) -> list[SweepRun]:
    """Return the runs of every config with every combination of values and every seed."""
    if not isinstance(grid, Mapping):
        grid = parse_grid([grid] if isinstance(grid, str) else grid)
    values = {key: _as_choices(choices) for key, choices in to_plain(grid).items()}
    shared = plain_options(options)
    if repeated := sorted(values.keys() & shared):
        raise ConfigError(f"--grid and --cfg-options both set {repeated[0]}. Leave one out.")
    count = seeds * len(configs) * math.prod(map(len, values.values()))
    refuse_above(MAX_RUNS, count, "configs x --grid x --seeds", "runs")
    runs = []
    # seeds come last, so that every group has a run early
    for offset, (title, config), combination in itertools.product(
        range(seeds), zip(_name_configs(configs), configs), itertools.product(*values.values())
    ):
        chosen = dict(zip(values, combination))
        labels = [f"{key.rpartition('.')[2]}={value}" for key, value in chosen.items()]
        name = group = re.sub(r"[^\w.=+-]+", "_", " ".join([title, *labels]))
        settings = {**shared, **chosen}
        first_seed = settings.get(SEED_KEY, 0)
        if seeds > 1 and isinstance(first_seed, int):
            settings[SEED_KEY] = first_seed + offset
            name = f"{group}_seed={settings[SEED_KEY]}"
        runs.append(SweepRun(name, group, config, settings, data, out / name, 60 * minutes))
    if not runs:
        raise ConfigError("there is nothing to compare. Give a config, and values for each key.")
    if len({run.name for run in runs}) < len(runs):
        raise ConfigError("two runs would have the same name. Name each config and value once.")
    return runs


def _as_choices(values: Any) -> list[Any]:
    if isinstance(values, (str, Mapping)) or not isinstance(values, Iterable):
        return [values]
    # A set has another order in each process.
    ordered = sorted(values, key=str) if isinstance(values, (set, frozenset)) else values
    return list(map(to_plain, ordered))


def _source_of(config: ConfigRef) -> str:
    return str(config if isinstance(config, (str, Path)) else source_file(config) or "config")


def _name_configs(configs: Sequence[ConfigRef]) -> list[str]:
    """Return a name for each config; those that were loaded from one file are numbered."""
    names = [config_name(_source_of(config)) for config in configs]
    counts = Counter(names)
    return [
        name if counts[name] == 1 or isinstance(config, (str, Path)) else f"{name}_{number}"
        for number, (name, config) in enumerate(zip(names, configs), 1)
    ]


def resolve_runs(runs: Sequence[SweepRun]) -> list[SweepRun]:
    """Return planned runs with their configs loaded, after a trial step for each group.

    Raises:
        ConfigError: a config is wrong; the message names its group.
    """
    configs = []
    given: dict[int, set[str]] = {}  # for all runs of a config, as a grid may hold its own value
    last_of_group = {run.group: run for run in runs}
    for run in runs:
        with prefix_errors(run.group, ConfigError):
            cfg = run.load_config()
            if run is last_of_group[run.group] and not run.is_finished():
                dry_run(cfg)
        configs.append(dict(cfg))
        given.setdefault(id(run.config), set()).update(_find_given(cfg, run.options))
    return [
        replace(
            run,
            config=_source_of(run.config),
            seed_folders=[each.folder for each in runs if _is_same_but_for_seed(each, run)],
            cfg=cfg,
            given=sorted(given[id(run.config)]),
        )
        for run, cfg in zip(runs, configs)
    ]


def _is_same_but_for_seed(first: SweepRun, second: SweepRun) -> bool:
    options = [{**run.options, SEED_KEY: None} for run in (first, second)]
    return first.config is second.config and options[0] == options[1]


def _find_given(cfg: Mapping[str, Any], options: Mapping[str, Any]) -> set[str]:
    """Return the keys of the schedule that options, variables or a program have set."""
    keys = set(options)
    if record := get_load_record(cfg):
        written = read_config(record.file, {}).get("train", {})
        keys |= {f"train.{key}" for key, value in cfg["train"].items() if value != written.get(key)}
        keys |= set(record.options)
    return {key for key in keys if key.rpartition("train.")[2] in SCHEDULE_KEYS}


def check_resumable(run: SweepRun) -> None:
    """Check that a run's folder is empty, or was made with the same settings.

    Raises:
        ConfigError: it was trained with other settings or data, or for another time.
    """
    plan_file = run.folder / "plan.json"
    if not plan_file.is_file():
        return
    previous = _read_plan(plan_file)
    cfg = run.load_config()
    changed = config_difference(previous["config"], cfg, whole_run=True)
    was_timed = STEPS_KEY not in previous["given"]
    if was_timed and previous["seconds"] != run.seconds:
        changed = "--minutes"
    if was_timed == (STEPS_KEY in run.given):
        changed = STEPS_KEY
    if previous["paces"] is None:
        changed = "version of keypoint-zoo"
    if changed:
        raise ConfigError(
            f"{run.folder} was trained with a different {changed}. Move that folder away, or give "
            "another --out."
        )
    check_finished_run(cfg, run.folder / MAIN_STAGE, "Move it away, or give another --out.")


def discard_outdated_scores(run: SweepRun) -> None:
    """Have a run scored again if its metrics or the data that they use have changed."""
    if not (plan_file := run.folder / "plan.json").is_file():
        return
    plan, cfg = _read_plan(plan_file), json.loads(json.dumps(run.load_config()))
    if any(plan["config"].get(section) != cfg.get(section) for section in ("data", "evaluate")):
        (run.folder / "result.json").unlink(missing_ok=True)
        write_json(plan_file, {**plan, "config": cfg, "release": provenance.RELEASE})


def run_sequentially(runs: Sequence[SweepRun]) -> None:
    """Train and score those runs that are not finished."""
    for number, run in enumerate(runs, 1):
        if not run.is_finished():
            write_line(f"run {number} of {len(runs)}: {run.name}")
            result = _train_and_score(run)
            write_json(run.folder / "result.json", result)


def _train_and_score(run: SweepRun) -> dict[str, Any]:
    """Train or resume a run, score it, and return the content of its result.json."""
    result: dict[str, Any] = {"name": run.name, "group": run.group, "options": run.options}
    result |= {"config": run.config, "folder": f"{run.folder.name}/{MAIN_STAGE}"}
    try:
        plan = _get_plan(run)
        cfg = _apply_plan(run.load_config(), plan, _find_scale(run.load_config(), plan))
        result["timed"] = STEPS_KEY not in plan["given"]
        work_dir = run.folder / MAIN_STAGE
        job = train_and_evaluate(
            cfg, work_dir, resume="auto", find_weights=initial_weights, source=str(run.config)
        )
        label_free = score_without_labels(job.evaluated(), cfg, job.datasets, job._start)
    except (FloatingPointError, RunError) as error:
        write_line(f"{run.name} failed: {error}")
        return {**result, "failed": str(error)}
    seconds = sum(training_seconds(run.folder / name) for name in _collect_stages(cfg))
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


def _is_given(plan: Mapping[str, Any], stage: str, key: str) -> bool:
    if stage == MAIN_STAGE:
        return key in plan["given"]
    return any(each.endswith(f"origins.{stage}.{key}") for each in plan["given"])


def _find_scale(cfg: Mapping[str, Any], plan: Mapping[str, Any]) -> float:
    """Return the factor by which the stages without a given length fill the time together."""
    if STEPS_KEY in plan["given"]:
        return 1.0
    full_seconds = sum(
        plan["paces"][name] * stage["train"]["iterations"]
        for name, stage in _collect_stages(cfg).items()
        if not _is_given(plan, name, STEPS_KEY)
    )
    return float(plan["seconds"] / full_seconds)


def _apply_plan(
    cfg: Mapping[str, Any], plan: Mapping[str, Any], scale: float, name: str = MAIN_STAGE
) -> dict[str, Any]:
    """Return a config and its init configs with the schedule of a comparison."""
    iterations = cfg["train"]["iterations"]
    if not _is_given(plan, name, STEPS_KEY):
        iterations = min(max(round(iterations * scale), 1), MAX_ITERATIONS)
    schedule = {
        STEPS_KEY: iterations,
        "train.log_every": max(iterations // RECORDS_PER_RUN, 1),
        "train.panels_every": max(iterations // PANELS_PER_RUN, 1),
        "train.evaluate_every": 0,
    }
    if step_time := plan["paces"].get(name):
        interval = round(CHECKPOINT_INTERVAL_S / step_time)
        schedule["train.checkpoint_every"] = max(min(interval, iterations), 1)
    options = {key: value for key, value in schedule.items() if not _is_given(plan, name, key)}
    scaled = load_config(cfg, options)
    for init_name, init_cfg in cfg.get("origins", {}).items():
        scaled["origins"][init_name] = _apply_plan(init_cfg, plan, scale, init_name)
    return scaled


def _get_plan(run: SweepRun) -> dict[str, Any]:
    """Return a run's plan.json, whose seconds per iteration are measured once for all seeds."""
    if plan := _read_first_plan([run.folder]):
        return plan
    cfg = run.load_config()
    paces = {}
    if STEPS_KEY not in run.given and not _read_first_plan(run.seed_folders):
        write_status("measuring the time of an iteration ...")
        paces = {name: _measure_step_time(each, run) for name, each in _collect_stages(cfg).items()}
    plan = {"paces": paces, "seconds": run.seconds, "given": run.given}
    # Several processes may have measured at once; the first to get here decides.
    with exclusive_lock(lock_file_of(run.folder.parent / "plans")):
        plan = {
            **(_read_first_plan(run.seed_folders) or plan),
            "config": cfg,
            "release": provenance.RELEASE,
        }
        write_json(run.folder / "plan.json", plan)
    return plan


def _read_first_plan(folders: Sequence[Path]) -> dict[str, Any] | None:
    files = filter(Path.is_file, (folder / "plan.json" for folder in folders))
    return next(map(_read_plan, files), None)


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


def _read_plan(file: Path) -> dict[str, Any]:
    return migrate_sweep_plan(json.loads(file.read_text("utf-8")))
