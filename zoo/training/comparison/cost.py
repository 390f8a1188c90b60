"""What the runs of a paper's table will cost: their steps, and their hours on this device.

The folder's ``step_times.json`` keeps the measured seconds of a step, by device and settings.
"""

import hashlib
import json
import platform
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import torch

from registry.errors import ConfigError, RunError, prefix_errors
from registry.evaluation.results_table import align_columns
from registry.io import checkpoint
from registry.io.atomic import write_json
from registry.io.folders import lock_file_of
from registry.io.locks import exclusive_lock
from registry.runtime.device import select_device
from registry.runtime.progress import write_status
from registry.wording import format_count
from zoo.formatting import format_duration
from zoo.training.comparison.budget import (
    MAIN_STAGE,
    apply_plan,
    collect_stages,
    draft_plan,
    time_steps,
)
from zoo.training.comparison.first_stages import locate_first_stages
from zoo.training.comparison.runs import STEPS_KEY, SweepRun
from zoo.training.comparison.table_runs import TablePlan

STEP_TIMES_FILE = "step_times.json"
TIMING_S = 5.0  # for each config, after its first steps

Config = Mapping[str, Any]
StepTimes = Mapping[tuple[str, str], float | None]  # by group and stage; None if its steps fail


@dataclass(frozen=True, slots=True)
class Training:
    """A run, or a first stage of one or more runs.

    Attributes:
        group: of the first run that needs it.
        stage: its name in :func:`collect_stages`.
        cfg: as it will be trained.
        steps: those that it has yet to take.
        num_runs: how many runs need it.
    """

    group: str
    stage: str
    cfg: Config
    steps: int
    num_runs: int = 1


def estimate_cost(table: TablePlan, out: Path, processes: int) -> list[str]:
    """Time a few steps of each config, and return lines on the training that is left.

    A rehearsal also says what the real runs would cost.

    Args:
        table: its runs.
        out: their folder.
        processes: how many share the runs.

    Raises:
        ConfigError: a config cannot be trained.
    """
    unfinished = [run for run in table.runs if not run.is_finished()]
    timed = table.runs if table.is_rehearsal else unfinished
    configs = {run.name: apply_plan(run.load_config(), draft_plan(run, {})) for run in timed}
    trainings = _list_trainings(unfinished, configs, resumes=True)
    stages = {(each.group, each.stage): each.cfg for each in trainings}
    if table.is_rehearsal:
        stages = {
            (run.group, name): cfg
            for run in timed
            for name, cfg in collect_stages(configs[run.name]).items()
        }
    times = _get_step_times(stages, out)

    title = f"rehearsal of {table.name}" if table.is_rehearsal else table.name
    count = format_count(len(table.runs), "run")
    lines = [f"{title}: {count} in {out}, of which {len(unfinished)} still to do"]
    rows = (row for part in table.parts.values() for row in part["rows"])
    if untrained := dict.fromkeys(method for method, config, *_ in rows if not config):
        lines.append(f"not trained, for lack of a config: {'; '.join(untrained)}")
    if trainings:
        lines += [*_tabulate(trainings, times), _sum_up(trainings, times, processes)]
    if table.is_rehearsal:
        real_configs = {run.name: run.load_config() for run in table.real_runs}
        real = _list_trainings(table.real_runs, real_configs, resumes=False)
        title = "the real runs, at this speed"
        changes = {key for each in table.configs.values() for key in each.changes} - {STEPS_KEY}
        if changes:  # a smaller batch or network takes far less time than the paper's
            title = f"full-length runs with your {', '.join(sorted(changes))}, and not the paper's"
        lines.append(f"{title}: {_sum_up(real, times, processes)}")
    return [*lines, "These times leave out the scoring, and any waiting for a slow disk."]


def _list_trainings(
    runs: Sequence[SweepRun], configs: Mapping[str, Config], *, resumes: bool
) -> list[Training]:
    """Return what some runs have to train; a first stage that they share is listed once."""
    trainings: dict[Path, Training] = {}
    for run in runs:
        for name, folder, cfg in _locate_stages(run, configs[run.name]):
            if known := trainings.get(folder):
                trainings[folder] = replace(known, num_runs=known.num_runs + 1)
                continue
            last = folder / "last.pth"
            done = checkpoint.load(last)["iteration"] if resumes and last.is_file() else 0
            trainings[folder] = Training(run.group, name, cfg, cfg["train"]["iterations"] - done)
    return [each for each in trainings.values() if each.steps > 0]


def _locate_stages(run: SweepRun, cfg: Config) -> Iterator[tuple[str, Path, Config]]:
    root = locate_first_stages(cfg, run.folder.parent)
    for name, stage in reversed(collect_stages(cfg).items()):
        yield name, (run.folder if name == MAIN_STAGE else root) / name, stage


def _get_step_times(stages: Mapping[tuple[str, str], Config], out: Path) -> StepTimes:
    """Return the seconds of a step of each stage; one process measures, and the others wait."""
    file = out / STEP_TIMES_FILE
    times: dict[tuple[str, str], float | None] = {}
    with exclusive_lock(lock_file_of(file)):
        stored = json.loads(file.read_text("utf-8")) if file.is_file() else {}
        for (group, stage), cfg in stages.items():
            name = group if stage == MAIN_STAGE else stage
            if (key := _digest_speed(cfg)) not in stored:
                write_status(f"timing a few steps of {name} ...")
                try:
                    with prefix_errors(name, ConfigError):
                        stored[key] = time_steps(cfg, out / "pace", TIMING_S)
                except FloatingPointError, RunError:  # its run reports this, and the others go on
                    pass
                else:
                    write_json(file, stored)
            times[group, stage] = stored.get(key)
    return times


def _digest_speed(cfg: Config) -> str:
    """Return a text that is equal for configs whose steps take equally long here."""
    settings = {k: v for k, v in cfg["train"].items() if k not in ("seed", "iterations")}
    data = {key: value for key, value in cfg["data"].items() if key != "prior_size"}
    values = [_name_device(), cfg["model"], cfg["losses"], data, settings]
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()[:16]


def _name_device() -> str:
    device = select_device()
    if device.type == "cuda":
        return torch.cuda.get_device_name(device)
    if device.type == "cpu":
        return f"{platform.machine()} CPU with {format_count(torch.get_num_threads(), 'thread')}"
    return device.type.upper()


def _tabulate(trainings: Sequence[Training], times: StepTimes) -> list[str]:
    by_name: dict[str, list[Training]] = {}
    for each in trainings:
        by_name.setdefault(each.group if each.stage == MAIN_STAGE else each.stage, []).append(each)
    cells = [["config", "runs", "steps in all", "s per step", "hours", ""]]
    for name, members in by_name.items():
        steps = sum(each.steps for each in members)
        seconds = sum(_count_seconds(each, times) for each in members)
        speed = [f"{seconds / steps:.3g}", f"{seconds / 3600:.1f}"] if seconds else ["fails", ""]
        users = format_count(sum(each.num_runs for each in members), "run")
        remark = "" if members[0].stage == MAIN_STAGE else f"first stage of {users}"
        cells.append([name, str(len(members)), f"{steps:,}", *speed, remark])
    return align_columns(cells)


def _count_seconds(training: Training, times: StepTimes) -> float:
    return training.steps * (times[training.group, training.stage] or 0.0)


def _sum_up(trainings: Sequence[Training], times: StepTimes, processes: int) -> str:
    seconds = [_count_seconds(each, times) for each in trainings]
    steps = sum(each.steps for each in trainings)
    text = f"{steps:,} steps, about {format_duration(sum(seconds))} on one {_name_device()}"
    if processes > 1:  # each training stays in one process
        shortest = format_duration(max(sum(seconds) / processes, *seconds))
        text += f", and at best {shortest} on {processes} processes"
    return text
