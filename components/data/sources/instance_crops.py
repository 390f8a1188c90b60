"""Annotated objects in images: each is cropped around its keypoints."""

import contextlib
import os
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from functools import cache, partial
from pathlib import Path

import numpy as np

from components.data.formats.labels import Labels
from components.data.media.boxes import squares_around
from components.data.media.files import is_image
from components.data.media.frame_iterators import iter_images
from components.data.media.images import image_size
from components.data.sources.label_corrections import correct_labels
from components.data.sources.label_matching import NoFrameError, RecordingFrames, match_frames
from registry.raw import RawClip
from registry.type_aliases import Array

INSTANCE_CLIPS = "/instances/"  # in the names of clips with further animals of a recording
BLOCK = 500  # objects in a clip: as much as is lost if the preparation is killed
TEST_EVERY = 10  # every tenth image is for testing
SAMPLE_IMAGES = 100  # how many are looked for, to tell whether a folder has the images
POINT_BOX = 64  # side in pixels of the crop around instances that have no extent


def instance_boxes(xy: Array, scale: float) -> Array:
    """Return squares of one size, centred on instances that have at least one keypoint each.

    Shapes: xy (T, J, 2), NaN where missing -> (T, 4) left, top, width, height.
    """
    sides = squares_around(xy, scale)[:, 2]
    side = np.percentile(sides[sides > 0], 90) if sides.any() else POINT_BOX
    centres = (np.nanmin(xy, axis=1) + np.nanmax(xy, axis=1)) / 2
    return np.hstack((centres - side / 2, np.full(centres.shape, side)))


def locate_images(labels: Labels, file: str, images: str | None) -> tuple[Labels, Path, list[str]]:
    """Return the labels as they fit their images, the folder with these, and notes.

    If the file's paths lead to no image, as those of a labelling server, the images are looked for
    by name. The labels then get their paths, and are corrected by `correct_labels`.

    Args:
        labels: the content of `file`.
        file: the annotation file. Its images are looked for beside it, in a folder ``images``, and
            where COCO and CVAT put those of ``annotations/person_keypoints_<split>.json``.
        images: the folder, if the user has named it.

    Raises:
        ValueError: a name could be that of several images.
    """
    labels = labels.select(labels.has_points)
    base, split = Path(file).parent, Path(file).stem.rpartition("_")[2]
    folders = [base, base / "images"]
    if base.absolute().name.lower() == "annotations":
        parent = base.absolute().parent
        folders += [parent / split, parent / "images" / split, parent / "images", parent]
    folders = [Path(images)] if images else folders
    names, guesses = labels.frames, list[str]()
    for folder in folders:
        if any(os.path.isfile(folder / name) for name in names[:SAMPLE_IMAGES]):
            break
    else:
        for folder in folders:
            # The folder of the file may be any, such as that of the downloads, so not below it.
            is_for_images = bool(images) or folder.name in ("images", split)
            pattern = "**/*" if is_for_images else "*"
            if found := _find_images(labels, file, folder, pattern, guesses):
                labels = replace(labels, frames=found)
                break
        else:
            labels, notes = correct_labels(labels, file)
            missing = (
                f"no image such as '{names[0]}' is in '{folders[0]}', so only the poses are kept. "
                "Say where the images are with --set images=FOLDER."
            )
            return labels, folders[0], [missing, *notes]

    @cache
    def size(name: str) -> tuple[int, int] | None:
        with contextlib.suppress(OSError, ValueError):  # reported when the image is read
            return image_size(folder / name)
        return None

    files = labels.files
    labels, notes = correct_labels(
        labels, file, lambda k: size(files[k]), lambda k: folder / files[k]
    )
    return labels, folder, [*guesses, *notes]


def _find_images(
    labels: Labels, file: str, folder: Path, pattern: str, notes: list[str]
) -> list[str]:
    """Return the path within `folder` of each frame, or else its name; nothing if none is there."""
    images = defaultdict(list)
    for image in sorted(filter(is_image, folder.glob(pattern))):
        images[image.parent].append(image.relative_to(folder))
    paths = list(images.values())
    # Label Studio also puts a hash before the names of the images that it exports.
    for prefix in ("", "^[0-9a-f]{8}__") if images else ():
        recordings = [
            RecordingFrames(parent, "", [re.sub(prefix, "", image.name) for image in each])
            for parent, each in images.items()
        ]
        try:
            places = match_frames(labels, file, recordings, "prepare", say=notes.append).places
        except NoFrameError:
            continue
        except ValueError as error:
            raise ValueError(f"{error} Name the right folder with --set images=FOLDER.") from error
        assert places is not None
        pairs = zip(labels.frames, places.tolist())
        return [name if k < 0 else paths[k][t].as_posix() for name, (k, t) in pairs]
    return []


def _own_boxes(xy: Array, scale: float) -> Array:
    """Return a square (T, 4) around each instance; one without extent gets the median size."""
    boxes = squares_around(xy, scale)
    is_point = boxes[:, 2] < 1
    side = POINT_BOX if is_point.all() else np.median(boxes[~is_point, 2])
    boxes[is_point, :2] += (boxes[is_point, 2:] - side) / 2
    boxes[is_point, 2:] = side
    return boxes


def _containing_folder(folder: Path, files: list[str]) -> Path:
    """Return `folder` or, if names lead out of it, the one below which the images can be found."""
    parents = {Path(os.path.abspath(folder / name)).parent for name in files}
    if all(parent.is_relative_to(os.path.abspath(folder)) for parent in parents):
        return folder
    with contextlib.suppress(ValueError):  # they are on several drives
        return Path(os.path.commonpath(parents))
    return folder


def instance_clips(labels: Labels, folder: Path, scale: float) -> Iterator[RawClip]:
    """Yield ``train/0``, ``test/0`` ...: the objects of an annotation file, in its order.

    Args:
        labels: of images whose names are relative to `folder`.
        folder: with the images; if it has none of them, only the poses are kept.
        scale: side of the squares, in longer sides of the keypoints' box.
    """
    images = list(dict.fromkeys(labels.files))
    test_images = set(images[TEST_EVERY - 1 :: TEST_EVERY])
    has_images = any(os.path.isfile(folder / name) for name in images[:SAMPLE_IMAGES])
    for split in ("train", "test"):
        rows = [
            k for k, name in enumerate(labels.files) if (name in test_images) == (split == "test")
        ]
        rows = [k for k in rows if labels.has_points[k]]
        for block in range(0, len(rows), BLOCK):
            indices = rows[block : block + BLOCK]
            xy = labels.xy[indices]
            files = [labels.files[k] for k in indices]
            yield RawClip(
                name=f"{split}/{block // BLOCK}",
                images=partial(iter_images, [folder / name for name in files])
                if has_images
                else None,
                split=split,
                file=str(_containing_folder(folder, files).absolute() if has_images else folder),
                frames=[f"{k:06d}_{Path(name).stem}" for k, name in zip(indices, files)],
                boxes=_own_boxes(xy, scale),
                xy=xy,
                visible=labels.visible[indices],
            )
