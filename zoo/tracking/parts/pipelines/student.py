"""One small network that finds, masks and poses the subject that its teachers have shown it."""

from collections.abc import Callable, Sequence
from dataclasses import fields, replace
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.base_pipeline import BasePipeline
from components.data.media.resize import DEFAULT_CROP_SCALE
from components.ops.backend.tracing import is_traced
from components.ops.confidence import MIN_SCORE
from components.ops.flips import flip_order
from components.ops.image.rescale import interpolate
from components.ops.stats.calibration import UNCALIBRATED, calibrated_logits, mass_around
from components.rendering.select_limbs import select_limbs
from components.wiring.connections import connect_detector
from registry.card_text import CardText
from registry.composition.wiring import Wiring
from registry.contract import Batch, Landmarks, Outputs, as_encoding, need, nested
from registry.data.loader import RunCache
from registry.protocols import Bottleneck, Encoder
from registry.roles import PIPELINES

MASK_UPSAMPLING = 4  # mask pixels per feature cell, along each axis
MIN_POOLED_WEIGHT = 1e-3  # of each feature, so that an empty mask pools the whole window
NUM_IMAGE_LOGITS = 2  # whether the subject is there, and whether it is mirrored
LOGITS = ("mask_logits", "presence_logits", "mirrored_logits")
SMALL_PERCENTILE = 5
SCORE_MOMENTUM = 0.05

ComputeMaps = Callable[[Tensor], Sequence[Tensor]]


def _mean_score(landmarks: Landmarks) -> Tensor:
    """Return the mean score (B,) of each image's landmarks."""
    score: Tensor = need(landmarks, "score")
    return score.mean(dim=1)


def _choose(is_first: Tensor, first: Landmarks, second: Landmarks) -> Landmarks:
    """Return ``first`` in the images where ``is_first`` (B,) is true, and ``second`` elsewhere."""

    def choose(one: Tensor, other: Tensor) -> Tensor:
        return torch.where(is_first.view(-1, *[1] * (one.ndim - 1)), one, other)

    names = [each.name for each in fields(first) if isinstance(getattr(first, each.name), Tensor)]
    chosen: dict[str, Any] = {n: choose(getattr(first, n), getattr(second, n)) for n in names}
    extra = {name: choose(value, second.extra[name]) for name, value in first.extra.items()}
    return replace(first, **chosen, extra=extra)


def _connect_parts(wiring: Wiring) -> None:
    encoding, landmarks = connect_detector(wiring, ["features"])
    wiring.draft.set(wiring.key("feature_channels"), need(encoding, "features").shape[1])
    wiring.draft.set(wiring.key("num_landmarks"), landmarks.xy.shape[1])


@PIPELINES.register_module("pipelines/student")
class Student(BasePipeline):
    """encoder -> bottleneck, and a head on the encoder's features for the mask and the presence.

    It sees a square window of a frame. ``zoo.predict`` and ``zoo.LivePredictor`` take each window
    from the mask of the frame before, and search the whole frame when the subject is lost. So it
    needs no other network, but knows only the subject and the views that it was taught.

    The student also learns to tell its subject from the subject's mirror image. If the subject has
    turned round and looks mirrored, ``predict`` finds the points in the flipped window. An exported
    file or a compiled model skips this step.

    The ``extra`` of its landmarks has ``mask`` (B, 1, H, W) and ``presence`` (B,), the probability
    that the window shows its subject.

    Args:
        encoder: maps an image to maps of landmarks, and to features.
        bottleneck: maps these to landmarks with scores.
        num_landmarks: K.
        feature_channels: the number of channels of the encoder's features.
        flip_pairs: the left and right keypoints, which change places in a mirrored image. Any
            others keep to the near or the far side.
        calibration, min_mean_score: as in ``pipelines/ensemble``; ``keypoint-zoo fit`` sets them.

    Attributes:
        window_scale: the window size, relative to the subject's length.
        area_scale: the minimum window size, relative to the square root of the subject's area.
        smallest_window: the window size of a small subject in training, as a fraction of the
            frame's longer side; 0 if unknown. A search goes down to this size, and much smaller
            detections get a lower presence.
        mirrors: whether the window is flipped for a subject that looks mirrored; off in exports.
        usual_score: the running mean of the landmark scores in training. A mean score below it
            lowers the presence.

    Source: none
    """

    main_group = "student"
    critic_parts = ()
    mirrors = True
    follows_mask = True
    exported_extras = ("mask", "presence")
    card_text = CardText(
        summary=(
            "finds the subject that it was taught in whole frames, and gives its points and its "
            "mask. It needs no other network, and says where it does not see that subject"
        ),
        commands=("predict {} clip.mp4 --out results",),
        cropped_subject="the subject",
        limit=(
            "It knows only the subject and the views that it was taught, and follows one subject "
            "at a time. It may take a lookalike for it. Frames without its subject get no points."
        ),
    )
    connect_parts = staticmethod(_connect_parts)

    adjacency: Tensor
    window_scale: Tensor
    area_scale: Tensor
    smallest_window: Tensor
    usual_score: Tensor

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        num_landmarks: int,
        feature_channels: int,
        flip_pairs: Sequence[Sequence[int]] = (),
        calibration: tuple[float, float, float] = UNCALIBRATED,
        min_mean_score: float | None = None,
    ) -> None:
        super().__init__()
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.calibration = calibration
        self.min_mean_score = min_mean_score
        self._mirrored_order = flip_order(num_landmarks, flip_pairs)
        self.subject_head = nn.Conv2d(
            feature_channels, MASK_UPSAMPLING**2 + NUM_IMAGE_LOGITS, 3, padding=1
        )
        self.register_buffer("adjacency", torch.zeros(num_landmarks, num_landmarks))
        self.register_buffer("window_scale", torch.tensor(DEFAULT_CROP_SCALE))
        self.register_buffer("area_scale", torch.tensor(0.0))
        self.register_buffer("smallest_window", torch.tensor(0.0))
        self.register_buffer("usual_score", torch.tensor(1.0))
        self.infers = frozenset(nested("landmarks", bottleneck))
        self.fills = self.infers | {f"extra.{name}" for name in LOGITS}

    @property
    def calibrated(self) -> bool:
        """Whether the scores were calibrated on held-out labels."""
        return tuple(self.calibration) != UNCALIBRATED

    def forward(self, batch: Batch) -> Outputs:
        """Find the landmarks of the driving image, and the logits of its mask and its presence."""
        images = need(batch, "driving")
        outputs = self.read_maps(*self.compute_maps(images), images.shape[-2:])
        if self.training and batch.visible is not None:
            self._update_usual_score(need(outputs, "landmarks"), batch.visible)
        return outputs

    @torch.no_grad()
    def _update_usual_score(self, landmarks: Landmarks, visible: Tensor) -> None:
        weights = (visible > 0).any(dim=1).to(self.usual_score)
        mean = (weights * _mean_score(landmarks)).sum() / weights.sum().clamp(min=1)
        self.usual_score.lerp_(mean, SCORE_MOMENTUM * weights.mean())

    def compute_maps(self, images: Tensor) -> tuple[Tensor, Tensor]:
        """Run all convolutions.

        Shapes:
            (B, 3, H, W) in [0, 1] -> logits of the landmarks (B, K, h, w), of the head (B, C, i, j)
        """
        encoding = as_encoding(self.encoder(images))
        return need(encoding, "maps"), self.subject_head(need(encoding, "features"))

    def read_maps(self, maps: Tensor, subject_maps: Tensor, size: Sequence[int]) -> Outputs:
        """Decode the result of `compute_maps`, for images of ``size`` (height, width)."""
        cells, logit_maps = subject_maps.split((MASK_UPSAMPLING**2, NUM_IMAGE_LOGITS), dim=1)
        mask_logits = interpolate(F.pixel_shuffle(cells, MASK_UPSAMPLING), size)
        # Pool the image-level logits over the mask, so that the surroundings do not count.
        weights = cells.detach().sigmoid().mean(dim=1, keepdim=True) + MIN_POOLED_WEIGHT
        pooled = (weights * logit_maps).sum(dim=(2, 3)) / weights.sum(dim=(2, 3))
        presence_logits, mirrored_logits = pooled.unbind(dim=1)
        landmarks: Landmarks = self.bottleneck(maps)
        # The head was trained on no other animal, but an unfamiliar animal has low landmark scores.
        familiarity = (_mean_score(landmarks) / self.usual_score).clamp(max=1).square()
        presence = familiarity * presence_logits.sigmoid()
        subject = {"mask": mask_logits.sigmoid(), "presence": presence}
        logits = mask_logits, presence_logits, mirrored_logits
        return Outputs(
            landmarks=replace(landmarks, extra={**landmarks.extra, **subject}),
            extra=dict(zip(LOGITS, logits)),
        )

    def look(self, images: Tensor, compute_maps: ComputeMaps) -> Landmarks:
        """Run `predict` on images (B, 3, H, W), with ``compute_maps`` in place of the method."""
        maps, subject_maps = compute_maps(images)
        outputs = self.read_maps(maps, subject_maps, images.shape[-2:])
        found: Landmarks = need(outputs, "landmarks")
        is_turned = outputs.extra["mirrored_logits"] > 0
        if self.mirrors and not is_traced() and is_turned.any():
            other = self._look_in_mirror(images, compute_maps)
            is_better = is_turned & (other.extra["presence"] > found.extra["presence"])
            found = _choose(is_better, other, found)
        if not self.calibrated:
            return found
        mass = mass_around(need(found, "prob"), found.xy)
        score = calibrated_logits(mass, mass.new_tensor(self.calibration)).sigmoid()
        return replace(found, score=score.clamp_min(MIN_SCORE))

    def _look_in_mirror(self, images: Tensor, compute_maps: ComputeMaps) -> Landmarks:
        """Return the landmarks of the flipped images, in coordinates of the original images."""
        maps, subject_maps = compute_maps(images.flip(-1))
        maps = maps.flip(-1)[:, self._mirrored_order]
        found: Landmarks = need(self.read_maps(maps, subject_maps, images.shape[-2:]), "landmarks")
        return replace(found, extra={**found.extra, "mask": found.extra["mask"].flip(-1)})

    def find_landmarks(self, images: Tensor) -> Landmarks:
        return self.look(images, self.compute_maps)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the group ``student``, and ``backbone`` with the encoder's pretrained weights."""
        backbone = getattr(self.encoder, "backbone", nn.Identity())
        pretrained = [each for each in backbone.parameters() if each.requires_grad]
        known = set(map(id, pretrained))
        [own] = super().parameter_groups().values()
        return {self.main_group: [p for p in own if id(p) not in known], "backbone": pretrained}

    def prepare(self, dataset: Any, cache: RunCache) -> Any:
        """Take the skeleton, the window and the size of the subject from ``data.train``."""
        if skeleton := getattr(dataset, "skeleton", None):
            self.adjacency.zero_()
            for first, second in skeleton:
                self.adjacency[first, second] = self.adjacency[second, first] = 1
        scale = getattr(dataset, "crop_scale", None) or DEFAULT_CROP_SCALE
        self.window_scale.fill_(scale)
        if examples := getattr(dataset, "examples", ()):
            slenderness = [each.measure_slenderness() for each in examples]
            self.area_scale.fill_(scale * np.median(slenderness))
        if shares := [each.share for each in examples if each.share]:
            self.smallest_window.fill_(scale * np.percentile(shares, SMALL_PERCENTILE))
        return super().prepare(dataset, cache)

    def prepare_export(self) -> dict[str, Any]:
        """Disable the data-dependent flip, which cannot be exported; return the window scales."""
        self.mirrors = False
        return {"window_scale": float(self.window_scale), "area_scale": float(self.area_scale)}

    def limbs(self) -> list[tuple[int, int]]:
        """Return the limbs of the skeleton."""
        return select_limbs(self.adjacency)
