"""Write the crops and whole frames that a network learns, whoever has labelled them."""

import shutil
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from torch import nn

from components.data.formats.coco import write_coco
from components.data.formats.csv_tables import write_csv
from components.data.formats.labels import make_labels
from components.data.media.resize import resize_by_halving
from components.visualization.images import write_png
from registry.config.loader import load_config
from registry.training.networks import Weights, train_network, trained_weights
from registry.type_aliases import Array

OVERSAMPLING = 1.4  # frames are written this much larger than the detector sees them
EMPTY_PREFIX = "empty_"  # of the files that show no animal
NO_CROPS = np.empty((0, 3))


class DetectorFrame(NamedTuple):
    """A whole frame (H, W, 3) uint8, whose positions are in its pixels.

    Attributes:
        crops, ignored: centre x, centre y and side (N, 3) of the crops to learn, and to ignore.
        poses: (N, J, 2) of the first crops, if their keypoints are known.
    """

    image: Array
    crops: Array = NO_CROPS
    ignored: Array = NO_CROPS
    poses: Sequence[Array] | Array = ()


def window_crops(windows: Iterable[Sequence[float]]) -> Array:
    """Return centre x, y and the longer side (N, 3) of windows (left, top, width, height)."""
    boxes = np.array(list(windows), np.float64).reshape(-1, 4)
    return np.column_stack((boxes[:, :2] + (boxes[:, 2:] - 1) / 2, boxes[:, 2:].max(axis=1)))


def write_frames(
    frames: Iterable[DetectorFrame], names: Sequence[str], file: Path, scale: float = 1.0
) -> None:
    """Replace the folder of a COCO file by resized frames, and that file with their crops."""
    shutil.rmtree(file.parent, ignore_errors=True)  # an interrupted call may have had other labels
    unknown, rows = np.full((len(names), 2), np.nan), list[tuple[Any, ...]]()
    for number, (image, crops, ignored, poses) in enumerate(frames, 1):
        size = [max(round(scale * side), 1) for side in image.shape[1::-1]]
        factors = np.divide(size, image.shape[1::-1])
        name = f"{'' if len(crops) + len(ignored) else EMPTY_PREFIX}{number}.png"
        write_png(file.with_name(name), resize_by_halving(image, *size))
        if name.startswith(EMPTY_PREFIX):
            rows.append((name, size, [np.nan] * 4, unknown, False))
        for index, (*center, side) in enumerate((*crops, *ignored)):
            corner = np.add(center, 0.5) * factors - scale * side / 2
            xy = (poses[index] * factors).round(2) if index < len(poses) else unknown
            rows.append((name, size, [*corner, *[scale * side] * 2], xy, index >= len(crops)))
    files, sizes, boxes, points, is_crowd = zip(*rows)
    fields: dict[str, Any] = {"boxes": np.array(boxes, float), "is_crowd": np.array(is_crowd)}
    write_coco(file, make_labels(names, files, np.stack(points), sizes=sizes, **fields))


def train_detector(
    cfg: Mapping[str, Any], file: Path, folder: Path, part: str, initial: nn.Module | None
) -> Weights:
    """Return the weights of the module ``part`` of a config that has learned `write_frames`."""
    cfg = load_config(cfg, {"data.train.annotations": str(file.absolute())})
    weights = None if initial is None else {part: initial.state_dict()}
    return trained_weights(train_network(cfg, folder, initial=weights, is_temporary=True), part)


def write_image_dataset(
    dataset: Mapping[str, Any],
    root: Path,
    file: Path,
    names: Sequence[str],
    images: Iterable[str],
    xy: Array,
) -> dict[str, Any]:
    """Write the keypoints of image files as a table; return the dataset that reads both.

    Args:
        dataset: the config of a ``datasets/frames``, whose ``image_size`` the images have.
        root, file: the folder of the images, and the table.
        names: of the J keypoints.
        images, xy: N file names, and their keypoints (N, J, 2) in [-1, 1]; NaN if missing.
    """
    pixels = (xy + 1) * dataset["image_size"] / 2 - 0.5
    write_csv(file, make_labels(names, images, pixels))
    return {**dataset, "root": str(root), "annotations": str(file)}
