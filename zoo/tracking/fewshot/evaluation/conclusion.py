"""After the last stage of a ``fit``: score the baselines, and gather the result."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Literal

import numpy as np
import torch

from components.data.store.reader import FrameStore
from components.diagnostics.exchanges import choose_span, find_exchanges
from components.ops.stats.calibration import TYPICAL, calibrated_logits
from components.visualization.curves import plot_curves
from components.visualization.images import write_png
from registry.config.loader import load_config
from registry.data.loader import evenly_spaced
from registry.evaluation.evaluator import evaluate, write_metrics
from registry.io import provenance
from registry.runtime.device import select_device
from registry.subjects import has_training_masks
from registry.training.work_dir import load_pipeline
from registry.type_aliases import Array
from zoo.models.load import load
from zoo.tracking.fewshot.detection.held_out import DetectedCrops
from zoo.tracking.fewshot.evaluation.batch_predict import BATCH_SIZE, to_batch
from zoo.tracking.fewshot.evaluation.model_selection import Validation, choose_models
from zoo.tracking.fewshot.evaluation.report import (
    FitResult,
    least_confident,
    method_folder,
    summarize,
    write_next_frame,
)
from zoo.tracking.fewshot.planning.plan import Run
from zoo.tracking.fewshot.planning.schedule import StageScores
from zoo.tracking.fewshot.planning.timing import time_call
from zoo.tracking.fewshot.training.assembly import Assembler, EnsembleConfig
from zoo.tracking.finders.students.stored_examples import select_sure
from zoo.tracking.inference.chain.pose import video_options
from zoo.tracking.training.labels.label_table import (
    frame_name,
    is_in_sequence,
    single_poses,
    whole_name,
)
from zoo.tracking.training.labels.marks import read_empty

NUM_CANDIDATE_FRAMES = 16  # for the next label
CURVE_FILE = "learning_curve.png"
GAP_EXPONENT = 0.5  # the gap between held-out and training error ~ labels ** -exponent
UNDERFIT_RATIO = 0.75  # of the training error to the held-out one; above it, training limits


def conclude(
    assembler: Assembler,
    validation: Validation,
    detected: DetectedCrops,
    given: FrameStore,
) -> FitResult:
    """Write the scores and the learning curve of the saved models, and return the result."""
    plan, out = assembler.plan, assembler.out
    models, history = choose_models(plan, validation), plan.schedule.history
    folders = [_score_baselines(run, validation.stage) for run in plan.tested_runs]
    predictions = {method: candidate.held_out for method, candidate in models.items()}
    mass = torch.from_numpy(models["heatmaps"].mass)
    result = summarize(
        plan.store,
        predictions,
        folders,
        plan.folds,
        plan.by_recording,
        out,
        plan.schedule.split,
        calibrated_logits(mass, mass.new_tensor(TYPICAL)).numpy(),
    )
    provenance.record_scores(out)
    names = {"error": "held-out", "small_error": "held-out, small", "training_error": "training"}
    lines = {name: [(e.minutes, getattr(e, key)) for e in history] for key, name in names.items()}
    title = "error in % of the crop's side after each stage"
    write_png(out / CURVE_FILE, plot_curves(lines, title, across="minutes"))
    [entry] = [each for each in history if each.stage == validation.stage]
    images = plan.images(plan.labels.row_places[:BATCH_SIZE])
    exchanged, next_frame = _check_limbs(assembler, models["heatmaps"].choice, entry.stage, given)
    write_next_frame(out, next_frame)
    return replace(
        result,
        exchanged_keypoints=exchanged,
        next_frame=next_frame,
        has_detector=plan.finds_subject,
        tests_from_scratch=plan.tests_from_scratch,
        num_missed=detected.num_missed,
        crops_per_second={m: crops_per_second(method_folder(out, m), images) for m in models},
        learning_curve=tuple(history),
        error_with_twice_the_labels=result.expected_error * share_with_twice_the_labels(entry),
        limited_by=limiting_factor(entry),
    )


def conclude_untested(assembler: Assembler, given: FrameStore) -> FitResult:
    """Return a result without errors; ``given`` is the set with the user's own labels."""
    last = len(assembler.plan.schedule.stages) - 1
    choice = assembler.default_choice(last)
    exchanged, next_frame = _check_limbs(assembler, choice, last, given)
    next_frame = next_frame or _find_unsure_frame(assembler, choice, last, given)
    write_next_frame(assembler.out, next_frame)
    has_small = assembler.default_choice(0).feature_weight > 0
    return FitResult(
        folder=assembler.out,
        method_errors=dict.fromkeys(("heatmaps", "small") if has_small else ("heatmaps",), np.nan),
        keypoint_names=np.array(given.keypoint_names),
        num_labelled_frames=len(given.labelled),
        keypoint_errors_px=np.full(len(given.keypoint_names), np.nan),
        has_detector=assembler.plan.finds_subject,
        exchanged_keypoints=exchanged,
        next_frame=next_frame,
    )


def _check_limbs(
    assembler: Assembler, choice: EnsembleConfig, stage: int, given: FrameStore
) -> tuple[list[tuple[str, str]], str | None]:
    """Return the keypoints that seem to change limbs after a label, and a frame that shows it."""
    plan, store = assembler.plan, assembler.plan.store
    labels = given.locate(given.labelled) if store.root == given.root else []
    masked = [frame for frame in labels if has_training_masks(store.finding(frame[0]))]
    clip, labelled = max(masked, key=lambda f: (store.lengths[f[0]], f), default=(0, 0))
    span = choose_span(int(store.lengths[clip]), labelled)
    if not (masked and span and is_in_sequence(store, (clip, labelled))):
        return [], None
    images = plan.images([(clip, t) for t in span])
    found = assembler.predict(plan.final, replace(choice, final=False), stage, images)
    masks = [store.subject_mask(clip, t) for t in span]
    exchanges = find_exchanges(found[..., :2], masks, (labelled - span.start) // span.step)
    names = [(store.keypoint_names[a], store.keypoint_names[b]) for a, b, _ in exchanges]
    frames = [(clip, span[each.frame]) for each in exchanges]
    return names, next((frame_name(store, f) for f in frames if f not in labels), None)


def _find_unsure_frame(
    assembler: Assembler, choice: EnsembleConfig, stage: int, given: FrameStore
) -> str | None:
    """Return the name of the unlabelled frame in which the model is least confident."""
    plan, store = assembler.plan, assembler.plan.store
    done = {*single_poses(given).files, *(frame_name(given, f) for f in read_empty(given))}
    sampled = store.locate(evenly_spaced(int(store.lengths.sum()), NUM_CANDIDATE_FRAMES))
    names = {frame: whole_name(frame_name(store, frame)) for frame in sampled}
    frames = [frame for frame in sampled if names[frame] not in done]
    if not frames:
        return None
    found = assembler.predict(plan.final, replace(choice, final=False), stage, plan.images(frames))
    has_mask = np.array([frame in select_sure(store, [frame]) for frame in frames])
    return names[frames[least_confident(found[..., 2], has_mask)]]


def _score_baselines(run: Run, stage: int) -> Path:
    """Evaluate a run's network on the pixels beside the baselines; return its folder."""
    folder = run.folder(stage)
    if not (folder / "metrics.json").is_file():
        pipeline = load_pipeline(load_config(folder / "config.json"), folder / "last.pth")
        rows = evaluate(pipeline, run.cfg, "last")
        write_metrics(rows, folder / "metrics.json")
        provenance.record_scores(folder)
    return folder


def share_with_twice_the_labels(entry: StageScores) -> float:
    """Return the share of the held-out error that twice the labels should leave.

    More labels close only the gap to the training error, in which the labels' own noise is too.
    """
    fitted = min(entry.training_error / max(entry.error, 1e-9), 1)
    return float(fitted + (1 - fitted) * 2**-GAP_EXPONENT)


def limiting_factor(entry: StageScores) -> Literal["labels", "minutes"]:
    """Return "minutes" if the model is hardly better on its training frames than on others."""
    return "minutes" if entry.training_error > UNDERFIT_RATIO * entry.error else "labels"


def crops_per_second(folder: Path, images: Sequence[Array]) -> float:
    """Return how many of these crops (S, S, 3) uint8 a saved model predicts per second here."""
    model = load(folder, device=str(select_device()))
    assert model.preprocess is not None
    if getattr(model, "feature_encoder", None) is not None and select_device().type == "cpu":
        images = images[:1]  # a batch is no faster, and would take seconds
    batch = to_batch([model.preprocess.fitted(image)[0] for image in images])
    return len(batch) / time_call(lambda: model.predict(batch, **video_options(model)))
