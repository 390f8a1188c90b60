"""Video prediction: draw the frames that a model expects after a clip."""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.recording import Recording
from components.layers.condition import Choice, find_condition
from components.rendering.methods import find_layer_names
from components.visualization.images import BORDER_COLOURS, write_png
from registry.advice import public_function
from registry.contract import Outputs, need
from registry.errors import ConfigError
from registry.findings import Finding
from registry.io.folders import CLIP, PICTURE, claim_file
from registry.limits import MAX_FORECAST_FPS, check_forecast_length, refuse_above
from registry.protocols import Forecasts
from registry.runtime.progress import write_line
from registry.signatures import find_method
from registry.type_aliases import Array, PathLike
from registry.wording import format_count
from zoo.catalog.abilities import advise_models
from zoo.drawing.canvas import Canvas
from zoo.drawing.clip_files import (
    check_paths,
    find_uneven_times,
    list_paths,
    open_clip,
    write_clip,
)
from zoo.drawing.display_aspect import Image, resize, scale_to_height, shrink_to
from zoo.drawing.drawing import Drawing, draws_own_predictions, load_for_drawing
from zoo.drawing.factorization import ALL_LAYERS, draw_panels, draw_rows
from zoo.drawing.render import Render
from zoo.drawing.shots import find_shots
from zoo.models.model import Model
from zoo.tracking.inference.inputs import Source

MAX_COLUMNS = 8  # of the figure of all layers
ROW_HEIGHT = 320  # maximum height of a row of that figure, in pixels
FINAL_SECONDS = 0.8  # over which the frame rate at a clip's end is measured
ASSUMED_FPS = "'{path}' has no timestamps, so it counts as {fps:g} frames per second. Give --fps."


@dataclass(frozen=True, slots=True)
class ForecastResult:
    """What :func:`forecast` wrote."""

    out: Path
    seen: int  # frames that the model was given
    predicted: int


@public_function
def forecast(
    model: Model | PathLike,
    clip: Source,
    out: PathLike | None = None,
    *,
    frames: int = 10,
    fps: float | None = None,
    box: Sequence[int] | None = None,
    border: bool = True,
    condition: Choice = None,
    layer: str = "render",
    device: str | None = None,
) -> Render | ForecastResult:
    """Return the last frames of a clip and, in a red border, those that a model predicts next.

    A model with a ``working_size`` warps the pixels of the last frame, and the result has the size
    of the clip, border included. Any other model renders at the model's size.

    Args:
        model, device: as for :func:`zoo.predict`.
        clip: as :func:`zoo.predict` takes it; one picture is enough if the model needs one frame.
        out: write the result to this .mp4 or .gif, frame by frame, in place of returning it.
        frames: number of frames to predict.
        fps: the clip's frames per second, in place of its timestamps. Without it, the forecast
            has the rate of the clip's last frames, or 25 if these have no timestamps.
        box: (left, top, width, height) in pixels: the part of the frames to forecast, for a model
            with a ``working_size``. For a model of heads, it only chooses the head.
        border: draw a grey border on the given frames, and a red one on the predicted frames.
        condition: the name or number of a class, or a vector, for a model that takes one.
        layer: ``all`` returns one figure instead of a clip, and ``out`` must then be a .png. The
            figure has a column for each of up to eight predicted frames, and rows for the
            landmarks, any mask and foreground, and the renders.

    Returns:
        The clip (T, H, W, 3), whose first ``about["seen"]`` frames are those that the model was
        given. With ``out``, only the path and the numbers of frames are returned.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not forecast.
        OSError, ValueError: the clip is too short or cannot be read, or the result cannot be
            written.
    """
    if layer not in ("render", ALL_LAYERS):
        raise ValueError(f"--layer of a forecast is render or {ALL_LAYERS}, not '{layer}'.")
    paths = list_paths(clip)
    check_paths(out, paths, PICTURE if layer == ALL_LAYERS else CLIP)
    check_forecast_length(frames, "--frames")
    if fps is not None and not fps > 0:
        raise ValueError(f"--fps must be a positive number of frames per second, not {fps}.")
    refuse_above(MAX_FORECAST_FPS, fps, "--fps", "frames per second")
    model, ref = load_for_drawing(model, device)
    if model.preprocess is None or not isinstance(model, Forecasts):
        raise ConfigError(f"{ref} does not forecast. {advise_models('forecast')}")
    if layer == ALL_LAYERS and not draws_own_predictions(model):
        raise ConfigError(f"{ref} has no rows to show. {advise_models('forecast')}")
    options = _parse_condition(model, ref, condition)
    drawing = Drawing(model, ref, box)
    video = open_clip(clip, drawing.background, "clip")
    name = video.path
    # The number of context frames then depends on fps.
    sees_time = find_method(model, "choose_frames") is not None
    times = find_uneven_times(video) if fps is None else None
    if fps is None and sees_time and video.stated_fps is None:
        write_line(Finding("assumed_fps", ASSUMED_FPS, "note", path=name, fps=video.fps))
    fps = fps or _measure_final_rate(times) or video.fps
    stride = 1
    least = model.frames
    most = model.frames
    if sees_time:
        stride, least, most = model.choose_frames(fps)
        options |= {"fps": fps, "stride": stride}
    context, last, length = _read_context(video, drawing, most)
    cut = find_shots(context)[-1].start
    context = context[cut:]
    if len(context) < least:
        count = format_count(len(context), "frame") + (" after its last cut" if cut else "")
        raise ValueError(f"'{name}' has {count}, but {ref} must see {least}.")
    canvas = drawing.canvas(last)
    drawing.check([last], name)

    def iter_last(count: int) -> Iterator[Image]:
        try:
            yield from map(video.read, range(length - count, length))
        finally:
            if video.reader is not None:
                video.reader.close()  # its decoder holds several whole frames

    if sees_time:
        options["read_earlier"] = lambda age: drawing.to_tensor(
            [resize(drawing.canvas(next(iter_last(age * stride + 1))).region, canvas.region_size)]
        )
    seen = (drawing.canvas(frame).picture for frame in iter_last(len(context)))
    given = slice((len(context) - 1) % stride, None, stride)
    if times is not None:
        times = times[-len(context) :] - times[-len(context)]
        if sees_time:
            options["times"] = times[given]
        times = np.append(times, times[-1] + np.arange(1, frames + 1) / fps)
    where = f"the last frame of '{name}'" if video.expected_length > 1 else f"'{name}'"
    steps = drawing.forecast(context[given], canvas, frames, where, **options)
    if layer == ALL_LAYERS:
        picture = _draw_figure(model, canvas, steps, frames)
        if out is None:
            return Render.of_picture(picture, seen=len(context))
        with claim_file(Path(out), PICTURE, inputs=paths):
            write_png(Path(out), picture, synthetic=True)
        return ForecastResult(Path(out), len(context), frames)
    # Unlike a generator, `map` does not hold a large picture's outputs while the next are drawn.
    predicted = map(canvas.compose, steps)
    output = (
        canvas.present(frame, BORDER_COLOURS[number >= len(context)] if border else None)
        for number, frame in enumerate(chain(seen, predicted))
    )
    if out is None:
        return Render.of_frames(output, fps, times, seen=len(context))
    write_clip(Path(out), output, fps, times=times, inputs=paths)
    return ForecastResult(Path(out), len(context), frames)


def _read_context(video: Recording, drawing: Drawing, most: int) -> tuple[list[Image], Image, int]:
    """Return small copies of a clip's last frames, the full last frame, and the clip's length."""
    context = deque[Image](maxlen=most)
    last = np.empty((0, 0, 3), np.uint8)
    length = 0
    # Downscale only the end of a long clip, unless its header overstates its length.
    for start in dict.fromkeys((max(video.expected_length - 2 * most, 0), 0)):
        context.clear()
        for length, last in enumerate(video, 1):
            if length > start:
                context.append(drawing.remember(last))
        if len(context) == most:
            break
    return list(context), last, length


def _parse_condition(model: Model, ref: str, condition: Choice) -> dict[str, Any]:
    """Return the argument that gives a model its condition, if it takes one."""
    layer = find_condition(model)
    if layer is None and condition is not None:
        raise ConfigError(f"{ref} takes no condition. Leave out --condition.")
    if layer is not None and condition is None:
        raise ConfigError(f"{ref} needs --condition with {layer.describe()}.")
    return {} if layer is None else {"condition": layer.parse(condition, 1)}


def _draw_figure(model: Model, canvas: Canvas, steps: Iterable[Outputs], count: int) -> Image:
    """Return rows of the landmarks, the layers and the renders of evenly spaced steps."""
    chosen = np.linspace(0, count - 1, MAX_COLUMNS).round()
    moments = []
    layers = [name for name in ("mask", "foreground") if name in find_layer_names(model)]
    edges = model.keypoints["edges"]
    for outputs in (each for step, each in enumerate(steps) if step in chosen):
        xy = need(outputs, "landmarks").xy[0].float().cpu().numpy()
        panels = draw_panels(canvas, outputs, xy, edges, layers, for_figure=True, on_render=True)
        size = scale_to_height(
            panels["render"].shape[1::-1], min(len(panels["render"]), ROW_HEIGHT)
        )
        moments.append({name: shrink_to(panel, size) for name, panel in panels.items()})
    return draw_rows(moments, ("landmarks", *layers, "render"))


def _measure_final_rate(times: Array | None) -> float | None:
    """Return the frames per second at a clip's end, which a phone lowers in dim light."""
    if times is None:
        return None
    first = min(int(np.searchsorted(times, times[-1] - FINAL_SECONDS)), len(times) - 2)
    seconds = float(times[-1] - times[first])
    return min((len(times) - 1 - first) / seconds, MAX_FORECAST_FPS) if seconds else None
