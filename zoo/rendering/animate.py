"""Motion transfer: animate a source image with the motion of a driving video."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor

from components.data.media.images import read_image
from components.data.media.resize import fit_image
from components.ops.confidence import MIN_SCORE
from components.steps.relative_motion import pose_distance
from components.steps.rendering import as_renders, start_animation
from registry.contract import Outputs
from registry.errors import ConfigError
from registry.io.folders import check_not_input
from registry.protocols import Renders
from registry.runtime.progress import track_progress, write_line
from zoo.models.load import best_device, load
from zoo.rendering.canvas import Canvas, Drawing, check_layer
from zoo.rendering.display_aspect import Image, resize, scale_to_height
from zoo.rendering.driving import DrivingVideo
from zoo.rendering.subject_windows import SubjectWindows

MAX_BATCH_PIXELS = 2**19  # that are rendered at a time; more only fill the memory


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
    crop: bool = False,
    box: Sequence[int] | None = None,
    layer: str = "render",
) -> AnimationResult:
    """Write a video in which an image moves like the driving video; frames are streamed.

    A model with a ``working_size`` renders the whole image at its own size; only such a model takes
    ``crop``, ``box`` and ``layer``. Any other renders what it sees of the image, at the model's
    size and in that part's aspect ratio. Each frame is shown when the driving video shows it. Of
    a damaged video, the readable frames are used, with a warning.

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
        crop: follow the video's moving subject, as ``prepare video`` does, and find the subject of
            the image. If the model has layers, the subject also travels through the image.
        box: (left, top, width, height) in pixels: the part of the image to animate.
        layer: ``render``, or the ``mask``, ``foreground`` or ``background`` of a model with layers.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not animate images.
        OSError, ValueError: an input cannot be read, or the result cannot be written.
    """
    source, driving, out = Path(source), Path(driving), Path(out)
    check_paths(out, source, driving)
    if batch_size < 1:
        raise ValueError(f"batch_size must be at least 1, not {batch_size}.")
    model = load(ref, device=best_device())
    if (renders := as_renders(model)) is None or model.preprocess is None:
        raise ConfigError(
            f"{ref} does not animate images. Give a motion transfer model with an image_size."
        )
    drawing = Drawing(model, ref, box)
    if crop or layer != "render":
        drawing.require_own_size("--crop" if crop else "--layer")
    check_layer(layer, renders.layer_names)
    picture, video = read_image(source), DrivingVideo(driving)
    crop_scale = model.ood_detector.room if model.ood_detector else None
    windows = SubjectWindows(driving, video.fps, crop_scale) if crop else None
    canvas = windows.find(picture) if windows and box is None else drawing.canvas(picture)

    own_size = renders.driver is not None and renders.working_size is not None
    pairs, initial, start = _iter_seen(model, video, windows, own_size), None, None
    if best_frame:
        seen = track_progress((each for _, each in pairs), video.expected_length, "comparing poses")
        source_image = fit_image(canvas.region, model.preprocess.image_size)[0]
        start, initial = nearest_frame(model, source_image, seen, batch_size)
    elif not absolute:
        start, initial = 0, next(pairs)[1]
    pairs = _iter_seen(model, video, windows, own_size)
    outputs = iter_outputs(renders, drawing, canvas, pairs, initial, batch_size, adapt_scale)
    whole, num_written = Drawing(model, ref), 0  # the box is the source's alone
    first = whole.canvas(next(iter(video))) if side_by_side else None

    def iter_frames() -> Iterator[Image]:
        nonlocal num_written
        for frame, batch, row in track_progress(outputs, video.expected_length, str(out)):
            centre = windows.destination(num_written, canvas, start) if windows else None
            render = canvas.compose(batch, row, layer, centre)
            if first is not None:
                yield _side_by_side(canvas, first, whole.canvas(frame).picture, render)
            else:
                yield resize(render, canvas.size)
            num_written += 1

    video.write_alike(out, iter_frames())
    for error in sorted(video.errors):
        write_line(f"left out: {error}")
    stated = num_written + video.num_unreadable
    return AnimationResult(out, num_written, stated, start if best_frame else None)


def _iter_seen(
    model: Any, video: DrivingVideo, windows: SubjectWindows | None, own_size: bool
) -> Iterator[tuple[Image, Image]]:
    """Yield each driving frame, and what the model sees of it."""
    size = None
    for number, frame in enumerate(video):
        if own_size and windows is None:
            size = size or (frame.shape[1], frame.shape[0])  # the images of a folder may differ
            yield frame, resize(frame, size)
        elif windows is None:
            yield frame, model.preprocess.fitted(frame)[0]
        else:
            yield frame, windows.cut(number, frame, model.preprocess.image_size)


def _side_by_side(source: Canvas, first: Canvas, driving: Image, render: Image) -> Image:
    """Return a row of three pictures; each driving frame takes the place of the first one."""
    size, driving_size = (
        scale_to_height(each.size, source.row_height(first)) for each in (source, first)
    )
    panels = (source.picture, size), (driving, driving_size), (render, size)
    return np.hstack([resize(*panel) for panel in panels])


def check_paths(out: Path, *inputs: Path) -> None:
    """Check the paths before the model is loaded; an input is never overwritten."""
    if out.suffix.lower() not in (".mp4", ".gif"):
        raise ValueError(f"--out '{out}' must end in .mp4 or .gif.")
    for path in inputs:
        if not path.exists():
            raise FileNotFoundError(f"there is no input '{path}'. Give an image and a video.")
    check_not_input(out, inputs)


def iter_batches(
    frames: Iterable[Image], size: int, device: torch.device
) -> Iterator[tuple[list[Image], Tensor]]:
    """Yield the frames of each batch, and the batch (T, 3, H, W) in [0, 1]."""
    frames = iter(frames)
    while batch := list(islice(frames, size)):
        images = torch.from_numpy(np.stack(batch)).to(device)
        yield batch, images.permute(0, 3, 1, 2).float() / 255


def nearest_frame(
    model: Any, source: Image, frames: Iterable[Image], batch_size: int
) -> tuple[int, Image]:
    """Return the index and the pixels of the frame whose landmarks are closest to the source's."""
    device = next(model.parameters()).device
    ((_, image),) = iter_batches([source], 1, device)
    source_landmarks = model.predict(image).landmarks
    best: tuple[float, int, Image] | None = None  # distance, index, frame
    offset = 0
    for batch, images in iter_batches(frames, batch_size, device):
        landmarks = model.predict(images).landmarks
        distances = pose_distance(landmarks, source_landmarks)
        if landmarks.score is not None:  # a frame in which nothing was found has no pose
            distances[(landmarks.score <= MIN_SCORE).all(dim=1)] = torch.inf
        row = int(distances.argmin())
        distance = float(distances[row])
        if best is None or distance < best[0]:
            best = distance, offset + row, batch[row]
        offset += len(batch)
    if best is None:
        raise ValueError("the driving video has no frames. Give another one.")
    return best[1:]


def iter_outputs(
    model: Renders,
    drawing: Drawing,
    canvas: Canvas,
    frames: Iterable[tuple[Image, Image]],
    initial: Image | None,
    batch_size: int,
    adapt_scale: bool = False,
) -> Iterator[tuple[Image, Outputs, int]]:
    """Render the window of a canvas in the pose of each driving frame.

    Args:
        model, drawing, canvas: what draws, how, and its source.
        frames: each driving frame, and what the model sees of it.
        initial: what it sees of the frame in the source's pose; None copies the driving poses.
        batch_size: the most frames at a time; fewer if they are large.
        adapt_scale: see :func:`animate`.

    Yields:
        The driving frame, the outputs of its batch, and its row in them.
    """
    source = drawing.to_tensor([canvas.region])
    start = None if initial is None else drawing.to_tensor([initial])
    draw = start_animation(model, source, start, adapt_scale)
    num_pixels = max(image[0, 0].numel() for image in (source, start) if image is not None)
    batch_size = min(batch_size, max(MAX_BATCH_PIXELS // num_pixels, 1))
    frames = iter(frames)
    while batch := list(islice(frames, batch_size)):
        outputs = draw(drawing.to_tensor([seen for _, seen in batch]))
        for row, (frame, _) in enumerate(batch):
            yield frame, outputs, row
