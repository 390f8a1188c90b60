"""What calling a model on images gives: the points of ``zoo.predict``, with gradients."""

import pkgutil
from functools import partial
from typing import Any

import torch
from torch import Tensor
from torch.nn.functional import pad

from components.base_pipeline import predict_with_grad
from components.ops.backend.tracing import is_exported
from components.ops.grid import at_least_float32
from components.rendering.methods import finds_subject
from registry.contract import need
from registry.image_size import as_pair
from zoo.models.given_images import iter_batches
from zoo.models.preprocess import Preprocess, PreprocessedImages

Model = Any  # a `zoo.Model`, whose ``forward`` imports this module


def find_points(model: Model, images: Any) -> Tensor:
    """Return the points (B, K, 2) of images in [-1, 1]; see :meth:`zoo.Model.forward`."""
    if not model.keypoints["count"] or not hasattr(model.pipeline_class, "predict"):
        raise TypeError(f"'{model.entry.name}' finds no landmarks in images. Call it with a Batch.")
    if isinstance(images, PreprocessedImages):
        return find_in_crops(model, images.images)
    return torch.cat([_find_in_batch(model, batch) for batch in iter_batches(model, images)])


def _find_in_batch(model: Model, images: Tensor) -> Tensor:
    preprocess = model.preprocess
    if model.training or preprocess is None or images.shape[2:] == as_pair(preprocess.image_size):
        return find_in_crops(model, images)
    return find_in_pictures(model, images)


def find_in_pictures(model: Model, images: Tensor) -> Tensor:
    """Return the points (B, K, 2) of whole pictures, whatever their size; NaN without a subject."""
    preprocess = model.preprocess
    if preprocess is None:
        return find_in_crops(model, images)
    if not _looks_for_subject(model, preprocess):
        return _find_in_window(model, preprocess, images)
    if is_exported():
        return find_in_crops(model, images)
    search = _search
    if torch.compiler.is_compiling():  # a search decides on values, so it runs outside the graph
        search = torch.compiler.disable(_search)  # type: ignore[no-untyped-call]
    return search(model, images)


def _looks_for_subject(model: Model, preprocess: Preprocess) -> bool:
    """Return whether ``zoo.predict`` locates the subject, with a detector, a finder or a search."""
    has_pose_search = bool(model.min_rating) and model.usual_pose is not None
    needs_crops = model.takes_crops or bool(preprocess.crop_size)
    has_own_search = finds_subject(model) or model.searches_images or model.follows_mask
    return needs_crops or has_pose_search or has_own_search


def _search(model: Model, pictures: Tensor) -> Tensor:
    # bound late, since prediction builds on models
    find_main_points = pkgutil.resolve_name("zoo.tracking.inference.main_subject:find_main_points")
    points: Tensor = find_main_points(model, pictures, partial(find_in_crops, model))
    return points


def _find_in_window(model: Model, preprocess: Preprocess, pictures: Tensor) -> Tensor:
    """Return the points of pictures that are cut or padded as the training frames were."""
    height, width = pictures.shape[2:]
    left, top, w, h = preprocess.window((width, height))
    if (left, top, w, h) == (0, 0, width, height):
        return find_in_crops(model, pictures)
    margins = -left, left + w - width, -top, top + h - height  # a negative one cuts
    mode = "replicate" if preprocess.padding == "edge" else "constant"
    xy = at_least_float32(find_in_crops(model, pad(pictures, margins, mode)))
    corner, sides = xy.new_tensor((left, top)), xy.new_tensor((w, h))
    return (2 * corner + (xy + 1) * sides) / xy.new_tensor((width, height)) - 1


def find_in_crops(model: Model, images: Tensor) -> Tensor:
    """Return the points (B, K, 2) of images, which are stretched to the model's size."""
    if model.preprocess is not None:
        images = model.preprocess.to_batch(images, check_range=False)
    parameter = next(model.parameters(), images)  # the replicas of DataParallel list none
    outputs = predict_with_grad(model, images.to(parameter.dtype))
    xy: Tensor = need(outputs, "landmarks").xy
    if torch.is_grad_enabled() and images.requires_grad and not xy.requires_grad:
        raise RuntimeError(
            f"the points of '{model.entry.name}' have no gradient, since its predict detaches them "
            "or picks them by a search. Detach the images, or try model.find_landmarks(images)."
        )
    return xy
