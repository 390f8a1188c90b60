"""The runs of a comparison: each config with its settings, its switches and its seeds."""

import itertools
import json
import math
import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from registry.composition.misfit import get_node
from registry.config.files import read_config
from registry.config.loaded import ConfigRef, get_load_record, source_file
from registry.config.loader import plain_options
from registry.config.locations import config_name
from registry.config.option_values import split_at_commas
from registry.config.options import parse_options
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError, UnknownKeyError, did_you_mean, prefix_errors
from registry.findings import Finding
from registry.limits import MAX_RUNS, refuse_above
from registry.runtime.progress import write_status
from registry.training.trial.dry_run import dry_run
from registry.typecheck import to_plain
from zoo.training.comparison.ablations import ABLATIONS, PARTS
from zoo.training.comparison.empty_slots import explain_no_place
from zoo.training.comparison.shared_data import SharedData, share_a_metric

STEPS_KEY = "train.iterations"
SEED_KEY = "train.seed"
# A comparison chooses these settings, unless the user has.
SCHEDULE_KEYS = ("iterations", "log_every", "panels_every", "checkpoint_every", "evaluate_every")
SKIP_NOTE = "the switch of {key} skips {config}: {reason}"


@dataclass(frozen=True, slots=True)
class SweepRun:
    """One run of a comparison.

    Attributes:
        name: the name of its folder.
        group: shared by runs that differ only in their seed.
        title: the name of its config, by which an option addresses it.
        config, options, data: what its config is loaded from.
        folder: holds plan.json, result.json and the work directory.
        seconds: its time budget for training.
        reference: the group with which it is paired; empty for the first.
        switch: the one option by which it differs from that group, if it has the same length. An
            ablation repeats it for each first stage that has the part.
        is_ablation: its switch takes a part out, so that it is no slower than that group.
        cfg: its resolved config, after :func:`resolve_runs`.
        family: the folders of the runs that get its length: all its seeds, with their switches.
        all_folders: those of all runs, with which it may share a first stage.
        timed: the configs of that family whose speed decides the length.
        given: the keys of the schedule that the user has set, such as ``train.iterations``.
        full_length: the number of steps that its config's file has.
    """

    name: str
    group: str
    title: str
    config: ConfigRef
    options: Mapping[str, Any]
    data: SharedData
    folder: Path
    seconds: float
    reference: str = ""
    switch: Mapping[str, Any] = field(default_factory=dict)
    is_ablation: bool = False
    cfg: dict[str, Any] | None = None
    family: Sequence[Path] = ()
    all_folders: Sequence[Path] = ()
    timed: Sequence[Mapping[str, Any]] = ()
    given: Sequence[str] = ()
    full_length: int = 0

    def is_finished(self) -> bool:
        """Return whether the run has been scored; one that failed is tried again."""
        saved = self.folder / "result.json"
        return saved.is_file() and "failed" not in json.loads(saved.read_text("utf-8"))

    def load_config(self) -> dict[str, Any]:
        """Return its resolved config."""
        return self.cfg or self.data.load_config(self.config, {**self.options, **self.switch})


def parse_grid(pairs: Sequence[str], of: str = "--grid") -> dict[str, list[Any]]:
    """Parse ``key=a,b,c`` arguments: each value between commas is one choice.

    A value that is itself a list is written in brackets. ``of`` is the flag that the arguments
    follow, for error messages.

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
            raise ConfigError(f"{of}: '{pair}' is no list of values, as {error}.") from None
        if not equals or not all(choices):
            raise ConfigError(f"{of}: '{pair}' must have the form key=value,value.")
        grid[key] = [parse_options([f"{key}={choice}"])[key] for choice in choices]
    return grid


def plan_runs(
    configs: Sequence[ConfigRef],
    out: Path,
    minutes: float,
    grid: Mapping[str, Any] | Sequence[str] = (),
    seeds: int = 1,
    data: SharedData | None = None,
    options: Mapping[str, Any] | None = None,
) -> list[SweepRun]:
    """Return the runs of every config with every combination of its values and every seed."""
    titles = _name_configs(configs)
    all_values, all_options = _read_choices(grid, "--grid"), plain_options(options)
    values = split_by_config(all_values, titles, "--grid")
    settings = split_by_config(all_options, titles, "--cfg-options")
    count = seeds * sum(math.prod(map(len, each.values())) for each in values)
    refuse_above(MAX_RUNS, count, "configs x --grid x --seeds", "runs")
    runs: list[SweepRun] = []
    # seeds come last, so that every group has a run early
    for offset, (title, config, choices, shared) in itertools.product(
        range(seeds), zip(titles, configs, values, settings)
    ):
        if repeated := sorted(choices.keys() & shared):
            raise ConfigError(f"--grid and --cfg-options both set {repeated[0]}. Leave one out.")
        for combination in itertools.product(*choices.values()):
            chosen = dict(zip(choices, combination))
            labels = [f"{key.rpartition('.')[2]}={value}" for key, value in chosen.items()]
            name = group = as_run_name(title, *labels)
            own = {**shared, **chosen}
            first_seed = own.get(SEED_KEY, 0)
            if seeds > 1 and isinstance(first_seed, int):
                own[SEED_KEY] = first_seed + offset
                name = f"{group}_seed={own[SEED_KEY]}"
            runs.append(
                SweepRun(
                    name, group, title, config, own, data or SharedData(), out / name, 60 * minutes
                )
            )
    if not runs:
        raise ConfigError("there is nothing to compare. Give a config, and values for each key.")
    _check_names(runs)
    return _with_references(runs)


def _with_references(runs: Sequence[SweepRun]) -> list[SweepRun]:
    """Pair each config's first values with the first config, and its others with its first."""
    first_groups = {run.title: run.group for run in reversed(runs)}
    paired = []
    for run in runs:
        first = first_groups[run.title]
        reference = runs[0].group if run.group == first else first
        paired.append(replace(run, reference="" if reference == run.group else reference))
    return paired


def add_switches(
    runs: Sequence[SweepRun],
    ablate: bool | Collection[str],
    switches: Mapping[str, Any] | Sequence[str],
    notes: list[Finding] | None = None,
) -> list[SweepRun]:
    """Return planned runs, each followed by those that differ from it in one option.

    Args:
        runs: from :func:`plan_runs`.
        ablate, switches: as for :func:`zoo.compare`.
        notes: gains a note on the configs that a switch skips, as they have no place for it.

    Raises:
        ConfigError: no config has a part that is to be taken out, or a place for a switch; the
            config that a switch names has no place for it; or a config is wrong.
    """
    parts = PARTS if ablate is True else [ablate] if isinstance(ablate, str) else ablate or ()
    if unknown := [part for part in parts if part not in PARTS]:
        raise ConfigError(
            f"--ablate: there is no part '{unknown[0]}'. Choose among {', '.join(PARTS)}, or give "
            "any other change as --switch KEY=VALUE."
        )
    titles = list(dict.fromkeys(run.title for run in runs))
    given = _read_choices(switches, "--switch")
    choices = dict(zip(titles, split_by_config(given, titles, "--switch")))
    addressed = split_by_config({key: None for key in given if ":" in key}, titles, "--switch")
    switched, found = [], set()
    for planned in runs:
        with prefix_errors(planned.group, ConfigError):
            run = replace(planned, cfg=_load(planned, len(titles) > 1))
        switched.append(run)
        for ablation in ABLATIONS:
            if ablation.part in parts and ablation.suits(run.load_config()):
                found.add(ablation.part)
                other = _switch(run, f"no_{ablation.part}", ablation.options(run.load_config()))
                switched.append(replace(other, is_ablation=True))
        for key, values in choices[run.title].items():
            if key in (STEPS_KEY, SEED_KEY):
                raise ConfigError(f"--switch keeps {key} as it is. Vary that with --grid.")
            # A part is named by its slot, and without its role and prefix.
            slot = key.removesuffix(".type").rpartition(".")[2]
            for value in values:
                label = str(value).rpartition("/")[2] if key.endswith(".type") else value
                switched.append(_switch(run, f"{slot}={label}", {key: value}))
    lacking = [part for part in parts if part not in found]
    if lacking and (ablate is not True or not found):
        raise ConfigError(
            f"--ablate: none of these configs has a {' or '.join(lacking)} to take out. Give "
            "another change as --switch KEY=VALUE."
        )
    refuse_above(MAX_RUNS, len(switched), "configs x --grid x switches x --seeds", "runs")
    _check_names(switched)
    kept, skips = _load_switched(switched, dict(zip(titles, addressed)))
    if notes is not None:
        notes += skips
    return kept


def _load_switched(
    runs: Sequence[SweepRun], addressed: Mapping[str, Collection[str]]
) -> tuple[list[SweepRun], list[Finding]]:
    """Return the runs whose configs have a place for their switch, and notes on the others.

    Args:
        runs: each switched run comes after the loaded run from which it differs.
        addressed: the title of each config -> the keys of the switches that name it.
    """
    kept: list[SweepRun] = []
    unswitched: dict[str, Any] = {}
    skipped: list[tuple[SweepRun, str]] = []
    notes: dict[tuple[str, str], Finding] = {}  # one for all values and seeds
    for run in runs:
        if not run.switch:
            unswitched = run.load_config()
        if not run.switch or run.is_ablation:
            kept.append(run)
            continue
        [key] = run.switch
        with prefix_errors(run.group, ConfigError):
            try:
                cfg = run.load_config()
                reason = explain_no_place(unswitched, cfg, key)
                if run.switch[key] is None and key.startswith("model.") and key.count(".") == 1:
                    reason = "it has no such part." if get_node(unswitched, key) is None else ""
                brief = reason
            except UnknownKeyError as error:
                reason = str(error).removeprefix("--cfg-options: ")
                brief = "it has no such key."  # without the advice, which is for a misspelt one
        if not reason:
            kept.append(replace(run, cfg=cfg))
        elif key in addressed[run.title]:
            raise ConfigError(f"--switch: {run.reference} has no place for {key}: {reason}")
        else:
            skipped.append((run, reason))
            values = {"key": key, "config": run.reference, "reason": brief}
            notes[run.reference, key] = Finding("switch_skipped", SKIP_NOTE, "note", **values)
    for run, reason in skipped:
        [key] = run.switch
        if not any(other.switch == run.switch and not other.is_ablation for other in kept):
            raise ConfigError(
                f"--switch: no config has a place for {key}. In {run.reference}: {reason}"
            )
    return kept, list(notes.values())


def _switch(run: SweepRun, label: str, options: Mapping[str, Any]) -> SweepRun:
    group = as_run_name(run.group, label)
    name = group + run.name.removeprefix(run.group)
    folder = run.folder.with_name(name)
    return replace(
        run,
        name=name,
        group=group,
        folder=folder,
        reference=run.group,
        switch=options,
        cfg=None,
    )


def _load(run: SweepRun, has_other_configs: bool) -> dict[str, Any]:
    """Return a run's config; if it lacks the key of an option, say how to address another one."""
    try:
        return run.load_config()
    except ConfigError as error:
        if has_other_configs and str(error).startswith("--cfg-options"):
            raise ConfigError(f"{error} For one config only, write CONFIG:KEY=VALUE.") from error
        raise


def as_run_name(*words: str) -> str:
    """Join words to a name that can be that of a folder."""
    return re.sub(r"[^\w.=+-]+", "_", " ".join(words))


def _check_names(runs: Sequence[SweepRun]) -> None:
    if len({run.name for run in runs}) < len(runs):
        raise ConfigError("two runs would have the same name. Name each config and value once.")


def _read_choices(given: Mapping[str, Any] | Sequence[str], flag: str) -> dict[str, list[Any]]:
    if not isinstance(given, Mapping):
        given = parse_grid([given] if isinstance(given, str) else given, flag)
    return {key: _as_choices(choices) for key, choices in to_plain(given).items()}


def split_by_config[T](
    options: Mapping[str, T], titles: Sequence[str], flag: str
) -> list[dict[str, T]]:
    """Return the options of each config: those for all, and then those of the form TITLE:KEY."""
    own = [{key: value for key, value in options.items() if ":" not in key} for _ in titles]
    for address, value in options.items():
        config, colon, key = address.rpartition(":")
        if not colon:
            continue
        title = config if config in titles else config_name(config)
        if title not in titles:
            raise ConfigError(
                f"{flag}: '{address}' is for the config '{config}', which is not compared."
                f"{did_you_mean(title, titles)}"
            )
        own[titles.index(title)][key] = value
    return own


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


def resolve_runs(runs: Sequence[SweepRun], *, shares_metric: bool = True) -> list[SweepRun]:
    """Return planned runs with their configs loaded, after a trial step for each group.

    Args:
        runs: from :func:`plan_runs` or :func:`add_switches`.
        shares_metric: if the configs have no metric in common, add one.

    Raises:
        ConfigError: a config is wrong; the message names its group.
    """
    has_several = len({run.title for run in runs}) > 1
    configs = []
    for run in runs:
        with prefix_errors(run.group, ConfigError):
            configs.append(_load(run, has_several))
    if shares_metric:
        share_a_metric(configs)
    given: dict[str, set[str]] = {}  # for all runs of a config, as a grid may hold its own value
    last_of_group = {run.group: run for run in runs}
    datasets = None
    for run, cfg in zip(runs, configs):
        if run is last_of_group[run.group] and not run.is_finished():
            with prefix_errors(run.group, ConfigError):
                data = parse_section(cfg, "data")
                if datasets is None or datasets.data != data:  # reading clips takes long
                    datasets = LazyDatasets(data)
                write_status(f"trying one step of {run.group} ...")
                dry_run(cfg, datasets)
        given.setdefault(run.title, set()).update(_find_given(cfg, {**run.options, **run.switch}))
    resolved = []
    for run, cfg in zip(runs, configs):
        family = [pair for pair in zip(runs, configs) if _is_same_but_for_seed(pair[0], run)]
        timed = [c for each, c in family if each.options == run.options and not each.is_ablation]
        resolved.append(
            replace(
                run,
                config=_source_of(run.config),
                cfg=dict(cfg),
                family=[each.folder for each, _ in family],
                all_folders=[each.folder for each in runs],
                timed=list(map(dict, timed)),
                given=sorted(given[run.title]),
                full_length=_read_schedule(cfg).get("iterations", cfg["train"]["iterations"]),
            )
        )
    return resolved


def _is_same_but_for_seed(first: SweepRun, second: SweepRun) -> bool:
    options = [{**run.options, SEED_KEY: None} for run in (first, second)]
    return first.title == second.title and options[0] == options[1]


def _read_schedule(cfg: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the section ``train`` as the file of a loaded config has it."""
    record = get_load_record(cfg)
    train: Mapping[str, Any] = (read_config(record.file, {}) if record else cfg).get("train", {})
    return train


def _find_given(cfg: Mapping[str, Any], options: Mapping[str, Any]) -> set[str]:
    """Return the keys of the schedule that options, variables or a program have set."""
    keys = set(options)
    if record := get_load_record(cfg):
        written = _read_schedule(cfg)
        keys |= {f"train.{key}" for key, value in cfg["train"].items() if value != written.get(key)}
        keys |= set(record.options)
    return {key for key in keys if key.rpartition("train.")[2] in SCHEDULE_KEYS}
