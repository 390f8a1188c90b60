"""Go through the stages of a ``fit``, and keep the best model so far in its folder.

Label the unlabelled frames of a ``fit``: by tracking, or with the model of the last stage.
"""

import gc
import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache, partial
from itertools import count, product
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.labels import Labels
from components.data.pseudo_labels import select_labels
from components.data.store.reader import FrameStore
from components.data.tracking.motion.point_tracking import track_forward_backward
from components.ops.flips import flip_order
from registry import plugins
from registry.config.loader import load_config
from registry.findings import Finding, warn
from registry.runtime.progress import log_to, write_line
from registry.training.networks import length_options, train_network
from registry.type_aliases import Array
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
from zoo.fewshot.planning.config_options import mirrored_pairs
from zoo.fewshot.planning.plan import Run, Runs
from zoo.fewshot.planning.propagation import Keyframes
from zoo.fewshot.planning.schedule import PROPAGATED_FILE, PSEUDO_LABELS_FILE, Schedule, StageScores
from zoo.fewshot.planning.timing import Status
from zoo.fewshot.recipe import FEATURES, PIXELS
from zoo.fewshot.training.assembly import Assembler, EnsembleConfig
from zoo.fewshot.training.head_training import train_head, write_images
from zoo.moved_projects import frames_key
from zoo.training.labels.label_table import (
    FrameId,
    add_poses,
    from_normalized,
    normalize,
    single_poses,
    write_labels,
)
from zoo.training.process_pool import run_in_processes

# A keypoint gets no pseudo-label in its least confident frames, unless even there it is confident.
DROPPED_SHARE, CONFIDENT_MASS, MIN_MASS = 0.25, 0.75, 0.2
TRACKING_RADIUS_FRAMES = 3  # longer tracks are no more accurate than the model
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


def teach_tracks(plan: Runs) -> Runs:
    """Return the plan of a student in which each run also learns the tracks of its own labels.

    From a few frames alone, it often fails to learn which of two legs is which.
    """
    get_keyframes, runs = cache(lambda: Keyframes(plan.store, plan.recipe, False)), []
    for run in plan.runs:
        file = run.path.with_name(f"{run.path.name}_{PROPAGATED_FILE}")
        if not (run.folder(0) / "last.pth").is_file():
            found = get_keyframes().follow(run.labels)
            poses = {frame: found[frame] for frame in plan.select_untested(run, list(found))}
            write_labels(file, add_poses(plan.store, run.labels, poses))
        runs.append(replace(run, cfg=load_config(run.cfg, read_taught(plan, run, file)[1])))
    return replace(plan, runs=runs)


def read_taught(plan: Runs, run: Run, file: Path) -> tuple[Labels, dict[str, Any]]:
    """Return a run's labels and pseudo-labels, and the options with which it learns that file."""
    labels = single_poses(FrameStore(plan.store.root, annotations=str(file)))
    options: dict[str, Any] = {f"{frames_key(run.cfg)}.annotations": str(file.absolute())}
    if run.cfg["losses"].get("hidden"):
        options["losses.hidden.probabilities"] = hidden_probabilities(run, labels)
    return labels, options


def has_pseudo_labels(plan: Runs, stage: int) -> bool:
    """Return whether a stage has labelled the frames for the next one, and is thus closed."""
    return all((run.folder(stage) / PSEUDO_LABELS_FILE).is_file() for run in plan.runs)


def write_pseudo_labels(assembler: Assembler, stage: int, teacher: EnsembleConfig) -> None:
    """Write the labels and pseudo-labels for the next stage into each run's folder of this one."""
    teacher = replace(teacher, final=False)
    for run in assembler.plan.runs:
        if not (file := run.folder(stage) / PSEUDO_LABELS_FILE).is_file():
            write_labels(file, _pseudo_labels(assembler, run, stage, teacher))


def track_labels(store: FrameStore, labels: Labels) -> Labels:
    """Track labelled keypoints into the neighbouring frames; NaN where a track is lost."""
    tracks: dict[FrameId, Array] = {}
    for ((clip, t), xy), step in product(zip(labels.row_places, normalize(store, labels)), (1, -1)):
        stop = t + step * (TRACKING_RADIUS_FRAMES + 1)
        indices = [i for i in range(t, stop, step) if 0 <= i < store.lengths[clip]]
        images = (store.image(clip, i) for i in indices)
        for i, tracked in zip(indices[1:], track_forward_backward(images, xy)):
            tracks[clip, i] = tracked
    return from_normalized(store, tracks.items(), labels.names)


def _pseudo_labels(assembler: Assembler, run: Run, stage: int, teacher: EnsembleConfig) -> Labels:
    """Return the run's labels, the teacher's confident keypoints, and elsewhere their tracks."""
    plan, store = assembler.plan, assembler.plan.store
    tracked = track_labels(store, run.labels)
    points = dict(zip(tracked.row_places, normalize(store, tracked)))
    if frames := plan.unlabelled(run, plan.schedule.stages[stage + 1].num_unlabelled):
        found = assembler.predict(run, teacher, stage, plan.images(frames))
        hidden = _hidden_share(run)
        shares = hidden + DROPPED_SHARE * (1 - hidden)
        least = np.array([np.quantile(found[:, k, 2], share) for k, share in enumerate(shares)])
        selected = select_labels(found[None], min_score=least.clip(MIN_MASS, CONFIDENT_MASS))
        for frame, xy in zip(frames, selected):
            points[frame] = np.where(np.isnan(xy), points.get(frame, np.nan), xy)
    labelled = set(plan.labels.row_places)  # the held-out ones must get no label at all
    poses = {f: xy for f, xy in points.items() if f not in labelled and np.isfinite(xy).any()}
    return add_poses(store, run.labels, poses)


def _missing_share(run: Run, labels: Labels) -> Array:
    """Return how often each keypoint (J,) is missing, also in the mirrored images."""
    share = np.isnan(labels.xy[..., 0]).mean(axis=0)
    pairs = mirrored_pairs(run.cfg["data"].get("transforms")) or ()
    return np.asarray((share + share[flip_order(len(share), pairs)]) / 2)


def _hidden_share(run: Run) -> Array:
    """Return how often each keypoint (J,) is hidden in the labelled frames."""
    checked = np.array((run.cfg["losses"].get("hidden") or {}).get("probabilities") or 1.0)
    share: Array = _missing_share(run, run.labels) * checked
    return share


def hidden_probabilities(run: Run, labels: Labels) -> list[float]:
    """Return how likely a keypoint without a pseudo-label is hidden, rather than just unclear."""
    ratio = _hidden_share(run) / _missing_share(run, labels).clip(1e-6)
    return [round(float(value), 3) for value in ratio.clip(max=1)]
