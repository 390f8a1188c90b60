"""What a prepared set holds of its subject finder's result; `database` describes the tables."""

import json
import sqlite3
from collections.abc import Sequence

import cv2
import numpy as np

from components.data.motion.windows import draw_mask
from registry.migrations.sets import UNNAMED_FINDER
from registry.raw import RawClip
from registry.type_aliases import Array


def encode_subject(
    clip: RawClip, t: int, window: Sequence[float], size: int
) -> tuple[bytes | None, bytes | None]:
    """Return the columns ``mask`` and ``camera`` of a frame, whose image shows this window."""
    mask = camera = None
    if clip.subject_masks and (found := clip.subject_masks[t]) is not None:
        pixels = draw_mask(found, window, (size, size)).astype(np.uint8)
        mask = cv2.imencode(".png", 255 * pixels, (cv2.IMWRITE_PNG_BILEVEL, 1))[1].tobytes()
    if clip.camera_steps is not None and np.isfinite(clip.camera_steps[t]).all():
        camera = clip.camera_steps[t].astype("<f8").tobytes()
    return mask, camera


def decode_mask(data: bytes, size: Sequence[int]) -> Array | None:
    """Return the share (h, w) float32 of each pixel that a mask covers; None if it is damaged."""
    pixels = cv2.imdecode(np.frombuffer(data, np.uint8), cv2.IMREAD_GRAYSCALE)
    if pixels is None:
        return None
    shares = pixels.astype(np.float32) / 255
    shrinks = size[0] < shares.shape[1]
    return cv2.resize(shares, size, interpolation=cv2.INTER_AREA if shrinks else cv2.INTER_LINEAR)


def read_finders(database: sqlite3.Connection) -> dict[str, str]:
    """Return the finder of each recording in a set."""
    rows = database.execute("SELECT file, record FROM clips LEFT JOIN findings ON clip = number")
    finders: dict[str, str] = {}
    for file, record in rows:
        if record:
            finders[file] = json.loads(record)["finder"]
        else:  # also a clip that is cut around labels, which says nothing of its recording
            finders.setdefault(file, UNNAMED_FINDER)
    return finders


def read_crops(database: sqlite3.Connection) -> dict[str, list[tuple[str, Array]]]:
    """Return by file the first frame's name and the crops (T, 4) of each clip that a finder cut.

    Only finished recordings are listed, and none from which a frame was skipped.
    """
    clips = """SELECT file, first, frames FROM clips JOIN findings ON clip = number
               WHERE file IN (SELECT file FROM searches) AND file NOT IN
               (SELECT file FROM clips c JOIN skipped s ON instr(s.name, c.name || '/') = 1)
               ORDER BY number"""
    frames = 'SELECT name, "left", top, width, height FROM frames WHERE number BETWEEN ? AND ?'
    crops: dict[str, list[tuple[str, Array]]] = {}
    for file, first, length in database.execute(clips).fetchall():
        names, *columns = zip(*database.execute(frames, (first, first + length - 1)))
        crops.setdefault(file, []).append((names[0], np.array(columns, float).T))
    return crops
