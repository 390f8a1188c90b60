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

from components.hooks.stopwatch import Measured
from registry.config.loader import config_name, load_config, parse_options
from registry.errors import ConfigError, RunError
from registry.io.atomic import atomic_write
from registry.io.locks import exclusive_lock
from registry.runtime.distributed import init_independent_ranks
from registry.runtime.progress import write_line
from registry.training.dry_run import dry_run
from registry.training.job import config_difference
from registry.training.runner import train
from registry.training.runner import train_and_evaluate as train_and_score
from zoo.experiments.label_free_scores import score_without_labels
from zoo.experiments.process_pool import run_in_processes
from zoo.experiments.result_tables import write_comparison

MEASURED = 0.05  # of the time of a run, before it, at most
LONGEST = 30.0  # seconds
PANELS = 4  # per run
RUN = "run"  # the folder of a run's own training, beside those of what it starts from


@dataclass(frozen=True, slots=True)
class SweepRun:
    """One run of a comparison.

    Attributes:
        name: of its folder.
        group: the same for runs that differ in their seed alone.
        config, options, data: as of :func:`registry.config.loader.load_config`.
        folder: of the run; its files and those of a training are the same.
        seconds: how long it trains.
    """

    name: str
    group: str
    config: str
    options: Mapping[str, Any]
    data: str | None
    folder: Path
    seconds: float

    def done(self) -> bool:
        """Return whether the run has been scored; one that failed is tried again."""
        saved = self.folder / "result.json"
        return saved.is_file() and "failed" not in json.loads(saved.read_text("utf-8"))

    def resolved(self) -> dict[str, Any]:
        """Return its config."""
        return load_config(self.config, self.options, data=self.data)


def parse_grid(pairs: Sequence[str]) -> dict[str, list[Any]]:
    """Parse ``key=a,b,c`` words: each value between commas is one choice.

    A value that is itself a list stands in brackets.

    Example:
        >>> parse_grid(["train.lr=1e-3,1e-4", "model.encoder.widths=(8,4),(16,8)"])
        {'train.lr': [0.001, 0.0001], 'model.encoder.widths': [[8, 4], [16, 8]]}

    Raises:
        ConfigError: a word has no ``=``, or a value is empty.
    """
    found: dict[str, list[Any]] = {}
    for pair in pairs:
        key, equals, text = pair.partition("=")
        words = _split(text)
        if not equals or not all(words):
            raise ConfigError(f"--set: '{pair}' must have the form key=value,value.")
        found[key] = [parse_options([f"{key}={word}"])[key] for word in words]
    return found


def _split(text: str) -> list[str]:
    """Split at the commas outside of brackets and quotes."""
    words, depth, quote = [""], 0, ""
    for letter in text:
        if quote:
            quote = "" if letter == quote else quote
        elif letter in "'\"":
            quote = letter
        elif letter == "," and not depth:
            words.append("")
            continue
        depth += 0 if quote else (letter in "([{") - (letter in ")]}")
        words[-1] += letter
    return [word.strip() for word in words]


def plan_runs(
    configs: Sequence[str],
    out: Path,
    minutes: float,
    sets: Sequence[str] = (),
    seeds: int = 1,
    data: str | None = None,
) -> list[SweepRun]:
    """Return the runs of every config with every combination of values and every seed."""
    values = parse_grid(sets)
    found = []
    # seeds come last, so that every group has a run early
    for seed, config, chosen in itertools.product(
        range(seeds), configs, itertools.product(*values.values())
    ):
        options = dict(zip(values, chosen))
        words = [f"{key.rpartition('.')[2]}={value}" for key, value in options.items()]
        group = re.sub(r"[^\w.=+-]+", "_", " ".join([config_name(config), *words]))
        name = f"{group}_seed={seed}" if seeds > 1 else group
        settings = {**options, "train.seed": seed} if seeds > 1 else options
        plan = SweepRun(name, group, str(config), settings, data, out / name, 60 * minutes)
        found.append(plan)
    if len({plan.name for plan in found}) < len(found):
        raise ConfigError("two runs would have the same name. Name each config and value once.")
    return found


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
    """Train every combination for the same time, one on each GPU or core, and compare them.

    How long an iteration takes is measured before a run; ``train.iterations`` follows from it, and
    the schedule of the learning rate is stretched to it. Configs in ``train.init`` are trained
    first, within the same time: each gets the share that it has in the configs as they stand.
    Repeating the call keeps finished runs and resumes the interrupted.

    Args:
        configs: names or files.
        out: gets a folder per run, and compare.json, compare.md, compare.html.
        minutes: training time of each run and of what it starts from, without start and
            evaluation.
        sets: ``key=a,b,c``: values to combine, see :func:`parse_grid`.
        seeds: runs of each combination.
        data: another config, whose data are used for all.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes share the runs, and the
            last one to finish compares them.

    Returns:
        What compare.json holds, see :func:`zoo.experiments.result_tables.summary`; None while other processes
        are still training.

    Raises:
        ConfigError: a config is wrong, or the folder holds other runs; nothing has been trained.
        Interrupted: Ctrl-C; the same call continues.
    """
    out = Path(out)
    if not minutes > 0 or seeds < 1:
        raise ConfigError("a comparison needs --minutes above 0 and --seeds of at least 1.")
    rank, ranks = init_independent_ranks(launcher)
    todo = plan_runs(configs, out, minutes, sets, seeds, data)
    groups = {plan.group: plan for plan in todo}
    for plan in groups.values():
        try:
            cfg = plan.resolved()
            if not plan.done():
                dry_run(cfg)
        except ConfigError as error:
            raise ConfigError(f"{plan.group}: {error}") from error
    busy = f"another comparison is writing in '{out}' ({{}}). Wait for it."
    with exclusive_lock(out / f".claim{rank or ''}", busy):
        for plan in todo:
            _require_same(plan)
        if ranks == 1:
            run_in_processes(_one_by_one, todo)
        else:
            _one_by_one(todo[rank::ranks])
        files = [plan.folder / "result.json" for plan in todo]
        if not all(map(Path.is_file, files)):
            return None
        return write_comparison(
            [json.loads(file.read_text("utf-8")) for file in files], out, minutes
        )


def _require_same(plan: SweepRun) -> None:
    """Check that the plan's folder is empty or of this plan.

    Raises:
        ConfigError: it was trained with other settings, or for another time.
    """
    saved = plan.folder / "plan.json"
    if not saved.is_file():
        return
    before = json.loads(saved.read_text("utf-8"))
    changed = config_difference(before["config"], plan.resolved(), whole_run=True)
    if before["seconds"] != plan.seconds:
        changed = "--minutes"
    if "paces" not in before:  # December 2026 and earlier
        changed = "version of keypoint-zoo"
    if changed:
        raise ConfigError(
            f"{plan.folder} was trained with a different {changed}. Move that folder away, or give "
            "another --out."
        )


def _one_by_one(todo: Sequence[SweepRun]) -> None:
    for number, plan in enumerate(todo, 1):
        if not plan.done():
            write_line(f"run {number} of {len(todo)}: {plan.name}")
            result = _result(plan)
            with atomic_write(plan.folder / "result.json") as temporary:
                temporary.write_text(json.dumps(result, indent=2) + "\n", encoding="utf-8")


def _result(plan: SweepRun) -> dict[str, Any]:
    """Train, or finish training, and score."""
    found: dict[str, Any] = {"name": plan.name, "group": plan.group, "options": plan.options}
    found |= {"config": plan.config, "folder": f"{plan.folder.name}/{RUN}"}
    try:
        cfg = plan.resolved()
        paces = _paces(plan, cfg)
        whole = sum(
            paces[name] * each["train"]["iterations"] for name, each in _trainings(cfg).items()
        )
        cfg = _stretched(cfg, RUN, plan.seconds / whole, paces)
        work = plan.folder / RUN
        job = train_and_score(cfg, work, resume="auto")
        free = score_without_labels(job.evaluated(), cfg, job.datasets)
    except (FloatingPointError, RunError) as error:
        write_line(f"{plan.name} failed: {error}")
        return {**found, "failed": str(error)}
    panels = sorted((work / "panels").glob("*.png"))
    return {
        **found,
        "iterations": cfg["train"]["iterations"],
        "minutes": sum(_spent(plan.folder / each / "scalars.jsonl") for each in paces) / 60,
        "panel": panels[-1].relative_to(plan.folder.parent).as_posix() if panels else None,
        "scores": job.rows,
        "label_free": free,
        "left_out": job.left_out,
    }


def _trainings(cfg: Mapping[str, Any], name: str = RUN) -> dict[str, Mapping[str, Any]]:
    """Return a config and all that it starts from, each by the name of its folder."""
    found = {name: cfg}
    for first, origin in cfg.get("origins", {}).items():
        found |= _trainings(origin, first)
    return found


def _stretched(
    cfg: Mapping[str, Any], name: str, share: float, paces: Mapping[str, float]
) -> dict[str, Any]:
    """Return a config with ``share`` times its iterations, and so the configs it starts from."""
    iterations = max(round(cfg["train"]["iterations"] * share), 1)
    often = {
        "iterations": iterations,
        "log_every": max(iterations // 50, 1),
        "panels_every": max(iterations // PANELS, 1),
        "checkpoint_every": max(min(round(60 / paces[name]), iterations), 1),
        "evaluate_every": 0,
    }
    found = load_config(cfg, {f"train.{key}": value for key, value in often.items()})
    for first, origin in cfg.get("origins", {}).items():
        found["origins"][first] = _stretched(origin, first, share, paces)
    return found


def _paces(plan: SweepRun, cfg: Mapping[str, Any]) -> dict[str, float]:
    """Return the seconds per iteration of each training, measured once and kept in the folder."""
    saved = plan.folder / "plan.json"
    if saved.is_file():
        return dict(json.loads(saved.read_text("utf-8"))["paces"])
    write_line("measuring the time of an iteration ...")
    paces = {name: _pace(each, plan) for name, each in _trainings(cfg).items()}
    write_line(
        ", ".join(f"{name}: {pace:.3g} seconds per iteration" for name, pace in paces.items())
    )
    with atomic_write(saved) as temporary:
        kept = {"paces": paces, "seconds": plan.seconds, "config": cfg}
        temporary.write_text(json.dumps(kept, indent=2) + "\n", encoding="utf-8")
    return paces


def _pace(cfg: Mapping[str, Any], plan: SweepRun) -> float:
    stop = {"type": "hooks/stopwatch", "seconds": min(MEASURED * plan.seconds, LONGEST)}
    quiet = dict.fromkeys(("log_every", "panels_every", "checkpoint_every", "evaluate_every"), 0)
    settings = {**cfg["train"], **quiet, "iterations": 10**6, "init": {}}  # random weights do
    settings["hooks"] = [*settings.get("hooks", ()), stop]
    folder = plan.folder / "pace"
    shutil.rmtree(folder, ignore_errors=True)  # of a killed comparison
    try:
        with contextlib.redirect_stderr(io.StringIO()):
            train({**cfg, "train": settings, "origins": {}}, folder)
    except Measured as measured:
        return measured.pace
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    raise AssertionError("a million iterations took less than the time of a measurement")


def _spent(scalars: Path) -> float:
    """Return the seconds of training, from the pace of each part; also of a resumed run."""
    lines = map(json.loads, scalars.read_text("utf-8").splitlines())
    total, before = 0.0, 0
    for line in lines:
        if "seconds_per_iteration" in line:
            total += line["seconds_per_iteration"] * (line["iteration"] - before)
            before = line["iteration"]
    return total
