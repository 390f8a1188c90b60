"""Choose the parts of the model of ``fit`` from its trained runs, and save it."""

import copy
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, cast

import numpy as np
import torch
from torch import Tensor, nn
from torch.optim.swa_utils import update_bn

from components.ops.flips import flip_order
from components.ops.stats.calibration import UNCALIBRATED
from components.pipelines.detector import Detector
from registry.build import build
from registry.config.loader import load_config
from registry.contract import Landmarks, need
from registry.data.feature_cache import use_feature_cache
from registry.data.loader import evenly_spaced
from registry.io import checkpoint
from registry.io.locks import exclusive_lock
from registry.runtime.device import select_device
from registry.runtime.modules import to_channels_last
from registry.runtime.progress import track_progress
from registry.thresholds import THRESHOLDS_KEY
from registry.training.work_dir import load_pipeline
from registry.type_aliases import Array
from zoo.tracking.fewshot.evaluation.batch_predict import BATCH_SIZE, to_batch
from zoo.tracking.fewshot.planning.config_options import mirrored_pairs
from zoo.tracking.fewshot.planning.plan import Run, Runs
from zoo.tracking.fewshot.recipe import DETECTOR, FEATURES, PIXELS, TRAINED_PARTS
from zoo.tracking.fewshot.training.head_training import (
    HEAD_FILE,
    build_feature_encoder,
    feature_cache,
    load_head,
)
from zoo.tracking.training.assembly import assemble_run
from zoo.tracking.training.labels.label_table import normalize

NUM_BATCH_NORM_FRAMES = 24
FIRST_FEATURE_WEIGHT, FIRST_MODEL_LOCK = 0.75, ".first_model.claim"
# Smaller gains on the training frames do not carry over to other recordings.
MAX_ERROR_RATIO = 0.5


@dataclass(frozen=True)
class EnsembleConfig:
    """What cross-validation decides about the model; the fields are as in ``pipelines/ensemble``.

    Attributes:
        feature_weight: at 0 the model has no backbone, and is small and fast.
        prior: whether it has the recipe's pose prior.
        final: False for a model that only makes pseudo-labels. It saves the time of mirrored
            images, and keeps its points on peaks, where the median may lie between two.
        pixel_bottleneck: whether the mean of both networks keeps the bottleneck of that on the
            pixels, instead of the recipe's. That one lines up two views of the same paw.
    """

    feature_weight: float
    prior: bool = True
    final: bool = True
    calibration: Sequence[float] = UNCALIBRATED
    min_mean_score: float = 0.0
    pixel_bottleneck: bool = False


class Assembler:
    """Builds the models of a plan from its recipe and its trained runs; they share one backbone."""

    def __init__(self, plan: Runs, out: Path) -> None:
        self.plan, self.out = plan, out

    def __reduce__(self) -> tuple[Any, ...]:
        return Assembler, (self.plan, self.out)  # another process loads the backbone itself

    def assemble(self, run: Run, choice: EnsembleConfig, stage: Path, heads: Sequence[Path]) -> Any:
        """Return the model of a run in evaluation mode, without detector and tracker.

        Args:
            run: the prior learns from its labels.
            choice: how the networks are combined.
            stage: the folder of the network on the pixels.
            heads: the folders of the heads on features; without any, the model can only decode.
        """
        section = self._model_section(choice, len(heads))
        if self.plan.recipe.is_student:
            return load_pipeline({**run.cfg, "model": section}, stage / "last.pth")
        model: Any = build({**section, FEATURES: None}, "model", "pipelines")
        state = checkpoint.load(stage / "last.pth")
        checkpoint.load_submodule(model.encoder, state, self.plan.recipe.source(PIXELS), str(stage))
        if FEATURES in section:
            model.feature_encoder = self._load_heads(heads)
            model.feature_weight = choice.feature_weight
        poses = normalize(self.plan.store, run.labels)
        if (pairs := mirrored_pairs(run.cfg["data"].get("transforms"))) is not None:
            poses = np.concatenate((poses, poses[:, flip_order(poses.shape[1], pairs)] * (-1, 1)))
        for part in (model.bottleneck, model.prior):
            if part is not None and part.learn is not None:
                part.learn(torch.from_numpy(poses).float())
        return to_channels_last(model.eval().to(select_device()))

    def predict(
        self, run: Run, choice: EnsembleConfig, stage: int, images: Sequence[Array]
    ) -> Array:
        """Return x, y and score (F, J, 3) that a run finds in crops (S, S, 3) after a stage."""
        # only the final run may use the heads of the others, which know its held-out labels
        heads = [each.folder(stage) for each in (self.plan.runs if run.fold is None else [run])]
        model = self.assemble(run, choice, run.folder(stage), heads)
        with use_feature_cache(feature_cache(self.plan)):
            batches = track_progress(iter_batches(images), None, "predicting", "batches")
            return to_points([model.predict(batch).landmarks for batch in batches])

    def save_first_model(self) -> None:
        """Save the final run as far as its first stage is finished, with the recipe's defaults.

        Validation has not yet chosen or calibrated anything. A better model is never replaced.
        """
        plan, folder = self.plan, self.plan.final.folder(0)
        # the two networks finish in different processes
        with exclusive_lock(folder.with_name(FIRST_MODEL_LOCK)):
            state = checkpoint.load(file) if (file := folder / "last.pth").is_file() else {}
            is_trained = state.get("iteration") == plan.schedule.stages[0].iterations
            is_better = plan.schedule.history or (self.out / "metrics.json").is_file()
            if is_trained and not is_better:
                self.save(self.default_choice(0), self.out, 0, [plan.final])

    def default_choice(self, index: int) -> EnsembleConfig:
        """Return how the networks of the stage with this index are combined without a test."""
        model = self.plan.recipe.model
        has_head = (self.plan.final.folder(index) / HEAD_FILE).is_file()
        offered = self.plan.recipe.cfg["feature_weights"]
        usual = min(offered, key=lambda each: abs(each - FIRST_FEATURE_WEIGHT))
        weight = model.get("feature_weight", usual) if has_head else 0
        return EnsembleConfig(weight, prior=bool(model.get("prior")))

    def save(
        self, choice: EnsembleConfig, folder: Path, index: int, runs: Sequence[Run] = ()
    ) -> None:
        """Save the final run's stage with this index as a finished run.

        It gets the heads of ``runs``, by default of all. Any scores in the folder are removed.
        """
        plan = self.plan
        stage, heads = plan.final.folder(index), [run.folder(index) for run in runs or plan.runs]
        model = self.assemble(plan.final, choice, stage, heads).cpu()
        # Beside a backbone, it sees resampled images as in training.
        if not (choice.feature_weight or plan.recipe.is_student):
            correct_batch_norm(model, *_labelled_batch(plan))
        cfg = load_config(stage / "config.json")
        cfg["model"] = self._model_section(choice, len(heads))
        cfg["data"] |= {"fit": None, "test": None}
        if plan.detector is not None:
            cfg["model"][DETECTOR] = plan.detector.config
            detector = build(plan.detector.config, f"model.{DETECTOR}", "detectors")
            detector.load_state_dict(plan.detector.weights)
            model.instance_detector = detector
            if thresholds := plan.detector.thresholds:
                own = cfg["model"].get(THRESHOLDS_KEY) or {}
                cfg["model"][THRESHOLDS_KEY] = {**thresholds, **own}
            if node := plan.recipe.model.get("tracker"):
                cfg["model"]["tracker"] = node
                model.tracker = build(node, "model.tracker", "trackers")
        if choice.feature_weight:
            cfg["image_size"] = cfg["data"]["train"]["image_size"] = 2 * plan.store.image_size
        assemble_run(model, cfg, stage, folder, plan.recipe.file.stem)

    def _model_section(self, choice: EnsembleConfig, num_heads: int) -> dict[str, Any]:
        """Return the config of the model without detector and tracker."""
        recipe, head_cfg = self.plan.recipe, self.plan.head_cfg
        pixels = self.plan.final.cfg["model"]
        scores = {"calibration": list(choice.calibration), "min_mean_score": choice.min_mean_score}
        if recipe.is_student:
            return {**pixels, **scores, **{key: pixels[key] for key in recipe.chosen}}
        model = {"type": recipe.model["type"], PIXELS: recipe.model[PIXELS]}
        model |= {key: pixels[key] for key in ("bottleneck", "tta_rotations") if key in pixels}
        model |= scores
        if choice.feature_weight and choice.final and not choice.pixel_bottleneck:
            model["bottleneck"] = recipe.model["bottleneck"]
        if choice.feature_weight and num_heads and head_cfg is not None:
            model[FEATURES] = {**recipe.model[FEATURES], "num_heads": num_heads}
            model["feature_weight"] = choice.feature_weight
            pairs = mirrored_pairs(head_cfg["model"].get("augmentation"))
            model["tta_flip_pairs"] = pairs if choice.final else None
        if choice.prior:
            model["prior"] = recipe.model["prior"]
        handled = (*TRAINED_PARTS, "feature_weight", "prior", "tracker")
        chosen = [key for key in recipe.model if key in recipe.chosen and key not in handled]
        return model | {key: recipe.model[key] for key in chosen}

    @cached_property
    def _untrained_encoder(self) -> Any:
        assert self.plan.head_cfg is not None
        return build_feature_encoder(self.plan.head_cfg)

    def _load_heads(self, folders: Sequence[Path]) -> nn.Module:
        untrained = self._untrained_encoder
        states = [checkpoint.load(folder / HEAD_FILE) for folder in folders]
        is_shared = not any("backbone" in state for state in states)
        memo = {id(untrained.backbone): untrained.backbone} if is_shared else {}
        encoder = copy.deepcopy(untrained, memo)
        encoder.heads = nn.ModuleList(encoder.new_head() for _ in folders)
        for index, state in enumerate(states):
            load_head(encoder, index, state)
        loaded: nn.Module = encoder
        return loaded


def iter_batches(images: Sequence[Array]) -> Iterator[Tensor]:
    """Yield images (S, S, 3) uint8 as batches (B, 3, S, S) in [0, 1], on the selected device."""
    for start in range(0, len(images), BATCH_SIZE):
        yield to_batch(images[start : start + BATCH_SIZE])


def to_points(batches: Iterable[Landmarks]) -> Array:
    """Return x, y and the score (F, J, 3) of batches of landmarks."""
    rows = [torch.cat((each.xy, need(each, "score")[..., None]), dim=-1) for each in batches]
    return torch.cat(rows).cpu().double().numpy()


def _labelled_batch(plan: Runs) -> tuple[torch.Tensor, torch.Tensor]:
    """Return some labelled images (F, 3, S, S) in [0, 1], and their keypoints (F, J, 2)."""
    sample = plan.final.labels.select(evenly_spaced(len(plan.final.labels), NUM_BATCH_NORM_FRAMES))
    images = to_batch([plan.store.image(*frame) for frame in sample.row_places])
    return images.cpu(), torch.from_numpy(normalize(plan.store, sample))


@torch.no_grad()
def correct_batch_norm(model: Detector, images: Tensor, labels: Tensor) -> bool:
    """Measure the encoder's statistics on labelled frames; keep them if that halves the error.

    Training warps every image, which blurs it. Where a subject is a few pixels wide on a plain
    ground, the statistics of such images can be so far off that its own labels are missed.

    Args:
        model: in evaluation mode; it is changed in place.
        images: (F, 3, S, S) in [0, 1], without augmentation.
        labels: (F, K, 2) in [-1, 1], NaN where a keypoint is missing.

    Returns:
        Whether the new statistics were kept.
    """

    def error() -> float:
        landmarks = model.predict(images).landmarks
        assert landmarks is not None
        return float((landmarks.xy - labels).norm(dim=-1).nanmean())

    encoder = cast(nn.Module, model.encoder)
    before, state = error(), copy.deepcopy(encoder.state_dict())
    update_bn([images], encoder)
    if error() < MAX_ERROR_RATIO * before:
        return True
    encoder.load_state_dict(state)
    return False
