"""Train one stage of a ``fit``: on the labels, and after the first also on pseudo-labels."""

from __future__ import annotations

import gc
import math
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

from registry import plugins
from registry.config.loader import load_config
from registry.findings import Finding, warn
from registry.runtime.progress import log_to, write_line
from zoo.distillation.students import train_student
from zoo.fewshot.planning.plan import Run, Runs
from zoo.fewshot.planning.stage_folders import PSEUDO_LABELS_FILE
from zoo.fewshot.recipe import FEATURES, PIXELS
from zoo.fewshot.training.assembly import Assembler
from zoo.fewshot.training.head_training import train_head, write_images
from zoo.fewshot.training.pseudo_labels import hidden_probabilities, read_taught
from zoo.moved_projects import frames_key
from zoo.training.part_training import length_options
from zoo.training.process_pool import run_in_processes


def train_stage(assembler: Assembler, stage: int, log: Path) -> None:
    """Train or resume a stage of all runs, in as many processes as there are cores or GPUs.

    A stage after the first needs the pseudo-labels of the one before it. What the trainings print
    is appended to ``log``.
    """
    plan = assembler.plan
    if plan.head_cfg:
        write_images(plan, stage)
    parts = (PIXELS, FEATURES) if plan.head_cfg else (PIXELS,)
    # The final run comes first, since it gives the user a model.
    runs = [plan.final, *plan.runs[:-1]]
    jobs = [(run, part) for run in runs for part in parts]
    work = partial(_train_jobs, assembler, stage, log)
    if plan.schedule.stages[stage].finetune:  # a backbone can use all threads
        work(jobs)
    else:
        run_in_processes(work, jobs)


def warn_if_fixed(folder: Path, wanted: int) -> None:
    """Warn if the first stage should be longer or shorter than it was when the second began."""
    trained = load_config(folder / "config.json")["train"]["iterations"]
    if trained != wanted:
        message = (
            "'{folder}' stays at its {trained} iterations, since the second stage has begun. For "
            "a fit of {wanted} iterations, give another --out."
        )
        finding = Finding(
            "first_stage_fixed", message, folder=folder, trained=trained, wanted=wanted
        )
        warn(finding, stacklevel=2)


def _train_jobs(
    assembler: Assembler, stage: int, log: Path, jobs: Sequence[tuple[Run, str]]
) -> None:
    plan = assembler.plan
    plugins.import_local(plan.recipe.cfg.get("plugins", ()), ())  # this may be a new process
    with log_to(log):
        for run, part in jobs:
            write_line(f"stage {stage + 1}, {part}: {run.folder(stage)}")
            _train_part(plan, run, part, stage)
            if part == FEATURES:  # its runner holds backbone and features in a cycle of references
                gc.collect()
            if stage == 0 and run.fold is None:
                assembler.save_first_model()


def _train_part(plan: Runs, run: Run, part: str, stage: int) -> None:
    settings, previous = plan.schedule.stages[stage], run.folder(max(stage - 1, 0))
    labels, options = run.labels, dict[str, Any]()
    if stage:
        labels, options = read_taught(plan, run, previous / PSEUDO_LABELS_FILE)
    if part == FEATURES:
        hidden = hidden_probabilities(run, labels) if stage else None
        unlabelled = set(plan.unlabelled(run, settings.num_unlabelled))
        rows = [row for row, frame in enumerate(labels.row_places) if frame in unlabelled]
        train_head(plan, run, stage, labels.select(rows), hidden)
        return
    share = 1 if run.fold is None else plan.schedule.fold_ratio
    iterations = math.ceil(share * settings.iterations)
    options |= length_options(run.cfg, iterations, settings.batch_factor, settings.lr_factor)
    if run.fold is not None:  # only the final run becomes a model that describes its images
        options |= {"train.measure_images": False, "train.panels_every": 0}
    if stage:
        options[f"{frames_key(run.cfg)}.exclude_fold"] = None
        options["train.init"] = dict.fromkeys(plan.recipe.pixel_parts, previous.name)
        if run.cfg["losses"].get("annotated"):
            options["losses.annotated.deviation"] = plan.recipe.cfg["self_training_deviation"]
    cfg = plan.refine(load_config(run.cfg, options), stage)
    train_student(cfg, run.folder(stage), trial_step=run.fold is None)
