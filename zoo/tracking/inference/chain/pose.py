"""Pose: run the model on crops, and return the peaks of its keypoints in pixels."""

from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor

from components.data.media.frame import Frame
from components.data.media.grayscale import expand_gray
from components.data.media.resize import to_normalized, to_pixels
from components.ops.flips import flip_order
from registry.contract import Landmarks
from registry.runtime.precision import EXACT
from registry.type_aliases import Array
from zoo.models.model import Model
from zoo.tracking.inference.chain.temporal_decoding import find_peaks


class ForwardPass(NamedTuple):
    """A batch of crops (B, 3, S, S) in [0, 1], and the model's landmarks of them."""

    images: Tensor
    landmarks: Landmarks


@dataclass(frozen=True)
class PoseEstimator:
    """Runs a model on crops. Several threads may call it at the same time.

    Attributes:
        model: it runs on the device that it is on.
        batch_size: the most crops in one forward pass.
        num_peaks: P, the candidates for each keypoint: 1, or ``NUM_PEAKS`` to decode over time.
        amp: whether to autocast to bfloat16.
        options: keyword arguments of the model's ``predict``; see :func:`video_options`.
        precision: the lowest in which the model computes.
    """

    model: Model
    batch_size: int = 16
    num_peaks: int = 1
    amp: bool = False
    options: dict[str, Any] = field(default_factory=dict)
    precision: str = EXACT

    @property
    def shape(self) -> tuple[int, int, int]:
        """(K, P, 3), the shape of one instance's peaks."""
        return self.model.keypoints["count"], self.num_peaks, 3

    @property
    def takes_guides(self) -> bool:
        """Whether the model can be told where to expect the keypoints."""
        return "guides" in self.model.predict_options

    def quick(self) -> PoseEstimator:
        """Return one that is faster and less exact if the model can be, to compare crops."""
        if "quick" not in self.model.predict_options:
            return self
        return replace(self, options={**self.options, "quick": True})

    def estimate_mirrored(self, crops: Sequence[Frame]) -> tuple[Array, ForwardPass]:
        """Do what :meth:`estimate` does, but show the model the mirror images of the crops."""
        mirrored = []
        for crop in crops:
            assert crop.affine is not None
            mirrored.append(Frame(crop.image[:, ::-1].copy(), crop.affine * [[-1], [1]]))
        peaks, forward_pass = self.estimate(mirrored)
        order = flip_order(peaks.shape[1], self.model.keypoints["flip_pairs"])
        return peaks[:, order], forward_pass

    def estimate(
        self, crops: Sequence[Frame], guides: Array | None = None
    ) -> tuple[Array, ForwardPass]:
        """Return the peaks (B, K, P, 3) of a batch of crops, as in ``Estimates``, and its pass.

        ``guides`` (B, K, 2) are the expected keypoints in pixels, for a model that takes them.
        """
        parameter, options = next(self.model.parameters()), dict(self.options)
        if guides is not None:
            affines = (crop.affine for crop in crops if crop.affine is not None)
            inside = [to_normalized(*pair) for pair in zip(guides, affines, strict=True)]
            options["guides"] = torch.from_numpy(np.stack(inside)).float().to(parameter.device)
        pixels = torch.from_numpy(np.stack([expand_gray(crop.image) for crop in crops]))
        images = (
            pixels.to(parameter.device).permute(0, 3, 1, 2).float().div_(255).to(parameter.dtype)
        )
        # autocast is thread-local, so each worker enters it
        with torch.autocast(images.device.type, torch.bfloat16) if self.amp else nullcontext():
            landmarks = self.model.predict(images, **options).landmarks
        assert landmarks is not None
        xy = _to_numpy(landmarks.xy)
        peaks = np.full((*xy.shape[:2], self.num_peaks, 3), np.nan, np.float32)
        peaks[:, :, 0, :2] = xy
        if landmarks.score is not None:
            peaks[:, :, 0, 2] = score = _to_numpy(landmarks.score)
            if self.num_peaks > 1 and landmarks.prob is not None:
                peaks = find_peaks(
                    xy, score, _to_numpy(landmarks.prob), self.model.predict_thresholds
                )
        for instance, crop in zip(peaks, crops):
            assert crop.affine is not None
            points = to_pixels(instance[..., :2].reshape(-1, 2), crop.affine)
            instance[..., :2] = points.reshape(len(instance), -1, 2)
        return peaks, ForwardPass(images, landmarks)


def video_options(model: Model) -> dict[str, Any]:
    """Return the options of ``model.predict`` for a video, whose frames are many and alike.

    If the pipeline can, it then spends test-time augmentation only on the unclear frames.
    """
    if "tta_skip_confidence" not in model.predict_options or model.tta_skip_confidence is not None:
        return {}
    return {"tta_skip_confidence": model.predict_thresholds.tta_skip_confidence}


def _to_numpy(tensor: Tensor) -> Array:
    return tensor.detach().float().cpu().numpy()
