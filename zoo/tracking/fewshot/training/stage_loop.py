"""Go through the stages of a ``fit``, and keep the best model so far in its folder."""

import gc
import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

from registry import plugins
from registry.config.loader import load_config
from registry.findings import Finding, warn
from registry.runtime.progress import log_to, write_line
from registry.training.networks import length_options, train_network
from zoo.moved_projects import frames_key
from zoo.tracking.fewshot.detection.held_out import DetectedCrops
from zoo.tracking.fewshot.evaluation.model_selection import (
    Validation,
    calibrate,
    choose_models,
    expect_scores,
    training_error,
    validate,
)
from zoo.tracking.fewshot.evaluation.report import method_folder, remove_other_models
from zoo.tracking.fewshot.planning.budget import Budget
from zoo.tracking.fewshot.planning.plan import Run, Runs
from zoo.tracking.fewshot.planning.schedule import PSEUDO_LABELS_FILE, Schedule, StageScores
from zoo.tracking.fewshot.planning.timing import Status
from zoo.tracking.fewshot.recipe import FEATURES, PIXELS
from zoo.tracking.fewshot.training.assembly import Assembler
from zoo.tracking.fewshot.training.head_training import train_head, write_images
from zoo.tracking.fewshot.training.pseudo_labels import (
    has_pseudo_labels,
    hidden_probabilities,
    read_taught,
    write_pseudo_labels,
)
from zoo.training.process_pool import run_in_processes

# A later stage is taken unless its error is this much larger: few frames make a noisy estimate.
MAX_ERROR_RATIO = 1.03


def train_stages(
    assembler: Assembler,
    budget: Budget,
    detected: Callable[[], DetectedCrops],
    status: Status,
    log: Path,
) -> Validation | None:
    """Train or resume all stages; return the validation of the one whose models are saved.

    If no frames are held out, each stage replaces the one before it, and None is returned.

    Args:
        assembler, budget, status: those of the ``fit``.
        detected: returns the held-out frames as the detector cuts them.
        log: gets what the trainings print.
    """
    plan, schedule = assembler.plan, budget.schedule
    saved, start = None, budget.seconds
    for index in count():
        if index + 1 < len(schedule.stages) and has_pseudo_labels(plan, index):
            if index == 0:
                warn_if_fixed(plan.final.folder(0), plan.schedule.stages[0].iterations)
            continue
        is_fresh = not any(run.folder(index).exists() for run in plan.runs)
        status.show(f"stage {index + 1}", budget.seconds_left())
        train_stage(assembler, index, log)
        if plan.tested_runs:
            validation = validate(assembler, index, detected())
            teacher = (validation.large or validation.small).choice
            is_new = _record(assembler, budget, validation)
            if best_stage(schedule) == index:
                saved = _save(assembler, validation)
        else:
            teacher = assembler.default_choice(index)
            is_new, models = False, {"heatmaps": teacher}
            if teacher.feature_weight:
                models["small"] = replace(teacher, feature_weight=0)
            for method, choice in models.items():
                folder = method_folder(assembler.out, method)
                assembler.save(expect_scores(assembler, choice, index), folder, index)
        if is_fresh:
            budget.note_duration(index, budget.seconds - start)
        budget.save()
        if is_new:
            _announce(schedule, index, assembler.out)
        may_go_on = not schedule.is_complete and schedule.minutes is not None
        if index + 1 == len(schedule.stages) and not budget.add_stage():
            if may_go_on and not is_fresh:
                with log_to(None):
                    write_line("the minutes that are left are too few for another stage")
            break
        status.show(f"stage {index + 2}", budget.seconds_left())
        start = budget.seconds
        write_pseudo_labels(assembler, index, teacher)
    if plan.tested_runs and (saved is None or saved.stage != best_stage(schedule)):
        saved = _save(assembler, validate(assembler, best_stage(schedule), detected()))
    return saved


def best_stage(schedule: Schedule) -> int:
    """Return the index of the finished stage whose model is kept.

    The second stage always replaces the first, since the few frames that would speak against it
    are more often wrong than it is.
    """
    errors = {each.stage: each.error for each in schedule.history}
    if len(errors) > 1:
        errors.pop(0, None)
    return max(k for k, error in errors.items() if error <= MAX_ERROR_RATIO * min(errors.values()))


def _record(assembler: Assembler, budget: Budget, validation: Validation) -> bool:
    """Put a validation into the history; return whether its stage is new there."""
    history = {each.stage: each for each in budget.schedule.history}
    old = history.get(validation.stage)
    errors = validation.best.error, validation.small.error, training_error(assembler, validation)
    minutes = round(budget.seconds / 60, 2) if old is None else old.minutes
    history[validation.stage] = StageScores(
        validation.stage, minutes, *(round(e, 4) for e in errors)
    )
    budget.schedule.history[:] = [history[stage] for stage in sorted(history)]
    return old is None


def _save(assembler: Assembler, validation: Validation) -> Validation:
    models = choose_models(assembler.plan, validation)
    for method, candidate in models.items():
        folder = method_folder(assembler.out, method)
        assembler.save(calibrate(assembler.plan, candidate), folder, validation.stage)
    remove_other_models(assembler.out, models)
    return validation


def _announce(schedule: Schedule, index: int, out: Path) -> None:
    [entry] = [each for each in schedule.history if each.stage == index]
    kept = f"its model is in {out}" if best_stage(schedule) == index else "the earlier model stays"
    with log_to(None):
        write_line(
            f"stage {index + 1} after {entry.minutes:.1f} minutes: the error in tests is "
            f"{entry.error:.2f} % of the crop's width; {kept}"
        )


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
        if plan.recipe.is_student:  # it is tested on crops, so it need not learn to find them
            options |= {"data.train.always_present": True, "data.train.mask_frames": 0}
    if stage:
        options[f"{frames_key(run.cfg)}.exclude_fold"] = None
        options["train.init"] = dict.fromkeys(plan.recipe.pixel_parts, previous.name)
        if run.cfg["losses"].get("annotated"):
            options["losses.annotated.deviation"] = plan.recipe.cfg["self_training_deviation"]
    cfg = plan.refine(load_config(run.cfg, options), stage)
    train_network(cfg, run.folder(stage), trial_step=run.fold is None)
