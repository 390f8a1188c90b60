"""Tell from the masks of a prepared set whether its camera looks from above."""

from __future__ import annotations

import cv2
import numpy as np

from components.data.store.reader import FrameStore

UPRIGHT_ROTATION_DEG, ANY_ROTATION_DEG = 15, 180  # of training images, to either side
MAX_FRAMES, MASK_SIZE = 200, 64
MIN_ELONGATION = 0.4  # a body that is half as long again as wide; a rounder one has no clear axis
NUM_SECTORS = 4  # level, upright, and both diagonals
MIN_SECTOR_SHARE = 0.05  # of the frames; a person who falls is diagonal for less, and in one way


def is_seen_from_above(store: FrameStore) -> bool:
    """Return whether the main axis of the masks takes all directions before a still camera."""
    still = [
        clip for clip in range(len(store.lengths)) if not store.finding(clip).get("camera_moves")
    ]
    frames = [(clip, t) for clip in still for t in range(store.lengths[clip])]
    counts, sampled = np.zeros(NUM_SECTORS), frames[:: len(frames) // MAX_FRAMES + 1]
    for frame in sampled:
        if (mask := store.subject_mask(*frame, size=MASK_SIZE)) is None:
            continue
        moments = cv2.moments(mask)
        # its phase is twice the axis' angle
        axis = complex(moments["mu20"] - moments["mu02"], 2 * moments["mu11"])
        if abs(axis) > MIN_ELONGATION * (moments["mu20"] + moments["mu02"]):
            counts[round(NUM_SECTORS * np.angle(axis) / (2 * np.pi)) % NUM_SECTORS] += 1
    return bool(counts.min() > MIN_SECTOR_SHARE * len(sampled))
