"""Contact sheets of a prepared set: what the model will see, to look at before training."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import numpy as np

from components.data.store.reader import FrameStore
from components.ops.pixel_coordinates import to_pixel
from components.visualization.draw import draw_landmarks, title_strip, write_png

COLUMNS, ROWS, SIDE = 8, 4, 128
CLIPS = 20  # sheets of the longest clips


def write_contact_sheets(root: str | Path) -> list[Path]:
    """Write ``sheets/<clip>.png`` for the longest clips of a set: frames, evenly spaced in time.

    Keypoints are drawn where they are known.
    """
    found = FrameStore(root, SIDE)
    longest = np.sort(np.argsort(-found.lengths, kind="stable")[:CLIPS])
    written = []
    for clip in longest.tolist():
        name = found.name(clip)
        frames = np.unique(np.linspace(0, found.lengths[clip] - 1, COLUMNS * ROWS).round())
        images = list(_images(found, clip, frames.astype(int)))
        images += [np.full((SIDE, SIDE, 3), 255, np.uint8)] * (-len(images) % COLUMNS)
        rows = [np.hstack(images[at : at + COLUMNS]) for at in range(0, len(images), COLUMNS)]
        title = title_strip(f"{name}: {found.lengths[clip]} frames", COLUMNS * SIDE)
        file = re.sub(r"[^\w.-]+", "_", name)
        written.append(Path(root, "sheets", f"{file}.png"))
        write_png(written[-1], np.vstack([title, *rows]))
    return written


def _images(found: FrameStore, clip: int, frames: np.ndarray) -> Iterator[np.ndarray]:
    for t in frames.tolist():
        image = found.image(clip, t)
        xy, there = found.points(clip, t)
        if there.any():
            edges = found.edges if there.all() else ()
            image = draw_landmarks(image, to_pixel(xy[there], SIDE), edges)
        yield image
