"""Write generated images as sets: crops with keypoints, and frames with boxes.

Drawing an image takes as long as learning from it, so each is stored and seen several times. A
part of a set is a function that draws the image of a number, and the numbers to draw.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import numpy as np
from PIL import Image
from recordings import Array

from components.data.store.writer import prepare
from registry.raw import About, RawClip

CLIP_LENGTH = 500  # unrelated images, stored together

Part = tuple[Callable[[int], tuple[Array, Array]], range]


class Subject(NamedTuple):
    """What the crops of a set show."""

    title: str
    keypoint_names: Sequence[str]
    edges: Sequence[tuple[int, int]]
    flip_pairs: Sequence[tuple[int, int]]


class _Crops:
    """A reader of drawn crops."""

    lossless = own_recordings = False

    def __init__(self, subject: Subject, parts: dict[str, Part]) -> None:
        title, self.keypoint_names, self.edges, self.flip_pairs = subject
        self.about, self.parts = About(title=title, origin="", licence="", layout=""), parts

    def clips(self) -> Iterator[RawClip]:
        for name, (draw, indices) in self.parts.items():
            for start in range(0, len(indices), CLIP_LENGTH):
                images, xy = zip(*map(draw, indices[start : start + CLIP_LENGTH]))
                yield RawClip(name=f"{name}/{start:06d}", images=list(images).copy, xy=np.stack(xy))


def write_crops(out: Path, subject: Subject, size: int, **parts: Part) -> None:
    """Write a prepared set, or add to it; a part draws an image and its keypoints (J, 2)."""
    prepare(_Crops(subject, parts), out, origin={"reader": subject.title}, image_size=size)


def write_frames(out: Path, **parts: Part) -> None:
    """Write images and ``instances.json``, or add to them.

    A part draws an image, and centre x, centre y and side (N, 3) of the crops in it.
    """
    file = out / "instances.json"
    coco = json.loads(file.read_bytes()) if file.is_file() else {"images": [], "annotations": []}
    for name, (draw, indices) in parts.items():
        if any(image["file_name"].startswith(f"{name}/") for image in coco["images"]):
            continue
        (out / name).mkdir(parents=True, exist_ok=True)
        for index in indices:
            (image, crops), number, path = (
                draw(index),
                len(coco["images"]),
                f"{name}/{index:06d}.jpg",
            )
            Image.fromarray(image).save(out / path, quality=95)
            coco["images"].append({"id": number, "file_name": path})
            for x, y, side in crops.tolist():
                box = [x + (1 - side) / 2, y + (1 - side) / 2, side, side]
                coco["annotations"].append({"image_id": number, "bbox": box})
    (partial := file.with_suffix(".partial")).write_text(json.dumps(coco), encoding="utf-8")
    partial.replace(file)
