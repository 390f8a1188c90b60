"""Draw the landmarks of some tracks on their frames, and save these, or cut-outs, as clips."""

import warnings
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import cv2
import numpy as np
from PIL import Image

from components.data.media.own_results import DRAWN_FILE_SUFFIXES, OVERLAY_NOTE, is_own_result
from components.data.media.recording import Recording
from components.data.media.video import MAX_PLAYBACK_FPS
from components.data.media.video_writer import (
    TRANSPARENT_SUFFIXES,
    write_gif,
    write_video,
)
from components.visualization.images import write_png
from components.visualization.landmarks import MAX_NAMES, UNSURE_SCORE, draw_landmarks, write_names
from registry.io.folders import CLIP, check_output
from registry.runtime.progress import track_progress
from registry.type_aliases import Array
from zoo.tracking.results.masks import WHITE
from zoo.tracking.results.png_folder import write_png_folder
from zoo.tracking.results.source_frames import (
    TracksLike,
    describe_playback,
    iter_images,
    list_predicted,
)

MAX_DRIFT_FRAMES = 0.5  # of a frame's time from the one that a constant rate gives it
QUANTIZER = 26  # encodes a third faster than the default, into half the bytes, at over 40 dB


CROP_SIZE_IN_POSES = 3  # markers are sized for an image this many times as wide as a pose
OUTLINE_COLOUR = (255, 200, 0)  # of the regions
ZONE_COLOUR = (0, 200, 255)
TRAIL_FRAMES = 12  # length of the line that shows where a landmark came from


def save_overlay(recording: Recording, tracks: TracksLike, path: Path, strict: bool = True) -> Path:
    """See `Tracks.save_overlay`, and `iter_images` for ``strict``."""
    _check_path(path, CLIP.suffixes, recording, tracks)
    size = marker_reference_size(tracks)
    trail = 0 if recording.reader is None else TRAIL_FRAMES
    images = iter_images(recording, tracks, list_predicted(tracks), strict)
    drawn = ((t, draw_tracks(image, tracks, t, size, trail)) for t, image in images)
    return _save(recording, tracks, drawn, path)


def save_cutout(recording: Recording, tracks: TracksLike, path: Path) -> Path:
    """See `Tracks.save_cutout`."""
    _check_path(path, TRANSPARENT_SUFFIXES, recording, tracks)
    images = iter_images(recording, tracks, list_predicted(tracks))
    cutouts = ((t, _cut_out(image, tracks.masks[t])) for t, image in images)
    return _save(recording, tracks, cutouts, path)


def _cut_out(image: Array, masks: Array) -> Array:
    """Return RGBA that is black where it is transparent, so that no viewer shows the background."""
    opaque = np.dstack((image, np.full(image.shape[:2], WHITE, np.uint8)))
    is_subject = np.asarray(masks.any(axis=0))
    return np.asarray(opaque * is_subject[..., None])


def _find_uneven_times(tracks: TracksLike, fps: float) -> Array | None:
    """Return the frames' times if their rate varies, so that a cut-out lines up with its clip."""
    if tracks.times is None or (tracks.fps or 0) >= MAX_PLAYBACK_FPS:  # which is slowed down
        return None
    times: Array = tracks.times[tracks.predicted]
    times = times - times[0]
    is_even = np.abs(times * fps - np.arange(len(times))).max() < MAX_DRIFT_FRAMES
    return None if is_even else times


def _get_suffix(path: Path) -> str:
    """Return the suffix in lower case; none for a folder such as ``day.1_cutout``."""
    return path.suffix.lower() if path.suffix[1:].isalnum() else ""


def _check_path(
    path: Path, videos: tuple[str, ...], recording: Recording, tracks: TracksLike
) -> None:
    suffixes = (*videos, ".png") if len(list_predicted(tracks)) == 1 else videos
    if _get_suffix(path) not in ("", *suffixes):
        raise ValueError(
            f"cannot write these frames as '{path}'. End the name with {' or '.join(suffixes)}, "
            "or leave out the suffix for a folder of PNG files."
        )
    inputs = [*recording.images, *{file.parent for file in recording.images}]
    inputs += [] if recording.reader is None else [recording.path]
    # A folder has a digest, and a result of `predict` is known by the table beside it.
    needs_mark = _get_suffix(path) and not (
        path.name.endswith(DRAWN_FILE_SUFFIXES) and is_own_result(path)
    )
    kind = replace(CLIP, name="overlay or cut-out", suffixes=suffixes)
    check_output(path, kind if needs_mark else None, inputs, "path")


def _save(
    recording: Recording, tracks: TracksLike, images: Iterator[tuple[int, Array]], path: Path
) -> Path:
    total = len(list_predicted(tracks))
    suffix = _get_suffix(path)
    if not suffix:
        files = ((t, Image.fromarray(image)) for t, image in images)
        return write_png_folder(path, tracks.frames, files, total)
    frames = (image for _, image in track_progress(images, total, f"writing {path}"))
    fps, aspect = describe_playback(recording, tracks)
    if suffix == ".png":
        [image] = frames
        write_png(path, image, note=OVERLAY_NOTE)
    elif suffix == ".gif":
        write_gif(path, frames, fps, note=OVERLAY_NOTE)
    else:
        options: dict[str, Any] = {"quantizer": QUANTIZER}
        if suffix in TRANSPARENT_SUFFIXES:
            options = {"times": _find_uneven_times(tracks, fps), "transparent": True}
        write_video(path, frames, fps, pixel_aspect_ratio=aspect, note=OVERLAY_NOTE, **options)
    return path


def marker_reference_size(tracks: TracksLike) -> int:
    """Return the side in pixels of an image that one individual would fill; 0 if none is seen."""
    xy = tracks.xy
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", RuntimeWarning)  # frames that are all NaN
        extents = np.nanmax(xy, axis=2) - np.nanmin(xy, axis=2)
        pose_length = float(np.nanmedian(extents.max(axis=-1)))
    return round(CROP_SIZE_IN_POSES * pose_length) if pose_length > 0 else 0


def draw_tracks(
    image: Array, tracks: TracksLike, t: int, size: int, trail: int = TRAIL_FRAMES
) -> Array:
    """Return frame ``t`` with landmarks, limbs, trails, zones, and the regions with their names.

    A single individual's landmarks are labelled with their names unless they are many, and several
    individuals with their own names or numbers. Points with a low score are rings, without limbs
    or trails.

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
        own = tracks.names if len(tracks.names) <= MAX_NAMES else ()
        labels = own if num_individuals == 1 else [f"#{name}" if name.isdecimal() else name]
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
