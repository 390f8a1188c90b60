"""Read the frames of finished tracks again, to draw on them."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.grayscale import expand_gray
from components.data.media.image_stack import is_path
from components.data.media.recording import Recording
from components.data.media.video import DEFAULT_FPS, MAX_PLAYBACK_FPS, VideoReader
from components.data.store.reader import is_prepared
from registry.type_aliases import Array
from zoo.tracking.results.fingerprint import check_unchanged

TracksLike = Any  # a `zoo.Tracks`, whose methods import the modules that draw it


def has_source(tracks: TracksLike) -> bool:
    """Return whether tracks name a recording that is still there."""
    files = [tracks.source] if isinstance(tracks.source, str) else tracks.source
    return bool(tracks.source) and all(Path(file).exists() for file in files)


def open_source(tracks: TracksLike, source: Any = None) -> Recording:
    """Open the recording of some tracks, or a `source` as ``zoo.predict`` takes it.

    Raises:
        FileNotFoundError: the recording is unknown or gone.
        ValueError: it has changed since the tracks were found.
    """
    if source is None or (is_path(source) and is_prepared(Path(source))):  # that has only crops
        if not has_source(tracks):
            problem = "has been moved or deleted" if tracks.source else "is not known as a file"
            raise FileNotFoundError(
                f"the recording of these tracks {problem}. Give it as the argument `source`."
            )
        source = tracks.source
        advice = "If it still shows the same frames, give it as the argument `source`."
        check_unchanged(source, tracks.source_digest, advice)
    if not is_path(source):
        return Recording.of_images(source)
    path = Path(source)
    named = [path / Path(name).name for name in tracks.frames] if path.is_dir() else []
    # without the unreadable images
    return Recording(path, named if named and all(map(Path.is_file, named)) else None)


def list_predicted(tracks: TracksLike) -> Sequence[int]:
    """Return the numbers of the frames that were predicted."""
    frames = tracks.predicted_frames
    return range(len(tracks.xy)) if frames is None else list(frames.tolist())


def iter_images(
    recording: Recording, tracks: TracksLike, frames: Sequence[int], strict: bool = True
) -> Iterator[tuple[int, Array]]:
    """Yield the number and the image (H, W, 3) uint8 RGB of frames, in a video evenly spaced.

    Raises:
        ValueError: with ``strict``, the recording is shorter than the tracks, or has another size.
    """
    if recording.reader is None:
        images: Iterator[Array] = map(recording.read, frames)
    else:
        part = range(frames[0], frames[-1] + 1, _get_step(frames))
        images = map(expand_gray, recording.reader.iter_part(part))
    advice = "Give the recording in which these landmarks were found."
    for t in frames:
        try:
            image = next(images)
        except IndexError, StopIteration:
            if not strict:
                return
            raise ValueError(f"'{recording.path}' has no frame {t}. {advice}") from None
        fits = tracks.sizes is None or np.array_equal(image.shape[1::-1], tracks.sizes[t])
        if strict and not fits:
            raise ValueError(f"frame {t} of '{recording.path}' has another size. {advice}")
        yield t, image


def playback_fps(reader: VideoReader | None, mean_fps: float | None) -> float:
    """Return the mean rate, at which a recording keeps its duration; a high one is slowed down."""
    fps = mean_fps or (DEFAULT_FPS if reader is None else reader.fps)
    return DEFAULT_FPS if fps >= MAX_PLAYBACK_FPS else fps


def describe_playback(recording: Recording, tracks: TracksLike) -> tuple[float, float]:
    """Return the frame rate and the pixel aspect ratio of a video of the predicted frames."""
    reader = recording.reader
    fps = playback_fps(reader, tracks.fps) / _get_step(list_predicted(tracks))
    return fps, 1.0 if reader is None else reader.pixel_aspect_ratio


def _get_step(frames: Sequence[int]) -> int:
    return frames[1] - frames[0] if len(frames) > 1 else 1
