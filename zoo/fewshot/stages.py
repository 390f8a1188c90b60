"""The two stages of a ``fit``: learn from the labels, then from what the networks find together."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

import numpy as np
import torch

from components.data.store.reader import FrameStore
from components.ops.flips import flip_order
from registry.data.feature_cache import use_feature_cache
from registry.runtime.progress import track_progress, write_line
from zoo.experiments.process_pool import run_in_processes
from zoo.fewshot.assembly import Design, assemble
from zoo.fewshot.config_options import mirrored_pairs
from zoo.fewshot.head_training import HeadTrainer, feature_cache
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


def train_stages(plan: Plan) -> None:
    """Train or resume both stages of all runs, in as many processes as there are cores or GPUs."""
    teacher = None
    if unfinished := [run for run in plan.runs if not _has_pseudo_labels(run)]:
        run_in_processes(partial(_first_stage, plan), unfinished)
        small, large = best_candidates(plan, second_stage=False)
        teacher = (large or small).design
    run_in_processes(partial(_second_stage, plan, teacher), plan.runs)


def _has_pseudo_labels(run: Run) -> bool:
    return (run.first_stage / PSEUDO_LABELS_FILE).is_file()


def _first_stage(plan: Plan, runs: Sequence[Run]) -> None:
    heads = HeadTrainer(plan)
    for run in runs:
        write_line(f"stage 1 of 2: {run.first_stage}")
        train_first_stage(run.cfg, run.first_stage)
        if plan.backbone:
            heads.train_first_stage(run)


def _second_stage(plan: Plan, teacher: Design | None, runs: Sequence[Run]) -> None:
    heads, store = HeadTrainer(plan), plan.store
    for run in runs:
        write_line(f"stage 2 of 2: {run.second_stage}")
        file = run.first_stage / PSEUDO_LABELS_FILE
        if not file.is_file():
            assert teacher is not None
            points = {**_pseudo_labels(plan, run, teacher), **run.labels}
            write_label_table(file, format_label_table(store, store.keypoint_names, points))
        points = labelled_points(FrameStore(store.root, annotations=str(file)))
        hidden = _hidden_probabilities(run, points)
        options = {"losses.hidden.probabilities": hidden}
        train_second_stage(run.cfg, run.second_stage, run.first_stage, options)
        if plan.backbone:
            heads.train_second_stage(
                run, {frame: points[frame] for frame in run.unlabelled if frame in points}, hidden
            )


def _pseudo_labels(plan: Plan, run: Run, teacher: Design) -> Points:
    """Return the teacher's confident keypoints, and elsewhere the tracks of the labels."""
    points = track_labels(plan.store, run.labels)
    if run.unlabelled:
        # only the final run may use the heads of the others, which know its held-out labels
        heads = [run.first_stage] if run.held_out else [each.first_stage for each in plan.runs]
        model = assemble(plan, run, teacher, run.first_stage, heads)
        # shuffled, so that processes find each other's features in the cache
        order = np.random.default_rng(sum(min(run.labels)) + len(run.unlabelled))
        frames = [run.unlabelled[i] for i in order.permutation(len(run.unlabelled))]
        batches, rows = list(iter_batches(plan, frames)), []
        with use_feature_cache(feature_cache(plan)), torch.no_grad():
            for images in track_progress(batches, len(batches), "pseudo-labels", "batches"):
                found = model.decode(model.members(images))
                assert found.score is not None
                rows.append(torch.cat((found.xy, found.score[..., None]), dim=-1))
        xy, mass = np.split(torch.cat(rows).double().cpu().numpy(), [2], axis=-1)
        hidden = _hidden_share(run)
        shares = hidden + DROPPED_SHARE * (1 - hidden)
        thresholds = np.array([np.quantile(mass[:, k], share) for k, share in enumerate(shares)])
        confident = mass >= thresholds.clip(MIN_MASS, CONFIDENT_MASS)[:, None]
        for frame, its_xy, keep in zip(frames, xy, confident):
            points[frame] = np.where(keep, its_xy, points.get(frame, np.nan))
    left_out = plan.final.labels.keys() - run.labels.keys()
    return {f: xy for f, xy in points.items() if f not in left_out and np.isfinite(xy).any()}


def _missing_share(run: Run, points: Points) -> Array:
    """Return how often each keypoint (J,) is missing, also in the mirrored images."""
    share = np.isnan(np.stack(list(points.values()))[..., 0]).mean(axis=0)
    mirrored = share[flip_order(len(share), mirrored_pairs(run.cfg) or ())]
    return np.asarray((share + mirrored) / 2)


def _hidden_share(run: Run) -> Array:
    """Return how often each keypoint (J,) is hidden in the labelled frames."""
    checked = np.array(run.cfg["losses"]["hidden"]["probabilities"] or 1.0)
    share: Array = _missing_share(run, run.labels) * checked
    return share


def _hidden_probabilities(run: Run, points: Points) -> list[float]:
    """Return how likely a keypoint without a pseudo-label is hidden, rather than just unclear."""
    ratio = _hidden_share(run) / _missing_share(run, points).clip(1e-6)
    return [round(float(value), 3) for value in ratio.clip(max=1)]
