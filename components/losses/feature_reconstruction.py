"""Reconstruction of pretrained features, mostly on the foreground."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32, plane
from components.ops.regions import weighted_median
from components.training.decode_features import SOURCE_FEATURES
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES

MIN_MOTION = 0.2  # relative to the body, in normalized coordinates; exceeds a patch's diagonal


@LOSSES.register_module("losses/feature_reconstruction")
class FeatureReconstruction(nn.Module):
    """weight * mean over images of the weighted mean of (decoded features - features)^2.

    A patch is weighted by its foreground probability p as p + ``background`` (1 - p). All images
    have equal weight, however small the object is.

    Args:
        weight: loss weight.
        background: weight of a background patch; above 0, landmarks also outline the object.
        moving: extra weight of a patch that has moved relative to the body since the source. It
            attracts landmarks to small moving parts, such as hands, and needs a
            ``feature_decoder``.
        unusual: extra weight of a patch, in proportion to its difference from the batch mean at
            that position. It attracts landmarks to small moving parts of subjects that are cropped
            alike.
        changed: extra weight of a patch, in proportion to its difference from the source, which may
            be as close as the next frame. It needs the pipeline's ``pairs``.

    Shapes:
        outputs.decoded_features, outputs.features (B, D, h, w), outputs.foreground (B, 1, h, w)
        -> scalar
    Source: none
    """

    reads: tuple[str, ...] = ("decoded_features", "features", "foreground")

    def __init__(
        self,
        *,
        weight: float = 1.0,
        background: float = 0.1,
        moving: float = 0.0,
        unusual: float = 0.0,
        changed: float = 0.0,
    ) -> None:
        super().__init__()
        self.weight = weight
        self.background = background
        self.moving = moving
        self._unusual = unusual
        self._changed = changed
        if moving or changed:
            self.reads += (f"extra.{SOURCE_FEATURES}",)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        decoded, target, foreground, *source = (
            at_least_float32(need(outputs, name)) for name in self.reads
        )
        # this form needs one backward pass over the features, and keeps the gradient channels-last
        squares = F.mse_loss(decoded.movedim(1, -1), target.movedim(1, -1), reduction="none")
        error = squares.sum(dim=-1)[:, None] / target.shape[1]
        weights = foreground + self.background * (1 - foreground)
        if source and self.moving:
            weights = weights * (1 + self.moving * find_moving(target, source[0], foreground))
        emphasis: Tensor | float = 1.0
        if self._unusual:
            emphasis = emphasis + self._unusual * find_unusual(target, foreground)
        if self._changed:
            emphasis = emphasis + self._changed * _relative_distance(target, source[0])
        weights = weights * emphasis
        per_image = (weights * error).sum(dim=(2, 3)) / weights.sum(dim=(2, 3)).clamp_min(1e-6)
        return self.weight * per_image.mean()


@torch.no_grad()
def find_unusual(features: Tensor, foreground: Tensor) -> Tensor:
    """Return each patch's squared distance from the batch mean at the same position.

    Each subject's mean feature is subtracted first, since it encodes only identity.

    Shapes:
        (B, D, h, w), (B, 1, h, w) -> (B, 1, h, w) with a mean of 1; 0 if B is 1
    """
    shares = foreground / foreground.sum(dim=(2, 3), keepdim=True).clamp_min(1e-6)
    centred = features - (shares * features).sum(dim=(2, 3), keepdim=True)
    return _relative_distance(centred, centred.mean(dim=0))


def _relative_distance(features: Tensor, others: Tensor) -> Tensor:
    distance = (features - others).detach().square().mean(dim=1, keepdim=True)
    return distance / distance.mean().clamp_min(1e-6)


@torch.no_grad()
def find_moving(features: Tensor, source: Tensor, foreground: Tensor) -> Tensor:
    """Return the foreground whose most similar patch in the source lies elsewhere on the body.

    The median displacement of the foreground counts as that of the body.

    Shapes:
        (B, D, h, w), (B, D, h, w), (B, 1, h, w) -> (B, 1, h, w) from 0 to 1
    """
    ours, theirs = (F.normalize(x, dim=1).flatten(2) for x in (features, source))
    positions = plane(features.shape[2], features.shape[3], like=features).flatten(0, 1)
    flow = positions[(ours.mT @ theirs).argmax(dim=2)] - positions
    body = weighted_median(flow, foreground.flatten(1)[..., None] + 1e-6)
    return foreground * ((flow - body).norm(dim=2) > MIN_MOTION).view_as(foreground)
