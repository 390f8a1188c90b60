"""The model of ``keypoint-zoo fit``: two detectors, a pose prior and calibrated scores."""

from collections.abc import Mapping, Sequence
from dataclasses import fields, replace
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.confidence import MIN_SCORE
from components.ops.flips import flip_order
from components.ops.gaussians import spatial_softmax
from components.ops.grid import axis
from components.ops.image.rescale import interpolate
from components.ops.stats.calibration import UNCALIBRATED, calibrated_logits, mass_around
from components.pipelines.detector import Detector
from registry.contract import Batch, Landmarks, Outputs, as_encoding, need
from registry.protocols import (
    Bottleneck,
    Encoder,
    HeatmapPrior,
    InstanceDetector,
    OnlineTracker,
    Tracker,
)
from registry.roles import PIPELINES
from registry.thresholds import PredictThresholds

GUIDE_RADIUS = 0.08  # in normalized coordinates; within it, a guide does not penalize a peak
MAX_GUIDE_PENALTY = 5.0  # on a logit, so that a far peak still wins if nothing is near

Members = list[tuple[float, Tensor]]  # weights that sum to 1, and logits (B, K, h, w)


@PIPELINES.register_module("pipelines/ensemble")
class Ensemble(Detector):
    """encoder and feature_encoder -> weighted mean of their logits -> prior -> bottleneck.

    A landmark's score is the probability that it is shown, and within 5 % of the image's side of
    where it would be labelled. The score is computed from the encoders' own heatmaps, so it is low
    if they disagree, and if only the prior has placed the landmark.

    Args:
        encoder: a network on the pixels.
        bottleneck: maps logits to landmarks.
        feature_encoder: a network on pretrained features. If given, the input images have twice the
            side that ``encoder`` takes, and are downscaled by 2 for ``encoder``.
        feature_weight: the share of ``feature_encoder`` in the mean; at 1, ``encoder`` is not run.
        prior: changes the logits such that the landmarks form a known pose.
        tta_rotations: as in ``pipelines/detector``, for ``encoder``.
        tta_flip_pairs: the pairs of keypoints that swap under mirroring. If given,
            ``feature_encoder`` also runs on the mirrored image.
        calibration: coefficients of :func:`components.ops.stats.calibration.calibrated_logits`.
        min_mean_score: ``predict`` says that a recording with a lower mean score needs labels.
        instance_detector: such as ``detectors/centernet``. The commands and ``zoo.predict`` use it
            to crop whole frames. The pipeline's own methods take such crops.
        tracker: gives the detector's instances their identities in a video of several animals. None
            means ``trackers/appearance`` with its defaults.
        predict_thresholds: those values of :class:`registry.thresholds.PredictThresholds` that
            differ from the defaults, by name.
        edges: pairs of keypoints that overlays join by a line.

    Attributes:
        tta_skip_confidence: the default for ``tta_skip_confidence`` in :meth:`predict`.

    Source: none
    """

    needs_calibration = True  # a recipe fits ``calibration`` to its labelled crops
    connect_parts = None  # its encoders are not plainly called on the image
    decode_over_time = True
    predict_options = frozenset({"guides", "quick", "tta_skip_confidence"})
    tta_skip_confidence: float | None = None

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        feature_encoder: Encoder | None = None,
        feature_weight: float = 0.5,
        prior: HeatmapPrior | None = None,
        tta_rotations: int = 1,
        tta_flip_pairs: Sequence[Sequence[int]] | None = None,
        calibration: tuple[float, float, float] = UNCALIBRATED,
        min_mean_score: float = 0.0,
        instance_detector: InstanceDetector | None = None,
        tracker: Tracker | OnlineTracker | None = None,
        predict_thresholds: Mapping[str, float | bool | Sequence[float] | None] | None = None,
        edges: Sequence[tuple[int, int]] = (),
    ) -> None:
        super().__init__(encoder=encoder, bottleneck=bottleneck, tta_rotations=tta_rotations)
        if not 0 <= feature_weight <= 1:
            raise ValueError(f"feature_weight={feature_weight} must be from 0 to 1.")
        self.feature_encoder = feature_encoder
        self.prior = prior
        self.feature_weight = 0.0 if feature_encoder is None else feature_weight
        self.tta_flip_pairs = tta_flip_pairs
        self.calibration = calibration
        self.min_mean_score = min_mean_score
        self.instance_detector = instance_detector
        self.tracker = tracker
        self.edges = [(a, b) for a, b in edges]
        self.predict_thresholds = PredictThresholds.from_mapping(predict_thresholds)
        self.fills = self.infers = self.infers | {"landmarks.score"}

    @property
    def calibrated(self) -> bool:
        """Whether the scores were calibrated on held-out labels."""
        return tuple(self.calibration) != UNCALIBRATED

    def limbs(self) -> list[tuple[int, int]]:
        """Return the pairs of keypoints that are joined."""
        return list(self.edges)

    def forward(self, batch: Batch) -> Outputs:
        """Detect the landmarks of the driving image."""
        images = need(batch, "driving", "the training dataset (data.train)")
        return Outputs(landmarks=self.decode(self.members(images)))

    @torch.no_grad()
    def predict(
        self,
        images: Tensor,
        *,
        tta_skip_confidence: float | None = None,
        guides: Tensor | None = None,
        quick: bool = False,
    ) -> Outputs:
        """Detect the landmarks of images.

        Args:
            images: the crops.
            tta_skip_confidence: if each heatmap of an image has this much probability around its
                peak, the image gets neither rotations nor the prior. ``zoo.predict`` passes it for
                videos. It has no effect without rotations, or with a ``feature_encoder``.
            guides: (B, K, 2) in [-1, 1], the expected positions, such as those of the previous
                frame. Peaks near the guides are preferred. Guides replace the prior and, without a
                ``feature_encoder``, also the rotations. They do not raise a score.
            quick: if the model has a ``feature_encoder``, skip it, the rotations and the prior. The
                scores then serve to compare crops, and are not calibrated.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks
        """
        if quick and self.feature_encoder is not None:
            found = self.bottleneck(maps := self._encode_maps(F.avg_pool2d(images, 2)).contiguous())
            return Outputs(landmarks=replace(found, score=self._score([(1.0, maps)], found.xy)[1]))
        if guides is not None:
            is_small = self.feature_encoder is None
            members = [(1.0, self._encode_maps(images))] if is_small else self.members(images)
            return Outputs(landmarks=self.decode(members, guides))
        enough = self.tta_skip_confidence if tta_skip_confidence is None else tta_skip_confidence
        if enough is None or self.tta_rotations == 1 or self.feature_encoder is not None:
            return Outputs(landmarks=self.decode(self.members(images)))
        maps = self._encode_maps(images).contiguous()
        found = self.bottleneck(maps)
        mass, score = self._score([(1.0, maps)], found.xy)
        found = replace(found, score=score)
        unsure = mass.amin(dim=1) < enough
        if unsure.any():
            step = self.predict_thresholds.tta_rotation_step
            better = self.decode([(1.0, self._add_rotations(images[unsure], maps[unsure], step))])
            found = _replace_rows(found, unsure, better)
        return Outputs(landmarks=found)

    def members(self, images: Tensor) -> Members:
        """Return the weight and the logits of each encoder and view of images (B, 3, H, W)."""
        members = []
        if self.feature_weight < 1:
            pixels = images if self.feature_encoder is None else F.avg_pool2d(images, 2)
            maps = self._add_rotations(pixels, self._encode_maps(pixels))
            members.append((1 - self.feature_weight, maps))
        if self.feature_encoder is not None and self.feature_weight > 0:
            views = [need(as_encoding(self.feature_encoder(images)), "maps")]
            if self.tta_flip_pairs is not None:
                mirrored = need(as_encoding(self.feature_encoder(images.flip(-1))), "maps")
                order = flip_order(mirrored.shape[1], self.tta_flip_pairs)
                views.append(mirrored.flip(-1)[:, order])
            members += [(self.feature_weight / len(views), maps) for maps in views]
        size = members[-1][1].shape[-2:]
        return [(weight, interpolate(maps, size)) for weight, maps in members]

    def decode(self, members: Members, guides: Tensor | None = None) -> Landmarks:
        """Return the landmarks, with calibrated scores, of the result of :meth:`members`."""
        members = [(weight, maps.contiguous()) for weight, maps in members]
        weighted = [maps if weight == 1 else weight * maps for weight, maps in members]
        logits = sum(weighted[1:], weighted[0])
        if guides is not None:
            logits = _guide(logits, guides)
        elif self.prior is not None:
            logits = self.prior(logits)
        landmarks = self.bottleneck(logits)
        return replace(landmarks, score=self._score(members, landmarks.xy)[1])

    def _score(self, members: Members, xy: Tensor) -> tuple[Tensor, Tensor]:
        """Return the members' probability around points (B, K, 2), and their calibrated scores."""
        with torch.no_grad(), torch.autocast(xy.device.type, enabled=False):
            masses = [weight * mass_around(spatial_softmax(maps), xy) for weight, maps in members]
            mass = torch.stack(masses).sum(dim=0)
            score = calibrated_logits(mass, mass.new_tensor(self.calibration)).sigmoid()
        return mass, score.clamp_min(MIN_SCORE)


def _guide(logits: Tensor, guides: Tensor) -> Tensor:
    """Lower those logits (B, K, h, w) that are far from the points (B, K, 2)."""
    along_y, along_x = (
        ((axis(size, like=guides) - points[..., None]).abs() / GUIDE_RADIUS - 1).relu().square()
        for size, points in zip(logits.shape[-2:], guides.unbind(dim=-1)[::-1])
    )
    return logits - (along_y[..., None] + along_x[..., None, :]).clamp_max_(MAX_GUIDE_PENALTY)


def _replace_rows(landmarks: Landmarks, rows: Tensor, others: Landmarks) -> Landmarks:
    """Return the landmarks with ``others`` in the images that a mask (B,) selects."""
    changes: dict[str, Any] = {
        field.name: old.index_put((rows,), getattr(others, field.name).to(old))
        for field in fields(landmarks)
        if isinstance(old := getattr(landmarks, field.name), Tensor)
    }
    return replace(landmarks, **changes)
