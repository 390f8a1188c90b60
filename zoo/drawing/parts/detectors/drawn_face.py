"""Find faces without training: match the pretrained features of a picture to those of a drawing."""

import math
from collections.abc import Callable, Iterator
from itertools import islice, product
from typing import NamedTuple

import torch
from torch import Tensor, nn

from components.data.synthetic.face_drawing import draw_face
from components.ops.grid import axis, plane
from components.ops.image import windows
from components.ops.warp import warp
from components.visualization.images import to_uint8
from registry.contract import Landmarks
from registry.protocols import Encoder, InstanceDetector
from registry.roles import DETECTORS
from zoo.drawing.portrait.face_finding import (
    VIEW_SIZE,
    drawn_points,
    encode,
    face_weights,
    face_window,
)
from zoo.drawing.portrait.feature_matching import STIFFNESS, fit_map, search

MAX_ALIGNMENTS = 3
MAX_ALIGNMENT_ERROR = 0.05  # in half sides of the face window
MIN_ROUGH_SCORE_RATIO = 0.85  # of the score that is needed: a better window does not add more
SMALL_SHARE = 0.3  # of a view's side, up to which a face is small
NUM_SMALL_CANDIDATES = 2
MIN_FURTHER_SIMILARITY = 0.6  # of a place that may be another face, relative to the first face's
MAX_FALSE_CANDIDATES = 2  # after which the search for further faces ends
MIN_HEAD_SCORE = 0.35  # lower than for a photograph, since a drawing may be animated too
HEAD_SQUARE = (0.0, 0.1, 1.06)  # the face window in a square of `heads`: x, y and half the side


@DETECTORS.register_module("detectors/drawn_face")
class DrawnFace(nn.Module):
    """A face finder without weights, for features in which a drawn eye resembles a real one.

    DINOv2's do. A face must be upright, and its score is the mean cosine of its features and the
    drawing's.

    Args:
        max_faces: the search ends after so many faces of one image.
        heads: says where the faces are, as that of ``configs/face_finder.py`` does; the largest
            comes first. Without it, the drawing is sought all over the image. That takes seconds,
            and a face must be at least a tenth as high as the image's longer side.

    Shapes:
        (1, 3, H, W) -> Landmarks with xy (1, 7, 2), for each face
    Range:
        images [0, 1]; points in normalized coordinates
    Source: none
    """

    def __init__(self, *, max_faces: int = 6, heads: InstanceDetector | None = None) -> None:
        super().__init__()
        self.max_faces, self.heads = max_faces, heads

    def start(self, encoder: Encoder, min_score: float) -> Callable[[Tensor], Iterator[Landmarks]]:
        """Return a function that yields the faces of an image, as they are asked for."""
        matcher = _Matcher(encoder, min_score, self.heads)
        return lambda image: islice(matcher.iter_faces(image), self.max_faces)


class _View(NamedTuple):
    """A window (2, 3) of an image, and its features (1, C, n, n)."""

    window: Tensor
    features: Tensor


class _Matcher:
    """Holds the features of the drawing, which are computed for the first image."""

    def __init__(self, encoder: Encoder, min_score: float, heads: InstanceDetector | None) -> None:
        self._encoder = encoder
        self._heads = heads
        self._min_score = min_score
        self._drawn = torch.empty(0)
        self._weights = torch.empty(0)

    def iter_faces(self, image: Tensor) -> Iterator[Landmarks]:
        if (image.amax(dim=(2, 3)) == image.amin(dim=(2, 3))).all():  # as a clip that fades in
            return
        if not len(self._drawn):
            drawing = torch.from_numpy(draw_face(VIEW_SIZE)).to(image).movedim(-1, 0)[None] / 255
            self._drawn = encode(self._encoder, drawing, face_window(image))
            self._weights = face_weights(self._drawn.shape[-1], image)
        if self._heads is not None:
            faces = (self._align(image, window) for window in _iter_heads(self._heads, image))
            yield from (face for face in faces if face is not None)
            return
        whole = self._view(image, windows.whole(image))
        for window in self._iter_candidates(image, whole):
            if (face := self._align(image, window)) is not None:
                yield face
                yield from self._iter_further_faces(image, whole, face)
                return

    def _view(self, image: Tensor, window: Tensor) -> _View:
        return _View(window, encode(self._encoder, image, window))

    def _search(self, view: _View, max_share: float = 1.0) -> tuple[float, Tensor]:
        """Return the similarity of a view's place that is most like the drawing, and its window."""
        similarity, window = search(self._drawn * self._weights, view.features, max_share)
        return similarity, windows.compose(view.window, window)

    def _view_around(self, image: Tensor, window: Tensor) -> _View:
        return self._view(image, windows.compose(window, windows.square(0, 0, 2, image)))

    def _iter_candidates(self, image: Tensor, whole: _View) -> Iterator[Tensor]:
        """Yield rough face windows: one of any size, then small ones in parts of the image."""
        yield self._search(whole)[1]
        # Features also tell their place in the image, which favours a window around all of it.
        views = [whole]
        if max(image.shape[-2:]) > VIEW_SIZE:
            views += [self._view(image, tile) for tile in _iter_tiles(whole.window)]
        found = sorted((self._search(view, SMALL_SHARE) for view in views), key=lambda x: -x[0])
        for _, window in found[:NUM_SMALL_CANDIDATES]:
            yield self._search(self._view_around(image, window))[1]

    def _iter_further_faces(
        self, image: Tensor, whole: _View, first: Landmarks
    ) -> Iterator[Landmarks]:
        """Yield the faces at places of the image that resemble its first face."""
        known = [first.extra["window"][0]]
        inside = windows.compose(windows.invert(whole.window), known[0])
        features = whole.features - whole.features.mean(dim=(2, 3), keepdim=True)
        pattern = windows.cut(features, inside, len(self._weights)) * self._weights
        min_similarity = MIN_FURTHER_SIMILARITY * search(pattern, features)[0]
        remaining = _without(_View(whole.window, features), known)
        num_false = 0
        while num_false < MAX_FALSE_CANDIDATES:
            similarity, window = search(pattern, remaining.features)
            if similarity <= min_similarity:
                return
            window = windows.compose(whole.window, window)
            closer = _without(self._view_around(image, window), known)
            face = self._align(image, self._search(closer)[1])
            if face is None or any(_contains(each, face.xy[0].mean(dim=0)) for each in known):
                num_false += 1
            else:
                known.append(face.extra["window"][0])
                yield face
            remaining = _without(remaining, [window, *known])

    def _align(self, image: Tensor, window: Tensor) -> Landmarks | None:
        """Move, turn and scale a rough window until it shows a face as the drawing does, if any."""
        pixels = plane(len(self._weights), len(self._weights), like=image).flatten(0, 1)
        for attempt in range(1, MAX_ALIGNMENTS + 1):
            features = encode(self._encoder, image, window)
            shifts, score = fit_map(self._drawn, features, self._weights, STIFFNESS)
            if score < MIN_ROUGH_SCORE_RATIO * self._min_score:
                return None
            moved = pixels + shifts[0].flatten(1).T
            correction = windows.fit_similarity(pixels, moved, self._weights.flatten())
            error = (correction - windows.square(0, 0, 1, image)).abs().max()
            if error < MAX_ALIGNMENT_ERROR or attempt == MAX_ALIGNMENTS:
                break
            window = windows.compose(window, correction)
        if not score >= self._min_score:
            return None
        points = drawn_points(image)
        points = points + warp(shifts, points[None, None], padding="border")[0, :, 0].T
        return Landmarks(
            xy=windows.apply(window, points)[None],
            score=points.new_full((1, len(points)), score),
            extra={"window": window[None], "features": features},
        )


def _iter_heads(heads: InstanceDetector, image: Tensor) -> Iterator[Tensor]:
    """Yield the rough face windows of an image (1, 3, H, W), the largest first."""
    [found] = heads.find_instances([to_uint8(image[0])], MIN_HEAD_SCORE, 1.0)
    size = image.new_tensor(image.shape[:-3:-1])
    for row in (-found.sides).argsort(kind="stable"):
        centre = (2 * image.new_tensor(found.centers[row]) + 1) / size - 1
        square = torch.cat(((float(found.sides[row]) / size).diag(), centre[:, None]), dim=1)
        yield windows.compose(square, windows.square(*HEAD_SQUARE, image))


def _iter_tiles(whole: Tensor) -> Iterator[Tensor]:
    """Yield overlapping windows that cover an image, with half the side of the one around it."""
    reaches = (1 / whole.diagonal() - 0.5).clamp_min(0).tolist()
    centres = [(reach * axis(1 + math.ceil(2 * reach), "corners")).tolist() for reach in reaches]
    for x, y in product(*centres):
        yield windows.compose(whole, windows.square(x, y, 0.5, whole))


def _contains(window: Tensor, xy: Tensor) -> Tensor:
    """Return which points (..., 2) of an image lie in a window."""
    return windows.apply(windows.invert(window), xy).abs().amax(dim=-1) < 1


def _without(view: _View, taken: list[Tensor]) -> _View:
    """Return a view whose features are 0 within some windows of the image."""
    side = view.features.shape[-1]
    places = windows.apply(view.window, plane(side, side, like=view.window))
    is_taken = torch.stack([_contains(window, places) for window in taken]).any(dim=0)
    return _View(view.window, view.features * ~is_taken)
