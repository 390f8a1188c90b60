"""The faces that a face finder has found, in the form that the other steps take.

The *head window* of a picture shows its head where the drawn face has it. The *face window* is the
part of that from the brows to the chin. Each is 2 wide in its own coordinates.
"""

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.synthetic.face_drawing import FACE_POINTS
from components.ops.grid import at_least_float32, plane
from components.ops.image import windows
from registry.contract import Landmarks, as_encoding, need
from registry.protocols import Encoder, FaceFinder

FACE_WINDOW = (0.0, 0.17, 0.48)  # in the head window: x, y and half the side
VIEW_SIZE = 448  # pixels of a window that the encoder gets
# The mean cosine of DINOv2's features on both halves of a face that looks ahead, and the turn for
# each unit by which it falls.
FRONTAL_SYMMETRY = 0.75
TURN_PER_ASYMMETRY = 2.0
# Ellipses of the face window that suit any face: centre, half axes and softness.
FACE_REGION = ((0.0, -0.1), 0.55, 0.75, 0.25)
MOUTH_REGION = ((0.0, 0.3), 0.35, 0.25, 0.6)
RIGHT_HALF_EYE_REGION = ((0.33, -0.46), 0.17, 0.09, 0.6)
MAX_AREA_IN_GROUP = 0.25  # of an image; a larger face window makes it a portrait of one
COVER_GREY = 0.5
NO_FACE = (
    "no face was found in {}. It must show one that is upright and looks roughly ahead. Crop it "
    "closer if it does."
)

Region = Callable[[int, Tensor], Tensor]  # such as `mouth_weights`
Box = Sequence[int]  # left, top, width and height in pixels


@dataclass(frozen=True, slots=True)
class Face:
    """A face in a picture.

    Attributes:
        head: (2, 3), its head window.
        points: (K, 2), the places of ``FACE_POINTS`` in the face window.
        features: (1, C, n, n) of the face window, of length 1.
        score: how sure the face finder is of it.
    """

    head: Tensor
    points: Tensor
    features: Tensor
    score: float

    @property
    def window(self) -> Tensor:
        """(2, 3), its face window."""
        return windows.compose(self.head, face_window(self.head))

    @property
    def turn(self) -> float:
        """About how far the nose is right of the middle of the eyes, in distances of the eyes.

        Points that are matched to a frontal drawing show only the direction. The amount is
        estimated from how much the two halves of the face differ.
        """
        right_eye, left_eye, nose = self.points[:3, 0].tolist()
        amount = TURN_PER_ASYMMETRY * max(FRONTAL_SYMMETRY - self.symmetry(face_weights), 0)
        return math.copysign(amount, nose - (right_eye + left_eye) / 2)

    def symmetry(self, region: Region) -> float:
        """Return the mean cosine of the features in a region and those at the mirrored places."""
        weights = region(self.features.shape[-1], self.features)
        return float((self.features * self.features.flip(-1) * weights).sum() / weights.sum())

    def box(self, image: Tensor) -> Box:
        """Return the box around its face window, within its image (1, 3, H, W)."""
        rows, columns = windows.bounding_box(self.window, image)
        return columns.start, rows.start, columns.stop - columns.start, rows.stop - rows.start


class FaceSearch:
    """Runs a face finder, and adds the window and the features that it may leave out.

    Args:
        finder: the registered part.
        encoder: gives the features.
        min_score: the score that a face needs.
    """

    def __init__(self, finder: FaceFinder, encoder: Encoder, min_score: float) -> None:
        self.encoder = encoder
        self._find = finder.start(encoder, min_score)

    def __call__(self, image: Tensor, box: Box | None = None) -> Iterator[Face]:
        """Yield the faces of an image (1, 3, H, W) in [0, 1], or of a box within it."""
        if box is None:
            return (self._complete(image, found) for found in self._find(image))
        left, top, width, height = box
        part = image[..., top : top + height, left : left + width]
        to_image = windows.of_box(box, image)
        # A box may cut the face window, so only the points are taken from it.
        return (
            self._complete(image, Landmarks(xy=windows.apply(to_image, each.xy), score=each.score))
            for each in self._find(part)
        )

    def first(self, image: Tensor, name: str) -> Face:
        """Return the first face of an image; without one, raise a ValueError that has its name."""
        if (face := next(self(image), None)) is None:
            raise ValueError(NO_FACE.format(name))
        return face

    @torch.no_grad()
    def has_face_outside(self, image: Tensor, window: Tensor) -> bool:
        """Return whether an image (1, 3, H, W) shows a face once a face window (2, 3) is covered.

        This takes a whole search, but also finds a face that does not resemble the first.
        """
        rows, columns = windows.bounding_box(window, image)
        if image[..., rows, columns].numel() > MAX_AREA_IN_GROUP * image.numel():
            return False
        covered = image.clone()
        covered[..., rows, columns] = COVER_GREY
        # Hair and shoulders may make the covered face pass again.
        centres = (
            windows.compose(windows.invert(window), face.window)[:, 2] for face in self(covered)
        )
        return any(centre.abs().max() > 1 for centre in centres)

    def _complete(self, image: Tensor, found: Landmarks) -> Face:
        xy = found.xy[0]
        window = found.extra["window"][0] if "window" in found.extra else _fit_window(image, xy)
        features = found.extra.get("features")
        return Face(
            head=windows.compose(window, windows.invert(face_window(image))),
            points=windows.apply(windows.invert(window), xy),
            features=encode(self.encoder, image, window) if features is None else features,
            score=1.0 if found.score is None else float(found.score.mean()),
        )


def encode(encoder: Encoder, image: Tensor, window: Tensor) -> Tensor:
    """Return the features (1, C, n, n), of length 1, of a window of an image (1, 3, H, W)."""
    maps = need(as_encoding(encoder(windows.cut(image, window, VIEW_SIZE))), "maps")
    return F.normalize(at_least_float32(maps), dim=1)


def face_window(like: Tensor) -> Tensor:
    """Return the map (2, 3) from the face window to the head window."""
    return windows.square(*FACE_WINDOW, like)


def face_weights(size: int, like: Tensor) -> Tensor:
    """Return a map (size, size) of the face window that is 1 on the face, and 0 around it."""
    return windows.ellipse(plane(size, size, like=like), *FACE_REGION)


def mouth_weights(size: int, like: Tensor) -> Tensor:
    """Return a map (size, size) of the face window that is 1 around the mouth."""
    return windows.ellipse(plane(size, size, like=like), *MOUTH_REGION)


def eye_weights(size: int, like: Tensor) -> Tensor:
    """Return a map (size, size) of the face window that is 1 on both eyes."""
    eye = windows.ellipse(plane(size, size, like=like), *RIGHT_HALF_EYE_REGION)
    return eye + eye.flip(-1)


def drawn_points(like: Tensor) -> Tensor:
    """Return the places (K, 2) of the drawing's points in the face window."""
    points = like.new_tensor(list(FACE_POINTS.values()))
    return windows.apply(windows.invert(face_window(like)), points)


def _fit_window(image: Tensor, xy: Tensor) -> Tensor:
    """Return the face window in which points (K, 2) of an image lie as the drawing's do."""
    whole = windows.whole(image)  # in it, both axes have one unit
    points = windows.apply(windows.invert(whole), xy)
    fitted = windows.fit_similarity(drawn_points(image), points, torch.ones_like(xy[:, 0]))
    return windows.compose(whole, fitted)
