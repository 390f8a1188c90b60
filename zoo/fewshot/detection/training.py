"""Train ``pipelines/centernet`` on augmented patches of a few whole frames."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

import cv2
import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.detectors.centernet import CenterNet
from registry.contract import Batch
from registry.runtime.device import select_device
from registry.runtime.progress import track_progress
from registry.training.muon import Muon
from zoo.fewshot.labels import Array

ENCODER = {"type": "encoders/light_unet", "num_landmarks": 2, "width": 12, "levels": 4}
INPUT_PIXELS = 256**2  # of a resized frame, as far as `INPUT_SIDES` allows
INPUT_SIDES = (32, 64)  # of a crop in it: enough to part neighbours, and within the receptive field
OVERSAMPLING = 1.4  # examples are kept this much larger than the input, for zooming in
PATCH_SIZE, BATCH_SIZE, LR, MUON_FACTOR = 128, 6, 0.01, 2.0
LR_SCHEDULE = ((0.0, 0.05, 0.3, 1.0), (0.04, 1.0, 1.0, 0.02))  # shares of the training, and factors
SIGMA = 0.07  # of a target peak, in sides of its crop
MAX_LOG_ZOOM = 0.3
MIN_PASTE_DISTANCE = 0.25  # between centres, in sides of a crop


class Example(NamedTuple):
    """A whole frame at ``OVERSAMPLING`` times the detector's scale; positions are in its pixels.

    Attributes:
        image: (H, W, 3) uint8 RGB.
        crops: centre x, y and side (N, 3) of each instance.
        ignored: the same (M, 3) of what is neither a known instance nor background.
        mask: (H, W) uint8, 1 + the index of the instance that a pixel belongs to; 0 if unknown.
    """

    image: Array
    crops: Array
    ignored: Array
    mask: Array


def detector_config(sides: Array, frame_pixels: int, single: bool) -> dict[str, Any]:
    """Return the config of a detector for crops with these sides (N,), in frames of this area."""
    low, typical, high = (round(float(side), 1) for side in np.percentile(sides, (0, 50, 100)))
    input_side = np.clip(typical * np.sqrt(INPUT_PIXELS / frame_pixels), *INPUT_SIDES)
    return {
        "type": "detectors/centernet",
        "encoder": ENCODER,
        "input_side": round(float(input_side), 1),
        "crop_sides": [low, typical, high],
        "single": single,
    }


def train_detector(
    detector: CenterNet, examples: Sequence[Example], iterations: int, rotation: float, seed: int
) -> None:
    """Train in place, on patches that are rotated by up to ``rotation`` degrees to either side."""
    device, rng = select_device(), np.random.default_rng(seed)
    detector.train().to(device).to(memory_format=torch.channels_last)
    optimizer = Muon(detector.parameters(), MUON_FACTOR, lr=LR, betas=(0.9, 0.99))
    for step in track_progress(range(iterations), iterations, "detector", "it"):
        optimizer.param_groups[0]["lr"] = LR * np.interp(step / iterations, *LR_SCHEDULE)
        patches = [_draw_patch(examples, rotation, rng) for _ in range(BATCH_SIZE)]
        images = torch.from_numpy(np.stack([patch.image for patch in patches])).to(device)
        maps = detector(Batch(driving=images.movedim(-1, 1) / 255)).extra
        size = maps["log_sides"].shape[-1]
        targets = np.stack([_targets(patch, size, detector.input_side) for patch in patches], 1)
        loss = _loss(
            maps["center_logits"], maps["log_sides"], *torch.tensor(targets, device=device)
        )
        optimizer.zero_grad()
        loss.backward()  # type: ignore[no-untyped-call]
        torch.nn.utils.clip_grad_norm_(detector.parameters(), 5.0)
        optimizer.step()
    detector.eval()


def _loss(
    logits: Tensor, log_sides: Tensor, heatmap: Tensor, true_log_sides: Tensor, is_known: Tensor
) -> Tensor:
    """Quality focal loss (Li et al. 2020) of the centres, and L1 of the sides near them."""
    cross_entropy = F.binary_cross_entropy_with_logits(logits, heatmap, reduction="none")
    focal = cross_entropy * (logits.sigmoid() - heatmap).square() * is_known
    side_error = heatmap * (log_sides - true_log_sides).abs()
    return (focal.sum() + 0.2 * side_error.sum()) / heatmap.sum().clamp_min(10)


def _targets(patch: Example, size: int, input_side: float) -> Array:
    """Return (3, size, size): heatmap, logarithms of the sides, and where both are known."""
    centers = (np.arange(size, dtype=np.float32) + 0.5) * PATCH_SIZE / size - 0.5
    targets = np.zeros((3, size, size), np.float32)
    targets[2] = 1
    for x, y, side in patch.ignored:
        targets[2] *= np.hypot(centers - x, centers[:, None] - y) > side / 3
    for x, y, side in patch.crops:
        along_x, along_y = (np.exp(-0.5 * ((centers - c) / (SIGMA * side)) ** 2) for c in (x, y))
        peak = np.outer(along_y, along_x)
        targets[1][peak > targets[0]] = np.log(side / input_side)
        targets[0] = np.maximum(targets[0], peak)
    targets[2][targets[0] > 0.1] = 1
    return targets


def _draw_patch(examples: Sequence[Example], rotation: float, rng: np.random.Generator) -> Example:
    """Return an augmented patch; in half of them, one more instance is pasted."""
    example, other = (examples[i] for i in rng.integers(len(examples), size=2).tolist())
    center = rng.uniform(0, example.image.shape[1::-1])
    if len(example.crops) and rng.random() < 0.6:
        center = rng.choice(example.crops)[:2]
    patch = _warp(example, center, rng.uniform(0, PATCH_SIZE, 2), rotation, rng)
    if rng.random() < 0.5:
        patch = _paste(patch, other, rotation, rng)
    return patch._replace(image=_change_light(patch.image, rng))


def _warp(
    example: Example, center: Array, to: Array, rotation: float, rng: np.random.Generator
) -> Example:
    """Return a rotated, zoomed and perhaps mirrored patch, in which ``center`` lies at ``to``."""
    zoom = np.exp(rng.uniform(-MAX_LOG_ZOOM, MAX_LOG_ZOOM)) / OVERSAMPLING
    linear = cv2.getRotationMatrix2D((0, 0), rng.uniform(-rotation, rotation), zoom)[:, :2]
    linear = linear * (rng.choice((-1, 1)), 1)
    affine, size = np.column_stack((linear, to - linear @ center)), (PATCH_SIZE, PATCH_SIZE)
    # a reflected border would show instances without labels
    border = cv2.BORDER_REPLICATE if rng.random() < 0.5 else cv2.BORDER_CONSTANT
    color = example.image[0, rng.integers(example.image.shape[1])].tolist()
    image = cv2.warpAffine(example.image, affine, size, borderMode=border, borderValue=color)
    crops, ignored = (
        np.column_stack((each[:, :2] @ linear.T + affine[:, 2], zoom * each[:, 2]))
        for each in (example.crops, example.ignored)
    )
    mask = cv2.warpAffine(example.mask, affine, size, flags=cv2.INTER_NEAREST)
    return Example(image, crops, ignored, mask)


def _paste(patch: Example, source: Example, rotation: float, rng: np.random.Generator) -> Example:
    """Paste an instance behind the others, mostly touching one: few labels show that."""
    if not source.mask.any():
        return patch
    index, to = rng.integers(len(source.crops)), rng.uniform(0, PATCH_SIZE, 2)
    inside = patch.crops[(np.abs(patch.crops[:, :2] - PATCH_SIZE / 2) < PATCH_SIZE / 2).all(axis=1)]
    if len(inside) and rng.random() < 0.7:
        x, y, side = rng.choice(inside)
        angle, distance = rng.uniform(0, 2 * np.pi), side * rng.uniform(MIN_PASTE_DISTANCE, 0.7)
        to = np.array([x + distance * np.cos(angle), y + distance * np.sin(angle)])
    others = np.concatenate((patch.crops, patch.ignored))
    if (np.hypot(*(others[:, :2] - to).T) < MIN_PASTE_DISTANCE * others[:, 2]).any():
        return patch
    copy = _warp(source, source.crops[index, :2], to, rotation, rng)
    shown = (copy.mask == index + 1) & (patch.mask == 0)
    if shown.sum() < 0.6 * (source.mask == index + 1).sum() / OVERSAMPLING**2:
        return patch
    opacity = cv2.GaussianBlur(shown.astype(np.float32), (0, 0), 0.8)
    image = cv2.blendLinear(copy.image, patch.image, opacity, 1 - opacity)
    return patch._replace(image=image, crops=np.concatenate((patch.crops, copy.crops[[index]])))


def _change_light(image: Array, rng: np.random.Generator) -> Array:
    """Change exposure, colour and sharpness, and add a shadow and noise."""
    pixels: Array = image.astype(np.float32) / 255
    pixels += rng.uniform(-0.3, 1) * (pixels @ np.full((3, 3), 1 / 3, np.float32) - pixels)
    pixels = pixels.clip(1e-4) ** float(np.exp(rng.uniform(-0.5, 0.5)))
    gain = np.exp(rng.normal(0, 0.15, (3, 3, 1)) + rng.normal(0, 0.07, 3) + rng.uniform(-0.4, 0.3))
    pixels *= cv2.resize(gain.astype(np.float32), image.shape[1::-1])
    if rng.random() < 0.3:
        pixels = cv2.GaussianBlur(pixels, (0, 0), rng.uniform(0.3, 1.0))
    noise = rng.standard_normal((*image.shape[:2], 1), np.float32)
    pixels += rng.uniform(-0.1, 0.1) + rng.uniform(0, 0.02) * noise
    return np.asarray((255 * pixels).clip(0, 255), np.uint8)
