"""Video prediction: write the frames that a model expects after a clip."""

from collections import deque
from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from typing import Any

import numpy as np

from components.layers.condition import Choice, find_condition
from components.pipelines.pose_forecast import PoseForecast
from components.visualization.images import BORDER_COLOURS
from registry.errors import ConfigError
from registry.findings import Finding
from registry.limits import MAX_FORECAST_FPS, check_forecast_length, refuse_above
from registry.protocols import Forecasts
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from registry.wording import format_count
from zoo.models.load import best_device, load
from zoo.rendering.animate import check_paths
from zoo.rendering.canvas import Drawing
from zoo.rendering.clip_files import find_uneven_times, open_clip, write_clip

FINAL_SECONDS = 0.8  # over which the frame rate at a clip's end is measured
ASSUMED_FPS = "'{path}' has no timestamps, so it counts as {fps:g} frames per second. Give --fps."


def forecast(
    ref: str | Path,
    clip: str | Path,
    out: str | Path,
    *,
    frames: int = 10,
    fps: float | None = None,
    box: Sequence[int] | None = None,
    border: bool = True,
    condition: Choice = None,
) -> int:
    """Write the last frames of a clip and, in a red border, those that a model predicts next.

    A model with a ``working_size`` moves the pixels of the last frame, and the result has the size
    of the clip, with the border inside it. Any other renders at its own size.

    Args:
        ref: as for ``zoo.load``.
        clip: video, GIF or folder of images; one picture, if the model needs no more.
        out: .mp4 or .gif. The input is never overwritten.
        frames: number of frames to predict.
        fps: the clip's frames per second, in place of its timestamps. Without it, the forecast
            has the rate of the clip's last frames, or 25 if these have no timestamps.
        box: (left, top, width, height) in pixels: the part of the frames to forecast, for a model
            with a ``working_size``. For a model of heads, it only chooses the head.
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
    check_forecast_length(frames, "--frames")
    if fps is not None and not fps > 0:
        raise ValueError(f"--fps must be a positive number of frames per second, not {fps}.")
    refuse_above(MAX_FORECAST_FPS, fps, "--fps", "frames per second")
    model = load(ref, device=best_device())
    if model.preprocess is None or not isinstance(model, Forecasts):
        raise ConfigError(f"{ref} does not forecast. Give a model such as forecast-people.")
    layer = find_condition(model)
    if layer is None and condition is not None:
        raise ConfigError(f"{ref} takes no condition. Leave out --condition.")
    if layer is not None and condition is None:
        raise ConfigError(f"{ref} needs --condition with {layer.describe()}.")
    options: dict[str, Any] = {} if layer is None else {"condition": layer.parse(condition, 1)}
    drawing = Drawing(model, ref, box)
    video = open_clip(clip, drawing.background)
    times = find_uneven_times(video) if fps is None else None
    if fps is None and isinstance(model, PoseForecast) and video.stated_fps is None:
        write_line(Finding("assumed_fps", ASSUMED_FPS, "note", path=clip, fps=video.fps))
    fps = fps or _measure_final_rate(times) or video.fps
    stride, least, most = 1, model.frames, model.frames
    if isinstance(model, PoseForecast):  # it sees a time, whatever the frame rate
        stride, least, most = model.choose_frames(fps)
        options |= {"fps": fps, "stride": stride}
    context = list(deque(video, maxlen=most))
    if len(context) < least:
        raise ValueError(
            f"'{clip}' has {format_count(len(context), 'frame')}, but {ref} must see {least}."
        )
    canvas = drawing.canvas(context[-1])
    drawing.check(context, clip)
    seen = (drawing.canvas(frame).picture for frame in context)
    given = slice((len(context) - 1) % stride, None, stride)
    if times is not None:
        times = times[-len(context) :] - times[-len(context)]
        if isinstance(model, PoseForecast):
            options["times"] = times[given]
        times = np.append(times, times[-1] + np.arange(1, frames + 1) / fps)
    where = f"the last frame of '{clip}'" if video.expected_length > 1 else f"'{clip}'"
    renders = drawing.forecast(context[given], canvas, frames, where, **options)
    predicted = map(canvas.paste, renders)
    output = (
        canvas.present(frame, BORDER_COLOURS[number >= len(context)] if border else None)
        for number, frame in enumerate(chain(seen, predicted))
    )
    write_clip(out, output, fps, times=times, inputs=[clip])
    return len(context)


def _measure_final_rate(times: Array | None) -> float | None:
    """Return the frames per second at a clip's end, which a phone lowers in dim light."""
    if times is None:
        return None
    first = min(int(np.searchsorted(times, times[-1] - FINAL_SECONDS)), len(times) - 2)
    seconds = float(times[-1] - times[first])
    return min((len(times) - 1 - first) / seconds, MAX_FORECAST_FPS) if seconds else None
