"""A small head that finds landmarks in pretrained features, restricted to the foreground."""

from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.encoders.pretrained import Pretrained
from components.layers.conv import Conv2d
from components.ops.backend.tracing import is_traced
from components.ops.grid import axis
from components.ops.image.rescale import resize
from components.ops.stats.patch_features import (
    MIN_FOREGROUND,
    foreground_classifier,
    mask_classifier,
    part_prototypes,
    principal_components,
)
from components.ops.stats.pose_matching import fit_keypoint_map
from components.ops.warp import warp
from registry.contract import Encoding, as_encoding, need
from registry.data.deferred_images import identify_rows
from registry.data.feature_cache import FrozenLayer, active_feature_cache
from registry.ports import Port, Ports
from registry.protocols import Encoder
from registry.roles import ENCODERS

MIN_FOREGROUND_PATCHES = 16
MIN_MOVING_FOREGROUND = 0.5  # an estimated foreground with a smaller moving fraction is scenery
# scenery with a smaller fraction of all motion does not contain the subject
MIN_ENCLOSED_MOTION = 1 / 3
MATCHED_SCALE = 8.0  # initial logit of a patch that is typical of a keypoint of matched poses
PROTOTYPE_SCALE = 10.0  # initial logit of a patch of average length that equals a prototype


@ENCODERS.register_module("encoders/feature_head")
class FeatureHead(nn.Module):
    """Project features, estimate the foreground, and compute one map per landmark within it.

    The maps are the sum of a linear layer, two convolutions, and the foreground's logarithm.
    ``pipelines/feature_reconstruction`` fits projection, foreground and linear layer to the
    training images before the first step (:meth:`learn_images`), as ``pipelines/reconstruction``
    does with ``fit_encoder``. Other pipelines can load them from such a run with ``train.init``.
    Without fitting, the projection is random, and no foreground is singled out. The foreground is
    learned from the masks of a prepared set (:meth:`learn_masks`), or else from the patches that
    differ from the image borders.

    Args:
        encoder: backbone whose maps are the features, such as ``encoders/pretrained``.
        num_landmarks: K.
        features: D, the number of principal components that are kept.
        width: channels of the hidden layer.
        dropout: probability of dropping a component in training.
        sides: if positive, landmarks start in pairs with the same features, and a horizontal ramp
            of this initial slope, in logits per half image width, pulls one to each side. With 0, a
            landmark of an upright, symmetric subject may settle between the two hands.
        prototypes: initialise each landmark with a feature prototype. If False, all maps start
            flat, which suits a part that is seldom at its mean position, such as a hand.
        matches_poses: with a prior, initialise each landmark from the poses that fit the outline
            of each image, not from their mean. That suits subjects that face either way.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, h, w), features (B, D, h, w), foreground
        (B, 1, h, w)
    Range:
        input as the encoder; maps are logits; features have unit variance on the foreground
    Source: none
    """

    fills: Ports = (Port("maps", channels="num_landmarks"), "features", "foreground")
    weight: Tensor
    bias: Tensor
    fitted: Tensor
    _knows_foreground = False
    _poses: Tensor | None = None

    def __init__(
        self,
        *,
        encoder: Encoder,
        num_landmarks: int,
        features: int = 128,
        width: int = 64,
        dropout: float = 0.2,
        sides: float = 0.0,
        prototypes: bool = True,
        matches_poses: bool = False,
    ) -> None:
        super().__init__()
        if sides < 0 or (sides and num_landmarks % 2):
            raise ValueError("sides must be 0, or positive with an even num_landmarks.")
        channels = encoder.out_channels
        if channels is None or channels < features:
            raise ValueError(
                f"features={features} needs an encoder with at least as many out_channels, not "
                f"{channels}. Lower features, or use encoders/pretrained with more layers."
            )
        self.encoder = encoder
        self._prototype_scale = PROTOTYPE_SCALE if prototypes else 0.0
        self.matches_poses = matches_poses
        # the last output is the foreground's logit
        weight = F.pad(torch.randn(features, channels) / channels**0.5, (0, 0, 0, 1))
        self.register_buffer("weight", weight)
        self.register_buffer("bias", torch.zeros(features + 1))
        self.register_buffer("fitted", torch.tensor(False))
        self.dropout = nn.Dropout2d(dropout)
        self.linear = Conv2d(features, num_landmarks, 1)
        self.hidden = nn.Sequential(
            Conv2d(features, width, 1, bias=False), nn.BatchNorm2d(width), nn.ReLU(inplace=True)
        )
        self.last = Conv2d(width, num_landmarks, 3, padding=1)
        self.slopes = None
        if sides:
            slopes = torch.tensor((sides, -sides)).repeat(num_landmarks // 2)
            self.slopes = nn.Parameter(slopes[:, None, None])

    def forward(self, image: Tensor) -> Encoding:
        projected = self._project(image)
        features = projected[:, :-1]
        foreground = projected[:, -1:].sigmoid()
        x = self.dropout(features)
        maps = self.linear(x) + self.last(self.hidden(x)) + (foreground + MIN_FOREGROUND).log()
        if self.slopes is not None:
            maps = maps + self.slopes * axis(maps.shape[-1], like=maps)
        return Encoding(maps=maps, features=features, foreground=foreground)

    def _project(self, image: Tensor) -> Tensor:
        """Return the projected features and the foreground's logit, (B, D + 1, h, w)."""
        project = partial(F.linear, weight=self.weight, bias=self.bias)
        # a subclass or a hook may change what the backbone gives
        encoder: Any = self.encoder
        is_changed = (
            encoder._forward_hooks or encoder._forward_pre_hooks or "forward" in vars(encoder)
        )
        is_plain = type(encoder) is Pretrained and not is_changed
        is_fixed = not (self.weight.requires_grad or self.bias.requires_grad)
        if not (is_plain and is_fixed) or is_traced() or (cache := active_feature_cache()) is None:
            return project(self._patches(image)).movedim(-1, 1)
        # key by value: resuming and averaging copy equal weights, and `.data` hides a change
        layer = (self.weight[None], self.bias[None]) if cache.stores(image.device) else ()
        key = tuple(identify_rows(each)[0] for each in layer)
        return encoder._frozen_features(image, FrozenLayer(project, key))

    def _patches(self, image: Tensor) -> Tensor:
        maps: Tensor = need(as_encoding(self.encoder(image)), "maps")
        return maps.movedim(1, -1)

    def learn_prior_poses(self, poses: Tensor) -> None:
        """Keep the prior's poses (N, K, 2) for :meth:`learn_images`, with ``matches_poses``."""
        self._poses = poses if self.matches_poses else None

    @torch.no_grad()
    def learn_masks(self, batches: Iterable[tuple[Tensor, Tensor]]) -> None:
        """Fit the foreground classifier to subject masks; :meth:`learn_images` then keeps it.

        Masks that cover too few patches, or all of them, leave the classifier unchanged.

        Args:
            batches: images (B, 3, H, W), and masks (B, 1, H, W) from 0 to 1.
        """
        if not self.fitted:
            self._fit_foreground(*self._masked_patches(batches))

    @torch.no_grad()
    def learn_motion_masks(self, batches: Iterable[tuple[Tensor, Tensor]]) -> None:
        """Fit the foreground to motion masks, if the estimate from the images alone is wrong.

        The estimate from the image borders may select the floor of an arena. If at least half of
        its patches move, it is kept, because motion masks include shadows and reflections.

        Args:
            batches: as for :meth:`learn_masks`, of a subject that moves as a whole.
        """
        if self.fitted:
            return
        patches, shares = self._masked_patches(batches)
        with suppress(ValueError):  # if nothing differs from the borders, use the masks
            weight, bias = self._estimate_foreground(patches)
            is_foreground = patches @ weight + bias > 0
            if (shares[is_foreground] > 0).float().mean() >= MIN_MOVING_FOREGROUND:
                return
            if shares[is_foreground].sum() >= MIN_ENCLOSED_MOTION * shares.sum():
                shares = shares * is_foreground  # leaves out a reflection in the arena's wall
        self._fit_foreground(patches, shares)

    def _masked_patches(self, batches: Iterable[tuple[Tensor, Tensor]]) -> tuple[Tensor, Tensor]:
        """Return the features (N, h, w, C), and the masked fraction of each patch (N, h, w)."""
        features, shares = [], []
        for images, masks in batches:
            patches = self._patches(images)
            features.append(patches)
            shares.append(resize(masks, patches.shape[1:3])[:, 0].to(patches))
        return torch.cat(features), torch.cat(shares)

    def _estimate_foreground(self, patches: Tensor) -> tuple[Tensor, Tensor]:
        """Return the weight (C,) and bias that separate the foreground from the image borders."""
        weight, bias = principal_components(patches.flatten(0, 2), len(self.bias) - 1)
        direction, offset = foreground_classifier(F.linear(patches, weight, bias))
        return direction @ weight, direction @ bias + offset

    def _fit_foreground(self, patches: Tensor, shares: Tensor) -> None:
        patches = patches.flatten(0, 2)
        weight, bias = mask_classifier(patches, shares.flatten())
        is_foreground = patches @ weight + bias > 0
        if MIN_FOREGROUND_PATCHES <= is_foreground.sum() < len(is_foreground):
            self.weight[-1] = weight
            self.bias[-1] = bias
            self._knows_foreground = True

    @torch.no_grad()
    def learn_images(
        self,
        batches: Iterable[Tensor],
        mean_pose: Tensor | None = None,
        num_heatmaps: int | None = None,
    ) -> None:
        """Fit foreground and projection, and start each landmark at a cluster of features.

        A head that is already fitted, such as that of a resumed run, stays as it is.

        Args:
            batches: images (B, 3, H, W); about a hundred in all are enough.
            mean_pose: (K, 2); if given, landmark k starts from the mean feature at point k instead.
            num_heatmaps: number of leading maps that are landmark heatmaps; the rest start near 0.

        Raises:
            ValueError: the images show no object.
        """
        if self.fitted:
            return
        patches = torch.cat([self._patches(images) for images in batches])
        count = len(self.bias) - 1
        if not self._knows_foreground:
            self.weight[-1], self.bias[-1] = self._estimate_foreground(patches)
        mask = patches @ self.weight[-1] + self.bias[-1] > 0
        self.weight[:-1], self.bias[:-1] = principal_components(patches[mask], count)

        features = F.linear(patches, self.weight[:-1], self.bias[:-1])
        if self._poses is None:
            self._start_at_prototypes(features, mask, mean_pose, num_heatmaps)
        else:
            weight, bias = fit_keypoint_map(features, mask, self._poses)
            self.linear.weight[..., 0, 0] = MATCHED_SCALE * weight
            self.linear.bias[:] = MATCHED_SCALE * bias  # type: ignore[index]
        self.last.weight.mul_(0.1)
        self.fitted.fill_(True)

    def _start_at_prototypes(
        self, features: Tensor, mask: Tensor, mean_pose: Tensor | None, num_heatmaps: int | None
    ) -> None:
        """Set the linear layer from features (N, h, w, D) and their foreground (N, h, w)."""
        # without each image's mean, clusters are parts rather than colours or individuals
        weights = mask[..., None] / mask.sum(dim=(1, 2)).clamp_min(1)[:, None, None, None]
        centred = features - (weights * features).sum(dim=(1, 2), keepdim=True)
        if mean_pose is None:
            num_heatmaps = self.linear.out_channels if num_heatmaps is None else num_heatmaps
            copies = 1 if self.slopes is None else 2
            prototypes = part_prototypes(centred[mask], max(num_heatmaps // copies, 1))
            prototypes = prototypes.repeat_interleave(copies, dim=0)[:num_heatmaps]
        else:
            mean_map = (centred * mask[..., None]).mean(dim=0).movedim(-1, 0)[None]
            at_points = warp(mean_map, mean_pose.to(mean_map)[None, None], "border")
            prototypes = F.normalize(at_points[0, :, 0].T, dim=-1)
        self.linear.weight.zero_()
        self.linear.bias[len(prototypes) :] = 0  # type: ignore[index]
        gain = self._prototype_scale / features.shape[-1] ** 0.5
        self.linear.weight[: len(prototypes), :, 0, 0] = gain * prototypes
