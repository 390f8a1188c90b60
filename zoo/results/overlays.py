"""Draw predicted landmarks on the video or the images that they were found in."""

from __future__ import annotations

import os
import warnings
from collections.abc import Iterator, Sequence
from itertools import chain, count
from pathlib import Path

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.media.grayscale import expand_gray
from components.data.media.video import DEFAULT_FPS, MAX_PLAYBACK_FPS, VideoReader
from components.data.media.video_writer import write_video
from components.visualization.images import write_png
from components.visualization.landmarks import UNSURE_SCORE, draw_landmarks, write_names
from registry.io.atomic import shorten
from registry.runtime.progress import track_progress
from zoo.recordings.recording import Recording
from zoo.results.output_folder import OutputFolder
from zoo.results.tracks import Tracks

Image = NDArray[np.uint8]  # (H, W, 3) RGB

CROP_SIZE_IN_POSES = 3  # markers are sized for an image this many times as wide as a pose
MAX_NAME_BYTES = 255  # of a file, on common file systems
OUTLINE_COLOUR = (255, 200, 0)  # of the regions
QUANTIZER = 26  # encodes a third faster than the default, into half the bytes, at over 40 dB
TRAIL_FRAMES = 12  # length of the line that shows where a landmark came from


def write_overlays(
    recording: Recording, tracks: Tracks, folder: OutputFolder, name: str
) -> tuple[Path, ...]:
    """Write ``NAME_landmarks.mp4``, or a PNG per image; nothing if the recording is gone."""
    if recording.reader is not None:
        path = folder.reserve(f"{name}_landmarks.mp4")
        part = _predicted_range(tracks)
        frames = _iter_overlays(recording.reader, tracks, part)
        fps = playback_fps(recording.reader, tracks.fps) / (part.step if part else 1)
        aspect = recording.reader.pixel_aspect_ratio
        write_video(path, frames, fps, pixel_aspect_ratio=aspect, quantizer=QUANTIZER)
        return (path,)
    size, paths, stems = marker_reference_size(tracks), [], _unique_stems(recording.images)
    indices = np.arange(len(recording.images))[tracks.predicted].tolist() if stems else []
    for t in track_progress(indices, len(indices), "drawing"):
        if not (file := recording.images[t]).is_file():
            continue
        if recording.is_images and tracks.xy.shape[1] == 1 and tracks.regions is None:
            scores = None if tracks.scores is None else tracks.scores[t, 0]
            image = draw_landmarks(
                recording.read_image(t), tracks.xy[t, 0], tracks.edges, scores=scores
            )
        else:
            image = draw_tracks(recording.read_image(t), tracks, t, size, trail=0)
        stem = name if file == recording.path else f"{name}_landmarks/{stems[t]}"
        paths.append(folder.reserve(f"{stem}_landmarks.png"))
        write_png(paths[-1], image)
    return tuple(paths)


def _unique_stems(files: Sequence[Path]) -> list[str]:
    """Return a stem for each file; a second one of a stem keeps its suffix, as in ``1_png``."""
    stems: dict[str, None] = {}
    taken = {file.stem for file in files}
    for file in files:
        stem = file.stem
        if stem in stems or len(os.fsencode(f"{stem}_landmarks.png")) > MAX_NAME_BYTES:
            longer = f"{shorten(stem)}_{file.suffix[1:]}"
            candidates = chain([longer], (f"{longer}_{number}" for number in count(2)))
            stem = next(each for each in candidates if each not in taken)
        taken.add(stem)
        stems[stem] = None
    return list(stems)


def marker_reference_size(tracks: Tracks) -> int:
    """Return the side in pixels of an image that one individual would fill; 0 if none is seen."""
    xy = tracks.xy
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", RuntimeWarning)  # frames that are all NaN
        extents = np.nanmax(xy, axis=2) - np.nanmin(xy, axis=2)
        pose_length = float(np.nanmedian(extents.max(axis=-1)))
    return round(CROP_SIZE_IN_POSES * pose_length) if pose_length > 0 else 0


def draw_tracks(
    image: Image, tracks: Tracks, t: int, size: int, trail: int = TRAIL_FRAMES
) -> Image:
    """Return frame ``t`` with landmarks, limbs, trails, and the regions with their names.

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


def playback_fps(reader: VideoReader, mean_fps: float | None) -> float:
    """Return the mean rate, at which a recording keeps its duration; a high one is slowed down."""
    fps = mean_fps or reader.fps
    return DEFAULT_FPS if fps >= MAX_PLAYBACK_FPS else fps


def _predicted_range(tracks: Tracks) -> range | None:
    """Return the evenly spaced frames of a video that were predicted; None if all were."""
    if (frames := tracks.predicted_frames) is None:
        return None
    return range(frames[0], frames[-1] + 1, frames[1] - frames[0] if len(frames) > 1 else 1)


def _iter_overlays(reader: VideoReader, tracks: Tracks, part: range | None) -> Iterator[Image]:
    reader.skip_color_if_gray()
    size, num_frames = marker_reference_size(tracks), len(tracks.xy)
    numbered = (
        enumerate(reader) if part is None else zip(part, map(expand_gray, reader.iter_part(part)))
    )
    for t, image in track_progress(numbered, len(part or tracks.xy), "drawing"):
        yield draw_tracks(image, tracks, t, size) if t < num_frames else image
