"""Each landmark must lie on a part that looks alike in all images."""

from collections.abc import Sequence

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.pretrained.frozen_backbone import FrozenBackbone
from components.ops.grid import at_least_float32, plane
from components.ops.image.isotropic import aspect_ratio, to_isotropic
from components.ops.image.rescale import resize
from components.ops.warp import warp
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES

TEMPLATE_SIZE = 12  # cells along a side
TEMPLATE_RADIUS = 3.0  # in multiples of deviation
BACKGROUND_LOGIT = -3.0  # a template has little weight beyond 2.5 standard deviations
TEMPLATE_GAIN = 4.0  # lets the templates learn faster than the networks
MIN_VARIANCE = 1e-4  # added to the variance of an image's features
# added to a position's feature power, relative to the image's, so plain areas stay faint
MIN_POWER = 0.2
PROBE_SIZE = 64  # side of the dummy image used to count the backbone's channels


@LOSSES.register_module("losses/landmark_templates")
class LandmarkTemplates(nn.Module):
    """weight * error of reconstructing pretrained features from a learned template per landmark.

    Each template is pasted at its landmark, and nearer templates have more weight. A decoder can
    read lighting or hair from small shifts of the landmarks, which makes the landmarks imprecise.
    Templates cannot, so the error is lowest when each landmark lies exactly on its part. The loss
    suits upright subjects of constant size, such as cropped faces. Errors are multiplied by
    ``batch.weight``, if any.

    Args:
        num_landmarks: K.
        name: a model of timm.
        weights: ``timm``, ``hf:OWNER/REPO[@REVISION]`` (both download once), a file, or ``random``.
        layers: indices of the backbone's stages, from 0. The errors of their normalized features
            are summed.
        deviation: standard deviation of the Gaussian that weights a template, in normalized
            coordinates.
        weight: loss weight.

    Shapes:
        landmarks.xy (B, K, 2), batch.target (B, 3, H, W) in [0, 1] -> scalar

    Raises:
        ConfigError: the weights are unavailable; random ones are never a fallback.
        ValueError: ``deviation`` is not positive, or the model has another number of landmarks.
    Source: none
    """

    reads = ("landmarks", "batch.target")
    fetches_weights = True

    def __init__(
        self,
        *,
        num_landmarks: int,
        name: str,
        weights: str,
        layers: Sequence[int] = (1, 2),
        deviation: float = 0.2,
        weight: float = 1.0,
    ) -> None:
        super().__init__()
        if not deviation > 0:
            raise ValueError(f"deviation={deviation} must be above 0, such as 0.2.")
        self.deviation = deviation
        self.weight = weight
        self.backbone = FrozenBackbone(name, weights, layers)
        stages = self.backbone(torch.zeros(1, 3, PROBE_SIZE, PROBE_SIZE))
        # flattened, since Muon would treat a 4D tensor as a convolution kernel
        self.templates = nn.ParameterList(
            torch.zeros(num_landmarks, each.shape[1], TEMPLATE_SIZE**2) for each in stages
        )

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        xy = at_least_float32(need(outputs, "landmarks").xy)
        if (count := xy.shape[1]) != len(self.templates[0]):
            raise ValueError(f"the model has {count} landmarks. Set num_landmarks={count}.")
        with torch.no_grad():
            stages = [_normalize(each) for each in self.backbone(need(batch, "target"))]
        errors = []
        for features, templates in zip(stages, self.templates):
            error = (self._paste(templates, xy, features) - features).square().mean(1, keepdim=True)
            if batch.weight is not None:
                error = error * resize(batch.weight, error.shape[-2:])
            errors.append(error.mean())
        return self.weight * torch.stack(errors).sum()

    def _paste(self, templates: Tensor, xy: Tensor, like: Tensor) -> Tensor:
        """Return the features (B, C, h, w) that templates (K, C, S S) give at points (B, K, 2)."""
        height, width = like.shape[-2:]
        pixels = plane(height, width, like=xy).flatten(0, 1)
        offsets = pixels - xy.transpose(0, 1)[:, :, None]  # (K, B, h w, 2)
        offsets = to_isotropic(offsets, aspect_ratio(like)) / self.deviation
        logits = -offsets.square().sum(dim=-1) / 2
        with_background = F.pad(logits, (0, 0, 0, 0, 0, 1), value=BACKGROUND_LOGIT)
        shares = with_background.softmax(dim=0)[:-1]
        patches = TEMPLATE_GAIN * templates.unflatten(2, (TEMPLATE_SIZE, TEMPLATE_SIZE))
        pasted = warp(patches, offsets / TEMPLATE_RADIUS)  # (K, C, B, h w)
        mixed = (shares[:, None] * pasted).sum(dim=0)
        return mixed.transpose(0, 1).unflatten(2, (height, width))


def _normalize(features: Tensor) -> Tensor:
    """Subtract each image's mean from features (B, C, h, w), and softly normalise their length."""
    features = at_least_float32(features)
    centred = features - features.mean(dim=(2, 3), keepdim=True)
    power = centred.square().mean(dim=1, keepdim=True)
    variance = power.mean(dim=(2, 3), keepdim=True) + MIN_VARIANCE
    return centred * torch.rsqrt(power + MIN_POWER * variance)
