"""Choose the networks of a ``fit``: their resolution and size, or those of its initial model."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np

from components.data.store.reader import FrameStore
from registry.data.loader import evenly_spaced
from registry.image_size import require_square
from zoo.models.architecture import describe_as_part
from zoo.models.model import Model
from zoo.tracking.fewshot.detection.frames import crops_around
from zoo.tracking.fewshot.planning.config_options import MOSTLY_UPRIGHT_ROTATION_DEG
from zoo.tracking.fewshot.planning.schedule import (
    ATTENTION_KEY,
    BATCH_KEY,
    BEND_KEY,
    DETECTOR_KEYS,
    ENCODER_KEY,
    LARGE_BATCH_FACTOR,
    SIZE_VARIABLES,
    StageMaker,
)
from zoo.tracking.fewshot.recipe import DETECTOR, FEATURES, PIXELS, Recipe
from zoo.tracking.fewshot.settings import build_pretrained
from zoo.tracking.training.labels.label_table import is_filmed, labelled_instances

BASE_SIZE, LARGER_SIZES = 128, (192, 256)
CELLS_BETWEEN_KEYPOINTS = 2  # of a heatmap, which has half the image's side
# A click is good to a pixel or two of the recording, so a finer image would only show its noise.
MIN_RECORDED_PIXELS = 1.5  # for each pixel of the image
WIDTHS = {32: 24, 100: 32}  # of the network on the pixels, from this scale of training on
MAX_POSES = 100
SMALL_ENCODER, LARGE_ENCODER = "encoders/light_unet", "encoders/pretrained_unet"


def choose_sizes(maker: StageMaker, store: FrameStore, scale: float) -> dict[str, Any]:
    """Return the options of the recipe that make its networks larger than for ten labels.

    The resolution rises if neighbouring keypoints would be too close on the heatmaps, as far as the
    recording has the detail and the time is more than the labels need anyway. With many labels and
    much time, the network on the pixels gets wider. For hundreds of photographs, it is replaced by
    a pretrained one, which learns more but would slow down a video.

    Args:
        maker: the recipe and the number of labels.
        store: the labelled set.
        scale: of the training that there is time for, at the recipe's sizes.
    """
    options = maker.recipe.options
    is_set = any(key in SIZE_VARIABLES or key.startswith("model.encoder") for key in options)
    if is_set or maker.is_fixed or "encoder" in maker.recipe.chosen:
        return {}
    sizes: dict[str, Any] = {}
    side, spacing = _measure_subject(store)
    for smaller, size in zip((BASE_SIZE, *LARGER_SIZES), LARGER_SIZES):
        is_coarse = spacing * smaller / 2 < CELLS_BETWEEN_KEYPOINTS
        has_time = scale >= 2 * maker.label_scale() * (size / BASE_SIZE) ** 2
        if is_coarse and has_time and side >= MIN_RECORDED_PIXELS * size:
            sizes |= {"image_size": size, "levels": 5}
    if maker.split and (widths := [width for least, width in WIDTHS.items() if scale >= least]):
        sizes |= _large_networks(maker, store) or {"width": widths[-1]}
    return sizes


def sizes_of(model: Model, ref: str | Path, recipe: Recipe) -> dict[str, Any]:
    """Return the options that give a recipe the networks of a model such as ``fit`` makes."""
    if model.preprocess is None or (model.min_mean_score is None and not recipe.is_student):
        return {}
    node, outer = describe_as_part(ref, model.package, "model")
    hub_ids = {r["part"]: r["hub_id"] for r in outer["pretrained_backbones"] if "hub_id" in r}

    def network(path: str, described: Mapping[str, Any]) -> dict[str, Any]:
        """Name the pretrained weights again, so that the result credits them."""
        hub_id = hub_ids.get(path)
        return {**described, **({"weights": f"hf:{hub_id}"} if hub_id else {})}

    encoder, features, detector = (node.get(part) or {} for part in (PIXELS, FEATURES, DETECTOR))
    side = require_square(model.preprocess.image_size, "fit")
    sizes: dict[str, Any] = {"image_size": side // (2 if features else 1)}
    if recipe.is_student:
        return sizes | {"width": node.get("feature_channels", recipe.cfg["width"])}
    if encoder.get("type") == SMALL_ENCODER:
        sizes |= {key: encoder[key] for key in ("width", "levels")}
    elif encoder.get("type") == LARGE_ENCODER and PIXELS not in recipe.chosen:
        sizes[ENCODER_KEY] = network(ENCODER_KEY, encoder)
    else:
        return {}
    head = recipe.model.get(FEATURES) or {}
    is_default_head = head.get("type") == "encoders/fusion" and "attention_layers" not in head
    if features.get("attention_layers") and is_default_head:
        sizes[ATTENTION_KEY] = features["attention_layers"]
    if detector.get("encoder", {}).get("type") == LARGE_ENCODER and DETECTOR not in recipe.chosen:
        values = network(DETECTOR_KEYS[0], detector["encoder"]), detector["input_side"]
        sizes |= dict(zip(DETECTOR_KEYS, values))
    return sizes


def adaptation_options(
    model: Model, ref: str | Path, recipe: Recipe, store: FrameStore, num_known: int
) -> dict[str, Any]:
    """Return the options that keep what a model's large networks know, if the labels are few.

    ``num_known`` is how many of the set's keypoints the model has; it must have them all.
    """
    node, _ = describe_as_part(ref, model.package, "model")
    is_large = (node.get(PIXELS) or {}).get("type") == LARGE_ENCODER and not recipe.is_student
    is_few = len(store.labelled) < recipe.cfg["min_labels_for_split"]
    if not (is_large and is_few and num_known == len(store.keypoint_names)):
        return {}
    # A few labels would decide these worse than the data of that model did.
    options = {"adapt_only": True, "model.bottleneck": node["bottleneck"], "model.prior": None}
    weight = getattr(model, "feature_weight", 0)
    options |= {"feature_weights": [weight]} if weight else {}
    options |= {"rotation": MOSTLY_UPRIGHT_ROTATION_DEG} if model.tta_rotations == 1 else {}
    if "num_landmarks" in node["bottleneck"]:  # it has learned the order of its own keypoints
        del options["model.bottleneck"]
    return {k: v for k, v in options.items() if k.removeprefix("model.") not in recipe.chosen}


def large_training_options(recipe: Recipe) -> dict[str, Any]:
    """Return the options with which the shipped configs train and read the large networks."""
    cfg = recipe.configs[PIXELS]
    options: dict[str, Any] = {"train.lr": recipe.cfg["large_lr"]}
    if not any(key.endswith(BATCH_KEY) for key in recipe.options):
        options[BATCH_KEY] = LARGE_BATCH_FACTOR * cfg["train"]["batch_size"]
    if "bottleneck" not in recipe.chosen:  # the others would put an unclear foot between both feet
        options["model.bottleneck"] = {"type": "bottlenecks/peak"}
    # Hundreds of photographs have poses enough, so they need not be bent.
    warps = [each.get("driving_warp") or {} for each in cfg["data"].get("transforms") or ()][1:2]
    is_set = any(key.startswith("data.transforms") for key in recipe.options)
    if warps and "displacement" in warps[0] and not is_set:
        options[BEND_KEY] = 0.0
    return options


def apply_sizes(recipe: Recipe, sizes: Mapping[str, Any]) -> Recipe:
    """Return a recipe with such options, which may have been chosen for other keypoints."""
    if isinstance(node := sizes.get(ENCODER_KEY), Mapping):
        sizes = {**sizes, ENCODER_KEY: {**node, "num_landmarks": recipe.cfg["num_landmarks"]}}
    return recipe.derive(sizes)


def _large_networks(maker: StageMaker, store: FrameStore) -> dict[str, Any]:
    cfg = maker.recipe.cfg
    is_worth_it = maker.num_labelled >= cfg["min_labels_for_large"] and not is_filmed(store)
    if not (is_worth_it and maker.has_backbone and cfg["large_encoder"]):
        return {}
    node = {"type": cfg["large_encoder"]}
    advice = "With --cfg-options large_encoder=None, the small model is trained from scratch."
    build_pretrained({**node, "num_landmarks": 1}, advice)
    sizes: dict[str, Any] = {ENCODER_KEY: node, **large_training_options(maker.recipe)}
    if FEATURES not in maker.recipe.chosen:
        sizes[ATTENTION_KEY] = cfg["large_attention_layers"]
    return sizes


def _measure_subject(store: FrameStore) -> tuple[float, float]:
    """Return a crop's usual side in pixels, and as a share of it, that of close keypoints."""
    instances = [(frame, xy) for frame, each in labelled_instances(store).items() for xy in each]
    instances = [instances[i] for i in evenly_spaced(len(instances), MAX_POSES)]
    windows = np.array([store.size(*frame) for frame, _ in instances])
    poses = np.array([xy for _, xy in instances]) * windows[:, None] / 2
    sides = np.minimum(crops_around(poses)[:, 2], windows.max(axis=1))
    distances = np.linalg.norm(poses[:, :, None] - poses[:, None], axis=-1)
    distances = np.where(distances > 0, distances, np.inf).min(axis=2) / sides[:, None]
    distances = distances[np.isfinite(distances)]
    return float(np.median(sides)), float(np.quantile(distances, 0.25)) if len(distances) else 1.0
