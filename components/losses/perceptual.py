"""Perceptual reconstruction: compare images by the features of a frozen VGG or timm backbone."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Literal

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import conv3x3
from components.layers.pretrained.backbone import HUB_FILENAME, HUB_PREFIX, parse_hub_weights
from components.layers.pretrained.frozen_backbone import FrozenBackbone
from components.layers.pretrained.vgg import CONVS, Backbone, load_weights
from components.ops.grid import at_least_float32
from components.ops.image.rescale import antialias_downsample
from registry.contract import Batch, Outputs, need
from registry.io.downloads import hub_file
from registry.roles import LOSSES

_INPUT_NORMALIZATION = {
    # name -> (scale, mean, std) applied to an image in [0, 1]
    "imagenet": (1.0, (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)),
    "caffe": (255.0, (123.68, 116.779, 103.939), (1.0, 1.0, 1.0)),
    "signed": (2.0, (1.0, 1.0, 1.0), (1.0, 1.0, 1.0)),
    "difference": (2.0, (0.0, 0.0, 0.0), (1.0, 1.0, 1.0)),
    "unit": (1.0, (0.0, 0.0, 0.0), (1.0, 1.0, 1.0)),
    "grey": (1.0, (114.451 / 255,), (1.0,)),  # applied to the mean of the channels
}


@LOSSES.register_module("losses/perceptual")
class Perceptual(nn.Module):
    """weight * sum or mean over taps of w_tap * mean squared or absolute feature difference.

    Each tap (feature layer) is compared on a pyramid of downsampled images, and its errors are
    summed. Differences are multiplied by ``batch.weight``, if any. The features are those of a VGG
    or, with ``name``, of any timm backbone.

    Args:
        weights: ``torchvision`` (downloads once), a file (torchvision's ``.pth`` or
            ``.safetensors``, or MatConvNet's ``imagenet-vgg-verydeep-19.mat``), or ``random``:
            fixed random filters for runs and tests without a download. ``hf:timm/vgg16.tv_in1k``
            downloads torchvision's VGG-16 from the Hub, for ``backbone="vgg16"``. With ``name``:
            ``timm``, ``hf:OWNER/REPO[@REVISION]`` (both download once), a file, or ``random``.
        name: a model of timm (``resnet18``) in place of the VGG, so that ``backbone``, ``relu`` and
            ``width`` have no effect. With ``weights="random"`` and a ``width`` below 64, the loss
            uses that narrow VGG instead, whose random filters are much cheaper.
        feature_scale: multiplies the features of a timm model, but not the tap ``input``.
        backbone: ``vgg19`` or ``vgg16``.
        taps: layers to compare: ``input``, and names of convolutions (``conv1_2``). For a timm
            model, ``layer0`` is the first stage or block, and so on. ``convN_i`` is the end of the
            N-th stage, numbered as in the ResNet paper: ``conv1_2`` is ``layer0``, the stem.
        relu: apply ReLU after each convolution, also before reading a tap; the official KeypointGAN
            has no ReLU.
        tap_weights: weight of each tap. None divides each tap's error by its running mean and
            averages the results; the attribute ``undivided`` then holds the mean error before the
            division.
        running_start: initial running means, one per tap; None starts with the first errors.
        input_range: input normalization: ``imagenet`` mean and std, ``caffe`` 0..255 minus the
            mean, ``signed`` [-1, 1], ``difference`` [0, 2] (BKinD), ``unit`` [0, 1] (Sanchez);
            ``grey`` the mean of the channels minus 114.451 / 255 (the colourisation network of
            IMM), where the tap ``input`` is RGB in 0..255. A timm model uses its own normalization,
            so ``input_range`` then affects only the tap ``input``.
        distance: ``l2`` squares the differences, ``l1`` (FOMM) takes absolute values.
        scales: scales of the pyramid; 1 is the image itself, 0.5 half its size.
        input_size: resize images to this side first, 224 in AutoLink; None keeps their size. A
            transformer receives every scale at this size, or at its pretraining size if None.
        weight: loss weight; 10 in KeypointGAN, 6000 in IMM (its sum of six taps times 1000).
        width: channels of the first convolution, 64 in VGG; others only with random filters.

    Shapes:
        outputs.render and batch.target (B, 3, H, W) in [0, 1] -> scalar
    Raises:
        ConfigError: weights are unavailable; random ones are never a fallback.
    Source: keypointgan eq 4; factorized sec 3; imm sec 3; fomm sec 3.3; autolink sec 3
    Differs: the running mean has decay 0.99 and no gradient (as in the official KeypointGAN; IMM's
        gradient through it reduces each tap's by about 1 %); the official factorized code also
        zeroes the render where the target is exactly 0 in [-1, 1], which no 8-bit value is
    """

    reads = ("render", "batch.target")
    fetches_weights = True
    autocasts = True

    mean: Tensor
    std: Tensor
    tap_weights: Tensor | None
    running: Tensor
    started: Tensor
    undivided: Tensor | None = None

    def __init__(
        self,
        *,
        weights: str,
        name: str | None = None,
        feature_scale: float = 1.0,
        backbone: Backbone = "vgg19",
        taps: Sequence[str] = ("input", "conv1_2", "conv2_2", "conv3_2", "conv4_2", "conv5_2"),
        relu: bool = False,
        tap_weights: Sequence[float] | None = None,
        running_start: Sequence[float] | None = None,
        input_range: Literal[
            "imagenet", "caffe", "signed", "difference", "unit", "grey"
        ] = "imagenet",
        distance: Literal["l2", "l1"] = "l2",
        scales: Sequence[float] = (1,),
        input_size: int | None = None,
        weight: float = 1.0,
        width: int = 64,
    ) -> None:
        super().__init__()
        for key, values in (("tap_weights", tap_weights), ("running_start", running_start)):
            if values is not None and len(values) != len(taps):
                raise ValueError(f"{len(taps)} taps but {len(values)} {key}; set one per tap.")
        self.factors = [round(1 / scale) for scale in scales]
        if any(scale * factor != 1 for scale, factor in zip(scales, self.factors)):
            raise ValueError(f"scales must be 1, 1/2, 1/3, 1/4 and so on, not {tuple(scales)}.")
        if name is not None and weights == "random" and width < 64:
            name = None
            feature_scale = 1.0
        self.taps = list(taps)
        self.distance = distance
        self.input_size = input_size
        self.relu = relu
        self.weight = weight
        scale, mean, std = _INPUT_NORMALIZATION[input_range]
        self.scale = scale
        self.grey = input_range == "grey"
        self.feature_taps = [tap for tap in taps if tap != "input"]
        self.feature_scale = feature_scale
        self.convs: list[str] = []
        self.timm_model: FrozenBackbone | None = None
        if name is None:
            is_other = weights.startswith(HUB_PREFIX) and "vgg" not in weights.lower()
            if weights == "timm" or is_other or feature_scale != 1:
                raise ValueError(
                    "weights of timm or the Hub, and feature_scale, are for a model of timm; "
                    "set name, such as 'resnet18'. Only those of a VGG need none."
                )
            self._load_vgg(weights, backbone, width, channels=len(mean))
        elif self.feature_taps:
            layers = [_layer_index(tap, name) for tap in self.feature_taps]
            self.timm_model = FrozenBackbone(name, weights, layers, input_size)
        self.register_buffer("mean", torch.tensor(mean).view(1, -1, 1, 1), persistent=False)
        self.register_buffer("std", torch.tensor(std).view(1, -1, 1, 1), persistent=False)
        fixed_weights = (
            None if tap_weights is None else torch.tensor(tap_weights, dtype=torch.float32)
        )
        self.register_buffer("tap_weights", fixed_weights, persistent=False)
        if fixed_weights is None:
            initial = torch.tensor(running_start or [0.0] * len(taps), dtype=torch.float32)
            self.register_buffer("running", initial)
            self.register_buffer("started", torch.tensor(running_start is not None))

    def _load_vgg(self, weights: str, backbone: Backbone, width: int, channels: int) -> None:
        convs = list(CONVS[backbone])
        if unknown := set(self.feature_taps) - set(convs):
            raise ValueError(
                f"no tap {sorted(unknown)[0]!r} in {backbone.upper()}; use input, "
                f"{', '.join(convs)}."
            )
        self.convs = convs[: max(map(convs.index, self.feature_taps), default=-1) + 1]
        path = weights if weights in ("torchvision", "random") else Path(weights)
        if repository := parse_hub_weights(weights):
            path = hub_file(*repository, HUB_FILENAME)
        # buffers outside the state dict: never trained, never saved, moved with the module
        parameters = load_weights(path, self.convs, width, backbone, channels)
        for name, (kernel, bias) in parameters.items():
            self.register_buffer(f"{name}_kernel", kernel, persistent=False)
            self.register_buffer(f"{name}_bias", bias, persistent=False)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        render = need(outputs, "render")
        target = need(batch, "target")
        return self.weight * self.compare(render, target, batch.weight)

    def compare(self, image: Tensor, target: Tensor, weight: Tensor | None = None) -> Tensor:
        """Return the loss, without its weight, of two batches of images in [0, 1].

        Shapes:
            (B, 3, H, W), (B, 3, H, W), (B, 1, H, W) or None -> scalar
        """
        pair = [image, target]
        if self.input_size is not None:
            pair = [F.interpolate(each, self.input_size, mode="bilinear") for each in pair]
        pyramid = ([antialias_downsample(x, factor) for x in pair] for factor in self.factors)
        errors = torch.stack([self.errors(a, b, weight) for a, b in pyramid]).sum(dim=0)
        if self.tap_weights is not None:
            return (self.tap_weights * errors).sum()
        if self.training:
            self._update_running(errors.detach())
        self.undivided = errors.detach().mean()
        return (errors / (self.running + 1e-8)).mean()

    def errors(self, image: Tensor, target: Tensor, weight: Tensor | None = None) -> Tensor:
        """Return the mean feature difference at each tap.

        Shapes:
            (B, 3, H, W), (B, 3, H, W), (B, 1, H, W) or None -> (taps,)
        """
        with torch.no_grad():
            target_features = self.features(target)
        pairs = zip(self.features(image), target_features)
        return torch.stack([mean_error(a, b, weight, self.distance) for a, b in pairs])

    @torch.no_grad()
    def _update_running(self, errors: Tensor) -> None:
        updated = 0.99 * self.running + 0.01 * errors
        self.running.copy_(torch.where(self.started, updated, errors))
        self.started.fill_(True)

    def features(self, image: Tensor) -> list[Tensor]:
        """Return the tapped features, in the order of ``taps``."""
        x = image.mean(dim=1, keepdim=True) if self.grey else image
        x = (self.scale * x - self.mean) / self.std
        activations = {"input": 255 * image if self.grey else x}
        if self.timm_model is not None:
            for tap, features in zip(self.feature_taps, self.timm_model(image)):
                activations[tap] = self.feature_scale * features
        for name in self.convs:
            if name.endswith("_1") and name != "conv1_1":
                x = F.max_pool2d(x, 2)
            x = conv3x3(x, getattr(self, f"{name}_kernel"), getattr(self, f"{name}_bias"))
            if self.relu:
                x = F.relu_(x)
            if name in self.taps:
                activations[name] = x
        return [activations[tap] for tap in self.taps]


def _layer_index(tap: str, name: str) -> int:
    """Return timm's index of the stage or block that a tap names."""
    if match := re.fullmatch(r"layer(\d+)", tap):
        return int(match[1])
    if match := re.fullmatch(r"conv([1-9])_\d", tap):
        return int(match[1]) - 1
    raise ValueError(f"no tap {tap!r} in timm's '{name}'; use input, layer0, layer1 and so on.")


def mean_error(
    a: Tensor, b: Tensor, weight: Tensor | None, distance: Literal["l2", "l1"]
) -> Tensor:
    """Return the mean over all elements of weight * (a - b)^2, or of weight * |a - b|.

    Shapes:
        (B, C, h, w), (B, C, h, w), (B, 1, H, W) or None -> scalar
    """
    a, b = at_least_float32(a), at_least_float32(b)
    if weight is None:
        return F.mse_loss(a, b) if distance == "l2" else F.l1_loss(a, b)
    # nearest: every s-th pixel, as TensorFlow 1's bilinear resize does for an integer factor s
    weight = F.interpolate(at_least_float32(weight), a.shape[-2:], mode="nearest")
    error = (a - b).square() if distance == "l2" else (a - b).abs()
    return (weight * error).mean()
