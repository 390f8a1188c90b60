"""Videos that a model draws: a picture that moves like another video, and what follows a clip."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from components.data.media.video import (
    VideoReader,
    is_image,
    iter_frames,
    read_image,
    write_gif,
    write_video,
)
from components.steps.relative_motion import pose_distance
from components.visualization.draw import add_border
from registry.errors import ConfigError
from registry.runtime.progress import track_progress
from zoo.models.load import best_device, load

Frame = NDArray[np.uint8]  # (H, W, 3) RGB


@dataclass(frozen=True, slots=True)
class AnimationResult:
    """What :func:`animate` wrote."""

    out: Path
    frames: int
    stated: int  # of the driving video; more than ``frames`` if it is damaged or cut short
    best_frame: int | None  # number of the driving frame closest to the picture, if requested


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
    """Write a video in which a picture moves like another video; frames are streamed.

    Of a damaged video, the frames that can be read are used, and there is a warning.

    Args:
        ref: as for ``zoo.load``.
        source: the picture.
        driving: video, GIF or folder of images.
        out: .mp4 or .gif. An input is never overwritten.
        absolute: copy the driving poses instead of moving relative to the first one.
        best_frame: move relative to the driving frame whose pose is closest to the picture's.
        side_by_side: picture, driving frame and result in one frame.
        adapt_scale: scale the motion by the spread of the picture's landmarks over the video's.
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
    taken = model.preprocess
    if not hasattr(model, "animator") or taken is None:
        raise ConfigError(
            f"{ref} does not animate images. Give a motion transfer model with an image_size."
        )

    def fitted(frame: Frame) -> Frame:
        image: Frame = taken.fitted(frame)[0]
        return image

    still = fitted(read_image(source))
    reader = None
    if driving.is_dir():
        fps, total = 25.0, sum(map(is_image, driving.iterdir()))
    elif is_image(driving):
        fps, total = 25.0, 1
    else:
        reader = VideoReader(driving)
        fps, total = reader.fps, reader.stated_length

    def moves() -> Iterator[Frame]:
        return map(fitted, iter_frames(driving) if reader is None else reader)

    initial, number = None, None
    if best_frame:
        frames = track_progress(moves(), total, "comparing poses")
        number, initial = nearest_frame(model, still, frames, batch_size)
    elif not absolute:
        initial = next(moves())

    moving = moves()
    pairs = iter_animated_frames(model, still, moving, initial, batch_size, adapt_scale)
    written = 0

    def pictures() -> Iterator[Frame]:
        nonlocal written
        for pair in track_progress(pairs, total, str(out)):
            yield np.concatenate((still, *pair), axis=1) if side_by_side else pair[1]
            written += 1

    if out.suffix.lower() == ".gif":
        write_gif(out, pictures(), fps)
    else:
        heard = reader is not None and driving.suffix.lower() != ".gif"
        write_video(out, pictures(), fps, sound=driving if heard else None)
    stated = written + (reader.missing if reader else 0)
    return AnimationResult(out, written, stated, number)


def forecast(ref: str | Path, clip: str | Path, out: str | Path, *, frames: int = 10) -> int:
    """Write the last frames of a clip and, in a red border, those that a model expects next.

    Args:
        ref: as for ``zoo.load``.
        clip: video, GIF or folder of images.
        out: .mp4 or .gif. The input is never overwritten.
        frames: number of frames to predict.

    Returns:
        The number of frames that the model has seen.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not forecast.
        OSError, ValueError: the clip is too short or cannot be read, or the result not be written.
    """
    clip, out = Path(clip), Path(out)
    check_paths(out, clip)
    if frames < 1:
        raise ValueError(f"--frames must be at least 1, not {frames}.")
    model = load(ref, device=best_device())
    taken = model.preprocess
    if not hasattr(model, "forecast") or taken is None:
        raise ConfigError(f"{ref} does not forecast. Give a model such as forecast-puppets.")
    last = deque((taken.fitted(frame)[0] for frame in iter_frames(clip)), maxlen=model.frames)
    if len(last) < model.frames:
        raise ValueError(f"'{clip}' has {len(last)} frames, but {ref} must see {model.frames}.")
    ((_, seen),) = iter_batches(last, len(last), next(model.parameters()).device)
    predicted = model.forecast(seen[None], frames)[0]
    scale = max(1, 256 // seen.shape[-1])
    shown = [add_border(image, scale) for image in seen]
    shown += [add_border(image, scale, new=True) for image in predicted]
    fps = 25.0 if clip.is_dir() or is_image(clip) else VideoReader(clip).fps
    (write_gif if out.suffix.lower() == ".gif" else write_video)(out, shown, fps)
    return len(seen)


def check_paths(out: Path, *inputs: Path) -> None:
    """Check the paths before anything is loaded; an input is never overwritten."""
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
    """Return number and pixels of the frame whose landmarks are closest to the source's."""
    device = next(model.parameters()).device
    ((_, image),) = iter_batches([source], 1, device)
    own = model.predict(image).landmarks
    best: tuple[float, int, Frame] | None = None
    seen = 0
    for batch, images in iter_batches(frames, batch_size, device):
        distance = pose_distance(model.predict(images).landmarks, own)
        place = int(distance.argmin())
        nearest = float(distance[place])
        if best is None or nearest < best[0]:
            best = nearest, seen + place, batch[place]
        seen += len(batch)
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
    pair = [next(iter_batches([still], 1, device))[1][0] for still in stills]
    move = model.animator(*pair, adapt_scale=adapt_scale)
    for batch, images in iter_batches(frames, batch_size, device):
        pixels = move(images).clamp(0, 1).mul(255).round().byte()
        yield from zip(batch, pixels.permute(0, 2, 3, 1).cpu().numpy())
