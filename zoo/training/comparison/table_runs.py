"""The runs that train the rows of a paper's table, or rehearse them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from registry.composition.misfit import get_node
from registry.config.loader import load_config, plain_options
from registry.config.options import parse_options
from registry.errors import ConfigError, prefix_errors
from registry.limits import MAX_RUNS, refuse_above
from zoo.reports.paper_tables import find_tables
from zoo.training.comparison.budget import collect_stages
from zoo.training.comparison.missing_inputs import check_inputs
from zoo.training.comparison.runs import (
    SCHEDULE_KEYS,
    SEED_KEY,
    STEPS_KEY,
    SweepRun,
    as_run_name,
    resolve_runs,
    split_by_config,
)
from zoo.training.comparison.shared_data import SharedData
from zoo.training.rehearsal import ITERATIONS, drop_impossible_scoring, rehearsal_config


@dataclass(frozen=True, slots=True)
class RowConfig:
    """What trains a row of a table; several rows may have the same.

    Attributes:
        name: of a shipped config.
        options: those that belong to the row, such as the size of its prior.
        changes: the user's options that apply to it.
    """

    name: str
    options: Mapping[str, Any]
    changes: Mapping[str, Any]

    @property
    def group(self) -> str:
        """The name that its runs share."""
        labels = (f"{key.rpartition('.')[2]}={value}" for key, value in self.options.items())
        return as_run_name(self.name, *labels)


@dataclass(frozen=True, slots=True)
class TablePlan:
    """A paper's table and its runs.

    Attributes:
        name: as the user has given it.
        parts: from :func:`zoo.reports.paper_tables.find_tables`.
        configs: by the text with which a row names its config and options.
        runs: resolved, and ready to be trained.
        real_runs: those that a rehearsal stands for; empty if this is none.
    """

    name: str
    parts: Mapping[str, Any]
    configs: Mapping[str, RowConfig]
    runs: list[SweepRun]
    real_runs: Sequence[SweepRun] = ()

    @property
    def is_rehearsal(self) -> bool:
        """Whether the runs are short, and learn from generated figures."""
        return bool(self.real_runs)


def plan_table(
    name: str, out: Path, seeds: int, options: Mapping[str, Any] | None, is_rehearsal: bool
) -> TablePlan:
    """Return a run for each seed of each row that has a config, after a trial step for each row.

    Raises:
        ConfigError: there is no such table, none of its rows has a config, an option is wrong, or
            data or weights are missing; the message names all of these.
    """
    parts = find_tables(name)
    texts = [config for part in parts.values() for _, config, *_ in part["rows"] if config]
    if not texts:
        raise ConfigError(
            f"no row of '{name}' has a config to train. For its published figures, run "
            f"keypoint-zoo evaluate --table {name}"
        )
    configs = _assign_options(list(dict.fromkeys(texts)), plain_options(options))
    refuse_above(MAX_RUNS, len(configs) * seeds, "rows x --seeds", "runs")
    # seeds come last, so that every row has a run early
    runs = [
        _plan_run(each, n, out, is_rehearsal) for n in range(seeds) for each in configs.values()
    ]
    real_runs = runs if is_rehearsal else []
    if is_rehearsal:
        steps = {each.group: each.changes.get(STEPS_KEY, ITERATIONS) for each in configs.values()}
        runs = [_as_rehearsal(run, steps[run.group]) for run in runs]
    check_inputs([run for run in runs if not run.is_finished()])
    if is_rehearsal:
        runs = _drop_impossible_scoring(runs)
    runs = list(map(_keep_schedule, resolve_runs(runs, shares_metric=False)))
    return TablePlan(name, parts, configs, runs, real_runs)


def _assign_options(texts: Sequence[str], options: Mapping[str, Any]) -> dict[str, RowConfig]:
    """Give each option to the rows that have its key, since the methods have different parts."""
    names = list(dict.fromkeys(text.split()[0] for text in texts))
    changes = dict(zip(names, split_by_config(options, names, "--cfg-options")))
    shipped = {name: load_config(name) for name in names} if options else {}
    for key in options:
        parent = key.rpartition(".")[0] or key
        lacking = [name for name in names if get_node(shipped[name], parent) is None]
        if len(lacking) < len(names):  # or else loading explains the mistake
            for name in lacking:
                if f"{name}:{key}" not in options:
                    del changes[name][key]
    configs = {}
    for text in texts:
        name, *words = text.split()
        configs[text] = RowConfig(name, parse_options(words), changes[name])
        if repeated := sorted(configs[text].options.keys() & changes[name]):
            raise ConfigError(f"--cfg-options: the table's rows set {repeated[0]}. Leave it out.")
    return configs


def _plan_run(config: RowConfig, number: int, out: Path, is_rehearsal: bool) -> SweepRun:
    """Return a run at its real length; in a rehearsal, a given length is only the rehearsal's."""
    options = {**config.options, **config.changes}
    if is_rehearsal:
        options.pop(STEPS_KEY, None)
    first_seed = options.get(SEED_KEY, 0)
    options[SEED_KEY] = first_seed + number if isinstance(first_seed, int) else first_seed
    # Even a single run is named by its seed, so that it is kept when more seeds are asked for.
    name = f"{config.group}_seed={options[SEED_KEY]}"
    with prefix_errors(config.group, ConfigError):
        cfg = load_config(config.name, options)
    return SweepRun(
        name, config.group, config.name, config.name, options, SharedData(), out / name, 0, cfg=cfg
    )


def _as_rehearsal(run: SweepRun, iterations: Any) -> SweepRun:
    with prefix_errors(run.group, ConfigError):
        load_config(run.load_config(), {STEPS_KEY: iterations})  # refuses what is no length
        return replace(run, cfg=rehearsal_config(run.load_config(), None, iterations))


def _drop_impossible_scoring(runs: Sequence[SweepRun]) -> list[SweepRun]:
    """Return rehearsed runs without the metrics that figures cannot serve; one seed is tried."""
    configs = {run.group: run.load_config() for run in runs}
    unscored = {g for g, cfg in configs.items() if "evaluate" not in drop_impossible_scoring(cfg)}
    return [
        replace(run, cfg={k: v for k, v in run.load_config().items() if k != "evaluate"})
        if run.group in unscored
        else run
        for run in runs
    ]


def _keep_schedule(run: SweepRun) -> SweepRun:
    """Mark a run's steps, logs and checkpoints as given, so that the comparison chooses none.

    The lengths of its first stages stay open, so that a shortened run shortens them too.
    """
    keys = [f"train.{key}" for key in SCHEDULE_KEYS]
    _, *stages = collect_stages(run.load_config())
    keys += [f"origins.{stage}.{key}" for stage in stages for key in keys if key != STEPS_KEY]
    return replace(run, given=sorted({*run.given, *keys}))
