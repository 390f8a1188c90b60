"""A pipeline's argument ``backbone``, whose layers stored models depend on.

A config gets the same effect, with ``encoders/head``, by naming the backbone as its encoder.
"""

from collections.abc import Iterable
from typing import cast

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.stats.patch_features import MIN_FOREGROUND
from registry.build import resolve
from registry.contract import Encoding, as_encoding, need
from registry.protocols import Bottleneck, Encoder

PROBE_SIDES = (128, 256)  # of the images with which the replaced encoder is measured
NUM_FEATURES = 128
# A head in place of these encoders gives only maps, since their papers read nothing else.
MAPS_ONLY = {
    f"components.encoders.{name}"
    for name in (
        *("autolink", "fusion", "image_to_skeleton", "imm", "keypoint_hourglass", "monkeynet"),
        *("pretrained", "resnet", "stem", "thewlis", "zhang"),
    )
}
WRAPPERS = {"components.encoders.anchored": "encoder", "components.encoders.adapted": "core"}


def on_backbone(encoder: Encoder, bottleneck: Bottleneck, backbone: Encoder | None) -> Encoder:
    """Return ``encoder``, or a head on ``backbone`` whose outputs have the same shapes.

    Raises:
        ValueError: the backbone does not state its channels, or the encoder cannot be replaced.
    """
    if backbone is None:
        return encoder
    if backbone.out_channels is None:
        raise ValueError("the backbone must state its out_channels; use encoders/pretrained.")
    if others := sorted(set(encoder.fills) & {"codes", "levels"}):
        raise ValueError(
            f"a head on 'backbone' cannot give the {others[0]} of this encoder. Remove 'backbone'."
        )
    cast(nn.Module, encoder).eval()
    was_training = cast(nn.Module, bottleneck).training  # its batch statistics must not change
    with torch.no_grad():
        probes = [as_encoding(encoder(torch.full((1, 3, s, s), 0.5))) for s in PROBE_SIDES]
        num_landmarks = cast(nn.Module, bottleneck).eval()(need(probes[0], "maps")).xy.shape[1]
    cast(nn.Module, bottleneck).train(was_training)
    while attribute := WRAPPERS.get(type(encoder).__module__):
        encoder = getattr(encoder, attribute)
    if cast(nn.Module, encoder).forward.__module__ in MAPS_ONLY:
        probes = [Encoding(maps=probe.maps) for probe in probes]
    return cast(Encoder, BackboneHead(backbone, probes, num_landmarks))


class BackboneHead(nn.Module):
    """``encoders/feature_head`` whose outputs have the shapes of another encoder's.

    If there is a map for each landmark, these come first, and start at clusters of the features.
    Further maps, such as local affine maps, start near the means that the other encoder gave them.
    A pose image is learned from nothing.

    Args:
        backbone: returns the features as its maps.
        probes: what the other encoder returned for images of ``PROBE_SIDES``.
        num_landmarks: K.

    Shapes:
        (B, 3, H, W) -> Encoding with the maps and features of the other encoder, and a foreground
    """

    in_channels, needs_pose = 3, False

    def __init__(self, backbone: Encoder, probes: list[Encoding], num_landmarks: int) -> None:
        super().__init__()
        maps, features = need(probes[0], "maps"), probes[0].features
        self.out_channels = channels = maps.shape[1]
        self.num_heatmaps = num_landmarks if channels >= num_landmarks else 0
        width = min(NUM_FEATURES, backbone.out_channels or 0)
        feature_head = resolve("encoders/feature_head", "model.backbone")
        self.head = feature_head(encoder=backbone, num_landmarks=channels, features=width)
        self.register_buffer("offsets", maps.mean(dim=(0, 2, 3))[self.num_heatmaps :, None, None])
        self.fills = ("maps",) if features is None else ("maps", "features", "foreground")
        self.output_sizes = {
            name: [need(probe, name).shape[-1] for probe in probes] for name in self.fills[:2]
        }
        self.features: nn.Module = nn.Identity()
        if features is not None and features.shape[1] != width:
            self.features = nn.Conv2d(width, features.shape[1], 1)

    def forward(self, image: Tensor) -> Encoding:
        encoding = self.head(image)
        heatmaps, others = encoding.maps.tensor_split([self.num_heatmaps], dim=1)
        others = others - (encoding.foreground + MIN_FOREGROUND).log() + self.offsets
        maps = self._resize(torch.cat((heatmaps, others), dim=1), "maps", image)
        if "features" not in self.fills:
            return Encoding(maps=maps)
        features = self._resize(self.features(encoding.features), "features", image)
        foreground = self._resize(encoding.foreground, "features", image)
        return Encoding(maps=maps, features=features, foreground=foreground)

    def _resize(self, maps: Tensor, name: str, image: Tensor) -> Tensor:
        """Give maps the size of the other encoder's, which is linear in that of the image."""
        (small, large), (first, second) = PROBE_SIDES, self.output_sizes[name]
        size = [first + (second - first) * (s - small) // (large - small) for s in image.shape[-2:]]
        return F.interpolate(maps, size, mode="bilinear")

    def learn_images(self, batches: Iterable[Tensor], mean_pose: Tensor | None = None) -> None:
        """Fit the head to images (B, 3, H, W), as ``encoders/feature_head`` does."""
        self.head.learn_images(batches, mean_pose, self.num_heatmaps)
