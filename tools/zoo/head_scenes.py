"""Scenes for a finder of heads: cropped heads, pasted on collages, with their boxes.

The pictures that may be shipped show little but the head. So everything around one is made up, and
other things are pasted in the same way, so that no edge or surrounding gives a head away.
"""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import cv2
import numpy as np

from registry.type_aliases import Array

SCENE_SIZE, HEAD_SIDE = 256, 64  # pixels; the finder's dataset zooms in and out
GIANT_SHARE, GIANT_SIDES = 0.2, (2.8, 7.0)  # a pyramid also shows parts of far larger heads
MAX_REACH = 0.8  # from the middle of a pasted head to its outline, in its sides
BLURRED_SHARE, MIN_BLURRED_SIDE = 0.3, 18  # small heads are enlarged before they are searched


class Picture(NamedTuple):
    """An image (H, W, 3) uint8 BGR, with the middle and the side of its head square in pixels."""

    image: Array
    x: float
    y: float
    side: float


class Painter:
    """Draws scenes.

    Args:
        heads: what is to be found.
        others: heads that are not, such as those of people for a finder of cats.
        portraits: pictures with hair and shoulders, on which tightly cut heads are pasted.
        rooms: backgrounds (H, W, 3) without an upright head.
    """

    def __init__(
        self,
        heads: Sequence[Picture],
        others: Sequence[Picture],
        portraits: Sequence[Picture],
        rooms: Sequence[Array],
    ) -> None:
        self.heads, self.others, self.portraits, self.rooms = heads, others, portraits, rooms

    def draw(self, seed: int) -> tuple[Array, list[Array]]:
        """Return a scene, and the middles (2,) of its heads."""
        self.rng = np.random.default_rng(seed)
        rng, scene, middles, taken = self.rng, self._collage(), [], []
        if rng.random() < GIANT_SHARE:
            side = HEAD_SIDE * rng.uniform(*GIANT_SIDES)
            self._paste(scene, self._choose(self.heads), rng.uniform(0, SCENE_SIZE, 2), side)
        for middle in rng.uniform(0.3 * HEAD_SIDE, SCENE_SIZE - 0.3 * HEAD_SIDE, (8, 2)):
            if all(np.abs(middle - other).max() > 1.2 * HEAD_SIDE for other in taken):
                taken.append(middle)
        for middle in taken if self.portraits else ():
            if rng.random() < 0.6:
                portrait = self._choose(self.portraits)
                portrait = portrait._replace(image=self._recolour(portrait.image))
                # Its own face must not show, in case something else is pasted here.
                self._paste(scene, portrait, middle, HEAD_SIDE * rng.uniform(0.85, 1.05))
                self._paste(scene, self._choose_other(), middle, HEAD_SIDE, reach=0.42)
        for middle in taken:
            is_head = rng.random() < 0.7
            picture = self._choose(self.heads) if is_head else self._choose_other()
            self._paste(scene, picture, middle, HEAD_SIDE)
            middles += [middle] * is_head
        return scene, middles

    def _choose[T](self, items: Sequence[T]) -> T:
        return items[self.rng.integers(len(items))]

    def _choose_other(self) -> Picture:
        if self.others and self.rng.random() < 0.5:
            return self._choose(self.others)
        return Picture(self._texture(96), 47.5, 47.5, 80)

    def _recolour(self, image: Array) -> Array:
        gains = np.exp(self.rng.normal(0, 0.35) + self.rng.normal(0, 0.15, 3))
        return cv2.convertScaleAbs(image * gains.astype(np.float32))

    def _texture(self, size: int) -> Array:
        """Return a square of a room, of noise, or of a part of a head that lies upside down."""
        rng, kind = self.rng, self.rng.random()
        if kind < 0.2:
            cells = rng.integers(2, size // 2, 2)
            noise = rng.normal(0, rng.uniform(0, 80), (*cells, 1)) + rng.uniform(0, 255, 3)
            image = noise.clip(0, 255).astype(np.uint8)
            return cv2.resize(image, (size, size), interpolation=self._choose((0, 1, 2)))
        image = self._choose(self.rooms if kind < 0.65 else self.heads)
        image, most = (image, 1.0) if kind < 0.65 else (image.image[::-1], 0.6)
        side = round(min(image.shape[:2]) * rng.uniform(0.2, most))
        top, left = rng.integers(0, np.array(image.shape[:2]) - side + 1)
        part = cv2.resize(image[top : top + side, left : left + side], (size, size))
        return self._recolour(part[..., rng.permutation(3)] if rng.random() < 0.3 else part)

    def _collage(self) -> Array:
        """Return a texture under others, and under strokes and letters of all sizes."""
        rng, scene = self.rng, self._texture(SCENE_SIZE)
        for _ in range(rng.integers(12)):
            texture, side = Picture(self._texture(64), 31.5, 31.5, 64), rng.uniform(16, 128)
            self._paste(scene, texture, rng.uniform(0, SCENE_SIZE, 2), side)
        for _ in range(int(rng.exponential(12))):
            colour = (rng.uniform(0, 255) + rng.normal(0, 30, 3)).tolist()
            start, end = rng.integers(0, SCENE_SIZE, (2, 2)).tolist()
            width, kind = int(rng.integers(1, 4)), rng.random()
            if kind < 0.3:
                cv2.line(scene, start, end, colour, width, cv2.LINE_AA)
            elif kind < 0.85:
                axes, angle = rng.integers(1, 14, 2).tolist(), rng.uniform(0, 180)
                cv2.ellipse(scene, start, axes, angle, 0, 360, colour, self._choose((-1, width)))
            else:
                text = "".join(map(chr, rng.integers(48, 123, 6)))
                cv2.putText(scene, text, start, 0, rng.uniform(0.3, 1.5), colour, width)
        return scene

    def _paste(
        self, scene: Array, picture: Picture, middle: Array, side: float, reach: float | None = None
    ) -> None:
        """Blend a picture into a scene within a random outline, about ``reach`` sides from it."""
        rng, (image, x, y, own_side) = self.rng, picture
        factor = side / own_side
        if side == HEAD_SIDE and rng.random() < BLURRED_SHARE:
            factor *= rng.uniform(MIN_BLURRED_SIDE / HEAD_SIDE, 1)
        size = max(round(len(image) * min(factor, 1)), 1)
        zoom, offset = side / own_side * len(image) / size, np.array([x, y]) + 0.5
        shift = middle - side / own_side * offset + zoom / 2
        small = cv2.resize(image, (size, size), interpolation=cv2.INTER_AREA)
        matrix = np.column_stack((zoom * np.eye(2), shift))
        placed = cv2.warpAffine(small, matrix, scene.shape[1::-1], borderMode=cv2.BORDER_REPLICATE)
        widest = min(len(image) / own_side / 2, MAX_REACH)
        reach = reach or rng.uniform(0.85, 1.15) * rng.uniform(max(widest - 0.25, 0.5), widest)
        across, down = (
            np.abs(np.arange(SCENE_SIZE, dtype=np.float32) - np.float32(centre))
            / np.float32(side * reach * rng.uniform(0.92, 1.08))
            for centre in middle + rng.normal(0, 0.05 * side, 2)
        )
        power = np.float32(rng.uniform(2, 5))
        distance = across**power + down[:, None] ** power
        opacity = ((1.2 - distance) / np.float32(rng.uniform(0.1, 0.7))).clip(0, 1)
        scene[:] = cv2.blendLinear(placed, scene, opacity, 1 - opacity)


def write_scenes(painter: Painter, count: int, out: Path) -> None:
    """Write scenes into a new folder, with their boxes in the COCO file instances.json."""
    out.mkdir(parents=True)

    def write(number: int) -> list[Array]:
        scene, middles = painter.draw(number)
        quality = cv2.IMWRITE_JPEG_QUALITY, int(painter.rng.integers(50, 96))
        cv2.imwrite(str(out / f"{number}.jpg"), scene, quality)
        return middles

    images, boxes = [], []
    for number, middles in enumerate(map(write, range(count))):
        size = {"width": SCENE_SIZE, "height": SCENE_SIZE}
        images.append({"id": number, "file_name": f"{number}.jpg", **size})
        for middle in middles:
            box = [*(middle + 0.5 - HEAD_SIDE / 2).round(2).tolist(), HEAD_SIDE, HEAD_SIDE]
            boxes.append({"id": len(boxes), "image_id": number, "category_id": 1, "bbox": box})
    content = {"images": images, "annotations": boxes, "categories": [{"id": 1, "name": "head"}]}
    (out / "instances.json").write_text(json.dumps(content), encoding="utf-8")
