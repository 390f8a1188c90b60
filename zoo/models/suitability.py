"""Warn if a model is given images that it cannot handle, in whichever command."""

from collections.abc import Sequence
from pathlib import Path

import numpy as np
import torch

from components.data.media.files import is_image
from components.data.media.frame_iterators import list_images
from components.data.media.resize import fit_image
from components.data.media.transparency import MAX_MEAN_DIFFERENCE, Colour, blend, read_rgba
from registry.data.loader import evenly_spaced
from registry.data.out_of_distribution import describe_out_of_distribution
from registry.findings import Finding
from registry.image_size import as_pair
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.models.model import Model

# A model of any other data may have learned from stretched frames, and then expects them.
UNSTRETCHED_DATASETS = ("figures", "puppets", "voxceleb1", "voxceleb2")
MAX_STRETCH = 1.3  # of one axis against the other; a frame of 4:3 in a square exceeds it
NUM_DRAWN_CHECKS = 4  # images of one input that a command checks before it draws


def warn_if_stretched(model: Model, sizes: Array, name: str, hint: str = "") -> bool:
    """Warn and return True if frames reach a model distorted, unlike those of its training.

    Args:
        model: one that sees the whole frames.
        sizes: (T, 2), width and height of each frame in pixels.
        name: of the input.
        hint: how to fix it; by default, to crop the input.
    """
    preprocess = model.preprocess
    if preprocess is None or preprocess.fit != "stretch":
        return False
    if model.entry.dataset not in UNSTRETCHED_DATASETS:
        return False
    height, width = as_pair(preprocess.image_size)
    if preprocess.crop is not None:
        sizes = np.array([preprocess.crop[2:]])
    sizes = sizes[sizes.all(axis=1)]  # a frame that was not read has no size
    stretches = (sizes[:, 0] / sizes[:, 1]) / (width / height)
    distorted = sizes[np.maximum(stretches, 1 / stretches) > MAX_STRETCH]
    if len(distorted):
        size = distorted[0]
        shape = "a square" if width == height else "that shape"
        hint = hint or f"Crop it to {shape} around its subject."
        message = (
            "{name}: images of {size[0]} x {size[1]} pixels are squeezed into {model_size[0]} x "
            "{model_size[1]}, and the model has learned from undistorted ones. Do not trust their "
            "landmarks. {hint}"
        )
        finding = Finding(
            "squeezed_images", message, name=name, size=size, model_size=(width, height), hint=hint
        )
        write_line(finding)
    return bool(len(distorted))


def warn_if_transparent(model: Model, path: Path, background: Colour | None, reader: str) -> None:
    """Warn if a command puts another colour behind transparent pixels than ``predict`` does.

    Args:
        model: one that has ``preprocess``.
        path: the input; of a folder, the first image is looked at.
        background: the command's colour; None for the stored ones.
        reader: the command, for the message.
    """
    assert model.preprocess is not None
    usual = model.preprocess.background_colour
    file = next(iter(list_images(path)), path)
    if usual == background or not is_image(file) or (rgba := read_rgba(file)) is None:
        return
    views = [rgba[..., :3] if each is None else blend(rgba, each) for each in (usual, background)]
    if np.abs(views[0].astype(int) - views[1]).mean() > MAX_MEAN_DIFFERENCE:
        own, other = (f"the colour {c}" if c else "the stored colours" for c in (background, usual))
        message = (
            "{path}: where it is transparent, {reader} takes {own}, and predict {other}. For the "
            "same landmarks in both, save it on the background of the training frames."
        )
        finding = Finding(
            "transparent_image", message, "note", path=path, reader=reader, own=own, other=other
        )
        write_line(finding)


def warn_if_unusual(model: Model, images: Sequence[Array], name: str) -> None:
    """Warn if what a model is to draw from, (H, W, 3) uint8 each, is out of its distribution."""
    if model.ood_detector is None or model.preprocess is None or not len(images):
        return
    size = model.preprocess.image_size
    sample = [fit_image(images[i], size)[0] for i in evenly_spaced(len(images), NUM_DRAWN_CHECKS)]
    batch = torch.from_numpy(np.stack(sample)).movedim(-1, 1) / 255
    remarks = model.ood_detector.remarks(model, batch.to(next(model.parameters())))
    hint = "What it draws may not resemble the input. Train a model on such recordings."
    if finding := describe_out_of_distribution(remarks, name, hint):
        write_line(finding)
