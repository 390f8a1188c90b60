"""Reconstruct an image's pretrained features from its drawn landmarks."""

from typing import Any

import torch
from torch import Tensor

from registry.contract import Appearance, Encoding, need
from registry.protocols import Decoder

FEATURE_FIELDS = ("features", "decoded_features", "foreground")
SOURCE_FEATURES = "source_features"  # in the extra of Outputs


def decode_features(
    decoder: Decoder, heatmaps: Tensor, encoding: Encoding, source: Encoding
) -> dict[str, Any]:
    """Return the ``FEATURE_FIELDS`` of Outputs; the appearance is the source's mean feature.

    The background's features are replaced by that mean, so that landmarks have nothing to explain
    there. Pretrained features say which part a patch shows, so the source may be the image itself.

    Shapes:
        heatmaps (B, K, h, w), two Encodings with features (B, D, h, w) and foreground (B, 1, h, w)
    """
    mean = _mean_feature(source)
    return {
        "features": _fill_background(encoding, mean),
        "decoded_features": decoder(heatmaps, Appearance(image=mean)),
        "foreground": need(encoding, "foreground").detach(),
    }


def without_background(encoding: Encoding) -> Tensor:
    """Return an image's features (B, D, h, w), with their foreground's mean on the background."""
    return _fill_background(encoding, _mean_feature(encoding))


def _mean_feature(encoding: Encoding) -> Tensor:
    features = need(encoding, "features").detach()
    foreground = need(encoding, "foreground").detach()
    area = foreground.sum(dim=(2, 3), keepdim=True).clamp_min(1e-6)
    with torch.autocast(features.device.type, enabled=False):
        sums = foreground.to(features).flatten(2) @ features.flatten(2).mT  # in one pass
    return sums.mT[..., None] / area


def _fill_background(encoding: Encoding, mean: Tensor) -> Tensor:
    features = need(encoding, "features").detach()
    foreground = need(encoding, "foreground").detach()
    return torch.lerp(mean.to(features), features, foreground.to(features))
