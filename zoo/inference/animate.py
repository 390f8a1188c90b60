"""Motion transfer: animate a source image with the motion of a driving video."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from components.data.media.files import is_image
from components.data.media.images import read_image
from components.data.media.video import VideoReader, iter_frames
from components.data.media.video_writer import write_gif, write_video
from components.steps.relative_motion import pose_distance
from registry.errors import ConfigError
from registry.runtime.progress import track_progress
from zoo.inference.display_aspect import display_size, resize, scale_to_height
from zoo.inference.recordings import is_single_image
from zoo.models.load import best_device, load

Frame = NDArray[np.uint8]  # (H, W, 3) RGB

PLAYBACK_FPS = 25.0  # of a video that is made from images, which have no frame rate
SILENT_SUFFIXES = (".gif", ".tif", ".tiff")


@dataclass(frozen=True, slots=True)
class AnimationResult:
    """What :func:`animate` wrote."""

    out: Path
    frames: int
    stated: int  # frames that the driving video declares; more than ``frames`` if it is damaged
    best_frame: int | None  # index of the driving frame closest to the source, if requested


def animate(
    ref: str | Path,
    source: str | Path,
    driving: str | Path,
    out: str | Path,
    *,
    absolute: bool = False,
    best_frame: bool = False,
    side_by_side: bool = False,
    adapt_scale: bool = False,
    batch_size: int = 8,
) -> AnimationResult:
    """Write a video in which an image moves like the driving video; frames are streamed.

    The result has the aspect ratio of what the model sees of the image. Of a damaged video, the
    readable frames are used, with a warning.

    Args:
        ref: as for ``zoo.load``.
        source: the image.
        driving: video, GIF or folder of images.
        out: .mp4 or .gif. An input is never overwritten.
        absolute: copy the driving poses instead of moving relative to the first one.
        best_frame: move relative to the driving frame whose pose is closest to the source's.
        side_by_side: show source, driving frame and result next to each other.
        adapt_scale: scale the motion by the spread of the source's landmarks over the video's.
        batch_size: frames in memory at a time.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not animate images.
        OSError, ValueError: an input cannot be read, or the result cannot be written.
    """
    source, driving, out = Path(source), Path(driving), Path(out)
    check_paths(out, source, driving)
    if batch_size < 1:
        raise ValueError(f"batch_size must be at least 1, not {batch_size}.")
    model = load(ref, device=best_device())
    preprocess = model.preprocess
    if not hasattr(model, "animator") or preprocess is None:
        raise ConfigError(
            f"{ref} does not animate images. Give a motion transfer model with an image_size."
        )
    source_image, source_affine = preprocess.fitted(read_image(source))
    reader = None
    if driving.is_dir():
        fps, total = PLAYBACK_FPS, sum(map(is_image, driving.iterdir()))
    elif is_single_image(driving):
        fps, total = PLAYBACK_FPS, 1
    else:
        reader = VideoReader(driving)
        fps, total = reader.fps, reader.stated_length

    def iter_driving_frames() -> Iterator[Frame]:
        frames = iter_frames(driving) if reader is None else reader
        return (preprocess.fitted(frame)[0] for frame in frames)

    initial, best_index = None, None
    if best_frame:
        candidates = track_progress(iter_driving_frames(), total, "comparing poses")
        best_index, initial = nearest_frame(model, source_image, candidates, batch_size)
    elif not absolute:
        initial = next(iter_driving_frames())

    source_size = display_size(source_affine, preprocess.image_size)
    if side_by_side:
        driving_affine = preprocess.fitted(next(iter_frames(driving)))[1]
        driving_size = display_size(driving_affine, preprocess.image_size)
        height = max(source_size[1], driving_size[1])
        source_size = scale_to_height(source_size, height)
        driving_size = scale_to_height(driving_size, height)
        source_panel = resize(source_image, source_size)
    pairs = iter_animated_frames(
        model, source_image, iter_driving_frames(), initial, batch_size, adapt_scale
    )
    num_written = 0

    def iter_output_frames() -> Iterator[Frame]:
        nonlocal num_written
        for driving_frame, animated in track_progress(pairs, total, str(out)):
            frame = resize(animated, source_size)
            if side_by_side:
                frame = np.hstack((source_panel, resize(driving_frame, driving_size), frame))
            yield frame
            num_written += 1

    if out.suffix.lower() == ".gif":
        write_gif(out, iter_output_frames(), fps)
    else:
        may_have_audio = reader is not None and driving.suffix.lower() not in SILENT_SUFFIXES
        write_video(out, iter_output_frames(), fps, sound=driving if may_have_audio else None)
    num_unreadable = reader.missing if reader else 0
    return AnimationResult(out, num_written, num_written + num_unreadable, best_index)


def check_paths(out: Path, *inputs: Path) -> None:
    """Check the paths before the model is loaded; an input is never overwritten."""
    if out.suffix.lower() not in (".mp4", ".gif"):
        raise ValueError(f"--out '{out}' must end in .mp4 or .gif.")
    for path in inputs:
        if not path.exists():
            raise FileNotFoundError(f"there is no input '{path}'. Give an image and a video.")
        if out.exists() and out.samefile(path):
            raise ValueError(f"--out '{out}' is an input. Give another --out.")


def iter_batches(
    frames: Iterable[Frame], size: int, device: torch.device
) -> Iterator[tuple[list[Frame], Tensor]]:
    """Yield the frames of each batch, and the batch (T, 3, H, W) in [0, 1]."""
    frames = iter(frames)
    while batch := list(islice(frames, size)):
        images = torch.from_numpy(np.stack(batch)).to(device)
        yield batch, images.permute(0, 3, 1, 2).float() / 255


def nearest_frame(
    model: Any, source: Frame, frames: Iterable[Frame], batch_size: int
) -> tuple[int, Frame]:
    """Return the index and the pixels of the frame whose landmarks are closest to the source's."""
    device = next(model.parameters()).device
    ((_, image),) = iter_batches([source], 1, device)
    source_landmarks = model.predict(image).landmarks
    best: tuple[float, int, Frame] | None = None  # distance, index, frame
    offset = 0
    for batch, images in iter_batches(frames, batch_size, device):
        distances = pose_distance(model.predict(images).landmarks, source_landmarks)
        row = int(distances.argmin())
        distance = float(distances[row])
        if best is None or distance < best[0]:
            best = distance, offset + row, batch[row]
        offset += len(batch)
    if best is None:
        raise ValueError("the driving video has no frames. Give another one.")
    return best[1:]


def iter_animated_frames(
    model: Any,
    source: Frame,
    frames: Iterable[Frame],
    initial: Frame | None,
    batch_size: int,
    adapt_scale: bool = False,
) -> Iterator[tuple[Frame, Frame]]:
    """Yield each driving frame with the source in its pose, both (H, W, 3) uint8."""
    device = next(model.parameters()).device
    stills = [source] if initial is None else [source, initial]
    tensors = [next(iter_batches([still], 1, device))[1][0] for still in stills]
    animator = model.animator(*tensors, adapt_scale=adapt_scale)
    for batch, images in iter_batches(frames, batch_size, device):
        pixels = animator(images).clamp(0, 1).mul(255).round().byte()
        yield from zip(batch, pixels.permute(0, 2, 3, 1).cpu().numpy())
