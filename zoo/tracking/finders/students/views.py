"""Sample the augmented training images (views) of a student from its examples.

Most views show the subject as it is cropped in tracking, with changed colours and backgrounds. The
rest are negatives for the search: another part of the frame at any scale, preferably one that
resembles the subject, or a *decoy*, which has the subject's outline but another appearance.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple

import cv2
import numpy as np

from components.data.motion.windows import box_centers
from components.ops.pixel_coordinates import from_pixel
from registry.subjects import NO_MASK
from registry.type_aliases import Array
from zoo.tracking.finders.students.examples import WHITE, Example

MAX_CACHE_BYTES = 256 * 2**20

# Shares of the views.
ELSEWHERE_SHARE = 0.22
RIVAL_SHARE = 0.4  # of the views from elsewhere in the frame, if the example has rivals
LOOKALIKE_SHARE = 0.5  # of the remaining views from elsewhere; these have the subject's colours
WIDE_SHARE = 0.07  # the subject is somewhere in a wide window, as during a search
DECOY_SHARE = 0.1
PASTED_SHARE = 0.4  # of the subject's views, which get another background
OCCLUDED_SHARE = 0.15  # of the subject's views
TURNED_SHARE = 0.25  # of the pasted views; these are mirrored, and have no keypoint targets

SCALE_DEVIATION = 0.13  # standard deviation of the logarithm of the window size
SHIFT_DEVIATION = 0.07  # standard deviation, as a fraction of the window size
MAX_WIDENING = 2.5
LOOKALIKE_GRID = 96  # minimum number of pixels along a frame whose colours are compared
COLOUR_LEVELS = 8  # histogram bins per colour channel
OCCLUDER_RADII = (0.08, 0.3)  # as fractions of the window size
BACKGROUND_SIDES = (0.4, 1.2)  # size of a background window, relative to the subject's window
GAMMA_DEVIATION, GAIN_DEVIATION, TINT_DEVIATION = 0.25, 0.15, 0.05  # of their logarithms
BLURRED_SHARE = 0.3
BLUR_DEVIATIONS = (0.4, 1.2)  # pixels
DECOY_TEXTURE_WEIGHTS = (0.6, 1.0)  # the rest is the subject's own shading
RECOLOURED_SHARE = 0.4  # of the decoys; the others get the texture of some background
COLOUR_SHIFTS = (45, 90)  # grey levels, far more than a change of lighting causes
MIN_SHOWN_SHARE = 0.6  # of the subject's area, in a view in which it counts as present
MAX_ABSENT_SHARE = 0.1
MIN_ALIASING_SCALE = 0.6  # below this scale, a window is warped at twice the size and then reduced
UNKNOWN = -1.0  # such as the presence of a subject that is partly in a view


class _Window(NamedTuple):
    center: Array
    side: float
    angle: float = 0.0
    is_mirrored: bool = False

    def affine(self, size: int) -> Array:
        """Return the map (2, 3) from pixels of the example to those of a view of this size."""
        cos = np.cos(self.angle)
        sin = np.sin(self.angle)
        sign = -1 if self.is_mirrored else 1
        linear = size / self.side * np.array([[sign * cos, -sin], [sign * sin, cos]])
        return np.column_stack((linear, (size - 1) / 2 - linear @ self.center))


class Views:
    """Samples training views from examples.

    Args:
        examples: at least one.
        size: side of a view in pixels.
        crop_scale: the size of the window around the subject, relative to the subject's length.
        rotation: the maximum rotation of a view, in degrees.
        mirror: whether half of the views are mirrored; the points then keep their order.
    """

    def __init__(
        self,
        examples: Sequence[Example],
        size: int,
        crop_scale: float,
        rotation: float = 0.0,
        mirror: bool = False,
    ) -> None:
        self.examples = examples
        self._size = size
        # As in tracking, the window of an unusually compact subject is sized by its area.
        slenderness = np.array([each.measure_slenderness() for each in examples])
        self._scales = crop_scale * np.maximum(np.median(slenderness) / slenderness, 1)
        self._rotation = np.radians(rotation)
        self._mirror = mirror
        firsts: dict[int, int] = {}  # an example may be listed several times
        self._firsts = [firsts.setdefault(id(each), index) for index, each in enumerate(examples)]
        self._cache: dict[int, Array] = {}
        self._cached_bytes = 0

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_cache": {}, "_cached_bytes": 0}

    def plain(self, index: int) -> dict[str, Any]:
        """Return the view around an example's subject, without augmentation; see `draw`."""
        window = self._around_subject(index)
        return self._to_item(self._cut(index, window), index, window, presence=1.0)

    def draw(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return a random view of an example.

        Shapes: target, source (S, S, 3) uint8 RGB; keypoints (K, 2) in [-1, 1]; visible (K,), their
            weights; finder_mask (S, S) from 0 to 1, or all -1; presence and mirrored, each 1, 0,
            or -1 if unclear.
        """
        window = self._jitter(self._around_subject(index), rng)
        shares = np.cumsum([ELSEWHERE_SHARE, WIDE_SHARE, DECOY_SHARE])
        is_elsewhere, is_wide, is_decoy = np.diff(rng.random() < shares, prepend=False)
        if is_elsewhere:
            return self._draw_elsewhere(index, window, rng)
        if is_wide:
            window = self._widen(window, rng)
        is_pasted = rng.random() < PASTED_SHARE
        # Mirror only pasted subjects: the original background would reveal the mirroring.
        has_sides = is_pasted and not is_decoy and np.nansum(self.examples[index].points[:, 2]) > 0
        is_turned = has_sides and not self._mirror and rng.random() < TURNED_SHARE
        window = window._replace(is_mirrored=window.is_mirrored or is_turned)
        view = self._cut(index, window)
        if is_decoy:
            self._disguise(view, rng)
        if is_pasted:
            view[..., :3] = _blend(self._draw_background(rng), _tint(view, rng), view[..., 3])
        if rng.random() < OCCLUDED_SHARE:
            self._occlude(view, rng)
        item = self._to_item(_degrade(view, rng), index, window, presence=float(not is_decoy))
        if is_decoy:  # only the presence target distinguishes a decoy from the subject
            item["finder_mask"][:] = NO_MASK
        if has_sides:
            item["mirrored"] = np.float32(is_turned)
        if is_turned:  # a symmetric subject would have its points on the other side
            item["keypoints"][:], item["visible"][:] = np.nan, 0
        return item

    def _draw_elsewhere(
        self, index: int, window: _Window, rng: np.random.Generator
    ) -> dict[str, Any]:
        if not self.examples[index].share:
            view = np.dstack((self._draw_background(rng), np.zeros((self._size,) * 2, np.uint8)))
            return self._to_item(_degrade(view, rng), index, window, presence=0.0)
        pixels = self._decode(index)
        widest = MAX_WIDENING * window.side
        window = self._choose_elsewhere(index, window, rng)
        view = self._cut(index, window)
        area = cv2.sumElems(view)[3] * (window.side / self._size) ** 2
        shown = area / cv2.sumElems(pixels)[3]
        is_present = shown > MIN_SHOWN_SHARE and window.side <= widest
        presence = 1.0 if is_present else 0.0 if shown < MAX_ABSENT_SHARE else UNKNOWN
        return self._to_item(_degrade(view, rng), index, window, presence)

    def _choose_elsewhere(self, index: int, around: _Window, rng: np.random.Generator) -> _Window:
        """Return a hard negative window, given the window ``around`` the subject."""
        pixels = self._decode(index)
        rivals = self.examples[index].rivals
        if rivals and rng.random() < RIVAL_SHARE:
            box = rivals[int(rng.integers(len(rivals)))]
            return self._jitter(_Window(box_centers(box), self._scales[index] * max(box[2:])), rng)
        # Search windows range up to the whole frame. At a scale that it was not trained on, a
        # student makes arbitrary but confident predictions.
        least, most = around.side / MAX_WIDENING, max(*pixels.shape[:2], around.side * MAX_WIDENING)
        side = least * (most / least) ** rng.random()
        if rng.random() < LOOKALIKE_SHARE:
            return self._jitter(_Window(_draw_lookalike(pixels, rng), side), rng)
        return around._replace(center=rng.uniform(0, pixels.shape[1::-1]), side=side)

    def _around_subject(self, index: int) -> _Window:
        box = self.examples[index].box
        return _Window(box_centers(box) - 0.5, self._scales[index] * max(box[2:]))

    def _jitter(self, window: _Window, rng: np.random.Generator) -> _Window:
        side = window.side * np.exp(rng.normal(0, SCALE_DEVIATION))
        center = window.center + side * rng.normal(0, SHIFT_DEVIATION, 2)
        angle = rng.uniform(-self._rotation, self._rotation)
        return _Window(center, side, angle, self._mirror and rng.random() < 0.5)

    def _widen(self, window: _Window, rng: np.random.Generator) -> _Window:
        side = window.side * MAX_WIDENING ** rng.random()
        shift = (side - window.side) * rng.uniform(-0.5, 0.5, 2)
        return window._replace(center=window.center + shift, side=side)

    def _disguise(self, view: Array, rng: np.random.Generator) -> None:
        """Recolour or retexture the subject of a view, in place."""
        image = np.ascontiguousarray(view[..., :3])
        if rng.random() < RECOLOURED_SHARE:
            surface = _recolour(image, rng)
        else:
            weight = rng.uniform(*DECOY_TEXTURE_WEIGHTS)
            surface = cv2.addWeighted(self._draw_background(rng), weight, image, 1 - weight, 0)
        view[..., :3] = _blend(image, surface, view[..., 3])

    def _occlude(self, view: Array, rng: np.random.Generator) -> None:
        """Occlude a view with an ellipse of random background, in place."""
        center = rng.integers(self._size, size=2).tolist()
        radii = (self._size * rng.uniform(*OCCLUDER_RADII, 2)).astype(int).tolist()
        oval = np.zeros(view.shape[:2], np.uint8)
        cv2.ellipse(oval, center, radii, rng.uniform(0, 180), 0, 360, (WHITE,), cv2.FILLED)
        view[..., :3] = _blend(view[..., :3], self._draw_background(rng), oval)
        view[oval > 0, 3] = 0

    def _draw_background(self, rng: np.random.Generator) -> Array:
        """Return a random crop (S, S, 3) of a random example, with the subject painted over."""
        index = int(rng.integers(len(self.examples)))
        center = rng.uniform(0, self._decode(index).shape[1::-1])
        side = self._around_subject(index).side * rng.uniform(*BACKGROUND_SIDES)
        window = _Window(center, side, rng.uniform(-self._rotation, self._rotation))
        view = self._cut(index, window._replace(is_mirrored=rng.random() < 0.5), cv2.BORDER_REFLECT)
        hole = cv2.dilate(view[..., 3], np.ones((7, 7))) > 0
        image = _tint(view, rng)
        image[hole] = rng.integers(WHITE + 1, size=3)
        return image

    def _cut(self, index: int, window: _Window, border: int = cv2.BORDER_REPLICATE) -> Array:
        """Return a window (S, S, 4) uint8 of an example: RGB, and the mask."""
        pixels = self._decode(index)
        size = self._size * (2 if self._size < MIN_ALIASING_SCALE * window.side else 1)
        affine = window.affine(size)
        view = cv2.warpAffine(pixels, affine, (size, size), borderMode=border)
        if border == cv2.BORDER_REPLICATE:  # the streaks beyond the frame are no subject
            view[..., 3] = cv2.warpAffine(cv2.extractChannel(pixels, 3), affine, (size, size))
        return cv2.resize(view, (self._size, self._size), interpolation=cv2.INTER_AREA)

    def _decode(self, index: int) -> Array:
        index = self._firsts[index]
        if index in self._cache:
            return self._cache[index]
        pixels = self.examples[index].decode()
        if self._cached_bytes + pixels.nbytes <= MAX_CACHE_BYTES:
            self._cache[index] = pixels
            self._cached_bytes += pixels.nbytes
        return pixels

    def _to_item(self, view: Array, index: int, window: _Window, presence: float) -> dict[str, Any]:
        points = self.examples[index].points
        affine = window.affine(self._size)
        xy = from_pixel(points[:, :2] @ affine[:, :2].T + affine[:, 2], self._size)
        is_shown = (np.abs(xy) <= 1).all(axis=1) & (presence == 1)
        image = np.ascontiguousarray(view[..., :3])
        return {
            "target": image,
            "source": image,
            "keypoints": xy.astype(np.float32),
            "visible": np.where(is_shown, points[:, 2], 0).astype(np.float32),
            "finder_mask": view[..., 3].astype(np.float32) / WHITE,
            "presence": np.float32(presence),
            "mirrored": np.float32(UNKNOWN),
        }


def _draw_lookalike(pixels: Array, rng: np.random.Generator) -> Array:
    """Sample a background point (x, y) of an image (h, w, 4), favouring the subject's colours.

    Most of a frame is easy to tell from the subject, so places at random would teach little.
    This is the ratio histogram of Swain and Ballard, Color Indexing, 1991.
    """
    stride = max(max(pixels.shape[:2]) // LOOKALIKE_GRID, 1)
    sample = pixels[::stride, ::stride]
    colours = (sample[..., :3] // (256 // COLOUR_LEVELS)) @ COLOUR_LEVELS ** np.arange(3)
    is_subject = sample[..., 3] > 0
    counts = np.bincount(colours.ravel())
    shares = np.bincount(colours[is_subject], minlength=len(counts))[colours] / counts[colours]
    # Without any such colour, all places are equally likely.
    weights = np.where(is_subject, 0, shares).ravel() + 1 / colours.size
    row, column = divmod(rng.choice(colours.size, p=weights / weights.sum()), colours.shape[1])
    return stride * np.array([column, row], float)


def _blend(behind: Array, before: Array, opacity: Array) -> Array:
    """Alpha-blend ``before`` over ``behind``, both (S, S, 3) uint8; ``opacity`` (S, S) to 255."""
    weights = opacity.astype(np.float32) / WHITE
    before, behind = np.ascontiguousarray(before), np.ascontiguousarray(behind)
    return np.asarray(cv2.blendLinear(before, behind, weights, 1 - weights))


def _tint(view: Array, rng: np.random.Generator) -> Array:
    """Return the image (S, S, 3) uint8 of a view with random gamma, gain and tint."""
    levels = np.linspace(0, 1, WHITE + 1)[:, None] ** np.exp(rng.normal(0, GAMMA_DEVIATION))
    gains = np.exp(rng.normal(0, GAIN_DEVIATION) + rng.normal(0, TINT_DEVIATION, 3))
    table = np.rint(WHITE * (gains * levels).clip(0, 1)).astype(np.uint8)
    return np.asarray(cv2.LUT(np.ascontiguousarray(view[..., :3]), table[None]))


def _recolour(image: Array, rng: np.random.Generator) -> Array:
    """Return an image (S, S, 3) uint8 in a clearly different hue."""
    hues = rng.uniform(0, 2 * np.pi) + np.arange(3) * 2 * np.pi / 3
    shift = rng.uniform(*COLOUR_SHIFTS) * np.cos(hues)
    return np.asarray((image + shift).clip(0, WHITE).astype(np.uint8))


def _degrade(view: Array, rng: np.random.Generator) -> Array:
    """Return a view with colour jitter and random blur, as of a small or fast subject."""
    image = _tint(view, rng)
    if rng.random() < BLURRED_SHARE:
        image = cv2.GaussianBlur(image, (0, 0), rng.uniform(*BLUR_DEVIATIONS))
    return np.dstack((image, view[..., 3]))
