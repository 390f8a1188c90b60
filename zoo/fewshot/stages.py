"""The two stages of a ``fit``: train on the labels, then on the ensemble's pseudo-labels."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

import numpy as np
import torch

from components.data.store.reader import FrameStore
from components.ops.flips import flip_order
from registry import plugins
from registry.data.feature_cache import use_feature_cache
from registry.runtime.progress import track_progress, write_line
from zoo.experiments.process_pool import run_in_processes
from zoo.fewshot.assembly import Assembler, EnsembleConfig
from zoo.fewshot.config_options import mirrored_pairs
from zoo.fewshot.head_training import (
    feature_cache,
    train_first_head,
    train_second_head,
    write_images,
)
from zoo.fewshot.labels import Array, format_label_table, labelled_points, write_label_table
from zoo.fewshot.model_selection import best_candidates, iter_batches
from zoo.fewshot.plan import Plan, Points, Run
from zoo.fewshot.self_training import (
    PSEUDO_LABELS_FILE,
    track_labels,
    train_first_stage,
    train_second_stage,
)

# A keypoint gets no pseudo-label in its least confident frames, unless even there it is confident.
DROPPED_SHARE, CONFIDENT_MASS, MIN_MASS = 0.25, 0.75, 0.2


def train_stages(assembler: Assembler) -> None:
    """Train or resume both stages of all runs, in as many processes as there are cores or GPUs."""
    plan, teacher = assembler.plan, None
    if plan.head_cfg:
        write_images(plan)
    if unfinished := [run for run in plan.runs if not _has_pseudo_labels(run)]:
        run_in_processes(partial(_first_stage, plan), unfinished)
        small, large = best_candidates(assembler, second_stage=False)
        teacher = (large or small).choice
    run_in_processes(partial(_second_stage, assembler, teacher), plan.runs)


def _has_pseudo_labels(run: Run) -> bool:
    return (run.first_stage / PSEUDO_LABELS_FILE).is_file()


def _first_stage(plan: Plan, runs: Sequence[Run]) -> None:
    for run in runs:
        write_line(f"stage 1 of 2: {run.first_stage}")
        train_first_stage(run.cfg, run.first_stage)
        if plan.head_cfg:
            train_first_head(plan, run)


def _second_stage(
    assembler: Assembler, teacher: EnsembleConfig | None, runs: Sequence[Run]
) -> None:
    plan = assembler.plan
    store, variables = plan.store, plan.recipe.cfg
    plugins.import_local(variables.get("plugins", ()), ())  # this may be a new process
    for run in runs:
        write_line(f"stage 2 of 2: {run.second_stage}")
        file = run.first_stage / PSEUDO_LABELS_FILE
        if not file.is_file():
            assert teacher is not None
            points = {**_pseudo_labels(assembler, run, teacher), **run.labels}
            write_label_table(file, format_label_table(store, store.keypoint_names, points))
        points = labelled_points(FrameStore(store.root, annotations=str(file)))
        hidden = _hidden_probabilities(run, points)
        # Only the final run becomes a model that warns about unusual images.
        options: dict[str, Any] = {"train.measure_images": False} if run.held_out else {}
        if run.cfg["losses"].get("hidden"):
            options["losses.hidden.probabilities"] = hidden
        if run.cfg["losses"].get("annotated"):
            options["losses.annotated.deviation"] = variables["self_training_deviation"]
        ratio = variables["self_training_ratio"]
        train_second_stage(run.cfg, run.second_stage, run.first_stage, ratio, options)
        if plan.head_cfg:
            pseudo_labels = {frame: points[frame] for frame in run.unlabelled if frame in points}
            train_second_head(plan, run, pseudo_labels, hidden)


def _pseudo_labels(assembler: Assembler, run: Run, teacher: EnsembleConfig) -> Points:
    """Return the teacher's confident keypoints, and elsewhere the tracks of the labels."""
    plan = assembler.plan
    points = track_labels(plan.store, run.labels)
    if run.unlabelled:
        # only the final run may use the heads of the others, which know its held-out labels
        heads = [run.first_stage] if run.held_out else [each.first_stage for each in plan.runs]
        model = assembler.assemble(run, teacher, run.first_stage, heads)
        # shuffled, so that processes find each other's features in the cache
        order = np.random.default_rng(sum(min(run.labels)) + len(run.unlabelled))
        frames = [run.unlabelled[i] for i in order.permutation(len(run.unlabelled))]
        batches, rows = list(iter_batches(plan, frames)), []
        with use_feature_cache(feature_cache(plan)), torch.no_grad():
            for images in track_progress(batches, len(batches), "pseudo-labels", "batches"):
                found = model.decode(model.members(images))
                assert found.score is not None
                rows.append(torch.cat((found.xy, found.score[..., None]), dim=-1))
        xy, mass = np.split(torch.cat(rows).cpu().double().numpy(), [2], axis=-1)
        hidden = _hidden_share(run)
        shares = hidden + DROPPED_SHARE * (1 - hidden)
        thresholds = np.array([np.quantile(mass[:, k], share) for k, share in enumerate(shares)])
        confident = mass >= thresholds.clip(MIN_MASS, CONFIDENT_MASS)[:, None]
        for frame, predicted, keep in zip(frames, xy, confident):
            points[frame] = np.where(keep, predicted, points.get(frame, np.nan))
    left_out = plan.final.labels.keys() - run.labels.keys()
    return {f: xy for f, xy in points.items() if f not in left_out and np.isfinite(xy).any()}


def _missing_share(run: Run, points: Points) -> Array:
    """Return how often each keypoint (J,) is missing, also in the mirrored images."""
    share = np.isnan(np.stack(list(points.values()))[..., 0]).mean(axis=0)
    mirrored = share[
        flip_order(len(share), mirrored_pairs(run.cfg["data"].get("transforms")) or ())
    ]
    return np.asarray((share + mirrored) / 2)


def _hidden_share(run: Run) -> Array:
    """Return how often each keypoint (J,) is hidden in the labelled frames."""
    checked = np.array((run.cfg["losses"].get("hidden") or {}).get("probabilities") or 1.0)
    share: Array = _missing_share(run, run.labels) * checked
    return share


def _hidden_probabilities(run: Run, points: Points) -> list[float]:
    """Return how likely a keypoint without a pseudo-label is hidden, rather than just unclear."""
    ratio = _hidden_share(run) / _missing_share(run, points).clip(1e-6)
    return [round(float(value), 3) for value in ratio.clip(max=1)]
