"""After the last stage of a ``fit``: score the baselines, and gather the result."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import torch

from components.ops.stats.calibration import TYPICAL, calibrated_logits
from registry.config.loader import load_config
from registry.evaluation.evaluator import evaluate, write_metrics
from registry.io import provenance
from registry.training.work_dir import load_pipeline
from zoo.fewshot import advice
from zoo.fewshot.batch_predict import BATCH_SIZE
from zoo.fewshot.detection.held_out import DetectedCrops
from zoo.fewshot.linear_probe import LinearProbe
from zoo.fewshot.model_selection import Validation, choose_models
from zoo.fewshot.plan import Run, Runs
from zoo.fewshot.report import FitResult, method_folder, summarize


def conclude(
    plan: Runs,
    validation: Validation,
    detected: DetectedCrops,
    probe: LinearProbe | None,
    out: Path,
) -> FitResult:
    """Write the scores and the learning curve of the saved models, and return the result."""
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
        probe,
        out,
        plan.schedule.split,
        calibrated_logits(mass, mass.new_tensor(TYPICAL)).numpy(),
    )
    provenance.record_scores(out)
    advice.draw_learning_curve(history, out)
    [entry] = [each for each in history if each.stage == validation.stage]
    images = plan.images(plan.labels.row_places[:BATCH_SIZE])
    return replace(
        result,
        has_detector=plan.detector is not None and result.folder == out,
        tests_from_scratch=plan.tests_from_scratch,
        num_missed=detected.num_missed,
        crops_per_second={
            m: advice.crops_per_second(method_folder(out, m), images) for m in models
        },
        learning_curve=tuple(history),
        error_with_twice_the_labels=result.expected_error
        * advice.share_with_twice_the_labels(entry),
        limited_by=advice.limiting_factor(entry),
    )


def _score_baselines(run: Run, stage: int) -> Path:
    """Evaluate a run's network on the pixels beside the baselines; return its folder."""
    folder = run.folder(stage)
    if not (folder / "metrics.json").is_file():
        pipeline = load_pipeline(load_config(folder / "config.json"), folder / "last.pth")
        rows = evaluate(pipeline, run.cfg, "last")
        write_metrics(rows, folder / "metrics.json")
        provenance.record_scores(folder)
    return folder
