"""Find the subject that a set of photographs has in common, without a label."""

from collections.abc import Sequence
from typing import Any

import cv2
import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor, nn

from components.data.media.resize import fit_image
from components.data.motion.windows import detection_window
from components.encoders.pretrained import DINOV2_SMALL
from components.ops.grid import at_least_float32
from components.ops.image.rescale import resize
from components.ops.stats.patch_features import FOREGROUND_MARGIN, mask_classifier
from registry.contract import as_encoding, need
from registry.instances import Detections
from registry.protocols import Encoder
from registry.roles import DETECTORS
from registry.runtime.progress import track_progress
from registry.type_aliases import Array
from zoo.tracking.finders.networks.attending_backbone import AttendingBackbone

SIDE = 224  # to which a picture is resized before the encoder gets it
MAP_SIDE = 64  # of the maps in which regions are measured
NUM_LEARNED = 64  # pictures
FULL_ATTENTION = 4.0  # attention saturates at this multiple of the mean
SEED_SHARE = 0.4  # of a picture's peak of attention, above which a patch starts as the subject
# A patch counts as the subject if it covers this share. Legs and tails cover less than half.
MIN_COVER = 0.2
MIN_AREA_SHARE = 0.25  # of the largest subject; a smaller region is a speck, or in the background
MAX_SMALL_SIDE = 0.5  # of the picture; a smaller subject is measured again in a closer view
CONTEXT = 1.5  # side of that view, relative to the first crop


@DETECTORS.register_module("detectors/common_subject")
class CommonSubject(nn.Module):
    """A linear classifier of pretrained features marks the subject; each region of it is one.

    The classifier is fitted to the pictures of ``data.train`` before the first step, if
    ``data.finder`` names this detector. DINOv2 attends to the main object of a picture, and a
    regression over all pictures keeps what these objects have in common. Subjects that touch are
    taken for one.

    Args:
        encoder: pretrained features, such as ``encoders/pretrained``.
        margin: the side of a crop, relative to the longer side of the subject's box.
        weights: those of the DINOv2-small whose attention starts the classifier, as for
            ``encoders/pretrained``. Prediction does not need them.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Detections
    Raises:
        ValueError: the encoder has no ``out_channels``, or ``margin`` is not from 1 to 4.
    Source: none
    """

    any_size = True
    weight: Tensor
    bias: Tensor

    def __init__(
        self, *, encoder: Encoder, margin: float = 1.15, weights: str = DINOV2_SMALL
    ) -> None:
        super().__init__()
        if not encoder.out_channels or not 1 <= margin <= 4:
            raise ValueError("the encoder needs out_channels, and margin must be from 1 to 4.")
        self.encoder = encoder
        self.margin = margin
        self._attention_weights = weights
        self.register_buffer("weight", torch.zeros(encoder.out_channels))
        self.register_buffer("bias", torch.zeros(()))

    @property
    def is_fitted(self) -> bool:
        """Whether it has learned its subject."""
        return bool(self.weight.any())

    @torch.no_grad()
    def learn_pictures(self, frames: Any) -> None:
        """Fit the classifier to some pictures of a ``datasets/frames``, evenly spaced."""
        attending = AttendingBackbone("vit_small_patch14_dinov2", self._attention_weights, (11,))
        attending.to(self.weight.device)
        places = frames.list_places(NUM_LEARNED)
        maps, attention = [], []
        for place in track_progress(places, len(places), "learning the subject", "pictures"):
            image = self._to_image(frames.frame_source().picture(*place))
            maps.append(self._encode(image)[0])
            attended = attending(image[0].float()).attention[None, None].to(maps[-1])
            attention.append(resize(attended, maps[-1].shape[:2])[0, 0])
        features = torch.stack(maps).flatten(1, 2)
        shares = (torch.stack(attention).flatten(1) / FULL_ATTENTION).clamp_max(1)
        self._fit(features, shares)
        scores = self._cover(features)
        self._fit(features, scores > SEED_SHARE * scores.quantile(0.99, dim=1, keepdim=True))
        self._fit(features, self._cover(features) > 0.5)

    def _fit(self, features: Tensor, shares: Tensor) -> None:
        weight, bias = mask_classifier(features.flatten(0, 1), shares.flatten().to(features))
        self.weight.copy_(weight / (2 * FOREGROUND_MARGIN))
        self.bias.copy_(bias / (2 * FOREGROUND_MARGIN) + 0.5)

    def _cover(self, features: Tensor) -> Tensor:
        """Return how much the subject covers of each patch (..., C): about 0 to 1."""
        return features @ self.weight.to(features) + self.bias.to(features)

    def _to_image(self, picture: Array) -> Tensor:
        pixels = torch.from_numpy(fit_image(picture, SIDE)[0])
        return pixels.to(self.weight).movedim(-1, 0)[None] / 255

    def _encode(self, images: Tensor) -> Tensor:
        return at_least_float32(need(as_encoding(self.encoder(images)), "maps")).movedim(1, -1)

    @torch.no_grad()
    def find_masks(self, images: Tensor) -> Tensor:
        """Return 1 where the subject is, (B, 1, h, w), in images (B, 3, H, W) from 0 to 1."""
        return (self._cover(self._encode(images)) > MIN_COVER)[:, None].to(images)

    @torch.no_grad()
    def find_instances(
        self, frames: Sequence[NDArray[np.uint8]], min_score: float, zoom: float = 1.0
    ) -> list[Detections]:
        """Return the subjects of each frame, at any size, whatever ``zoom`` says.

        See :class:`registry.protocols.InstanceDetector`.
        """
        found = []
        for frame in frames:
            rows = [self._refine(frame, row) for row in self._find_regions(frame, min_score)]
            squares = np.reshape(sorted(rows, key=lambda row: -row[3]), (-1, 4))
            found.append(Detections(squares[:, :2], squares[:, 2], squares[:, 3]))
        return found

    def _find_regions(self, picture: Array, min_score: float) -> list[Array]:
        """Return x, y, side and score (4,) of the crop of each subject, the largest first."""
        patches = self._cover(self._encode(self._to_image(picture)))[0].cpu().numpy()
        cover = cv2.resize(patches, (MAP_SIDE, MAP_SIDE))
        count, labels, stats, _ = cv2.connectedComponentsWithStats((cover > MIN_COVER).view("u1"))
        # The mean of the surer half: a region always has an edge, at which the cover is low.
        values = [np.sort(cover[labels == label]) for label in range(count)]
        scores = {k: min(values[k][len(values[k]) // 2 :].mean(), 1) for k in range(1, count)}
        areas = {k: stats[k, cv2.CC_STAT_AREA] for k in scores if scores[k] >= min_score}
        scale = np.array(picture.shape[1::-1]) / MAP_SIDE
        rows = []
        for label in sorted(areas, key=lambda k: -areas[k]):
            if areas[label] >= MIN_AREA_SHARE * max(areas.values()):
                corner, size = stats[label, :2] * scale, stats[label, 2:4] * scale
                centre = corner + size / 2 - 0.5
                rows.append(np.array((*centre, self.margin * size.max(), scores[label])))
        return rows

    def _refine(self, frame: Array, square: Array) -> Array:
        """Measure a small subject again, since it covers only a few patches of its picture."""
        if square[2] > MAX_SMALL_SIDE * max(frame.shape[:2]):
            return square
        window = detection_window(square[:2].tolist(), CONTEXT * float(square[2]))
        view = fit_image(frame, SIDE, "stretch", window, cv2.BORDER_REPLICATE)[0]
        if not (regions := self._find_regions(view, 0.0)):
            return square
        nearest = min(regions, key=lambda row: np.abs(row[:2] - SIDE / 2).max())
        scale = window[2] / SIDE
        centre = (nearest[:2] + 0.5) * scale + window[:2] - 0.5
        return np.array((*centre, nearest[2] * scale, square[3]))
