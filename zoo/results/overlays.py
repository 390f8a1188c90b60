"""Draw predicted landmarks on the video or the images that they were found in."""

from __future__ import annotations

import os
import warnings
from collections.abc import Iterator, Sequence
from itertools import chain, count
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from components.data.media.video import DEFAULT_FPS, MAX_PLAYBACK_FPS, VideoReader
from components.data.media.video_writer import write_video
from components.visualization.images import write_png
from components.visualization.landmarks import draw_landmarks
from registry.io.atomic import shorten
from registry.runtime.progress import track_progress
from zoo.recordings.recording import Recording
from zoo.results.output_folder import OutputFolder
from zoo.results.tracks import Tracks

Image = NDArray[np.uint8]  # (H, W, 3) RGB

CROP_SIZE_IN_POSES = 3  # markers are sized for an image this many times as wide as a pose
MAX_NAME_BYTES = 255  # of a file, on common file systems
TRAIL_FRAMES = 12  # length of the line that shows where a landmark came from


def write_overlays(
    recording: Recording, tracks: Tracks, folder: OutputFolder, name: str
) -> tuple[Path, ...]:
    """Write ``NAME_landmarks.mp4``, or a PNG per image; nothing if the recording is gone."""
    if recording.reader is not None:
        path = folder.reserve(f"{name}_landmarks.mp4")
        frames, fps = (
            _iter_overlays(recording.reader, tracks),
            playback_fps(recording.reader, tracks.fps),
        )
        write_video(path, frames, fps, pixel_aspect_ratio=recording.reader.pixel_aspect_ratio)
        return (path,)
    size, paths, stems = marker_reference_size(tracks), [], _unique_stems(recording.images)
    for t, file in enumerate(track_progress(recording.images, len(recording.images), "drawing")):
        if not file.is_file():
            continue
        if recording.is_images and tracks.xy.shape[1] == 1:
            image = draw_landmarks(recording.read_image(t), tracks.xy[t, 0], tracks.edges)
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
    """Return frame ``t`` with landmarks, limbs and trails.

    A single individual's landmarks are labelled with their names, several with their numbers.

    Args:
        image: (H, W, 3) uint8 RGB; it is not changed.
        tracks, t: the recording's tracks, and the index of this frame.
        size: from :func:`marker_reference_size`.
        trail: number of earlier frames that a trail covers.
    """
    history = tracks.xy[max(t - trail, 0) : t + 1]
    num_individuals = history.shape[1]
    for index in range(num_individuals):
        labels = tracks.names if num_individuals == 1 else [f"#{index + 1}"]
        image = draw_landmarks(
            image, history[-1, index], tracks.edges, names=labels, past=history[:, index], size=size
        )
    return image


def playback_fps(reader: VideoReader, mean_fps: float | None) -> float:
    """Return the mean rate, at which a recording keeps its duration; a high one is slowed down."""
    fps = mean_fps or reader.fps
    return DEFAULT_FPS if fps >= MAX_PLAYBACK_FPS else fps


def _iter_overlays(reader: VideoReader, tracks: Tracks) -> Iterator[Image]:
    reader.skip_color_if_gray()
    size, num_frames = marker_reference_size(tracks), len(tracks.xy)
    for t, image in enumerate(track_progress(reader, num_frames, "drawing")):
        yield draw_tracks(image, tracks, t, size) if t < num_frames else image
