"""Compare configs and their settings: plan the runs, train them, and report."""

import json
import os
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from numbers import Integral
from pathlib import Path
from typing import Any, cast

import torch

from registry.advice import public_function
from registry.config.data_override import locate_data
from registry.config.loaded import ConfigRef
from registry.errors import ConfigError
from registry.findings import Finding
from registry.io.folders import FileKind, check_output, claim_folder
from registry.limits import MAX_MINUTES, refuse_above
from registry.runtime.distributed import init_independent_ranks
from registry.runtime.progress import write_line
from registry.type_aliases import PathLike
from zoo.reports.paired_differences import find_differences
from zoo.reports.result_tables import summarize_comparison, summarize_paper_table, write_comparison
from zoo.training.comparison.budget import check_resumable, discard_outdated_scores
from zoo.training.comparison.cost import estimate_cost
from zoo.training.comparison.execution import run_sequentially
from zoo.training.comparison.runs import add_switches, as_run_name, plan_runs, resolve_runs
from zoo.training.comparison.shared_data import share_data, takes_poses
from zoo.training.comparison.table_runs import plan_table
from zoo.training.comparison.table_scores import collect_table
from zoo.training.process_pool import run_in_processes, worker_environments
from zoo.training.train import experiment_context

DEFAULT_MINUTES = 10.0
REHEARSAL_DIR = "rehearsal"
PAPER_CONFIGS = ("factorized_video_paper", "keypointgan_video", "fomm_video_flow")
TABLES = FileKind(
    "comparison", (".md", ".html", ".json"), rb'(\A# |<h1>)\d+ runs|\A\{\s+"minutes": '
)


@dataclass(frozen=True)
class CompareResult:
    """A finished comparison. It displays as a table, and can be used as the path of its folder.

    Attributes:
        out: has compare.html, compare.md, compare.json and a folder for each run.
        minutes: the time for each run that has no given number of steps.
        runs: the ``name``, ``group``, ``options``, ``iterations``, ``scores`` and ``label_free``
            scores of each. One that has ``failed`` gives the reason under that key.
        without_labels: how well each label-free score ranks the runs.
        differences: the paired ``difference`` of a ``group`` from its ``reference`` in a ``score``
            of keypoints, with its 95 % ``interval`` over the test clips, and ``by_seed``. The
            reference is another group, the strongest baseline, or ``its start``.
        table: a paper's table, if one was trained. Its ``rows`` have the ``published`` figure and
            our ``values``, one for each seed; see :mod:`zoo.reports.trained_table`.
    """

    out: Path
    minutes: float
    runs: list[dict[str, Any]]
    without_labels: list[dict[str, Any]]
    differences: list[dict[str, Any]] = field(default_factory=list)
    table: dict[str, Any] | None = None

    @property
    def work_dirs(self) -> dict[str, Path]:
        """The folder of each finished run, by name; each folder can be loaded as a model."""
        return {run["name"]: self.out / run["folder"] for run in self.runs if "failed" not in run}

    def to_dict(self) -> dict[str, Any]:
        """Return the content of compare.json."""
        names = ("minutes", "runs", "without_labels", "differences", *["table"] * bool(self.table))
        return {name: getattr(self, name) for name in names}

    def format(self, width: int | None = None) -> str:
        """Return the tables and their notes; a table wraps if it is wider than ``width``."""
        if self.table:
            lines = summarize_paper_table(self.table, self.runs, width)
        else:
            lines = summarize_comparison(self.runs, self.without_labels, self.differences, width)
        return "\n".join([*lines, f"{self.out}/compare.html: all scores, baselines and panels"])

    def __repr__(self) -> str:
        return self.format()

    def __fspath__(self) -> str:
        return os.fspath(self.out)


@public_function
def compare(
    configs: ConfigRef | Sequence[ConfigRef] | None = None,
    data: PathLike | None = None,
    *,
    table: str | None = None,
    rehearse: bool = False,
    labels: PathLike | None = None,
    groups: PathLike | None = None,
    poses: PathLike | None = None,
    ablate: bool | Collection[str] = False,
    switches: Mapping[str, Any] | Sequence[str] | None = None,
    grid: Mapping[str, Any] | Sequence[str] | None = None,
    options: Mapping[str, Any] | None = None,
    seeds: int = 1,
    minutes: float | None = None,
    out: PathLike | None = None,
    parallel: bool = False,
    device: str | torch.device | None = None,
    precision: str | None = None,
    launcher: str = "none",
) -> CompareResult | None:
    """Train configs with every combination of some settings, and compare their scores.

    A run has ``train.iterations`` steps if you give that setting. Otherwise, their number follows
    from ``minutes`` and a short speed test, and is the same for all seeds and switches. The
    learning-rate schedule is scaled to match, and so are the configs in ``train.init``; equal ones
    are trained once. Repeating the call keeps finished runs and resumes the others.

    A key of ``switches``, ``grid`` or ``options`` applies to all configs. As ``CONFIG:KEY``, it
    applies to that one. A switch for all skips the configs that have no place for it, with a note.

    The rows of a ``table`` keep their own data, metrics and number of steps, and a key of
    ``options`` applies to each row that has it. Before they are trained, a few timed steps give an
    estimate of their hours, which is written to stderr.

    Args:
        configs: one or several, each as for :func:`zoo.train`. By default, the methods of the
            factorized paper, of KeypointGAN and of Lee et al., in their configs for clips.
        data: for all runs, as for :func:`zoo.train`.
        table: train the rows of a paper's table instead, such as ``factorized:2``, and give their
            scores beside the published ones.
        rehearse: try a ``table`` with short runs on generated figures, in ``out/rehearsal``.
        labels: a file with keypoints in some frames of ``data``, on which all runs are scored. The
            test set is the last 30 % of the labelled clips, plus all other clips of the same
            individuals, and no run trains on it. With a single labelled clip, the test set is its
            second half.
        groups: a CSV file with the columns ``clip`` and ``individual``. Without it, the individuals
            are guessed from names such as ``ann_1`` and ``ann_2``.
        poses: a file or folder of poses, for the configs that learn from poses; by default
            ``labels``. The poses of the test set are left out.
        ablate: also train each config without these parts, if it has them: ``background``,
            ``mask``, ``skeleton``, ``appearance`` and ``flow``. True stands for all.
        switches: dotted key -> values; also train each config with each of these changes alone.
        grid: dotted key -> the values to compare; or texts such as ``train.lr=1e-3,3e-4``.
        options: dotted key -> its value in all runs.
        seeds: the number of runs of each combination. The seeds count up from 0, or from a given
            ``train.seed``.
        minutes: training time of each run, without start-up and scoring; by default 10. The configs
            in ``train.init`` share it, in proportion to their configured lengths.
        out: the folder of the comparison; by default ``work_dirs/compare``, or one that is named
            after the table, such as ``work_dirs/factorized_2``.
        parallel: train one run on each GPU or CPU core, as the command does. The new processes
            lack the classes of a notebook, and a script needs ``if __name__ == "__main__":``.
        device, precision: as for :func:`zoo.train`.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes share the runs.

    Returns:
        The comparison; None in a launcher's process if others are still training.

    Raises:
        ConfigError: a config is wrong, there is no such table, data are missing, or the folder
            holds other runs; nothing has been trained.
        KeyboardInterrupt: it was stopped, and the same call continues.

    Example:
        >>> zoo.compare(data="clips", labels="labels.csv", ablate=True)  # doctest: +SKIP
        >>> zoo.compare("imm_photos", "photos", grid={"num_landmarks": [10, 30]})  # doctest: +SKIP
        >>> zoo.compare(table="factorized:2", seeds=3)  # doctest: +SKIP
    """
    if table is not None:
        choices = {"CONFIG": configs, "--data": data, "--labels": labels, "--poses": poses}
        choices |= {"--ablate": ablate, "--switch": switches, "--grid": grid, "--groups": groups}
        _refuse_beside_table({**choices, "--minutes": minutes is not None})
    elif rehearse:
        raise ConfigError("--rehearse tries a --table. For a config, use keypoint-zoo train.")
    folder = _choose_folder(out, table, rehearse)
    minutes = DEFAULT_MINUTES if minutes is None else float(minutes)
    if not isinstance(seeds, Integral):
        raise ConfigError(
            f"--seeds is a number of runs, not {seeds!r}. To name the seeds, put train.seed "
            "into --grid."
        )
    if not minutes > 0 or seeds < 1:
        raise ConfigError("a comparison needs --minutes above 0 and --seeds of at least 1.")
    refuse_above(MAX_MINUTES, minutes, "--minutes", "minutes")
    if configs is None:
        configs = _choose_paper_configs(data, labels or poses) if table is None else ()
    if isinstance(configs, str) or not isinstance(configs, Sequence):
        configs = [configs]
    for suffix in TABLES.suffixes:
        check_output(folder / f"compare{suffix}", TABLES)
    with experiment_context(device, precision, "Stopped. The same call continues."):
        rank, world_size = init_independent_ranks(launcher)
        _refuse_clips_as_config(configs)
        needs_poses = bool(labels or poses) and any(map(takes_poses, configs))
        shared = share_data(data, labels, poses, needs_poses, groups)
        paper = None if table is None else plan_table(table, folder, seeds, options, rehearse)
        skips: list[Finding] = []
        if paper:
            runs = paper.runs
        else:
            planned = plan_runs(configs, folder, minutes, grid or {}, seeds, shared, options)
            for note in shared.notes if rank == 0 else ():
                write_line(note)
            switched_runs = add_switches(planned, ablate, switches or {}, skips)
            for note in skips if rank == 0 else ():
                write_line(note)
            runs = resolve_runs(switched_runs)
        with claim_folder(folder, rank=rank):
            for run in runs:
                check_resumable(run)
            for run in runs[rank::world_size]:
                discard_outdated_scores(run)
            has_pool = parallel and world_size == 1
            if paper:
                processes = len(worker_environments()) if has_pool else world_size
                lines = estimate_cost(paper, folder, processes)  # the others wait for the timing
                for line in lines if rank == 0 else ():
                    write_line(line)
            if has_pool:
                run_in_processes(run_sequentially, runs)
            else:
                run_sequentially(runs[rank::world_size])
            files = [run.folder / "result.json" for run in runs]
            if not all(map(Path.is_file, files)):
                return None
            results = [json.loads(file.read_text("utf-8")) for file in files]
            references = {run.group: run.reference for run in runs if run.reference}
            switched = {run.group for run in runs if run.switch}
            differences = find_differences(results, references, folder, switched)
            scores = collect_table(paper, results) if paper else None
            notes = [*shared.notes, *skips]
            document = write_comparison(results, folder, minutes, differences, notes, scores)
            return CompareResult(folder, **document)


def _refuse_beside_table(arguments: Mapping[str, Any]) -> None:
    if given := [flag for flag, value in arguments.items() if value]:
        raise ConfigError(
            f"--table trains the paper's configs on the paper's data, so it takes no {given[0]}. "
            "Link each dataset to its folder in data/, and change settings with --cfg-options."
        )


def _choose_folder(out: PathLike | None, table: str | None, is_rehearsal: bool) -> Path:
    name = "compare" if table is None else as_run_name(table)
    folder = Path("work_dirs", name) if out is None else Path(out).expanduser()
    return folder / REHEARSAL_DIR if is_rehearsal else folder


def _refuse_clips_as_config(configs: Sequence[ConfigRef]) -> None:
    for config in configs:
        is_path = isinstance(config, (str, Path)) and Path(config).exists()
        if is_path and locate_data(cast(PathLike, config)) is None:
            raise ConfigError(f"'{config}' is no config. If it has your clips, give it as --data.")


def _choose_paper_configs(data: PathLike | None, keypoints: PathLike | None) -> Sequence[str]:
    if data is None:
        raise ConfigError("there is nothing to compare. Name configs, or your clips as --data.")
    if keypoints is None and locate_data(data) is None:
        raise ConfigError(
            "the papers' methods include KeypointGAN, which learns from poses. Give --labels or "
            f"--poses, or name the other two: {PAPER_CONFIGS[0]} {PAPER_CONFIGS[2]}."
        )
    return PAPER_CONFIGS
