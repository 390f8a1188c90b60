"""Motion transfer: animate a source image with the motion of a driving video."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from components.data.media.files import is_image
from components.data.media.frame_iterators import iter_readable_frames
from components.data.media.images import read_image
from components.data.media.resize import fit_image
from components.data.media.skipped_files import report_all_but_images
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_gif, write_video
from components.steps.relative_motion import pose_distance, relative_motion
from registry.contract import Landmarks, Outputs
from registry.errors import ConfigError
from registry.io.folders import check_not_input, claim_file
from registry.runtime.progress import track_progress, write_line
from zoo.models.load import best_device, load
from zoo.recordings.recording import is_single_image
from zoo.rendering.canvas import Canvas, check_layer, renders_any_size, require_any_size, with_box
from zoo.rendering.display_aspect import display_size, resize, scale_to_height
from zoo.rendering.subject_windows import Follower

Frame = NDArray[np.uint8]  # (H, W, 3) RGB

PLAYBACK_FPS = 25.0  # of a video that is made from images, which have no frame rate
SILENT_SUFFIXES = (".gif", ".tif", ".tiff")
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
    preprocess = model.preprocess
    if not hasattr(model, "animator") or preprocess is None:
        raise ConfigError(
            f"{ref} does not animate images. Give a motion transfer model with an image_size."
        )
    for option, is_set in (("--crop", crop), ("--box", box), ("--layer", layer != "render")):
        if is_set:
            require_any_size(model, ref, option)
    check_layer(model, layer)
    picture = read_image(source)
    reader, errors = None, set[str]()
    if driving.is_dir():
        report_all_but_images(driving)
        fps, total = PLAYBACK_FPS, sum(map(is_image, driving.iterdir()))
    elif is_single_image(driving):
        fps, total = PLAYBACK_FPS, 1
    else:
        reader = VideoReader(driving)
        fps, total = reader.fps, reader.expected_length
    follower = None
    if crop:
        follower = Follower(driving, fps, model.ood_detector.room if model.ood_detector else None)
    if follower is not None and box is None:
        canvas = follower.find(picture)
    else:
        canvas = Canvas.fitted(picture, with_box(preprocess, box))
    source_image = fit_image(canvas.region, preprocess.image_size)[0]

    def iter_driving_frames() -> Iterator[tuple[Frame, Frame]]:
        """Yield each frame, and what the model sees of it."""
        frames = iter_readable_frames(driving, errors) if reader is None else reader
        for number, frame in enumerate(frames):
            if follower is None:
                yield frame, preprocess.fitted(frame)[0]
            else:
                yield frame, follower.cut(number, frame, preprocess.image_size)

    initial, best_index = None, None
    if best_frame:
        candidates = track_progress((f for _, f in iter_driving_frames()), total, "comparing poses")
        best_index, initial = nearest_frame(model, source_image, candidates, batch_size)
    elif not absolute:
        initial = next(iter_driving_frames())[1]

    def iter_own_size() -> Iterator[tuple[Frame, Frame]]:
        initial_index = None if initial is None else best_index or 0
        pairs = iter_outputs(model, canvas, iter_driving_frames(), initial, batch_size, adapt_scale)
        for number, (frame, outputs, row) in enumerate(pairs):
            centre = follower.destination(number, canvas, initial_index) if follower else None
            yield frame, canvas.compose(outputs, row, layer, centre)

    first_frame = next(iter_readable_frames(driving))
    if renders_any_size(model):
        pairs, source_panel = iter_own_size(), picture
        source_size = picture.shape[1], picture.shape[0]
        driving_size = first_frame.shape[1], first_frame.shape[0]
        height = source_size[1]
    else:
        seen = (fitted for _, fitted in iter_driving_frames())
        pairs = iter_animated_frames(model, source_image, seen, initial, batch_size, adapt_scale)
        source_panel = source_image
        source_size, driving_size = (
            display_size(preprocess.fitted(image)[1], preprocess.image_size)
            for image in (picture, first_frame)
        )
        height = max(source_size[1], driving_size[1])
    if side_by_side:
        source_size = scale_to_height(source_size, height)
        driving_size = scale_to_height(driving_size, height)
        source_panel = resize(source_panel, source_size)
    num_written = 0

    def iter_output_frames() -> Iterator[Frame]:
        nonlocal num_written
        for driving_frame, animated in track_progress(pairs, total, str(out)):
            frame = resize(animated, source_size)
            if side_by_side:
                frame = np.hstack((source_panel, resize(driving_frame, driving_size), frame))
            yield frame
            num_written += 1

    times = None if reader is None else uneven_times(reader)
    with claim_file(out):
        if out.suffix.lower() == ".gif":
            write_gif(out, iter_output_frames(), fps, times=times)
        else:
            may_have_audio = reader is not None and driving.suffix.lower() not in SILENT_SUFFIXES
            sound = driving if may_have_audio else None
            write_video(out, iter_output_frames(), fps, sound=sound, times=times)
    for error in sorted(errors):
        write_line(f"left out: {error}")
    num_unreadable = reader.missing if reader else len(errors)
    return AnimationResult(out, num_written, num_written + num_unreadable, best_index)


def uneven_times(reader: VideoReader) -> NDArray[np.float64] | None:
    """Return the seconds at which a video shows its frames; None if they follow its frame rate."""
    times = reader.timestamps()
    if times is None or np.abs(times * reader.fps - np.arange(len(times))).max() < 0.5:
        return None
    return times


def check_paths(out: Path, *inputs: Path) -> None:
    """Check the paths before the model is loaded; an input is never overwritten."""
    if out.suffix.lower() not in (".mp4", ".gif"):
        raise ValueError(f"--out '{out}' must end in .mp4 or .gif.")
    for path in inputs:
        if not path.exists():
            raise FileNotFoundError(f"there is no input '{path}'. Give an image and a video.")
    check_not_input(out, inputs)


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


def iter_outputs(
    model: Any,
    canvas: Canvas,
    frames: Iterable[tuple[Frame, Frame]],
    initial: Frame | None,
    batch_size: int,
    adapt_scale: bool,
) -> Iterator[tuple[Frame, Outputs, int]]:
    """Render the window of a canvas, at its own size, in the pose of each driving frame.

    Args:
        model: one that renders at any size.
        canvas: of the source.
        frames: each driving frame, and what the model sees of it.
        initial: what it sees of the frame in the source's pose; None copies the driving poses.
        batch_size: the most frames at a time; fewer if they are large.
        adapt_scale: see :func:`animate`.

    Yields:
        The driving frame, the outputs of its batch, and its row in them.
    """
    source = canvas.to_tensor(model)
    render_poses = model.renderer(source)

    def find_landmarks(images: Sequence[Frame]) -> Landmarks:
        ((_, batch),) = iter_batches(images, len(images), source.device)
        landmarks: Landmarks = model.predict(batch).landmarks
        return landmarks

    source_landmarks = canvas.find_landmarks(model)
    initial_landmarks = None if initial is None else find_landmarks([initial])
    batch_size = min(batch_size, max(MAX_BATCH_PIXELS // source[0, 0].numel(), 1))
    frames = iter(frames)
    while batch := list(islice(frames, batch_size)):
        landmarks = find_landmarks([seen for _, seen in batch])
        if initial_landmarks is not None:
            landmarks = relative_motion(source_landmarks, landmarks, initial_landmarks, adapt_scale)
        outputs = render_poses(landmarks)
        for row, (frame, _) in enumerate(batch):
            yield frame, outputs, row
