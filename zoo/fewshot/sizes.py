"""Choose the resolution and the width of the networks of a ``fit``."""

from __future__ import annotations

from typing import Any

import numpy as np

from components.data.store.reader import FrameStore
from components.encoders.light_unet import LightUNet
from registry.data.loader import evenly_spaced
from zoo.fewshot.detection.frames import crops_around
from zoo.fewshot.label_table import labelled_instances
from zoo.fewshot.schedule import SIZE_VARIABLES, StageMaker

BASE_SIZE, LARGER_SIZES = 128, (192, 256)
CELLS_BETWEEN_KEYPOINTS = 2  # of a heatmap, which has half the image's side
# A click is good to a pixel or two of the recording, so a finer image would only show its noise.
MIN_RECORDED_PIXELS = 1.5  # for each pixel of the image
WIDTHS = {32: 24, 100: 32}  # of the network on the pixels, from this scale of training on
MAX_POSES = 100


def choose_sizes(maker: StageMaker, store: FrameStore, scale: float) -> dict[str, int]:
    """Return those of the recipe's variables that should be larger than for ten labels.

    The resolution rises if neighbouring keypoints would be too close on the heatmaps, as far as the
    recording has the detail and the time is more than the labels need anyway.

    Args:
        maker: the recipe and the number of labels.
        store: the labelled set.
        scale: of the training that there is time for, at the recipe's sizes.
    """
    options = maker.recipe.options
    is_set = any(key in SIZE_VARIABLES or key.startswith("model.encoder") for key in options)
    if is_set or maker.is_fixed or "encoder" in maker.recipe.chosen:
        return {}
    sizes: dict[str, int] = {}
    side, spacing = _measure_subject(store)
    for smaller, size in zip((BASE_SIZE, *LARGER_SIZES), LARGER_SIZES):
        is_coarse = spacing * smaller / 2 < CELLS_BETWEEN_KEYPOINTS
        has_time = scale >= 2 * maker.label_scale() * (size / BASE_SIZE) ** 2
        if is_coarse and has_time and side >= MIN_RECORDED_PIXELS * size:
            sizes |= {"image_size": size, "levels": 5}
    if maker.split and (widths := [width for least, width in WIDTHS.items() if scale >= least]):
        sizes["width"] = widths[-1]
    return sizes


def sizes_of(model: Any) -> dict[str, int]:
    """Return the recipe's variables as a model from ``fit`` has them; none for another model."""
    encoder = getattr(model, "encoder", None)
    if not isinstance(encoder, LightUNet) or model.min_mean_score is None:
        return {}
    size = model.preprocess.image_size // (1 if model.feature_encoder is None else 2)
    return {
        "image_size": size,
        "width": encoder.net.head.in_channels,
        "levels": len(encoder.net.down),
    }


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
