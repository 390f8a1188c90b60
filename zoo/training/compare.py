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
from registry.io.folders import FileKind, check_output, claim_folder
from registry.limits import MAX_MINUTES, refuse_above
from registry.runtime.distributed import init_independent_ranks
from registry.runtime.progress import write_line
from registry.type_aliases import PathLike
from zoo.reports.paired_differences import find_differences
from zoo.reports.result_tables import summarize_comparison, write_comparison
from zoo.training.comparison.budget import check_resumable, discard_outdated_scores
from zoo.training.comparison.execution import run_sequentially
from zoo.training.comparison.runs import add_switches, plan_runs, resolve_runs
from zoo.training.comparison.shared_data import share_data, takes_poses
from zoo.training.process_pool import run_in_processes
from zoo.training.train import experiment_context

PAPER_CONFIGS = ("factorized_video", "keypointgan_video", "fomm_video_flow")
TABLES = FileKind(
    "comparison", (".md", ".html", ".json"), rb'(\A# |<h1>)\d+ runs|\A\{\s+"minutes": '
)


@dataclass(frozen=True)
class CompareResult:
    """A finished comparison, which shows itself as a table and stands for its folder.

    Attributes:
        out: has compare.html, compare.md, compare.json and a folder for each run.
        minutes: the time for each run that has no given number of steps.
        runs: the ``name``, ``group``, ``options``, ``iterations``, ``scores`` and ``label_free``
            scores of each. One that has ``failed`` gives the reason under that key.
        without_labels: how well each label-free score ranks the runs.
        differences: the paired ``difference`` of a ``group`` from its ``reference`` in a ``score``
            of keypoints, with its 95 % ``interval`` over the test clips, and ``by_seed``.
    """

    out: Path
    minutes: float
    runs: list[dict[str, Any]]
    without_labels: list[dict[str, Any]]
    differences: list[dict[str, Any]] = field(default_factory=list)

    @property
    def work_dirs(self) -> dict[str, Path]:
        """The folder of each finished run by its name, which serves as a model."""
        return {run["name"]: self.out / run["folder"] for run in self.runs if "failed" not in run}

    def to_dict(self) -> dict[str, Any]:
        """Return the content of compare.json."""
        names = ("minutes", "runs", "without_labels", "differences")
        return {name: getattr(self, name) for name in names}

    def format(self, width: int | None = None) -> str:
        """Return the tables and their notes; beyond this width, a table is continued below."""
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
    labels: PathLike | None = None,
    poses: PathLike | None = None,
    ablate: bool | Collection[str] = False,
    switches: Mapping[str, Any] | Sequence[str] | None = None,
    grid: Mapping[str, Any] | Sequence[str] | None = None,
    options: Mapping[str, Any] | None = None,
    seeds: int = 1,
    minutes: float = 10.0,
    out: PathLike = "work_dirs/compare",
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
    applies to that one.

    Args:
        configs: one or several, each as for :func:`zoo.train`. By default, the methods of the
            factorized paper, of KeypointGAN and of Lee et al., in their configs for clips.
        data: for all runs, as for :func:`zoo.train`.
        labels: a file with keypoints in some frames of ``data``, on which all runs are scored. The
            last 30 % of the labelled clips are the test set, with all others of their individuals
            (``ann_1``, ``ann_2``), and no run learns from them. Of a single labelled clip, it is
            the second half.
        poses: a file or folder of poses, for the configs that learn from them; by default
            ``labels``. Those of the test set are left out.
        ablate: also train each config without these parts, if it has them: ``background``,
            ``mask``, ``skeleton``, ``appearance`` and ``flow``. True stands for all.
        switches: dotted key -> values; also train each config with each of these changes alone.
        grid: dotted key -> the values to compare; or texts such as ``train.lr=1e-3,3e-4``.
        options: dotted key -> its value in all runs.
        seeds: the number of runs of each combination. They count up from 0, or from a given
            ``train.seed``.
        minutes: training time of each run, without start-up and scoring. The configs in
            ``train.init`` share it, in proportion to their configured lengths.
        out: the folder of the comparison.
        parallel: train one run on each GPU or CPU core, as the command does. The new processes
            lack the classes of a notebook, and a script needs ``if __name__ == "__main__":``.
        device, precision: as for :func:`zoo.train`.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes share the runs.

    Returns:
        The comparison; None in a launcher's process if others are still training.

    Raises:
        ConfigError: a config is wrong, or the folder holds other runs; nothing has been trained.
        KeyboardInterrupt: it was stopped, and the same call continues.

    Example:
        >>> zoo.compare(data="clips", labels="labels.csv", ablate=True)  # doctest: +SKIP
        >>> zoo.compare("imm_photos", "photos", grid={"num_landmarks": [10, 30]})  # doctest: +SKIP
    """
    folder = Path(out).expanduser()
    minutes = float(minutes)
    if not isinstance(seeds, Integral):
        raise ConfigError(
            f"--seeds is a number of runs, not {seeds!r}. To name the seeds, put train.seed "
            "into --grid."
        )
    if not minutes > 0 or seeds < 1:
        raise ConfigError("a comparison needs --minutes above 0 and --seeds of at least 1.")
    refuse_above(MAX_MINUTES, minutes, "--minutes", "minutes")
    if configs is None:
        configs = _choose_paper_configs(data, labels or poses)
    if isinstance(configs, str) or not isinstance(configs, Sequence):
        configs = [configs]
    for suffix in TABLES.suffixes:
        check_output(folder / f"compare{suffix}", TABLES)
    with experiment_context(device, precision, "Stopped. The same call continues."):
        rank, world_size = init_independent_ranks(launcher)
        _refuse_clips_as_config(configs)
        needs_poses = bool(labels or poses) and any(map(takes_poses, configs))
        shared = share_data(data, labels, poses, needs_poses)
        planned = plan_runs(configs, folder, minutes, grid or {}, seeds, shared, options)
        for note in shared.notes if rank == 0 else ():
            write_line(note)
        runs = resolve_runs(add_switches(planned, ablate, switches or {}))
        with claim_folder(folder, rank=rank):
            for run in runs:
                check_resumable(run)
            for run in runs[rank::world_size]:
                discard_outdated_scores(run)
            if parallel and world_size == 1:
                run_in_processes(run_sequentially, runs)
            else:
                run_sequentially(runs[rank::world_size])
            files = [run.folder / "result.json" for run in runs]
            if not all(map(Path.is_file, files)):
                return None
            results = [json.loads(file.read_text("utf-8")) for file in files]
            references = {run.group: run.reference for run in runs if run.reference}
            differences = find_differences(results, references, folder)
            document = write_comparison(results, folder, minutes, differences, shared.notes)
            return CompareResult(folder, **document)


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
