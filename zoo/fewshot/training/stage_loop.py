"""Go through the stages of a ``fit``, and keep the best model so far in its folder."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import count
from pathlib import Path

from registry.runtime.progress import log_to, write_line
from zoo.fewshot.detection.held_out import DetectedCrops
from zoo.fewshot.evaluation.model_selection import (
    Validation,
    calibrate,
    choose_models,
    expect_scores,
    training_error,
    validate,
)
from zoo.fewshot.evaluation.report import method_folder, remove_other_models
from zoo.fewshot.planning.budget import Budget
from zoo.fewshot.planning.schedule import Schedule, StageScores
from zoo.fewshot.status import Status
from zoo.fewshot.training.assembly import Assembler, EnsembleConfig
from zoo.fewshot.training.network_training import train_stage, warn_if_fixed
from zoo.fewshot.training.pseudo_labels import has_pseudo_labels, write_pseudo_labels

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
            is_new = False
            _save_untested(assembler, teacher, index)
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


def _save_untested(assembler: Assembler, choice: EnsembleConfig, index: int) -> None:
    assembler.save(expect_scores(assembler, choice, index), assembler.out, index)
    if choice.feature_weight:
        small = expect_scores(assembler, replace(choice, feature_weight=0), index)
        assembler.save(small, method_folder(assembler.out, "small"), index)


def _announce(schedule: Schedule, index: int, out: Path) -> None:
    [entry] = [each for each in schedule.history if each.stage == index]
    kept = f"its model is in {out}" if best_stage(schedule) == index else "the earlier model stays"
    with log_to(None):
        write_line(
            f"stage {index + 1} after {entry.minutes:.1f} minutes: the error in tests is "
            f"{entry.error:.2f} % of the crop's width; {kept}"
        )
