"""The background behind a subject while the camera moves, from the frames that show it.

A hidden pixel is followed to earlier and later frames until it comes out from behind the subject.
Its path is the camera's homography, plus the optical flow that is left around the hole, which
allows for parallax.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterator
from typing import NamedTuple

import cv2
import numpy as np

from components.data.lru import lru_get
from components.data.motion.camera import estimate_homography
from components.data.motion.optical_flow import dense_flow, pixel_grid
from components.data.motion.windows import step_between_windows
from registry.type_aliases import Array

# In frames, to either side. Far frames differ little from their neighbours, so most are skipped.
DISTANCES = (1, 2, 3, 4, 5, 6, 8, 10, 12, 15, 18, 22, 27, 33, 40, 50, 64)
DISTANCE_POWER = 1.5  # with which a frame's weight falls
ENOUGH_VIEWS = 3  # of each hidden pixel, on one side
FLOW_SIZES = (32, 320)  # pixels; the shortest and the longest side at which flow is estimated
FLOW_MARGIN = 3  # such pixels around a hole, in which the flow is unreliable
MAX_FLOW_ERROR = 0.3  # such pixels, there and back; a vector with more counts less
PATH_STRIDE = 4  # such pixels between the points that are followed
NOISE_VARIANCE = 10.0  # squared grey levels by which two views of the background differ anyway
INPAINT_WEIGHT = 1e-6  # of the inpainted colour, beside those of other frames
SEAM_SHARE = 0.9  # of the difference at the edge of a hole, which is continued into it
HOLE_MARGIN = 0.1  # of the root of a mask's area; it covers blur, and some of what the mask misses
MAX_CACHED_STEPS = 2048


class View(NamedTuple):
    """One frame.

    Attributes:
        image: (H, W, 3) uint8.
        hole: (H, W) bool, true where it does not show the background.
    """

    image: Array
    hole: Array


def widen_mask(mask: Array) -> Array:
    """Return the hole (H, W) bool that a subject with this mask (H, W) bool leaves."""
    distances = cv2.distanceTransform((~mask).astype(np.uint8), cv2.DIST_L2, 3)
    return np.asarray(distances <= max(HOLE_MARGIN * mask.sum() ** 0.5, 1))


class MovingBackground:
    """The backgrounds of the frames of one shot, which all have the same size.

    Args:
        read: returns frame t.
        num_frames: their number.
        camera_step: returns the homography (3, 3) from the pixels of frame t - 1 to those of frame
            t, or None. Where it is unknown, it is estimated from what the holes leave.
    """

    def __init__(
        self,
        read: Callable[[int], View],
        num_frames: int,
        camera_step: Callable[[int], Array | None] | None = None,
    ) -> None:
        self._read = read
        self._num_frames = num_frames
        self._camera_step = camera_step
        self._steps: OrderedDict[int, tuple[Array, Array] | None] = OrderedDict()

    def fill(self, t: int) -> Array:
        """Return frame t (H, W, 3) uint8 with its hole filled; what no frame shows is inpainted."""
        image, hole = self._read(t)
        if hole.all() or not hole.any():
            return image.copy()
        colours = image.astype(np.float32)
        sums = np.zeros_like(colours)
        weights = np.zeros(hole.shape, np.float32)
        for direction in (-1, 1):
            num_views = np.zeros(hole.shape, np.uint8)
            for distance, other, is_seen in self._iter_aligned(t, direction, hole.shape):
                is_shared = is_seen & ~hole
                if not ((is_seen & hole).any() and is_shared.any()):
                    continue
                # How the frames differ around the hole tells how well they agree inside it.
                difference = colours - other
                variance = _spread(_mean_square(difference), is_shared)
                weight = is_seen / (variance + NOISE_VARIANCE) / distance**DISTANCE_POWER
                sums += weight[..., None] * other
                weights += weight
                num_views += is_seen
                if num_views[hole].min() >= ENOUGH_VIEWS:
                    break
        is_seen = weights > 0
        blend = sums / np.where(is_seen, weights, 1)[..., None]
        blend += SEAM_SHARE * _spread(colours - blend, is_seen & ~hole)
        known = np.where(hole[..., None], blend, colours)
        trust = np.where(hole, weights / (weights + INPAINT_WEIGHT), 1)
        return np.asarray(np.rint(_spread(known, trust)).clip(0, 255), np.uint8)

    def _iter_aligned(
        self, t: int, direction: int, shape: tuple[int, ...]
    ) -> Iterator[tuple[int, Array, Array]]:
        """Yield the distance of other frames, and their colours and background in frame t."""
        size = np.array(shape[::-1], np.float32)
        pixels = pixel_grid(shape)
        path = None  # how far each point has moved, in widths and heights of the image
        for distance in range(1, DISTANCES[-1] + 1):
            other = t + direction * distance
            if not 0 <= other < self._num_frames:
                return
            later = other + (direction < 0)
            flows = lru_get(self._steps, later, self._estimate_step, MAX_CACHED_STEPS)
            if flows is None:
                return
            flow = flows[direction < 0]
            if path is None:
                path = flow
            else:
                path = path + _sample(flow, pixel_grid(flow.shape) + path * flow.shape[1::-1])
            if distance in DISTANCES:
                places = pixels + cv2.resize(path * size, shape[::-1])
                image, hole = self._read(other)
                colours = _sample(image, places, cv2.INTER_CUBIC).astype(np.float32)
                yield distance, colours, _shows_background(_dilate(hole, 1), places)

    def _estimate_step(self, t: int) -> tuple[Array, Array] | None:
        """Return the background's flow (h, w, 2) from frame t - 1 to frame t, and back.

        It is in widths and heights of the image, and None if the frames cannot be aligned.
        """
        views = self._read(t - 1), self._read(t)
        full_size = np.array(views[0].hole.shape[::-1])
        size = np.rint(full_size * min(FLOW_SIZES[1] / full_size.max(), 1)).clip(FLOW_SIZES[0])
        first, second = (_resize(view, size.astype(int).tolist()) for view in views)
        homography = self._camera_step(t) if self._camera_step else None
        if homography is not None:
            whole = 0, 0, *full_size
            homography = step_between_windows(homography, whole, whole, size)
        else:
            hidden = first.hole | second.hole
            homography = estimate_homography(
                first.image, second.image, None if hidden.all() else hidden
            )
        if homography is None:
            return None
        forward, is_reliable = _follow_background(first, second, homography)
        backward, is_reliable_back = _follow_background(second, first, np.linalg.inv(homography))
        return (
            _complete_flow(forward, backward, is_reliable, homography),
            _complete_flow(backward, forward, is_reliable_back, np.linalg.inv(homography)),
        )


def _follow_background(first: View, second: View, homography: Array) -> tuple[Array, Array]:
    """Return the place (H, W, 2) of each pixel in the second frame, and where both show it."""
    pixels = pixel_grid(first.hole.shape)
    places = cv2.perspectiveTransform(pixels, homography)
    is_shared = ~first.hole & _shows_background(second.hole, places)
    gray, other = (cv2.cvtColor(view.image, cv2.COLOR_RGB2GRAY) for view in (first, second))
    # smooth fills, since the edges of the holes move with the subject
    pair = _spread(cv2.merge((gray, _sample(other, places))), is_shared).astype(np.uint8)
    places = cv2.perspectiveTransform(pixels + dense_flow(*cv2.split(pair)), homography)
    return places, ~_dilate(~is_shared, FLOW_MARGIN)


def _complete_flow(places: Array, returns: Array, is_reliable: Array, homography: Array) -> Array:
    """Return a coarse flow in widths and heights of the image, also where it is unreliable."""
    pixels = pixel_grid(places.shape)
    error = _mean_square(_sample(returns, places) - pixels)
    by_camera = cv2.perspectiveTransform(pixels, homography)
    parallax = _spread(places - by_camera, is_reliable / (1 + error / MAX_FLOW_ERROR**2) ** 2)
    size = places.shape[1::-1]
    coarse_size = [side // PATH_STRIDE for side in size]
    flow = cv2.resize(by_camera + parallax - pixels, coarse_size, interpolation=cv2.INTER_AREA)
    return np.asarray(flow / size, np.float32)


def _spread(values: Array, known: Array) -> Array:
    """Continue values (H, W) or (H, W, C) smoothly from where `known` (H, W) is 1 to where it is 0.

    This is ``push_pull`` of ``ops/image/inpaint.py`` for arrays; datasets do not import torch.
    """
    values = np.asarray(values, np.float32)
    known = np.asarray(known, np.float32)
    if known.ndim < values.ndim:
        known = cv2.merge([known] * values.shape[2])
    if max(known.shape[:2]) == 1:
        return np.asarray(values * (known > 0))
    share = cv2.pyrDown(known)
    means = cv2.pyrDown(values * known) / np.maximum(share, 1e-12)
    coarse = cv2.pyrUp(_spread(means, np.minimum(2 * share, 1)), dstsize=known.shape[1::-1])
    return np.asarray(coarse + known * (values - coarse))


def _mean_square(values: Array) -> Array:
    return np.asarray(np.einsum("...c,...c", values, values) / values.shape[-1])


def _sample(image: Array, places: Array, interpolation: int = cv2.INTER_LINEAR) -> Array:
    x, y = cv2.split(np.asarray(places, np.float32))
    return cv2.remap(image, x, y, interpolation, borderMode=cv2.BORDER_REPLICATE)


def _shows_background(hole: Array, places: Array) -> Array:
    """Return which places (H, W, 2) lie inside an image, and wholly outside its hole."""
    x, y = cv2.split(places)
    return np.asarray(cv2.remap(255 * (~hole).astype(np.uint8), x, y, cv2.INTER_LINEAR) == 255)


def _dilate(mask: Array, radius: int) -> Array:
    return np.asarray(cv2.dilate(mask.astype(np.uint8), np.ones((2 * radius + 1,) * 2)) > 0)


def _resize(view: View, size: list[int]) -> View:
    image = cv2.resize(view.image, size, interpolation=cv2.INTER_AREA)
    hole = cv2.resize(view.hole.astype(np.float32), size, interpolation=cv2.INTER_AREA)
    return View(image, hole > 0)
