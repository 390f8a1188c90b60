"""The subject finder without labels: by motion before a static camera, or else by features."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import cv2
import numpy as np

from components.data.motion.background import median_image
from components.data.motion.foreground import MIN_CONTRAST, color_difference, edge_strength
from components.data.subjects.find import MOTION_FINDER, finder_name
from components.data.subjects.footage import Footage
from components.data.subjects.network_use import announce_network
from components.detectors.features import Features
from components.detectors.motion import NOTHING_MOVES, Motion
from registry.findings import Finding
from registry.protocols import SubjectFinder
from registry.roles import DETECTORS
from registry.subjects import Subjects

MIN_FRAME_SIZE = 100  # pixels of the longer side; a smaller frame has too little detail
GRID_SIZE = (12, 8)  # columns and rows
MIN_CHANGED_PIXELS = 0.01  # of a cell, for it to count as changed
# Of the cells. Over a plain background, a camera may move without changing more.
MAX_CHANGED_CELLS = 0.35
CUT_PERCENTILE = 85
NUM_COMPARED_FRAMES = 16
MIN_EDGE_PIXELS = 0.01  # of a frame; with fewer, it is blank


@DETECTORS.register_module("detectors/auto")
class Auto:
    """Chooses between two finders, by what the camera does.

    The second one takes over if the camera moves, after a cut, for photographs, if the user
    points, and if the first finds nothing that moves or is in doubt. The first one also serves
    frames of under 100 pixels.

    Args:
        static: for a static camera; ``detectors/motion`` by default.
        moving: for everything else; ``detectors/features`` by default.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Subjects
    Source: none
    """

    fetches_weights = True
    follows_prompt = True

    def __init__(
        self, *, static: SubjectFinder | None = None, moving: SubjectFinder | None = None
    ) -> None:
        self.static: Any = static or Motion()
        self.moving: Any = moving or Features()
        self.candidates = self.moving, self.static

    def find(self, footage: Footage) -> Subjects:
        """Return the subjects of the finder that suits the recording.

        Raises:
            ConfigError: the finder that suits it has weights, which cannot be downloaded.
            ValueError: the user has pointed, and the images have different sizes.
        """
        return self.improve(self.find_static(footage), footage)

    def find_static(self, footage: Footage) -> Subjects | None:
        """Return the answer for a static camera, or None if that does not suit the recording."""
        if footage.prompt is None and (is_tiny(footage) or _has_one_background(footage)):
            return _ask(self.static, footage)
        return None

    def improve(self, first: Subjects | None, footage: Footage) -> Subjects:
        """Return the answer of `find_static` if it is sure, and otherwise ask the other finder."""
        if first is not None:
            if is_tiny(footage):
                return first
            codes = [note.code for note in first.notes if isinstance(note, Finding)]
            if not first.doubt and (NOTHING_MOVES.code not in codes or _is_blank(footage)):
                return first
        second = _ask(self.moving, footage)
        # the answer for a static camera stands, unless the other is clear
        return first if first is not None and (second.doubt or not second.tracks) else second


def _ask(finder: SubjectFinder, footage: Footage) -> Subjects:
    if finder_name(finder) != MOTION_FINDER:  # any other may load one
        announce_network()
    found = finder.find(footage)
    return replace(found, finder=found.finder or finder_name(finder))


def _has_one_background(footage: Footage) -> bool:
    camera = footage.camera
    if camera.takes_photographs:
        return False
    if camera.is_static:
        return True
    frames = footage.picture_samples[:: max(len(footage.samples) // NUM_COMPARED_FRAMES, 1)]
    background = median_image(frames)
    shares = []
    for frame in frames:
        is_changed = color_difference(frame, background) > MIN_CONTRAST
        cells = cv2.resize(is_changed.astype(np.float32), GRID_SIZE, interpolation=cv2.INTER_AREA)
        shares.append((cells > MIN_CHANGED_PIXELS).mean())
    # a short shot counts, but not a hand that passes over the lens
    return bool(np.percentile(shares, CUT_PERCENTILE if camera.cuts else 50) <= MAX_CHANGED_CELLS)


def is_tiny(footage: Footage) -> bool:
    """Return whether frames have too little detail for a network."""
    return bool(max(footage.samples.shape[1:3]) < MIN_FRAME_SIZE)


def _is_blank(footage: Footage) -> bool:
    return bool((edge_strength(footage.samples[0]) > 2 * MIN_CONTRAST).mean() < MIN_EDGE_PIXELS)
