"""Video prediction: write the frames that a model expects after a clip."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import Any

import torch
from torch.nn.functional import interpolate

from components.data.media.skipped_files import report_all_but_images
from components.data.media.video import VideoReader, iter_frames
from components.data.media.video_writer import write_gif, write_video
from components.visualization.images import BORDER_COLOURS, BORDER_WIDTH, add_border, to_uint8
from registry.errors import ConfigError
from registry.io.folders import claim_file
from zoo.models.load import best_device, load
from zoo.models.preprocess import Preprocess
from zoo.recordings.recording import is_single_image
from zoo.rendering.animate import PLAYBACK_FPS, Frame, check_paths, iter_batches
from zoo.rendering.canvas import Canvas, renders_any_size, require_any_size, with_box
from zoo.rendering.display_aspect import display_size

DISPLAY_SIZE = 256  # pixels; smaller frames are enlarged by a whole factor, up to this size


def forecast(
    ref: str | Path,
    clip: str | Path,
    out: str | Path,
    *,
    frames: int = 10,
    box: Sequence[int] | None = None,
    border: bool = True,
) -> int:
    """Write the last frames of a clip and, in a red border, those that a model predicts next.

    A model with a ``working_size`` moves the pixels of the last frame, and the result has the size
    of the clip, with the border inside it. Any other renders at its own size.

    Args:
        ref: as for ``zoo.load``.
        clip: video, GIF or folder of images.
        out: .mp4 or .gif. The input is never overwritten.
        frames: number of frames to predict.
        box: (left, top, width, height) in pixels: the part of the frames to forecast, for a model
            with a ``working_size``.
        border: draw the borders, grey and red.

    Returns:
        The number of context frames that the model was given.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not forecast.
        OSError, ValueError: the clip is too short or cannot be read, or the result cannot be
            written.
    """
    clip, out = Path(clip), Path(out)
    check_paths(out, clip)
    if frames < 1:
        raise ValueError(f"--frames must be at least 1, not {frames}.")
    model = load(ref, device=best_device())
    preprocess = model.preprocess
    if not hasattr(model, "forecast") or preprocess is None:
        raise ConfigError(f"{ref} does not forecast. Give a model such as forecast-puppets.")
    if box is not None:
        require_any_size(model, ref, "--box")
    report_all_but_images(Path(clip))
    context = deque(iter_frames(clip), maxlen=model.frames)
    if len(context) < model.frames:
        raise ValueError(f"'{clip}' has {len(context)} frames, but {ref} must see {model.frames}.")
    draw = _iter_own_size if renders_any_size(model) else _iter_model_size
    output = draw(model, with_box(preprocess, box), list(context), frames, border)
    fps = PLAYBACK_FPS if clip.is_dir() or is_single_image(clip) else VideoReader(clip).fps
    write = write_gif if out.suffix.lower() == ".gif" else write_video
    with claim_file(out):
        write(out, output, fps)
    return len(context)


def _iter_own_size(
    model: Any, preprocess: Preprocess, context: list[Frame], steps: int, border: bool
) -> Iterator[Frame]:
    """Yield the context and the forecast, one frame at a time since they may be large."""
    canvas = Canvas.fitted(context[-1], preprocess)
    last = canvas.to_tensor(model)
    with torch.no_grad():
        states = model.predictor(model.read(preprocess(context).images[None]), steps)[:, -steps:]
    predicted = (canvas.paste(model.render(last, state)[0, 0]) for state in states.split(1, dim=1))
    for number, frame in enumerate(chain(context, predicted)):
        if border:
            frame, colour = frame.copy(), BORDER_COLOURS[number >= len(context)]
            frame[:BORDER_WIDTH] = frame[-BORDER_WIDTH:] = colour
            frame[:, :BORDER_WIDTH] = frame[:, -BORDER_WIDTH:] = colour
        yield frame


def _iter_model_size(
    model: Any, preprocess: Preprocess, context: list[Frame], steps: int, border: bool
) -> Iterator[Frame]:
    """Yield the context and the forecast as the model sees them, enlarged."""
    images, affines = zip(*map(preprocess.fitted, context))
    ((_, observed),) = iter_batches(images, len(images), next(model.parameters()).device)
    predicted = model.forecast(observed[None], steps)[0]
    side = observed.shape[-1]
    width, height = display_size(affines[-1], side * max(1, DISPLAY_SIZE // side))
    for number, image in enumerate(chain(observed, predicted)):
        enlarged = interpolate(image[None].float(), (height, width), mode="nearest-exact")[0]
        yield add_border(enlarged, 1, new=number >= len(observed)) if border else to_uint8(enlarged)
