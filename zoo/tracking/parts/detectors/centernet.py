"""Find the instances in whole frames, as peaks of a heatmap of their centres."""

import math
from collections.abc import Sequence

import cv2
import numpy as np
import torch
from numpy.typing import NDArray
from torch import nn

from components.data.media.resize import resize_by_halving
from registry.contract import Batch, Outputs, as_encoding, need
from registry.instances import Detections
from registry.protocols import Encoder
from registry.roles import DETECTORS
from registry.type_aliases import Array

SIZE_MULTIPLE = 32  # of the encoder's input
PRIOR_LOGIT = -4.0  # few pixels are centres; an untrained network should say so
MAX_INPUT_PIXELS = 2**26  # of a resized frame
TILE_SIDE, TILE_MARGIN = 1024, 128  # pixels; a larger input is cut up, which bounds the memory
MAX_INSTANCES = 256  # in one frame
# Minimum distance between two centres, as a fraction of the crop size. For touching animals the
# first value is too large: the slope of one peak would suppress its neighbour.
MIN_SEPARATION, MIN_SEPARATION_OF_SEVERAL = 0.15, 0.06


@DETECTORS.register_module("detectors/centernet")
class CenterNet(nn.Module):
    """encoder -> a heatmap of centres and a map of sizes -> a square crop around each instance.

    Args:
        encoder: fully convolutional, with two maps: the logit of a centre, and the logarithm of
            the crop's side over ``input_side``.
        input_side: frames are resized such that a typical crop has this side, in pixels.
        crop_sides: least, typical and largest side of a crop in the training frames, in their
            pixels.
        single: whether every training frame showed one instance.
        resolves_contacts: whether the detector and the pose network were trained to separate
            touching animals. Centres may then be closer together. ``predict`` then guides each of
            several poses by the previous frame, and assigns a point that two poses share to one of
            them.
        any_size: whether it is meant for other cameras than those of its training. ``predict``
            then tries all sizes of animals, instead of preferring those of ``crop_sides``.

    Shapes:
        Batch with driving (B, 3, H, W) -> Outputs with center_logits and log_sides (B, h, w)
    Source: none; after Zhou et al. 2019, "Objects as Points"
    """

    fills = ("extra.center_logits", "extra.log_sides")

    def __init__(
        self,
        *,
        encoder: Encoder,
        input_side: float = 48.0,
        crop_sides: tuple[float, float, float] = (48.0, 48.0, 48.0),
        single: bool = False,
        resolves_contacts: bool = False,
        any_size: bool = False,
    ) -> None:
        super().__init__()
        if not (input_side >= 1 and 1 <= crop_sides[0] <= crop_sides[1] <= crop_sides[2] < 1e5):
            raise ValueError(
                f"input_side={input_side} and the ascending crop_sides={crop_sides} must be sizes "
                "in pixels."
            )
        self.encoder = encoder
        self.input_side = input_side
        self.crop_sides = crop_sides
        self.single = single
        self.resolves_contacts = resolves_contacts
        self.any_size = any_size

    def forward(self, batch: Batch) -> Outputs:
        """Return ``center_logits`` and ``log_sides`` (B, h, w) in ``extra``."""
        images = need(batch, "driving", "the training dataset (data.train)")
        logits, log_sides = need(as_encoding(self.encoder(images)), "maps").unbind(dim=1)
        return Outputs(extra={"center_logits": logits + PRIOR_LOGIT, "log_sides": log_sides})

    def find_instances(
        self, frames: Sequence[NDArray[np.uint8]], min_score: float, zoom: float = 1.0
    ) -> list[Detections]:
        """Return the instances of each frame; see :class:`registry.protocols.InstanceDetector`."""
        return [self._find_in_frame(frame, min_score, zoom) for frame in frames]

    @torch.no_grad()
    def _find_in_frame(self, frame: NDArray[np.uint8], min_score: float, zoom: float) -> Detections:
        size = np.array(frame.shape[1::-1])
        scale = self.input_side / (zoom * self.crop_sides[1])
        scale = min(scale, np.sqrt(MAX_INPUT_PIXELS / size.prod()))
        width, height = input_size = np.maximum(np.rint(scale * size).astype(int), 1)
        image = resize_by_halving(frame, width, height)
        right, bottom = -input_size % SIZE_MULTIPLE
        image = cv2.copyMakeBorder(image, 0, bottom, 0, right, cv2.BORDER_REPLICATE)
        maps = self._compute_maps(image)
        stride = image.shape[1] / maps.shape[-1]
        heatmap, log_sides = maps[:, : math.ceil(height / stride), : math.ceil(width / stride)]
        radius = max(round(MIN_SEPARATION * self.input_side / stride), 1)
        if self.resolves_contacts and not self.single:
            radius = max(round(MIN_SEPARATION_OF_SEVERAL * self.input_side / stride), 2)
        cells, centers = _find_peaks(heatmap, min_score, radius)
        sides = self.input_side / scale * np.exp(log_sides[cells].clip(-3, 3))
        sides = sides.clip(zoom * self.crop_sides[0], zoom * self.crop_sides[2])
        xy = (centers + 0.5) * stride * size / input_size - 0.5
        return Detections(xy, sides, heatmap[cells])

    def _compute_maps(self, image: Array) -> Array:
        """Return the heatmap and the logarithms of the sides (2, h, w) of an image (H, W, 3)."""
        axis = int(image.shape[1] > image.shape[0])
        if (length := image.shape[axis]) <= TILE_SIDE + 2 * TILE_MARGIN:
            parameter = next(self.parameters())
            images = torch.from_numpy(image).to(parameter.device)[None].movedim(-1, 1) / 255
            maps = self(Batch(driving=images.to(parameter.dtype))).extra
            heatmap = maps["center_logits"].float().sigmoid()
            log_sides = maps["log_sides"].float()
            return torch.cat((heatmap, log_sides)).cpu().numpy()
        tiles = []
        for start in range(0, length, TILE_SIDE):
            first, stop = max(start - TILE_MARGIN, 0), min(start + TILE_SIDE + TILE_MARGIN, length)
            tile = self._compute_maps(image.take(range(first, stop), axis))
            stride = (stop - first) // tile.shape[axis + 1]
            own = start - first, min(start + TILE_SIDE, length) - first
            tiles.append(tile.take(range(own[0] // stride, own[1] // stride), axis + 1))
        return np.concatenate(tiles, axis + 1)


def _find_peaks(heatmap: Array, min_score: float, radius: int) -> tuple[tuple[Array, Array], Array]:
    """Return rows and columns of the maxima, the highest first, and their centroids (N, 2)."""
    window = 2 * radius + 1
    highest = cv2.dilate(np.ascontiguousarray(heatmap), np.ones((window, window), np.uint8))
    rows, columns = np.nonzero((heatmap >= highest) & (heatmap >= max(min_score, 1e-6)))
    order = np.argsort(-heatmap[rows, columns], kind="stable")[:MAX_INSTANCES]
    rows, columns = rows[order], columns[order]
    windows = np.lib.stride_tricks.sliding_window_view(np.pad(heatmap, radius), (window, window))
    # only the top of a peak counts, so that a neighbour's flank does not pull at it
    weights = np.maximum(windows[rows, columns] - heatmap[rows, columns, None, None] / 2, 0)
    offsets = np.arange(-radius, radius + 1)
    shifts = np.column_stack((weights.sum(axis=1) @ offsets, weights.sum(axis=2) @ offsets))
    centroids = np.column_stack((columns, rows)) + shifts / weights.sum(axis=(1, 2))[:, None]
    return (rows, columns), centroids
