"""Find the cuts and the plain bars of a recording, and tell it from unrelated photographs."""

import math
from array import array
from bisect import bisect_right, insort
from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

import cv2
import numpy as np

from components.data.media.grayscale import expand_gray
from components.data.media.resize import resize_by_halving
from components.data.motion.camera import estimate_alignment
from components.data.motion.foreground import MIN_CONTRAST, downscale
from registry.type_aliases import Array

LAYOUT_SIZE, DETAIL_SIZE = 24, 48  # sides of the two thumbnails by which frames are compared
LUMA = np.array([0.299, 0.587, 0.114], np.float32)
MIN_DEVIATION = 4.0  # grey levels; a plainer frame is dark or blank, and belongs to no shot
MAX_CORRELATION = 0.7  # of the layouts before and after a cut; it ignores changes of light
MIN_CHANGED_SHARE = 0.4  # of their pixels; a subject that jumps leaves most as they were
MIN_BRIGHTNESS_STEP = 4  # grey levels; two plain scenes differ in little else
MAX_DETAIL_CORRELATION = 0.6  # before and after a cut, at the best shift
DETAIL_BLUR = 4.0  # pixels of a thumbnail; many scenes share what is coarser, as sky over ground
MAX_PAN = 6  # pixels of a thumbnail, by which the details are shifted
NUM_CELLS = 12  # along each side of a thumbnail, in which its finest texture is compared
MIN_TEXTURE = 0.5  # grey levels, as the root mean square in a cell
MIN_CELL_CORRELATION = 0.7  # of a cell that shows the same as before
MIN_KEPT_CELLS = 0.2  # of those with texture, if the camera's view is the same
MIN_KEPT_ROWS = 2 / 3  # that have such a cell; captions and logos outlast a cut in fewer
MIN_PHOTOGRAPH_CUTS = 0.5  # of the pairs of consecutive images; with more, they are no recording
NUM_SAMPLED_PAIRS = 24
THUMBNAIL_SIZE = 96  # leaves enough of a picture between wide bars
MIN_TOUCHED_SHARE = 0.12  # of a layout with its bars; a smaller change is not examined
# A step is the root mean square of the difference between two thumbnails, in grey levels.
MIN_SUDDENNESS = 1.3  # a cut's step, over those that go on before or after it
NUM_NEAR_STEPS = 3  # one of so many shows the motion, even if frames are repeated
MAX_REPEATS = 5  # a picture that stays for longer stands still
MAX_REPEAT_STEP = 2.5  # compression makes a copy differ
MAX_REPEAT_SHARE = 0.25  # of the steps around it
TRANSITION_SPANS = (4, 8, 16, 32, 64, 128)  # frames between the ends of a dissolve or a fade
TESTS_PER_SPAN = 8
BLEND_SIZE = 6  # side of a thumbnail so coarse that motion hardly changes it
MIN_TRANSITION_STEP = 8.0  # between the ends, at that size
MAX_BLEND_ERROR = 0.35  # of that step, by which the middle may differ from the mean of the ends
# By a thumbnail's side, the share of the ends' edges that the middle may have. The mean of two
# unrelated pictures has about half at any size, whereas blur takes only the fine ones.
MAX_BLEND_ENERGIES = {THUMBNAIL_SIZE: 0.75, LAYOUT_SIZE: 0.82}
MAX_FADED_CONTRAST = 0.3  # of that of either end
MAX_FADED_LEVEL = 40  # grey levels from black or white
MAX_BAR_NOISE = 8  # grey levels
MAX_MARKED_SHARE = 0.1  # of the bars, which a logo or a caption may cover
MIN_EDGE_SHARE = 0.5  # of the picture's outermost line, which must differ from the bars
EDGE_WIDTH = 1  # pixels in which resizing has mixed a bar with the picture
# Shares of the frame's side. They tell a picture from a subject before a plain background.
MIN_PICTURE, MAX_ASYMMETRY = 0.25, 0.1


class _Moment(NamedTuple):
    number: int
    thumbnail: Array
    layout: Array
    colours: Array
    contrast: float


class _Transition(NamedTuple):
    error: float
    first: int
    middle: int
    last: int


class CutDetector:
    """A cut is where most of a picture changes, and neither the camera nor the light explains that.

    The change must be sudden, unlike that in a fast pan, or else a dissolve or a fade, which is one
    cut in its middle. Bars around the picture do not count, and neither does something that covers
    a part of a still camera's view.
    """

    def __init__(self) -> None:
        self._steps = array("f")  # to each frame from its predecessor
        self._changes: list[int] = []  # frames that show another scene than their predecessor
        self._transitions: list[_Transition] = []
        self._recent: deque[_Moment] = deque(maxlen=max(TRANSITION_SPANS) + 1)
        self._previous: tuple[_Moment, Array] | None = None  # the last frame that was not blank

    @property
    def frames(self) -> list[int]:
        """The frames that begin a new shot. Further frames may revise the latest."""
        if are_photographs(len(self._changes), len(self._steps) - 1):
            return list(self._changes)
        cuts = list(filter(self._is_sudden, self._changes))
        covered: set[int] = set()
        for _, first, middle, last in sorted(self._transitions):
            if middle not in covered and bisect_right(cuts, first) == bisect_right(cuts, last):
                insort(cuts, middle)
                covered.update(range(first, last + 1))
        return cuts

    def update(self, frame: Array) -> bool:
        """Take the next frame, (H, W, 3) or (H, W) uint8; return whether it shows another scene.

        Only later frames tell whether that is a cut or a fast pan.
        """
        number = len(self._steps)
        self._steps.append(0.0)
        thumbnail = expand_gray(resize_by_halving(frame, THUMBNAIL_SIZE, THUMBNAIL_SIZE))
        layout = resize_by_halving(thumbnail, LAYOUT_SIZE, LAYOUT_SIZE)
        colours = resize_by_halving(layout, BLEND_SIZE, BLEND_SIZE)
        moment = _Moment(number, thumbnail, layout, colours, _contrast(layout))
        if moment.contrast >= MIN_DEVIATION:
            if self._previous is not None:
                earlier, earlier_frame = self._previous
                self._steps[number] = _step(earlier.thumbnail, moment.thumbnail)
                if _changes_scene(earlier, moment) and not _can_align(earlier_frame, frame):
                    self._changes.append(number)
            self._previous = moment, frame
        elif self._recent and self._recent[-1].contrast < MIN_DEVIATION:
            return False  # one blank frame stands for a pause of any length
        self._recent.append(moment)
        for span in TRANSITION_SPANS:
            if span < len(self._recent) and number % max(span // TESTS_PER_SPAN, 1) == 0:
                moments = [self._recent[-1 - age] for age in (span, span // 2, 0)]
                if (error := _rate_transition(*moments)) is not None:
                    self._transitions.append(_Transition(error, *(m.number for m in moments)))
        return number in self._changes[-1:]

    def is_repeat(self, t: int) -> bool:
        """Return whether a frame copies its predecessor amid motion, as at a raised frame rate."""
        sides = self._steps[max(t - MAX_REPEATS, 1) : t], self._steps[t + 1 : t + 1 + MAX_REPEATS]
        motion = min((max(side) for side in sides if len(side) == MAX_REPEATS), default=0.0)
        return t > 0 and self._steps[t] < min(MAX_REPEAT_SHARE * motion, MAX_REPEAT_STEP)

    def _is_sudden(self, t: int) -> bool:
        near = NUM_NEAR_STEPS
        sides = self._steps[max(t - 2 * near, 0) : t][::-1], self._steps[t + 1 : t + 1 + 2 * near]
        # a pan goes on, unlike a flash or the other end of a very short shot
        lasting = (min(max(side[:near], default=0), max(side[near:], default=0)) for side in sides)
        start, stop = (bisect_right(self._changes, end) for end in (t - near - 1, t + near))
        # a short pan shows as several changes of scene amid large steps
        rivals = [*sides[0][:near], *sides[1][:near]] if stop - start > 1 else []
        second_largest = sorted([0.0, 0.0, *rivals])[-2]
        return self._steps[t] > MIN_SUDDENNESS * max(second_largest, *lasting)


def is_cut(earlier: Array, later: Array) -> bool:
    """Return whether `CutDetector` finds a cut between two frames."""
    detector = CutDetector()
    detector.update(earlier)
    detector.update(later)
    return bool(detector.frames)


def are_photographs(num_cuts: int, num_pairs: int) -> bool:
    """Return whether images are unrelated, given the cuts in pairs of consecutive ones."""
    return num_cuts >= MIN_PHOTOGRAPH_CUTS * num_pairs


def sample_cuts(read: Callable[[int], Array], indices: range) -> tuple[int, int]:
    """Return the number of cuts in a sample of consecutive images, and that of its pairs."""
    starts = indices[: -1 : max(len(indices) // NUM_SAMPLED_PAIRS, 1)]
    return sum(is_cut(read(t), read(t + 1)) for t in starts), len(starts)


def _is_touched(earlier: _Moment, later: _Moment) -> bool:
    differs = cv2.absdiff(earlier.layout, later.layout) > MIN_BRIGHTNESS_STEP
    return bool(np.count_nonzero(differs) > MIN_TOUCHED_SHARE * differs.size)


def _step(first: Array, second: Array) -> float:
    return float(cv2.norm(first, second)) / math.sqrt(first.size)


def _contrast(image: Array) -> float:
    return float(cv2.meanStdDev(cv2.cvtColor(image, cv2.COLOR_RGB2GRAY))[1].item())


def _edge_energy(image: Array, side: int) -> float:
    image = cv2.resize(image, (side, side), interpolation=cv2.INTER_AREA)
    # absolute differences, so that a subject which leaves does not outweigh the scene
    vertical = cv2.norm(image[1:], image[:-1], cv2.NORM_L1)
    horizontal = cv2.norm(image[:, 1:], image[:, :-1], cv2.NORM_L1)
    return float(vertical + horizontal) ** 2


def _without_bars(*images: Array) -> list[Array]:
    picture = find_picture(images)
    return [image[picture] for image in images]


def _rate_transition(first: _Moment, middle: _Moment, last: _Moment) -> float | None:
    """Return the error of a dissolve or, below 0, of a fade; None if the frames are neither."""
    step = _step(first.colours, last.colours)
    if step < MIN_TRANSITION_STEP or not _is_touched(first, last):
        return None
    before, between, after = _without_bars(first.thumbnail, middle.thumbnail, last.thumbnail)
    lower, higher = sorted(map(_contrast, (before, after)))
    remaining = _contrast(between) / max(lower, MIN_DEVIATION)
    if (
        remaining < MAX_FADED_CONTRAST
        and not MAX_FADED_LEVEL < between.mean() < 255 - MAX_FADED_LEVEL
    ):
        return remaining - 1 if _changes_scene(first, last) else None
    blend = cv2.addWeighted(first.colours, 0.5, last.colours, 0.5, 0)
    error = _step(blend, middle.colours) / step
    if error > MAX_BLEND_ERROR or lower < MAX_FADED_CONTRAST * higher:  # or half of a fade
        return None
    for side, max_share in MAX_BLEND_ENERGIES.items():
        energy = (_edge_energy(before, side) + _edge_energy(after, side)) / 2
        if _edge_energy(between, side) > max_share * energy:
            return None
    return error if _changes_scene(first, last) else None


def _changes_scene(earlier: _Moment, later: _Moment) -> bool:
    if not _is_touched(earlier, later):
        return False
    pictures = _without_bars(earlier.thumbnail, later.thumbnail)
    details = [
        resize_by_halving(image, DETAIL_SIZE, DETAIL_SIZE).astype(np.float32) for image in pictures
    ]
    grays = (detail @ LUMA for detail in details)  # a camera may turn to gray
    size = LAYOUT_SIZE, LAYOUT_SIZE
    layouts = [cv2.resize(gray, size, interpolation=cv2.INTER_AREA) for gray in grays]
    return (
        all(layout.std() >= MIN_DEVIATION for layout in layouts)
        and _changes_mostly(*layouts)
        and _correlate_details(*details) < MAX_DETAIL_CORRELATION
        and not _keeps_view(*pictures)
    )


def _keeps_view(earlier: Array, later: Array) -> bool:
    """Return whether fine texture stays in its place, as beside a hand or under another lamp."""

    def find_texture(image: Array) -> Array:
        gray = cv2.resize(image, (THUMBNAIL_SIZE, THUMBNAIL_SIZE)).astype(np.float32) @ LUMA
        return np.asarray(gray - cv2.GaussianBlur(gray, (0, 0), 1.0))

    def average_cells(image: Array) -> Array:
        return cv2.resize(image, (NUM_CELLS, NUM_CELLS), interpolation=cv2.INTER_AREA)

    first, second = find_texture(earlier), find_texture(later)
    strengths = np.sqrt([average_cells(first**2), average_cells(second**2)])  # (2, n, n)
    has_texture = strengths > MIN_TEXTURE
    products = average_cells(first * second)
    is_related = np.abs(products) > MIN_CELL_CORRELATION * strengths.prod(axis=0)
    # As many cells match by chance as show the opposite of what they did.
    kept_by_row = (np.sign(products) * (is_related & has_texture.all(axis=0))).sum(axis=1)
    return bool(
        kept_by_row.sum() >= MIN_KEPT_CELLS * has_texture.sum(axis=(1, 2)).min()
        and (kept_by_row > 0).mean() >= MIN_KEPT_ROWS
    )


def _can_align(earlier: Array, later: Array) -> bool:
    first, second = (expand_gray(downscale(frame)) for frame in (earlier, later))
    if first.shape != second.shape:
        return False
    return estimate_alignment(*_without_bars(first, second)) is not None


def _changes_mostly(first: Array, second: Array) -> bool:
    difference = first - second
    step = np.median(difference)
    if abs(step) > MIN_BRIGHTNESS_STEP:
        return True
    if (np.abs(difference - step) > MIN_CONTRAST).mean() <= MIN_CHANGED_SHARE:
        return False
    roots = [_signed_root(each - each.mean()) for each in (first, second)]
    correlation = np.vdot(*roots) / (np.linalg.norm(roots[0]) * np.linalg.norm(roots[1]))
    return bool(correlation <= MAX_CORRELATION)


def _correlate_details(earlier: Array, later: Array) -> float:
    details = (x - cv2.GaussianBlur(x, (0, 0), DETAIL_BLUR) for x in (earlier, later))
    first, second = map(_signed_root, details)
    middle = second[MAX_PAN:-MAX_PAN, MAX_PAN:-MAX_PAN]
    return float(cv2.matchTemplate(first, middle, cv2.TM_CCORR_NORMED).max())


def _signed_root(contrast: Array) -> Array:
    """Compress contrasts, so that a bright subject in one place does not outweigh the scene."""
    return np.asarray(np.sign(contrast) * np.sqrt(np.abs(contrast)))


def find_picture(frames: Sequence[Array]) -> tuple[slice, slice]:
    """Return the rows and columns within the bars that all frames (H, W, 3) uint8 share."""
    colour = frames[0][0, 0].astype(np.float64)
    if np.abs(frames[-1][-1, -1] - colour).max() > MAX_BAR_NOISE:  # the quick answer for most
        return slice(0, frames[0].shape[0]), slice(0, frames[0].shape[1])
    low, high = colour - MAX_BAR_NOISE, colour + MAX_BAR_NOISE
    differs = ~np.all([cv2.inRange(frame, low, high) for frame in frames], axis=0)
    columns = _between_bars(differs.mean(axis=0))
    rows = _between_bars(differs[:, columns].mean(axis=1))
    return rows, _between_bars(differs[rows].mean(axis=0))


def _between_bars(shares: Array) -> slice:
    """Return the picture's lines, given the share of each line that lacks the bars' colour."""
    length = len(shares)
    is_picture = shares > MIN_EDGE_SHARE
    before, after = int(is_picture.argmax()), int(is_picture[::-1].argmax())
    inside = slice(before + EDGE_WIDTH, length - after - EDGE_WIDTH)
    has_bars = (
        min(before, after) > EDGE_WIDTH
        and abs(before - after) <= MAX_ASYMMETRY * length
        and inside.stop - inside.start >= MIN_PICTURE * length
        and np.r_[shares[:before], shares[-after:]].mean() <= MAX_MARKED_SHARE
    )
    return inside if has_bars else slice(0, length)
