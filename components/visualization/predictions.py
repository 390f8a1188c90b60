"""Draw a trained model's predictions on a dataset: landmarks, errors and forecasts."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import cv2
import numpy as np
import torch
from torch import Tensor

from components.ops.pixel_coordinates import to_pixel
from components.rendering.animation import as_renders, start_animation
from components.visualization.images import add_border, enlarge, pixel_aspect
from components.visualization.landmarks import make_palette, overlay
from registry.config.sections import parse_section
from registry.contract import need
from registry.data.loader import evenly_spaced, iter_batches, to_batch
from registry.protocols import Forecasts

if TYPE_CHECKING:
    from registry.training.job import Job


def forecast_frames(frames: Tensor, predicted: Tensor, aspect: float = 1.0) -> Iterator[np.ndarray]:
    """Yield each true frame of a clip beside the context frame or (red border) the prediction.

    Pixels are shown ``aspect`` times as wide as high.

    Shapes:
        (T, 3, H, W), (S, 3, H, W) of the last S frames -> T times (H', 2 W', 3) uint8
    """
    scale, num_context = max(1, 160 // frames.shape[-1]), len(frames) - len(predicted)
    for t, frame in enumerate(frames):
        left = right = add_border(frame, scale, aspect=aspect)
        if t >= num_context:
            right = add_border(predicted[t - num_context], scale, new=True, aspect=aspect)
        yield np.concatenate([left, right], axis=1)


def draw_test_errors(job: Job) -> np.ndarray | None:
    """Draw a scored run's test frames: annotated keypoints as rings, joined to the predictions.

    The rows are the four best, the four middle and the four worst frames.

    Returns:
        None if no keypoints were scored.
    """
    metrics = [metric for metric in job.report.metrics.values() if hasattr(metric, "matched")]
    dataset: Any = job.datasets("test")
    if not metrics:
        return None
    points, truth = metrics[0].matched()
    distances = np.linalg.norm(points - truth, axis=-1)
    annotated = np.isfinite(distances)
    error = np.where(annotated, distances, 0).sum(axis=1) / np.maximum(annotated.sum(axis=1), 1)
    order = np.argsort(error)
    order = order[annotated.any(axis=1)[order]]
    middle = max(len(order) // 2 - 2, 0)
    groups = [order[:4], order[middle : middle + 4], order[-4:]]
    limit = parse_section(job.cfg, "evaluate").max_items
    indices = np.array(evenly_spaced(len(dataset), limit))[np.concatenate(groups)].tolist()
    [arrays] = iter_batches(dataset, indices, len(indices))
    batch: Any = to_batch(arrays, torch.device("cpu"))
    scale, aspect = max(1, 256 // batch.driving.shape[-1]), pixel_aspect(batch)
    cells = [enlarge(image, scale, aspect) for image in batch.driving]
    side = np.array(cells[0].shape[1::-1])
    for cell, frame in zip(cells, np.concatenate(groups)):
        pairs = to_pixel(np.stack((points[frame], truth[frame]), axis=1), side)
        for pair, colour in zip(pairs, make_palette(len(pairs)).tolist()):
            if np.isfinite(pair).all():
                # OpenCV takes only coordinates that fit an int32.
                predicted, target = np.round(pair).clip(-(2**14), 2**14).astype(int).tolist()
                cv2.line(cell, predicted, target, colour, 1, cv2.LINE_AA)
                cv2.circle(cell, predicted, 3, colour, -1, cv2.LINE_AA)
                cv2.circle(cell, target, 5, colour, 1, cv2.LINE_AA)
    num_columns = len(groups[0])  # fewer than four if there are no more
    return np.vstack(
        [np.hstack(cells[i : i + num_columns]) for i in range(0, len(cells), num_columns)]
    )


@torch.no_grad()
def draw_frames(pipeline: Any, dataset: Any, frames: int = 48) -> Iterator[np.ndarray]:
    """Yield the first frames of a dataset with landmarks, and its last image in their poses.

    For a pipeline that forecasts: the first clips with their forecasts.

    Args:
        pipeline: one that infers, in evaluation mode.
        dataset: of images or clips.
        frames: number of frames to show.
    """
    device = next(pipeline.parameters()).device
    aspect = None  # that of the first batch: the frames of a GIF have one size
    is_forecast = isinstance(pipeline, Forecasts)
    if is_forecast:
        for arrays in iter_batches(dataset, range(min(4, len(dataset))), batch_size=1):
            batch: Any = to_batch(arrays, device)
            aspect = aspect or pixel_aspect(batch)
            yield from forecast_frames(batch.frames[0], pipeline.infer(batch).frames[0], aspect)
        return
    [last] = iter_batches(dataset, [len(dataset) - 1], batch_size=1)
    last_item: Any = to_batch(last, device)
    model = None if last_item.source is None else as_renders(pipeline)
    animate = None if model is None else start_animation(model, last_item.source, None)
    for arrays in iter_batches(dataset, range(min(frames, len(dataset))), batch_size=16):
        batch = to_batch(arrays, device)
        images, aspect = batch.driving, aspect or pixel_aspect(batch)
        landmarks = pipeline.predict(images).landmarks
        scores = [None] * len(images) if landmarks.score is None else landmarks.score
        scale = max(1, 256 // images.shape[-1])
        canvases = [
            overlay(image, xy, pipeline.limbs(), scale, aspect, score)
            for image, xy, score in zip(images, landmarks.xy, scores)
        ]
        if animate is not None:
            animated = [enlarge(image, scale, aspect) for image in need(animate(images), "render")]
            source = enlarge(last_item.source[0], scale, aspect)
            canvases = [np.hstack((source, *pair)) for pair in zip(canvases, animated)]
        yield from canvases
