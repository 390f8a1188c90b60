"""Randomly placed patches of whole frames, with a box around each animal, to train a detector."""

from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.formats.coco import read_coco
from components.data.formats.labels import Labels
from components.data.media.damaged_images import describe_damage
from components.data.media.files import DamagedFileError
from components.data.media.images import read_image
from components.data.media.resize import resize_by_halving
from registry.data.map_style import MapStyleDataset
from registry.io.folders import LeftOut
from registry.roles import DATASETS
from registry.runtime.progress import write_line
from registry.type_aliases import Array

OVERSAMPLING = 1.4  # frames are kept this much larger than the patches show them, for zooming in
CENTERED_SHARE = 0.6  # of the patches show an instance for certain
NUM_PLACES = 3  # from which that of any other patch is chosen
CONTACT_SHARE = 0.7  # of the pasted instances touch another one
MIN_PASTE_DISTANCE, MAX_CONTACT_DISTANCE = 0.16, 0.55  # between centres, in sides of a box
FLOOR_CONTRAST = 0.4  # of a pasted pixel's; a pixel near an instance with less is the floor
MASK_RADIUS = 0.08  # of an instance around its keypoints, in sides of its box


class _Scene(NamedTuple):
    """A frame or a patch of it; positions are in its pixels.

    Attributes:
        image: (H, W, 3) uint8 RGB.
        boxes: centre x, centre y and side (N, 3) of each instance.
        ignored: the same (M, 3) of what is neither a known instance nor background.
        mask: (H, W) uint8, 1 + the index of the instance that a pixel belongs to; 0 if unknown.
        floor: (3,) float32, the median colour of the frame.
    """

    image: Array
    boxes: Array
    ignored: Array
    mask: Array
    floor: Array


@DATASETS.register_module("datasets/instance_patches")
class InstancePatches(MapStyleDataset):
    """Rotated, zoomed and mirrored patches of frames, some with a further animal pasted in.

    All frames are kept in memory, at about the resolution of the patches.

    Args:
        annotations: a COCO file whose file names are relative to its folder. Each ``bbox`` is
            widened to a square; one with ``iscrowd`` is ignored by the loss. Instances that also
            have ``keypoints`` can be pasted, since these tell their shape.
        image_size: side of a patch in pixels.
        instance_side: frames are resized such that the median box has this side, in pixels.
        rotation: degrees by which a patch is rotated, at most, to either side.
        zoom: the logarithm of its magnification is drawn from [-zoom, zoom].
        paste: probability of pasting an instance. Few labelled frames show animals that touch.

    Raises:
        OSError: a file cannot be read.
        ValueError: the annotations are not in COCO's format, or have no box.
    """

    random_target = True

    def __init__(
        self,
        *,
        annotations: str,
        image_size: int = 128,
        instance_side: float = 48.0,
        rotation: float = 180.0,
        zoom: float = 0.3,
        paste: float = 0.5,
    ) -> None:
        self.image_size, self.instance_side = image_size, instance_side
        self.rotation, self.zoom, self.paste = rotation, zoom, paste
        file = Path(annotations)
        labels = read_coco(file)
        if labels.boxes is None or labels.is_crowd is None:
            raise ValueError(f"'{file}' has single points. It needs a 'bbox' for each animal.")
        sides = labels.boxes[~labels.is_crowd, 2:].max(axis=1)
        if not len(sides) or not (sides > 0).all():
            raise ValueError(f"'{file}' needs annotations, each with a 'bbox' of positive size.")
        self._scale = instance_side / float(np.median(sides))
        # a slight reduction would only blur the frames
        reduction = OVERSAMPLING * self._scale if OVERSAMPLING * self._scale < 0.9 else 1.0
        self._scale /= reduction
        self._names: list[str] = []
        self._scenes: list[_Scene] = []
        self.source_files = [*(file.parent / name for name in labels.frames), file]
        left_out = LeftOut(DamagedFileError)
        for name, rows in zip(labels.frames, labels.rows_by_frame()):
            with left_out.trying(name, announce=False):
                self._scenes.append(_read_scene(file.parent / name, labels.select(rows), reduction))
                self._names.append(f"{file.stem}/{name}")
        if not any(len(scene.boxes) for scene in self._scenes):
            left_out.raise_first()
        for error in left_out.errors.values():
            write_line(describe_damage(error))
        self._max_boxes = 1 + max(len(scene.boxes) for scene in self._scenes)
        self._max_ignored = 1 + max(len(scene.ignored) for scene in self._scenes)

    def __len__(self) -> int:
        return len(self._scenes)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return a random patch of a frame.

        Shapes: target, source (S, S, 3) uint8 RGB; boxes (N, 3) and ignored_boxes (M, 3) float32,
            each centre x, centre y and side where the patch spans [-1, 1], padded with rows of 0;
            typical_side (), ``instance_side`` in the same unit.
        """
        scene, size = self._scenes[index], self.image_size
        # Of a few places, the one least like the floor: a dark corner is taken for a dark animal.
        places = rng.uniform(0, scene.image.shape[1::-1], (NUM_PLACES, 2))
        columns, rows = places.astype(int).T
        center = places[np.abs(scene.image[rows, columns] - scene.floor).sum(axis=1).argmax()]
        if len(scene.boxes) and rng.random() < CENTERED_SHARE:
            center = rng.choice(scene.boxes)[:2]
        patch = self._warp(scene, center, rng.uniform(0, size, 2), rng)
        if rng.random() < self.paste:
            patch = self._paste(patch, self._scenes[rng.integers(len(self))], rng)
        return {
            "name": self._names[index],
            "target": patch.image,
            "source": patch.image,
            "boxes": _normalize(patch.boxes, size, self._max_boxes),
            "ignored_boxes": _normalize(patch.ignored, size, self._max_ignored),
            "typical_side": np.float32(2 * self.instance_side / size),
        }

    def _warp(self, scene: _Scene, center: Array, to: Array, rng: np.random.Generator) -> _Scene:
        """Return a rotated, zoomed and perhaps mirrored patch that has ``center`` at ``to``."""
        zoom = self._scale * np.exp(rng.uniform(-self.zoom, self.zoom))
        angle = rng.uniform(-self.rotation, self.rotation)
        mirror = np.array([rng.choice((-1, 1)), 1])
        linear = cv2.getRotationMatrix2D((0, 0), angle, zoom)[:, :2] * mirror
        affine, size = np.column_stack((linear, to - linear @ center)), (self.image_size,) * 2
        # a reflected border would show instances without labels
        border = cv2.BORDER_REPLICATE if rng.random() < 0.5 else cv2.BORDER_CONSTANT
        color = scene.image[0, rng.integers(scene.image.shape[1])].tolist()
        image = cv2.warpAffine(scene.image, affine, size, borderMode=border, borderValue=color)
        boxes, ignored = (
            np.column_stack((each[:, :2] @ linear.T + affine[:, 2], zoom * each[:, 2]))
            for each in (scene.boxes, scene.ignored)
        )
        mask = cv2.warpAffine(scene.mask, affine, size, flags=cv2.INTER_NEAREST)
        return _Scene(image, boxes, ignored, mask, scene.floor)

    def _paste(self, patch: _Scene, source: _Scene, rng: np.random.Generator) -> _Scene:
        """Paste an instance of ``source`` behind those of the patch, if it stays well visible."""
        if not source.mask.any():
            return patch
        half = self.image_size / 2
        index, to = rng.integers(len(source.boxes)), rng.uniform(0, self.image_size, 2)
        inside = patch.boxes[(np.abs(patch.boxes[:, :2] - half) < half).all(axis=1)]
        if len(inside) and rng.random() < CONTACT_SHARE:
            x, y, side = rng.choice(inside)
            angle = rng.uniform(0, 2 * np.pi)
            distance = side * rng.uniform(MIN_PASTE_DISTANCE, MAX_CONTACT_DISTANCE)
            to = np.array([x + distance * np.cos(angle), y + distance * np.sin(angle)])
        others = np.concatenate((patch.boxes, patch.ignored))
        if (np.hypot(*(others[:, :2] - to).T) < MIN_PASTE_DISTANCE * others[:, 2]).any():
            return patch
        copy = self._warp(source, source.boxes[index, :2], to, rng)
        # The hull of a bent body holds much floor, which must not keep the two apart.
        own, other = (np.abs(each.image - each.floor).sum(axis=-1) for each in (patch, copy))
        shown = (copy.mask == index + 1) & ((patch.mask == 0) | (own < FLOOR_CONTRAST * other))
        if shown.sum() <= 0.4 * (source.mask == index + 1).sum() * self._scale**2:
            return patch
        opacity = cv2.GaussianBlur(shown.astype(np.float32), (0, 0), 0.8)
        image = cv2.blendLinear(copy.image, patch.image, opacity, 1 - opacity)
        return patch._replace(image=image, boxes=np.concatenate((patch.boxes, copy.boxes[[index]])))


def _read_scene(file: Path, labels: Labels, scale: float) -> _Scene:
    """Read a frame with its instances, resized by ``scale``."""
    image = read_image(file)
    size = np.maximum(np.rint(scale * np.array(image.shape[1::-1])).astype(int), 1)
    factors = size / image.shape[1::-1]
    mask = np.zeros(size[::-1], np.uint8)
    boxes: list[list[float]] = []
    ignored: list[list[float]] = []
    assert labels.boxes is not None
    assert labels.is_crowd is not None
    for (corner, sides), pose, is_crowd in zip(
        labels.boxes.reshape(-1, 2, 2), labels.xy, labels.is_crowd
    ):
        box = [*((corner + sides / 2) * factors - 0.5), scale * sides.max()]
        (ignored if is_crowd else boxes).append(box)
        xy = pose[np.isfinite(pose[:, 0])]
        if len(xy) and not is_crowd and (number := len(boxes)) <= 255:
            hull = cv2.convexHull(np.rint(factors * xy).astype(np.int32))
            cv2.fillConvexPoly(mask, hull, (number,))
            cv2.polylines(mask, [hull], True, (number,), max(round(2 * MASK_RADIUS * box[2]), 1))
    image = resize_by_halving(image, *size.tolist())
    floor = np.median(image[::4, ::4], axis=(0, 1)).astype(np.float32)
    return _Scene(image, np.reshape(boxes, (-1, 3)), np.reshape(ignored, (-1, 3)), mask, floor)


def _normalize(boxes: Array, size: int, length: int) -> NDArray[np.float32]:
    """Convert boxes (N, 3) from the pixels of a patch to [-1, 1], and pad them to (length, 3)."""
    padded = np.zeros((length, 3), np.float32)
    padded[: len(boxes)] = (2 * boxes + (1, 1, 0)) / size - (1, 1, 0)
    return padded
