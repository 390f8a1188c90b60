"""Draw the landmarks of one frame of some tracks on its image."""

from __future__ import annotations

import warnings

import cv2
import numpy as np
from numpy.typing import NDArray

from components.visualization.landmarks import UNSURE_SCORE, draw_landmarks, write_names
from zoo.results.source_frames import TracksLike

Image = NDArray[np.uint8]  # (H, W, 3) RGB

CROP_SIZE_IN_POSES = 3  # markers are sized for an image this many times as wide as a pose
OUTLINE_COLOUR = (255, 200, 0)  # of the regions
ZONE_COLOUR = (0, 200, 255)
TRAIL_FRAMES = 12  # length of the line that shows where a landmark came from


def marker_reference_size(tracks: TracksLike) -> int:
    """Return the side in pixels of an image that one individual would fill; 0 if none is seen."""
    xy = tracks.xy
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", RuntimeWarning)  # frames that are all NaN
        extents = np.nanmax(xy, axis=2) - np.nanmin(xy, axis=2)
        pose_length = float(np.nanmedian(extents.max(axis=-1)))
    return round(CROP_SIZE_IN_POSES * pose_length) if pose_length > 0 else 0


def draw_tracks(
    image: Image, tracks: TracksLike, t: int, size: int, trail: int = TRAIL_FRAMES
) -> Image:
    """Return frame ``t`` with landmarks, limbs, trails, zones, and the regions with their names.

    A single individual's landmarks are labelled with their names, and several individuals with
    their own names or numbers. Points with a low score are rings, without limbs or trails.

    Args:
        image: (H, W, 3) uint8 RGB; it is not changed.
        tracks, t: the recording's tracks, and the index of this frame.
        size: from :func:`marker_reference_size`.
        trail: number of earlier frames that a trail covers.
    """
    recent = slice(max(t - trail, 0), t + 1)
    history = tracks.xy[recent]
    if tracks.scores is not None:
        history = np.where(tracks.scores[recent, ..., None] < UNSURE_SCORE, np.nan, history)
    num_individuals, image = history.shape[1], image.copy()
    zones = [np.rint(zone.corners).astype(np.int32) for zone in tracks.zones]
    cv2.polylines(image, zones, True, ZONE_COLOUR, 1, cv2.LINE_AA)
    if tracks.regions is not None:
        outlines = [np.rint(region.corners).astype(np.int32) for region in tracks.regions.regions]
        cv2.polylines(image, outlines, True, OUTLINE_COLOUR, 1, cv2.LINE_AA)
        inset = max(image.shape) // 80 + 10  # a line of text, whose position is its baseline
        corners = [min(outline.clip(0).tolist(), key=sum) for outline in outlines]  # top left
        named = zip(tracks.regions.regions, corners)
        write_names(image, [(region.name, [x + 4, y + inset]) for region, (x, y) in named])
    for index in range(num_individuals):
        name = tracks.individuals[index] if tracks.individuals else str(index + 1)
        labels = (
            tracks.names if num_individuals == 1 else [f"#{name}" if name.isdecimal() else name]
        )
        draw_landmarks(
            image,
            tracks.xy[t, index],
            tracks.edges,
            names=labels,
            past=history[:, index],
            size=size,
            inplace=True,
            scores=None if tracks.scores is None else tracks.scores[t, index],
        )
    return image
