"""Choose how to combine the networks, and calibrate the result, on the held-out frames."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import torch

from components.ops.stats.calibration import TOLERANCE, calibrated_logits, fit_calibration
from registry.data.feature_cache import use_feature_cache
from registry.data.loader import evenly_spaced
from registry.type_aliases import Array
from zoo.tracking.fewshot.detection.held_out import DetectedCrops
from zoo.tracking.fewshot.evaluation.batch_predict import BATCH_SIZE
from zoo.tracking.fewshot.evaluation.cross_validation import HeldOutPredictions
from zoo.tracking.fewshot.planning.plan import Run, Runs
from zoo.tracking.fewshot.recipe import FEATURES
from zoo.tracking.fewshot.training.assembly import (
    Assembler,
    EnsembleConfig,
    iter_batches,
    to_points,
)
from zoo.tracking.fewshot.training.head_training import feature_cache
from zoo.tracking.parts.pipelines.ensemble import Members
from zoo.tracking.training.labels.label_table import is_filmed, normalize

PRIOR_BONUS = 0.95  # on its error: it guards against gross errors, which few frames may not show
BOTTLENECK_PENALTY = 1.08  # on the error with another than the recipe's, which is usually better
# A few frames cannot tell similar mixes apart, and the short fold runs understate the network on
# the pixels. Two networks usually err less together, so near ties go to an even mix.
MIX_TOLERANCE = 1.05
NUM_TRAINING_FRAMES = 16
MIN_RELATIVE_SCORE = 0.8  # of the held-out frames' mean; a recording below it needs labels
MIN_RELATIVE_TRAINING_SCORE = 0.7  # the same for frames that it has learned, which score higher


class Candidate(NamedTuple):
    """A model's config, its held-out predictions, and their uncalibrated scores (F, J)."""

    choice: EnsembleConfig
    held_out: HeldOutPredictions
    mass: Array

    @property
    def error(self) -> float:
        """Mean over the frames, in % of the side."""
        errors = self.held_out.errors()
        return float(np.nanmean(errors[np.isfinite(errors).any(axis=1)], axis=1).mean())


class Validation(NamedTuple):
    """The best models of a stage.

    Attributes:
        stage: its index.
        small, large: without and with the backbone; the latter is None if the plan has none.
    """

    stage: int
    small: Candidate
    large: Candidate | None

    @property
    def best(self) -> Candidate:
        """The more accurate one."""
        return self.large if self.large and self.large.error < self.small.error else self.small


def choose_models(plan: Runs, validation: Validation) -> dict[str, Candidate]:
    """Return the result as "heatmaps", and beside it a faster "small" or a better "large" model."""
    recipe, (_, small, large) = plan.recipe, validation
    if large is None:
        return {"heatmaps": small}
    tolerance = recipe.cfg["video_tolerance"] if is_filmed(plan.store) else 1.0
    is_chosen = recipe.chosen & {FEATURES, "feature_weight", "tta_flip_pairs"}
    if small.error > tolerance * large.error or is_chosen:
        return {"heatmaps": large, "small": small}
    return {"heatmaps": small, **({"large": large} if large.error < small.error else {})}


@torch.no_grad()
def validate(assembler: Assembler, stage: int, detected: DetectedCrops) -> Validation:
    """Score all ways of combining the networks of a stage on the held-out frames.

    A frame is cut as in ``detected``, if it is there, so that the errors are those of the whole
    chain.
    """
    plan = assembler.plan
    choices = list_choices(plan)
    found = [_decode_all(assembler, run, stage, choices, detected) for run in plan.tested_runs]
    candidates = [
        _candidate(plan, choice, np.concatenate(rows), detected)
        for choice, rows in zip(choices, zip(*found))
    ]
    is_noisy = not plan.schedule.split and plan.schedule.fold_ratio < 1
    errors = {each.choice: each.error for each in candidates}
    small, large = select(errors, MIX_TOLERANCE if is_noisy else 1.0)
    by_choice = {each.choice: each for each in candidates}
    return Validation(stage, by_choice[small], None if large is None else by_choice[large])


def _decode_all(
    assembler: Assembler,
    run: Run,
    stage: int,
    choices: Sequence[EnsembleConfig],
    detected: DetectedCrops,
) -> list[Array]:
    """Return the points (F, J, 3) of a run's held-out frames for each choice; networks run once."""
    plan, folder, frames = assembler.plan, run.folder(stage), run.held_out.row_places
    crops = [detected.images.get(f, image) for f, image in zip(frames, plan.images(frames))]
    if plan.recipe.is_student:
        return [assembler.predict(run, choice, stage, crops) for choice in choices]
    both = EnsembleConfig(0.5 if any(each.feature_weight for each in choices) else 0.0, False)
    model = assembler.assemble(run, both, folder, [folder])
    with use_feature_cache(feature_cache(plan)):
        batches = [model.members(images) for images in iter_batches(crops)]
    decoders = {k: assembler.assemble(run, k, folder, []) for k in {*map(_decoder_of, choices)}}
    return [
        to_points(decoders[_decoder_of(c)].decode(_reweight(b, c.feature_weight)) for b in batches)
        for c in choices
    ]


def list_choices(plan: Runs) -> list[EnsembleConfig]:
    """Return the ways of combining the networks that the recipe leaves open."""
    recipe = plan.recipe
    given = recipe.model.get("feature_weight")
    weights = recipe.cfg["feature_weights"] if given is None else [given]
    weights = dict.fromkeys((0.0, *weights) if plan.head_cfg else (0.0,))
    has_prior = bool(recipe.model.get("prior"))
    priors = (True, False) if has_prior and "prior" not in recipe.chosen else (has_prior,)
    choices = [EnsembleConfig(weight, prior) for weight in weights for prior in priors]
    if "bottleneck" in recipe.chosen or "model.bottleneck" in recipe.derived:
        return choices
    mixes = [each for each in choices if each.feature_weight]
    return choices + [replace(each, pixel_bottleneck=True) for each in mixes]


def _decoder_of(choice: EnsembleConfig) -> EnsembleConfig:
    """Return one choice for all that differ only in a positive weight, and so decode alike."""
    return replace(choice, feature_weight=float(choice.feature_weight > 0))


def select(
    errors: Mapping[EnsembleConfig, float], tolerance: float
) -> tuple[EnsembleConfig, EnsembleConfig | None]:
    """Return the best choice without the backbone, and that with it if there is one.

    Of those with it whose error is at most ``tolerance`` times the least, the most even mix wins.
    """
    costs = {each: error * (PRIOR_BONUS if each.prior else 1) for each, error in errors.items()}
    costs |= {each: BOTTLENECK_PENALTY * costs[each] for each in costs if each.pixel_bottleneck}
    ranked = sorted(costs, key=costs.__getitem__)
    mixes = [each for each in ranked if each.feature_weight]
    close = [each for each in mixes if not costs[each] > tolerance * costs[mixes[0]]]
    large = min(close, key=lambda each: abs(each.feature_weight - 0.5), default=None)
    return next(each for each in ranked if not each.feature_weight), large


def training_error(assembler: Assembler, validation: Validation) -> float:
    """Return the error of the best model on frames that it has learned from, in % of the side."""
    plan, run = assembler.plan, assembler.plan.tested_runs[0]
    sample = run.labels.select(evenly_spaced(len(run.labels), NUM_TRAINING_FRAMES))
    images, labels = plan.images(sample.row_places), normalize(plan.store, sample)
    found = assembler.predict(run, validation.best.choice, validation.stage, images)
    distances = np.linalg.norm(found[..., :2] - labels, axis=-1)
    return 50 * float(distances[(np.abs(labels) <= 1).all(axis=-1)].mean())


def calibrate(plan: Runs, candidate: Candidate) -> EnsembleConfig:
    """Return the model's config with the calibration that its held-out predictions give."""
    row_of = {frame: row for row, frame in enumerate(plan.labels.row_places)}
    rows = [row_of[frame] for run in plan.tested_runs for frame in run.held_out.row_places]
    labels = normalize(plan.store, plan.labels.select(rows))
    is_shown = (np.abs(labels) <= 1).all(axis=-1)
    errors = candidate.held_out.errors()  # NaN also where a fold run is not tested
    is_undecided = np.isnan(labels[..., 0]) & np.isin(plan.labels.names, [*plan.undecided])
    is_right = np.where(is_shown & np.isnan(errors) | is_undecided, np.nan, errors < 50 * TOLERANCE)
    mass = torch.from_numpy(candidate.mass).float()
    coefficients = fit_calibration(mass, torch.from_numpy(is_right))
    mean_score = float(calibrated_logits(mass, coefficients).sigmoid().mean())
    return replace(
        candidate.choice,
        calibration=tuple(round(value, 3) for value in coefficients.tolist()),
        min_mean_score=round(MIN_RELATIVE_SCORE * mean_score, 3),
    )


def expect_scores(assembler: Assembler, choice: EnsembleConfig, stage: int) -> EnsembleConfig:
    """Return the config of a model that has no test, with a ``min_mean_score``."""
    labels = assembler.plan.labels
    images = assembler.plan.images(labels.select(evenly_spaced(len(labels), BATCH_SIZE)).row_places)
    found = assembler.predict(assembler.plan.final, replace(choice, final=False), stage, images)
    mean_score = float(found[..., 2].mean())
    return replace(choice, min_mean_score=round(MIN_RELATIVE_TRAINING_SCORE * mean_score, 3))


def _reweight(members: Members, feature_weight: float) -> Members:
    (_, pixels), *views = members
    return [(1 - feature_weight, pixels), *((feature_weight / len(views), v) for _, v in views)]


def _candidate(
    plan: Runs, choice: EnsembleConfig, landmarks: Array, detected: DetectedCrops
) -> Candidate:
    store = plan.store
    frames = [frame for run in plan.tested_runs for frame in run.held_out.row_places]
    labels = np.concatenate([normalize(store, run.held_out) for run in plan.tested_runs])
    held_out = HeldOutPredictions(
        predicted=np.stack([detected.restore(f, xy) for f, xy in zip(frames, landmarks[..., :2])]),
        labels=np.where((np.abs(labels) <= 1).all(axis=-1, keepdims=True), labels, np.nan),
        sizes=np.stack([store.size(*frame) for frame in frames]),
        frame_names=np.array([name for run in plan.tested_runs for name in run.held_out.files]),
    )
    return Candidate(choice, held_out, landmarks[..., 2])
