"""Find a face without training: match the pretrained features of a picture to those of a drawing.

The *head window* of a picture shows its head where the drawing has it. The *face window* is the
part of that from the brows to the chin.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product

import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.generated.face_drawing import FACE_POINTS, draw_face
from components.ops.grid import at_least_float32, axis, plane
from components.ops.image import windows
from components.ops.warp import warp
from components.steps.feature_matching import fit_map, search
from registry.contract import as_encoding, need
from registry.protocols import Encoder

FACE_WINDOW = (0.0, 0.17, 0.48)  # in the head window: x, y and half the side
VIEW_SIZE = 448  # pixels of a window that the encoder gets
STIFFNESS = 0.3
HOPELESS = 0.85  # of the score that is needed: a better window does not make up for more
SMALL_SHARE, NUM_SMALL_CANDIDATES = 0.3, 2  # of a view's side; how many such places are examined


@dataclass(frozen=True, slots=True)
class Face:
    """A face in a picture.

    Attributes:
        head: (2, 3), its head window.
        points: (K, 2), the places of ``FACE_POINTS`` in the face window.
        features: (1, C, n, n) of the face window, of length 1.
        score: the mean cosine of its features and the drawing's.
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
        """How far the nose is right of the middle of the eyes, in distances of the eyes."""
        right_eye, left_eye, nose = self.points[:3, 0].tolist()
        return float((nose - (right_eye + left_eye) / 2) / max(left_eye - right_eye, 0.1))


def face_window(like: Tensor) -> Tensor:
    """Return the map (2, 3) from the face window to the head window."""
    return windows.square(*FACE_WINDOW, like)


def face_weights(size: int, like: Tensor) -> Tensor:
    """Return a map (size, size) of the face window that is 1 on the face, and 0 around it."""
    return windows.ellipse(plane(size, size, like=like), (0.0, -0.1), 0.55, 0.75, 0.25)


def drawn_points(like: Tensor) -> Tensor:
    """Return the places (K, 2) of the drawing's points in the face window."""
    points = like.new_tensor(list(FACE_POINTS.values()))
    return windows.apply(windows.invert(face_window(like)), points)


class FaceFinder:
    """Finds one face in a picture, whatever its size and place.

    Args:
        encoder: gives feature maps in which a drawn eye resembles a real one, as DINOv2's do.
        min_score: that a face needs; the search ends at the first that has it.
    """

    def __init__(self, encoder: Encoder, min_score: float) -> None:
        self._encoder, self._min_score = encoder, min_score
        self._drawn = self._weights = torch.empty(0)  # computed for the first picture

    def encode(self, image: Tensor, window: Tensor) -> Tensor:
        """Return the features (1, C, n, n), of length 1, of a window of an image (1, 3, H, W)."""
        maps = need(as_encoding(self._encoder(windows.cut(image, window, VIEW_SIZE))), "maps")
        return F.normalize(at_least_float32(maps), dim=1)

    def __call__(self, image: Tensor) -> Face | None:
        """Return the face of an image (1, 3, H, W) in [0, 1], or None."""
        if (image.amax(dim=(2, 3)) == image.amin(dim=(2, 3))).all():  # as a clip that fades in
            return None
        if not len(self._drawn):
            drawing = torch.from_numpy(draw_face(VIEW_SIZE)).to(image).movedim(-1, 0)[None] / 255
            self._drawn = self.encode(drawing, face_window(image))
            self._weights = face_weights(self._drawn.shape[-1], image)
        faces = (self._align(image, window) for window in self._iter_candidates(image))
        return next((face for face in faces if face.score >= self._min_score), None)

    def _iter_candidates(self, image: Tensor) -> Iterator[Tensor]:
        """Yield rough face windows: one of any size, then small ones in parts of the image."""
        pattern, view = self._drawn * self._weights, windows.whole(image)
        features = self.encode(image, view)
        yield windows.compose(view, search(pattern, features)[1])
        # Features also tell their place in the image, which favours a window around all of it.
        views = [(view, features)]
        across, down = (
            (reach * axis(1 + math.ceil(2 * reach), "corners")).tolist()
            for reach in (1 / view.diagonal() - 0.5).clamp_min(0).tolist()
        )
        for x, y in product(across, down) if max(image.shape[-2:]) > VIEW_SIZE else ():
            tile = windows.compose(view, windows.square(x, y, 0.5, image))
            views.append((tile, self.encode(image, tile)))
        found = [(*search(pattern, features, SMALL_SHARE), tile) for tile, features in views]
        for _, window, tile in sorted(found, key=lambda each: -each[0])[:NUM_SMALL_CANDIDATES]:
            around = windows.compose(windows.compose(tile, window), windows.square(0, 0, 2, image))
            yield windows.compose(around, search(pattern, self.encode(image, around))[1])

    def _align(self, image: Tensor, window: Tensor) -> Face:
        """Move, turn and scale a rough face window until it shows the face as the drawing does."""
        pixels = plane(self._weights.shape[-2], self._weights.shape[-1], like=image).flatten(0, 1)
        for attempt in range(3):
            features = self.encode(image, window)
            shifts, score = fit_map(self._drawn, features, self._weights, STIFFNESS)
            moved = pixels + shifts[0].flatten(1).T
            correction = windows.fit_similarity(pixels, moved, self._weights.flatten())
            is_aligned = (correction - windows.square(0, 0, 1, image)).abs().max() < 0.05
            if is_aligned or attempt == 2 or score < HOPELESS * self._min_score:
                break
            window = windows.compose(window, correction)
        points = drawn_points(image)
        points = points + warp(shifts, points[None, None], padding="border")[0, :, 0].T
        head = windows.compose(window, windows.invert(face_window(image)))
        return Face(head, points, features, score)
