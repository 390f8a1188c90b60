"""Train and score the runs of a comparison."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from registry.errors import RunError
from registry.findings import Finding
from registry.io.atomic import write_json
from registry.io.folders import lock_file_of
from registry.io.locks import exclusive_lock
from registry.runtime.progress import write_line
from registry.training.runner import train, train_and_evaluate
from registry.training.stages import untrained_init_configs
from zoo.evaluation.label_free_scores import score_without_labels
from zoo.models.runs import training_seconds
from zoo.reports.paired_differences import FRAME_SCORES_FILE, collect_frame_scores
from zoo.training.comparison.budget import MAIN_STAGE, apply_plan, collect_stages, get_plan
from zoo.training.comparison.first_stages import locate_first_stages
from zoo.training.comparison.runs import STEPS_KEY, SweepRun
from zoo.training.initial_weights import initial_weights

NO_LABELS = "no scores against labels, since {reason}. To get them, give --data and --labels."


def run_sequentially(runs: Sequence[SweepRun]) -> None:
    """Train and score those runs that are not finished."""
    for number, run in enumerate(runs, 1):
        if not run.is_finished():
            write_line(f"run {number} of {len(runs)}: {run.name}")
            result = _train_and_score(run)
            write_json(run.folder / "result.json", result)


def _train_and_score(run: SweepRun) -> dict[str, Any]:
    """Train or resume a run, score it, and return the content of its result.json."""
    result: dict[str, Any] = {"name": run.name, "group": run.group}
    result |= {"options": {**run.options, **run.switch}, "config": run.config}
    result["folder"] = f"{run.folder.name}/{MAIN_STAGE}"
    work_dir = run.folder / MAIN_STAGE
    try:
        plan = get_plan(run)
        cfg = apply_plan(run.load_config(), plan)
        result["timed"] = STEPS_KEY not in plan["given"]
        init_root = _train_first_stages(cfg, work_dir, run.folder.parent)
        job = train_and_evaluate(
            cfg,
            work_dir,
            resume="auto",
            init_root=init_root,
            find_weights=initial_weights,
            source=str(run.config),
        )
        label_free = score_without_labels(
            job.evaluated(), cfg, job.datasets, job.state.start_weights
        )
    except (FloatingPointError, RunError) as error:
        write_line(f"{run.name} failed: {error}")
        return {**result, "failed": str(error)}
    write_json(run.folder / FRAME_SCORES_FILE, collect_frame_scores(job.report.metrics, job.rows))
    folders = [work_dir, *(init_root / name for name in collect_stages(cfg) if name != MAIN_STAGE)]
    panels = sorted((work_dir / "panels").glob("*.png"))
    return {
        **result,
        "iterations": cfg["train"]["iterations"],
        "teacher": cfg["train"].get("teacher"),
        "minutes": sum(map(training_seconds, folders)) / 60,
        "panel": panels[-1].relative_to(run.folder.parent).as_posix() if panels else None,
        "scores": job.rows,
        "label_free": label_free,
        "left_out": list(map(_explain, job.setup.left_out)),
    }


def _explain(note: str) -> str:
    """Return a note on a score that was left out; a comparison still has those without labels."""
    if isinstance(note, Finding) and note.code == "no_scores":
        return NO_LABELS.format(**note.values)
    return note


def _train_first_stages(cfg: Mapping[str, Any], work_dir: Path, out: Path) -> Path:
    """Train the configs that a run starts from, unless another run has; return their folder."""
    if any((work_dir.parent / name).is_dir() for name in cfg.get("origins", {})):
        return work_dir.parent  # where releases before 0.11.0 have trained them, for each run
    root = locate_first_stages(cfg, out)
    if cfg.get("origins") and not (work_dir / "last.pth").is_file():
        with exclusive_lock(lock_file_of(root)):  # waits for a process that needs the same ones
            for name, folder, init_cfg in untrained_init_configs(cfg, work_dir, root, {}):
                write_line(f"training {name} first, for all runs that start from it")
                train(init_cfg, folder, resume="auto", find_weights=initial_weights)
    return root
