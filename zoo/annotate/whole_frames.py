"""Whole frames at the resolution of their recording, and what a model's detector finds in them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import cv2
import numpy as np

from components.data.media.frame import Frame
from components.data.media.resize import fit_affine, fit_image, to_normalized
from components.data.store.reader import FrameStore
from registry.type_aliases import Array
from zoo.inference.chain.estimates import Estimates
from zoo.inference.predictor import Predictor
from zoo.models.model import Model
from zoo.training.labels.label_table import FrameId


def read_window(data: FrameStore, frame: FrameId) -> Array | None:
    """Return a frame's window (H, W, 3) in the recording's own pixels; None if that is gone."""
    image, window = data.source_frame(*frame), data.window(*frame)
    if image is None or window == (0, 0, *image.shape[1::-1]):
        return image
    # the set was padded or cropped to squares
    return fit_image(image, window[2], crop=window, border=cv2.BORDER_REPLICATE)[0]


def uses_detector(model: Model | None, data: FrameStore) -> bool:
    """Return whether a model looks for the instances in the frames of a set."""
    return data.has_whole_frames and model is not None and model.instance_detector is not None


def detect_instances(model: Model, data: FrameStore, frame: FrameId) -> tuple[Array, Array]:
    """Return the keypoints (N, J, 2) in [-1, 1] and their scores (N, J) of a frame's instances."""
    [found] = iter_estimates(model, data, [frame])
    return to_normalized(found.xy, fit_affine(data.window(*frame)[2:])), found.keypoint_scores


def iter_estimates(
    model: Model, data: FrameStore, frames: Iterable[FrameId]
) -> Iterator[Estimates]:
    """Yield a model's instances of each frame; a detector sees it at the recording's resolution."""
    detect = uses_detector(model, data)

    def read(frame: FrameId) -> Frame:
        if not detect:
            return Frame(data.image(*frame))
        if (image := read_window(data, frame)) is None:
            image = np.asarray(cv2.resize(data.image(*frame), data.window(*frame)[2:]), np.uint8)
        return Frame(image)

    return Predictor(model).make_chain(detect=detect).iter_estimates(map(read, frames))
