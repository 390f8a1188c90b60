"""Generated recordings of an animal that walks over a floor."""

from pathlib import Path

import cv2
import numpy as np

from components.data.media.recording import Recording
from zoo.tracking.finders.subjects.find import find_subjects, open_search
from zoo.tracking.parts.detectors.motion import Motion

WIDTH, HEIGHT = 240, 180


def floor(width=WIDTH, height=HEIGHT):
    """A floor with large and small stains, as natural images have."""
    rng, total = np.random.default_rng(0), np.full((height, width, 3), 150, np.float32)
    for cell, contrast in ((60, 40), (20, 20), (6, 15)):
        noise = rng.uniform(-contrast, contrast, (height // cell, width // cell, 3))
        total += cv2.resize(
            noise.astype(np.float32), (width, height), interpolation=cv2.INTER_CUBIC
        )
    return total.clip(80, 220).astype(np.uint8)


def animal(image, x, y, size=12):
    """Draw a dark body of 2 x 1 sizes with a thin tail to the right."""
    image = image.copy()
    centre = round(x), round(y)
    cv2.line(image, centre, (centre[0] + 4 * size, centre[1]), (50, 50, 50), 2)
    cv2.ellipse(image, centre, (2 * size, size), 0, 0, 360, (20, 20, 30), -1)
    return image


def walk(t):
    """A path through the whole image."""
    return WIDTH / 2 + 80 * np.sin(t / 15), HEIGHT / 2 + 50 * np.cos(t / 10)


def search_frames(frames, fps=25.0, **options):
    """Return the context in which a finder searches some frames."""
    return open_search(Recording.of_images(frames, fps), **options)


class GeneratedRecording(Recording):
    """Gets its frames from a function in each pass, as a video does from its decoder."""

    def __init__(self, read, fps):
        super().__init__(Path("generated"), [Path("generated")], fps=fps)
        self._iter_source = read


def find_by_motion(read, fps=25.0):
    with open_search(GeneratedRecording(read, fps)) as recording:
        return find_subjects(Motion(), recording)
