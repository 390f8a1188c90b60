"""Video prediction: write the frames that a model expects after a clip."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from typing import Any

from components.data.media.displayed import iter_displayed
from components.layers.condition import Choice, find_condition
from components.pipelines.pose_forecast import PoseForecast
from components.visualization.images import BORDER_COLOURS
from registry.errors import ConfigError
from registry.protocols import Forecasts
from registry.wording import format_count
from zoo.models.load import best_device, load
from zoo.rendering.animate import check_paths
from zoo.rendering.canvas import Drawing
from zoo.rendering.driving import DrivingVideo, write_clip


def forecast(
    ref: str | Path,
    clip: str | Path,
    out: str | Path,
    *,
    frames: int = 10,
    box: Sequence[int] | None = None,
    border: bool = True,
    condition: Choice = None,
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
        condition: the name or number of a class, or a vector, for a model that takes one.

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
    if model.preprocess is None or not isinstance(model, Forecasts):
        raise ConfigError(f"{ref} does not forecast. Give a model such as forecast-people.")
    layer = find_condition(model)
    if layer is None and condition is not None:
        raise ConfigError(f"{ref} takes no condition. Leave out --condition.")
    if layer is not None and condition is None:
        raise ConfigError(f"{ref} needs --condition with {layer.describe()}.")
    options: dict[str, Any] = {} if layer is None else {"condition": layer.parse(condition, 1)}
    drawing, fps = Drawing(model, ref, box), DrivingVideo(clip).fps
    stride, least, most = 1, model.frames, model.frames
    if isinstance(model, PoseForecast):  # it sees a time, whatever the frame rate
        stride, least, most = model.choose_frames(fps)
        options |= {"fps": fps, "stride": stride}
    context = list(deque(iter_displayed(clip, background=drawing.background), maxlen=most))
    if len(context) < least:
        raise ValueError(
            f"'{clip}' has {format_count(len(context), 'frame')}, but {ref} must see {least}."
        )
    canvas = drawing.canvas(context[-1])
    drawing.check(context, clip)
    seen = (drawing.canvas(frame).picture for frame in context)
    given = context[(len(context) - 1) % stride :: stride]
    predicted = map(canvas.paste, drawing.forecast(given, canvas, frames, **options))
    output = (
        canvas.present(frame, BORDER_COLOURS[number >= len(context)] if border else None)
        for number, frame in enumerate(chain(seen, predicted))
    )
    write_clip(out, output, fps)
    return len(context)
