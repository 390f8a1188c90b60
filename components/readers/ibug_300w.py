"""300-W: faces in the wild with 68 points, from five collections."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from components.data.formats.pts import FACE_EDGES, FACE_FLIPS, FACE_NAMES, read_pts_file
from components.data.media.boxes import squares_around
from components.data.media.files import IMAGE_SUFFIXES, natural_sort_key
from components.data.media.frame_iterators import iter_images
from registry.raw import About, RawClip
from registry.roles import READERS

# folder, split, and the number of images in the release
PARTS = {
    "afw": ("train", 337),
    "helen/trainset": ("train", 2000),
    "lfpw/trainset": ("train", 811),
    "helen/testset": ("common", 330),
    "lfpw/testset": ("common", 224),
    "ibug": ("challenging", 135),
    "300W/01_Indoor": ("private", 300),
    "300W/02_Outdoor": ("private", 300),
}


@READERS.register_module("readers/ibug_300w")
class IBug300W:
    """Square crops around the 68 points; one clip per folder of the release.

    Splits are "train", "common" (helen and lfpw test), "challenging" (ibug) and "private" (the
    300-W test set); papers call "common" and "challenging" together the full set. Errors are
    normalised by one of two eye distances: inter-ocular, between the outer corners (points 36 and
    45), or inter-pupil, between the means of points 36-41 and 42-47.

    Args:
        raw: folder with afw, helen, lfpw, ibug and 300W, an image and its .pts side by side.
        scale: side of the square crop, as a multiple of the longer side of the points' bounding
            box.
        jitter: shift and scale each crop at random, by up to this fraction of the points' bounding
            box. Exact crops leak the landmarks' positions, unlike those of a face detector.

    Raises:
        FileNotFoundError: none of these folders has a .pts file.

    Source: keypointgan sec 5.2
    Differs: the paper does not say how faces are cropped
    """

    about = About(
        title="300-W",
        origin="ibug.doc.ic.ac.uk/resources/300-W",
        licence="research only",
        size="about 3 GB",
        layout="afw, helen/trainset, helen/testset, lfpw/trainset, lfpw/testset, ibug, "
        "300W/01_Indoor, 300W/02_Outdoor; in each, images with .pts files beside them",
        counts={
            "train": (0, 3148),
            "common": (0, 554),
            "challenging": (0, 135),
            "private": (0, 600),
        },
    )
    keypoint_names = FACE_NAMES
    edges = FACE_EDGES
    flip_pairs = FACE_FLIPS

    def __init__(self, *, raw: str, scale: float = 1.7, jitter: float = 0.0) -> None:
        if not 0 <= jitter < 1:
            raise ValueError(f"jitter must be at least 0 and below 1, such as 0.1, not {jitter}.")
        self.scale = scale
        self.jitter = jitter
        self.parts = {
            part: sorted(Path(raw, part).glob("*.pts"), key=natural_sort_key)
            for part in PARTS
            if Path(raw, part).is_dir()
        }
        if not any(self.parts.values()):
            raise self.about.not_found(
                f"readers/ibug_300w: no .pts file in '{raw}/afw' or the other folders of 300-W"
            )

    def clips(self) -> Iterator[RawClip]:
        """Yield ``afw`` ..., with the stems of the images as names of frames."""
        for part, labels in self.parts.items():
            points = np.stack([read_pts_file(label, 68) for label in labels])
            yield RawClip(
                name=part,
                images=partial(iter_images, [_find_image(label) for label in labels]),
                split=PARTS[part][0],
                file=part,
                frames=[label.stem for label in labels],
                boxes=self._squares(points),
                xy=points,
            )

    def _squares(self, points: NDArray[np.float64]) -> NDArray[np.float64]:
        """Return left, top, width and height (N, 4) for points (N, 68, 2)."""
        squares: NDArray[np.float64] = squares_around(points, self.scale)
        if not self.jitter:
            return squares
        corner, side = squares[:, :2], squares[:, 2:]
        noise = np.random.default_rng(0).uniform(-self.jitter, self.jitter, (len(points), 3))
        centre = corner + side / 2 + noise[:, :2] * side / self.scale
        side = side * (1 + noise[:, 2:])
        return np.hstack((centre - side / 2, side))


def _find_image(label: Path) -> Path:
    """Return the image beside a .pts file, usually a .jpg or .png."""
    candidates = (label.with_suffix(suffix) for suffix in IMAGE_SUFFIXES)
    return next((path for path in candidates if path.is_file()), label.with_suffix(".jpg"))
