"""CUB-200-2011: photographs of birds, each with a box and 15 parts."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path, PurePosixPath

import numpy as np

from components.data.formats.text import local_name, read_text
from components.data.media.frame_iterators import iter_images
from components.data.media.images import image_size
from registry.raw import About, RawClip
from registry.roles import READERS
from registry.type_aliases import Array

PARTS = (
    *("back", "beak", "belly", "breast", "crown", "forehead"),
    *("left_eye", "left_leg", "left_wing", "nape", "right_eye", "right_leg", "right_wing"),
    *("tail", "throat"),
)


@READERS.register_module("readers/cub")
class CUB:
    """Square crops around the birds' boxes, clipped to the image; splits "train" and "test".

    A clipped crop is stretched, as in AutoLink's code. Each photograph is a clip of its own, whose
    name begins with the number of its class: ``include=("001.*",)`` selects CUB-001. Read the set
    with ``pair="same"``. An invisible part counts as not annotated.

    Args:
        raw: the folder CUB_200_2011, which holds images.txt.

    Raises:
        FileNotFoundError: one of the lists is missing.
        ValueError: a list is damaged or lacks a photograph; the message names the place.

    Source: autolink sec 4
    Differs: the official code reads the lists of Kanazawa et al., which leave out birds with few
        visible parts, and first trims each photograph to a multiple of 16 pixels
    """

    about = About(
        title="CUB-200-2011",
        origin="vision.caltech.edu/datasets/cub_200_2011",
        licence="non-commercial research and education; the photographs belong to others",
        size="1.1 GB",
        layout="images, images.txt, bounding_boxes.txt, train_test_split.txt, parts/part_locs.txt",
        counts={"train": (5994, 5994), "test": (5794, 5794)},
    )
    keypoint_names = PARTS
    edges = (
        *((1, 5), (5, 4), (4, 9), (9, 0), (0, 13), (1, 14), (14, 3), (3, 2), (2, 13)),
        *((5, 6), (5, 10), (0, 8), (0, 12), (2, 7), (2, 11)),
    )
    flip_pairs = ((6, 10), (7, 11), (8, 12))

    def __init__(self, *, raw: str) -> None:
        self.raw = Path(raw)
        self.files = {key: local_name(rest) for _, key, rest in self._rows("images.txt")}
        self.is_training = self._table("train_test_split.txt", 1, 1)
        self.boxes = self._table("bounding_boxes.txt", 1, 4)
        self.parts = self._table("parts/part_locs.txt", len(PARTS), 4)

    def clips(self) -> Iterator[RawClip]:
        """Yield a clip of one frame per photograph, in the order of images.txt."""
        for key, file in self.files.items():
            path = self.raw / "images" / file
            parts = self.parts[key]
            parts = parts[parts[:, 0].argsort()]
            yield RawClip(
                name=file.removesuffix(PurePosixPath(file).suffix),
                images=partial(iter_images, [path]),
                split="train" if self.is_training[key].item() else "test",
                file=f"images/{file}",
                boxes=_square_within(self.boxes[key][0], path)[None],
                xy=np.where(parts[:, 3:] > 0, parts[:, 1:3], np.nan)[None],
            )

    def _rows(self, name: str) -> Iterator[tuple[int, str, str]]:
        """Yield the number of each line of a list, the photograph's id, and the rest."""
        if not (self.raw / name).is_file():
            raise self.about.not_found(f"readers/cub: no '{self.raw / name}'", "CUB_200_2011")
        for number, line in enumerate(read_text(self.raw / name).splitlines(), 1):
            if fields := line.split(maxsplit=1):
                yield number, fields[0], "".join(fields[1:]).strip()

    def _table(self, name: str, num_rows: int, num_columns: int) -> dict[str, Array]:
        """Return the numbers (num_rows, num_columns) that a list has for each photograph."""
        rows: dict[str, list[Array]] = {key: [] for key in self.files}
        where = f"readers/cub: '{self.raw / name}'"
        advice = "Download the list again."
        for number, key, rest in self._rows(name):
            try:
                values = np.array(rest.split(), float)
            except ValueError:
                values = np.empty(0)
            if len(values) != num_columns or not np.isfinite(values).all():
                raise ValueError(
                    f"{where}, line {number}: expected an id and {num_columns} number(s). {advice}"
                )
            rows.get(key, []).append(values)  # images.txt may have been cut down to some classes
        for key, found in rows.items():
            if len(found) != num_rows:
                raise ValueError(
                    f"{where} has {len(found)} lines for photograph {key}, not {num_rows}. {advice}"
                )
        return {key: np.stack(found) for key, found in rows.items()}


def _square_within(box: Array, path: Path) -> Array:
    """Return (left, top, width, height) of the square around a box, clipped to the image."""
    try:
        size = np.array(image_size(path), float)
    except OSError:
        size = np.full(2, np.inf)  # reading its pixels will report the file
    centre, radius = box[:2] + box[2:] / 2, box[2:].max() / 2
    low, high = (np.clip(centre + side * radius, 0, size).round() for side in (-1, 1))
    return np.concatenate((low, np.maximum(high - low, 1)))
