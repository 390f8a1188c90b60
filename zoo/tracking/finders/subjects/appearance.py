"""Re-identify a subject by comparing the colour histograms of masks."""

from collections.abc import Sequence

import cv2
import numpy as np

from components.data.motion.windows import draw_mask
from registry.subjects import Mask
from registry.type_aliases import Array
from zoo.tracking.finders.subjects.keyframes import Keyframe

View = tuple[Keyframe, Mask]

VIEW_SIZE = (32, 64)  # pixels to which a subject's box is resized
NUM_STRIPES = 2  # from top to bottom, so that a shirt does not pass for trousers
COLOUR_BINS = (4, 16, 16)  # of CIELAB; few for lightness, which changes with the light
MIN_SIMILARITY = 0.85  # two views of one subject mostly score higher, and different subjects lower
RIVAL_MARGIN = 0.1  # a match must exceed the similarity of every rival by this margin


class Appearance:
    """The colour model of a subject.

    Args:
        views: keyframes with masks of the subject; at least one.
        rivals: views of other subjects that were seen beside the subject.

    Attributes:
        min_similarity: the threshold on `compare` for a match. It is above 1 if a rival looks the
            same, so that neither is mistaken for the other.
    """

    def __init__(self, views: Sequence[View], rivals: Sequence[View] = ()) -> None:
        self._histograms = np.stack([_measure_colours(view) for view in views])
        limits = [self.compare(rival) + RIVAL_MARGIN for rival in rivals]
        self.min_similarity = max([MIN_SIMILARITY, *limits])

    def compare(self, view: View) -> float:
        """Return the highest Bhattacharyya coefficient, 0 to 1, with any view of the subject."""
        return float(np.sqrt(self._histograms * _measure_colours(view)).sum(axis=1).max())

    def matches(self, view: View) -> bool:
        """Return whether a view has the subject's colours."""
        return self.compare(view) >= self.min_similarity


def _measure_colours(view: View) -> Array:
    """Return the joint histogram of stripes and colours within a mask, flat and with a sum of 1."""
    keyframe, mask = view
    image, window = keyframe.cut(mask.box)
    small = cv2.resize(image, VIEW_SIZE, interpolation=cv2.INTER_AREA)
    colours = cv2.cvtColor(small, cv2.COLOR_RGB2LAB)
    rows, columns = np.nonzero(draw_mask(mask, window, VIEW_SIZE))
    samples = np.column_stack((rows, colours[rows, columns]))
    # the bins are shifted by a half, or every grey would lie on an edge between them
    lightness, *hues = COLOUR_BINS
    ranges = [(0, VIEW_SIZE[1]), (0, 256), *((-128 / n, 256 - 128 / n) for n in hues)]
    counts = np.histogramdd(samples, (NUM_STRIPES, lightness, *hues), ranges)[0].ravel()
    return np.asarray(counts / max(counts.sum(), 1))
