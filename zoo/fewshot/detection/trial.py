"""Try briefly whether keypoints are found better in a detector's crops or in whole frames."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.resize import Crop, fit_affine, to_normalized, to_pixels
from components.data.store.reader import FrameStore
from components.visualization.images import write_png
from registry.config.loader import load_config
from registry.contract import need
from registry.data.loader import evenly_spaced
from registry.runtime.progress import log_to, write_line
from registry.training.networks import length_options, train_network
from registry.type_aliases import Array
from zoo.fewshot.detection.frames import FrameKey, Frames, iter_whole_frames
from zoo.fewshot.detection.held_out import Boxes, cut, halves, to_window
from zoo.fewshot.evaluation.batch_predict import to_batch
from zoo.fewshot.recipe import PIXELS, Recipe
from zoo.training.labelled_images import write_image_dataset

RUN_DIR = "crop_trial"  # in the folder of the trials
MAX_FRAMES = 60
# Whole frames must be clearly better, since crops carry over to other cameras and arenas.
MAX_ERROR_RATIO = 0.9

View = tuple[Array, Crop]  # an image (S, S, 3) uint8, and its window in the whole frame


def crops_are_better(
    recipe: Recipe,
    store: FrameStore,
    frames: Frames,
    crops: Mapping[FrameKey, Array],
    boxes: Boxes,
    folder: Path,
    iterations: float,
) -> bool:
    """Train the network on the pixels both ways on each half of the labels; compare on the other.

    The crops that are tested are the detector's. A frame in which it finds nothing counts with the
    error of the mean pose.

    Args:
        recipe: with the options that follow from the labels.
        store, frames: the labelled set, and its whole frames, each with one animal.
        crops: around the labels of each labelled frame (1, 3).
        boxes: from ``held_out_boxes``.
        folder: of the trials; nothing stays there.
        iterations: of each of the four trainings.
    """
    cfg, errors = recipe.configs[PIXELS], {"crops": list[Array](), "whole": list[Array]()}
    size, labelled = cfg["data"]["train"]["image_size"], list(boxes)
    keys = [labelled[i] for i in evenly_spaced(len(labelled), MAX_FRAMES)]
    poses = {key: frames[key].labels.xy[0] for key in keys}
    views: dict[str, dict[FrameKey, View]] = {"whole": {}, "crops": {}, "detected": {}}
    for key, image in iter_whole_frames(store, {key: frames[key] for key in keys}):
        windows = {"whole": frames[key].windows[0], "crops": to_window(crops[key][0])}
        if len(boxes[key]):
            windows["detected"] = to_window(boxes[key][0])
        for kind, window in windows.items():
            views[kind][key] = cut(image, window, size), window
    for learned, tested in halves(keys):
        known = np.ma.masked_invalid([poses[key] for key in learned]).mean(axis=0).filled(np.nan)
        is_learned = np.isfinite(known[:, 0])
        for kind, shown in (("whole", views["whole"]), ("crops", views["detected"])):
            examples = [(views[kind][key], poses[key]) for key in learned]
            model = _train(cfg, store, examples, folder / RUN_DIR, iterations)
            for key in tested:
                xy = _predict(model, shown[key]) if key in shown else known
                errors[kind].append(np.linalg.norm(xy - poses[key], axis=-1)[is_learned])
    distances = {kind: np.concatenate([[], *rows]) for kind, rows in errors.items()}
    if not np.isfinite(distances["whole"]).any():
        return True
    in_crops, in_whole = (float(np.nanmean(distances[kind])) for kind in ("crops", "whole"))
    are_better = in_whole >= MAX_ERROR_RATIO * in_crops
    with log_to(None):
        write_line(
            f"a short trial has an error of {in_crops:.1f} pixels with a detector's crops and "
            f"{in_whole:.1f} with whole frames, so the model takes "
            f"{'crops' if are_better else 'whole frames'}"
        )
    return are_better


def _train(
    cfg: dict[str, Any],
    store: FrameStore,
    examples: list[tuple[View, Array]],
    folder: Path,
    iterations: float,
) -> Any:
    """Return the pipeline that has learned views with their keypoints (J, 2) in pixels."""
    shutil.rmtree(folder, ignore_errors=True)
    names, root = [f"{index}.png" for index in range(len(examples))], (folder / "images").absolute()
    for name, ((image, _), _) in zip(names, examples):
        write_png(root / name, image)
    xy = np.stack([to_normalized(xy, fit_affine((0, 0), crop=view[1])) for view, xy in examples])
    dataset = write_image_dataset(
        cfg["data"]["train"], root, root.with_name("points.csv"), store.keypoint_names, names, xy
    )
    options: dict[str, Any] = {"data.train": dataset, "data.fit": None, "data.test": None}
    cfg = load_config(cfg, options | length_options(cfg, iterations))
    model = train_network(cfg, folder / "run", is_temporary=True).evaluated()
    shutil.rmtree(folder)
    return model


def _predict(model: Any, view: View) -> Array:
    """Return the keypoints (J, 2) in pixels of the whole frame."""
    xy = need(model.predict(to_batch([view[0]])), "landmarks").xy[0].cpu().numpy()
    return to_pixels(xy, fit_affine((0, 0), crop=view[1]))
