"""Panels of a run: the training images, and the model's intermediate results, in columns."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import numpy as np
import torch
from torch import Tensor
from torch.nn.functional import interpolate

from components.visualization.images import enlarge, pixel_aspect
from components.visualization.landmarks import overlay
from components.visualization.text import title_strip
from registry.data.loader import collate, to_batch, training_items

if TYPE_CHECKING:
    from registry.training.job import Job


def draw_panel(
    batch: Any, outputs: Any, edges: Sequence[Sequence[int]], blank: float = 0.0
) -> np.ndarray:
    """Return rows of source, driving, landmarks, intermediate results, and the render.

    Each column has its title above it. Images have the aspect ratio of ``batch.size``.

    Args:
        batch: source, driving.
        outputs: result of ``pipeline.infer(batch)``; missing fields are left out.
        edges: limbs drawn over the image.
        blank: value of ``outputs.drawn`` for an empty pixel.
    """
    size = batch.driving.shape[-2:]
    scale, aspect = max(1, 160 // size[1]), pixel_aspect(batch)
    pairs = zip(batch.driving, outputs.landmarks.xy)
    overlays = [overlay(image, xy, edges, scale, aspect) for image, xy in pairs]
    columns: dict[str, Any] = {"source": batch.source, "driving": batch.driving}
    columns["landmarks"] = overlays
    if outputs.pose_image is not None:
        columns["pose image"] = (outputs.pose_image + 1) / 2
    if (drawn := outputs.drawn) is not None:
        columns["drawn pose"] = (drawn.amax(dim=1, keepdim=True) - blank) / (1 - blank)
    columns["object"] = outputs.foreground
    if outputs.motion is not None:
        columns |= {"visibility": outputs.motion.visibility, "deformed": outputs.deformed}
    if (layers := outputs.layers) is not None:
        columns |= {"mask": layers.mask, "foreground": layers.foreground}
        columns["background"] = layers.background
    columns["render"] = outputs.render
    return _stack_columns(columns, scale, size, aspect)


def _stack_columns(
    columns: Mapping[str, Any], scale: int, size: Sequence[int], aspect: float
) -> np.ndarray:
    """Return images (B, 3 or 1, h, w), or lists of arrays, in columns below their titles."""
    strips = []
    for name, images in columns.items():
        if images is None:
            continue
        cells = [
            _draw_cell(cell, scale, size, aspect) if isinstance(cell, Tensor) else cell
            for cell in images
        ]
        strips.append(np.concatenate([title_strip(name, cells[0].shape[1]), *cells], axis=0))
        if len(strips[-1]) != len(strips[0]):
            raise ValueError(
                f"'{name}' has another shape than the images. Set image_size to the "
                "(height, width) of the dataset's images."
            )
    return np.concatenate(strips, axis=1)


def _draw_cell(image: Tensor, scale: int, size: Sequence[int], aspect: float) -> np.ndarray:
    """Enlarge an image or a smaller map (3 or 1, h, w) as one of ``size``, (height, width)."""
    (rows, columns), (height, width) = image.shape[-2:], size
    # a backbone's grid has the image's proportions only to within one patch
    if abs(rows * width - columns * height) <= max(height, width):
        image = interpolate(image[None].float(), (height, width), mode="nearest-exact")[0]
    return enlarge(image, scale * width // image.shape[-1], aspect)


def draw_training_images(job: Job, rows: int = 6) -> np.ndarray | None:
    """Draw the first images that training will see, as the transforms change them.

    Returns:
        None if it sees no images.
    """
    if job.datasets("train") is None:
        return None
    device = next(job.module.pipeline.parameters()).device
    items = training_items(job.datasets, job.settings.seed)
    batch = to_batch(collate([items[i] for i in range(rows)]), device, job.module.transforms)
    if batch.driving is None:
        return None
    columns = {"source": batch.source, "driving": batch.driving, "target": batch.target}
    columns |= {"second view": batch.warped, "scene": batch.scene}
    visible_columns: dict[str, Any] = {
        name: images[:rows]
        for name, images in columns.items()
        if images is not None and (name == "driving" or not torch.equal(images, batch.driving))
    }
    if len(visible_columns) == 1:  # "driving" means nothing without a source
        visible_columns = {"image": visible_columns["driving"]}
    size = batch.driving.shape[-2:]
    scale, aspect = max(1, 160 // size[1]), pixel_aspect(batch)
    if batch.poses is not None:  # shows whether the prior matches the subjects in size and position
        pipeline: Any = job.module.pipeline
        limbs = pipeline.limbs()
        pairs = zip(batch.driving[:rows], batch.poses)
        visible_columns["prior poses"] = [
            overlay(image, pose, limbs, scale, aspect) for image, pose in pairs
        ]
    return _stack_columns(visible_columns, scale, size, aspect)
