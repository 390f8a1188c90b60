"""Choose how to combine the networks, and calibrate the result, on the held-out frames."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import torch
from torch import Tensor

from components.ops.stats.calibration import TOLERANCE, calibrated_logits, fit_calibration
from components.pipelines.ensemble import Members
from registry.data.feature_cache import use_feature_cache
from registry.runtime.device import select_device
from zoo.fewshot.assembly import Design, assemble
from zoo.fewshot.batch_predict import BATCH_SIZE
from zoo.fewshot.cross_validation import HeldOutPredictions
from zoo.fewshot.head_training import feature_cache
from zoo.fewshot.labels import Array, FrameId
from zoo.fewshot.plan import Plan

FEATURE_WEIGHTS = (0.3, 0.5, 0.75, 1.0)
PRIOR_BONUS = 0.95  # on its error: it guards against gross errors, which few frames may not show
MIN_RELATIVE_SCORE = 0.8  # of the held-out frames' mean; a recording below it needs labels


class Candidate(NamedTuple):
    """A design, its predictions for the held-out frames, and their uncalibrated scores (F, J)."""

    design: Design
    held_out: HeldOutPredictions
    mass: Array

    @property
    def error(self) -> float:
        """Mean over the frames, in % of the side."""
        errors = self.held_out.errors()
        return float(np.nanmean(errors[np.isfinite(errors).any(axis=1)], axis=1).mean())


def iter_batches(plan: Plan, frames: Sequence[FrameId]) -> Iterator[Tensor]:
    """Yield the images of frames as batches (B, 3, S, S) in [0, 1], on the selected device."""
    for start in range(0, len(frames), BATCH_SIZE):
        pixels = np.stack([plan.images[frame] for frame in frames[start : start + BATCH_SIZE]])
        yield torch.from_numpy(pixels).to(select_device()).movedim(-1, 1) / 255


@torch.no_grad()
def best_candidates(plan: Plan, *, second_stage: bool) -> tuple[Candidate, Candidate | None]:
    """Return the best design without the backbone, and the best with it if the plan has one."""
    weights = (0.0, *FEATURE_WEIGHTS) if plan.backbone else (0.0,)
    designs = [Design(w, prior, second_stage) for w in weights for prior in (True, False)]
    landmarks: dict[Design, list[Tensor]] = {design: [] for design in designs}
    for trial in plan.trials:
        stage = trial.second_stage if second_stage else trial.first_stage
        both = Design(0.5 if plan.backbone else 0.0, final=second_stage)
        model = assemble(plan, trial, both, stage, [stage])
        # designs that differ only in a positive weight decode alike
        kinds = {(d.feature_weight > 0, d.prior): d for d in designs}
        built = {kind: assemble(plan, trial, design, stage, []) for kind, design in kinds.items()}
        decoders = {design: built[design.feature_weight > 0, design.prior] for design in designs}
        for images in iter_batches(plan, list(trial.held_out)):
            with use_feature_cache(feature_cache(plan)):
                members = model.members(images)
            for design, decoder in decoders.items():
                found = decoder.decode(_reweight(members, design.feature_weight))
                assert found.score is not None
                landmarks[design].append(torch.cat((found.xy, found.score[..., None]), dim=-1))
    candidates = [
        _candidate(plan, design, torch.cat(rows).double().cpu().numpy())
        for design, rows in landmarks.items()
    ]
    candidates.sort(key=lambda each: each.error * (PRIOR_BONUS if each.design.prior else 1))
    small = next(each for each in candidates if not each.design.feature_weight)
    return small, next((each for each in candidates if each.design.feature_weight), None)


def calibrate(plan: Plan, candidate: Candidate) -> Design:
    """Return the design with the calibration that its held-out predictions give."""
    frames = [frame for trial in plan.trials for frame in trial.held_out]
    labels = np.stack([plan.final.labels[frame] for frame in frames])
    is_shown = (np.abs(labels) <= 1).all(axis=-1)
    errors = candidate.held_out.errors()  # NaN also where a trial is not tested
    is_right = np.where(is_shown & np.isnan(errors), np.nan, errors < 50 * TOLERANCE)
    mass = torch.from_numpy(candidate.mass).float()
    coefficients = fit_calibration(mass, torch.from_numpy(is_right))
    mean_score = float(calibrated_logits(mass, coefficients).sigmoid().mean())
    return replace(
        candidate.design,
        calibration=tuple(round(value, 3) for value in coefficients.tolist()),
        min_mean_score=round(MIN_RELATIVE_SCORE * mean_score, 3),
    )


def _reweight(members: Members, feature_weight: float) -> Members:
    (_, pixels), *views = members
    return [(1 - feature_weight, pixels), *((feature_weight / len(views), v) for _, v in views)]


def _candidate(plan: Plan, design: Design, landmarks: Array) -> Candidate:
    store = plan.store
    points = {frame: xy for trial in plan.trials for frame, xy in trial.held_out.items()}
    labels = np.stack(list(points.values()))
    held_out = HeldOutPredictions(
        predicted=landmarks[..., :2],
        labels=np.where((np.abs(labels) <= 1).all(axis=-1, keepdims=True), labels, np.nan),
        sizes=np.stack([store.size(*frame) for frame in points]),
        frame_names=np.array([f"{store.name(c)}/{store.frame_name(c, t)}" for c, t in points]),
    )
    return Candidate(design, held_out, landmarks[..., 2])
