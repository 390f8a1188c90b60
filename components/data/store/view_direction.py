"""Tell from the masks of a prepared set whether its camera looks from above."""

import cv2
import numpy as np

from components.data.store.reader import FrameStore

UPRIGHT_ROTATION_DEG = 15  # of training images, to either side
MAX_FRAMES, MASK_SIZE = 200, 64
MIN_ELONGATION = 0.4  # a body that is half as long again as wide; a rounder one has no clear axis
MAX_AREA_CHANGE = 0.25  # from the median; a mask that lacks parts may point anywhere
NUM_SECTORS = 4  # level, upright, and both diagonals
MIN_SECTOR_SHARE = 0.05  # of the frames; a person who falls is diagonal for less, and in one way


def is_seen_from_above(store: FrameStore) -> bool:
    """Return whether the main axis of the masks takes all directions before a still camera."""
    still = [
        clip for clip in range(len(store.lengths)) if not store.finding(clip).get("camera_moves")
    ]
    frames = [(clip, t) for clip in still for t in range(store.lengths[clip])]
    sampled = frames[:: len(frames) // MAX_FRAMES + 1]
    masks = (store.subject_mask(*frame, size=MASK_SIZE) for frame in sampled)
    moments = [cv2.moments(mask) for mask in masks if mask is not None]
    if not moments:
        return False
    areas, xx, yy, xy = (np.array([m[k] for m in moments]) for k in ("m00", "mu20", "mu02", "mu11"))
    axes = xx - yy + 2j * xy  # the phase is twice the axis' angle
    is_clear = np.abs(axes) > MIN_ELONGATION * (xx + yy)
    is_clear &= np.abs(areas - np.median(areas)) <= MAX_AREA_CHANGE * np.median(areas)
    sectors = np.rint(NUM_SECTORS * np.angle(axes[is_clear]) / (2 * np.pi)).astype(int)
    counts = np.bincount(sectors % NUM_SECTORS, minlength=NUM_SECTORS)
    return bool(counts.min() > MIN_SECTOR_SHARE * len(moments))
