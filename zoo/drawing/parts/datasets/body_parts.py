"""Generated people with the truth about their body parts, also where these are hidden."""

from collections.abc import Sequence
from copy import deepcopy
from typing import Any

import cv2
import numpy as np

from components.data.synthetic.figures.drawing import FAR, Placed
from components.data.synthetic.noise import Rng
from components.datasets.figures import Figures
from components.ops.pixel_coordinates import from_pixel
from registry.data.map_style import MapStyleDataset
from registry.protocols import ImageDataset
from registry.roles import DATASETS
from registry.type_aliases import Array
from zoo.tracking.people.anatomy import JOINTS, NUM_FOUND_JOINTS, PARTS, TRUNK

UNKNOWN_PART = 255  # of a pixel beyond the picture
SHAPE_STRIDE = 4
# How often, and how far at most, the picture ends inside a crop's left, top, right and bottom.
CUT_SHARES, MAX_CUTS = (0.12, 0.15, 0.12, 0.5), (0.22, 0.14, 0.22, 0.3)
GREY_SHARE, COARSE_SHARE, COARSE_SCALES = 0.1, 0.25, (0.3, 0.6)


@DATASETS.register_module("datasets/body_parts")
class BodyParts(MapStyleDataset):
    """The items of several sets of figures, as a crop around a person would show them.

    Some are grey or coarse, and in some the picture ends, so that the crop repeats its border. An
    item never changes, so it is drawn once and kept, and the features of a backbone can be cached.
    Each takes 0.3 MB of memory at 256 pixels.

    Args:
        figures: sets of ``datasets/figures`` with the keypoints of a person, of one image size.

    Raises:
        ValueError: one of them is another dataset, or has other keypoints.
    Source: none
    """

    random_target = False

    def __init__(self, *, figures: Sequence[ImageDataset]) -> None:
        self.keypoint_names = JOINTS[:NUM_FOUND_JOINTS]
        self._sets: list[Any] = [each for each in figures if isinstance(each, Figures)]
        if not 0 < len(self._sets) == len(figures) or any(
            each.keypoint_names != self.keypoint_names for each in self._sets
        ):
            raise ValueError(
                "figures must list sets of datasets/figures with a person's keypoints."
            )
        self.edges, self.flip_pairs = self._sets[0].edges, self._sets[0].flip_pairs
        self.source_files = [file for each in self._sets for file in each.source_files]
        self.generated = not self.source_files
        self._places = [(each, index) for each in self._sets for index in range(len(each))]
        self._items: dict[int, dict[str, Any]] = {}

    def __len__(self) -> int:
        return len(self._places)

    def keypoints(self, index: int) -> Array | None:
        """Return the joints (J, 2) without drawing them; None if some leave the image."""
        figures, number = self._places[index]
        return figures.keypoints(number)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return an image and its labels.

        Shapes: target, source (H, H, 3) uint8; keypoints (J, 2); visible (J,), 1 within the
            image; inside (J,), 1 within the picture; mask (H, H); parts (H, H) uint8, 0 for the
            background and then the P parts from 1; shapes (P, H/4, H/4) uint8, 255 on the whole of
            each part; depths (P,) in metres before the trunk, NaN beyond the image; facing (2,),
            see ``encoders/body_parts``.
        """
        if index not in self._items:
            self._items[index] = self._draw(index)
        item = deepcopy(self._items[index])
        is_person = (item["parts"] > 0) & (item["parts"] != UNKNOWN_PART)
        return item | {"source": item["target"], "mask": is_person.astype(np.uint8)}

    def _draw(self, index: int) -> dict[str, Any]:
        figures, number = self._places[index]
        frame, placed, size = figures.render(number), figures.place(number), figures.image_size
        owners = {joint: k for k, part in enumerate(PARTS) for joint in part.turns_with}
        by_joint = [owners.get(name, TRUNK) for name in figures.joint_names]
        depths = draw_part_depths(placed, by_joint, (size, size))
        is_part = depths > FAR
        parts = np.where(frame.identities == 1, 1 + depths.argmax(axis=0), 0).astype(np.uint8)
        means = np.ma.masked_array(depths, ~is_part).mean(axis=(1, 2)).filled(np.nan)
        small = (size // SHAPE_STRIDE,) * 2
        shapes = [
            cv2.resize(255 * each.astype(np.uint8), small, interpolation=cv2.INTER_AREA)
            for each in is_part
        ]

        rng = np.random.default_rng((figures.seed, index))
        image = _degrade(frame.image, rng)
        is_cut = rng.random(4) < CUT_SHARES
        left, top, right, bottom = (is_cut * size * rng.uniform(0, MAX_CUTS)).astype(int).tolist()
        inside = np.s_[top : size - bottom, left : size - right]
        margins = (top, bottom, left, right)
        xy = frame.xy[0]
        is_inside = ((xy >= (left, top)) & (xy < (size - right, size - bottom))).all(axis=1)
        return {
            "target": cv2.copyMakeBorder(image[inside], *margins, cv2.BORDER_REPLICATE),
            "parts": cv2.copyMakeBorder(
                parts[inside], *margins, cv2.BORDER_CONSTANT, value=(UNKNOWN_PART,)
            ),
            "keypoints": from_pixel(xy, size),
            "visible": (np.abs(from_pixel(xy, size)) <= 1).all(axis=1).astype(np.float32),
            "inside": is_inside.astype(np.float32),
            "shapes": np.stack(shapes),
            "depths": ((means - means[TRUNK]) / placed.scale).astype(np.float32),
            "facing": placed.rotations[figures.joint_names.index("neck"), ::2, 2].astype(
                np.float32
            ),
            "size": figures.size(number),
            "name": f"{figures.split}/{index:05d}/000",
        }


def _degrade(image: Array, rng: Rng) -> Array:
    """Return an image (H, H, 3) as it is, grey, or enlarged from fewer pixels."""
    if rng.random() < GREY_SHARE:
        image = cv2.cvtColor(cv2.cvtColor(image, cv2.COLOR_RGB2GRAY), cv2.COLOR_GRAY2RGB)
    if rng.random() < COARSE_SHARE:
        side = round(len(image) * rng.uniform(*COARSE_SCALES))
        coarse = cv2.resize(image, (side, side), interpolation=cv2.INTER_AREA)
        image = cv2.resize(coarse, image.shape[:2], interpolation=cv2.INTER_CUBIC)
    return image


def draw_part_depths(placed: Placed, parts: Sequence[int], size: tuple[int, int]) -> Array:
    """Return the depth (P, H, W) of each part's own surface in pixels; `FAR` beside the part.

    Args:
        placed: the figure.
        parts: for each joint, the index of the part that turns with it.
        size: width and height of the image.
    """
    width, height = size
    depths = np.full((max(parts) + 1, height * width), FAR, np.float32)
    for joint, points, _, _ in placed.figure:
        turn = (placed.scale * placed.rotations[joint].T).astype(np.float32)
        x, y, z = (points @ turn + placed.joints[joint].astype(np.float32)).T
        columns, rows = np.rint(x).astype(np.intp), np.rint(y).astype(np.intp)
        is_inside = (columns >= 0) & (columns < width) & (rows >= 0) & (rows < height)
        np.maximum.at(depths[parts[joint]], (rows * width + columns)[is_inside], z[is_inside])
    return depths.reshape(-1, height, width)
