"""Turn a model's outputs into the frames of an animation, and return or write these."""

import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from components.data.media.recording import Recording
from components.data.media.transparency import put_on_white
from registry.contract import Outputs
from registry.runtime.precision import EXACT
from registry.type_aliases import PathLike
from zoo.drawing.canvas import Canvas
from zoo.drawing.clip_files import find_sound, find_uneven_times, write_clip
from zoo.drawing.display_aspect import Image, resize, scale_to_height
from zoo.drawing.drawing import Drawing
from zoo.drawing.render import Render
from zoo.drawing.subject_windows import SubjectWindows


@dataclass(frozen=True, slots=True)
class AnimationResult:
    """What :func:`zoo.animate` wrote."""

    out: Path
    frames: int
    stated: int  # frames that the driving video declares; more than ``frames`` if it is damaged
    best_frame: int | None  # index of the driving frame closest to the source, if requested
    reference_frame: int | None = None  # of the first shot, unless named; None if it is absolute
    lost_frames: int | None = None  # in which the face was not followed; None unless a portrait
    limited_frames: int | None = None  # in which a portrait's head was held back
    precision: str = EXACT  # the lowest in which a network of the model has computed


def compose_frames(
    canvas: Canvas,
    windows: SubjectWindows | None,
    outputs: Iterable[tuple[Image, Outputs, int]],
    layer: str,
    reference_frames: Iterable[int | None],
    beside: Drawing | None,
) -> Iterator[Image]:
    """Yield the frames of the result, given the reference of each; ``beside`` adds the inputs."""

    def iter_pairs() -> Iterator[tuple[Image, Image]]:
        for number, ((frame, batch, row), start) in enumerate(zip(outputs, reference_frames)):
            centre = windows.destination(number, canvas, start) if windows else None
            yield frame, canvas.compose(batch, row, layer, centre)

    if beside is None:
        return (resize(render, canvas.size) for _, render in iter_pairs())
    return put_beside(canvas, beside, iter_pairs())


def put_beside(
    source: Canvas, drawing: Drawing, pairs: Iterable[tuple[Image, Image]]
) -> Iterator[Image]:
    """Yield rows of the source, a driving frame at the size of the first one, and its render."""
    first = None
    for frame, render in pairs:
        shown = drawing.canvas(frame)
        first = first or shown
        size, driving_size = (
            scale_to_height(each.size, source.row_height(first)) for each in (source, first)
        )
        panels = (source.picture, size), (shown.picture, driving_size), (put_on_white(render), size)
        yield np.hstack([resize(*panel) for panel in panels])


def deliver(
    frames: Iterable[Image],
    video: Recording | None,
    fps: float,
    out: PathLike | None,
    inputs: Sequence[Path],
    precision: str,
    reference_frame: int | None,
    best_frame: int | None = None,
) -> Render | AnimationResult:
    """Return the frames of a result, or write them, with the timing of the driving video."""
    times = find_uneven_times(video) if video else None
    if out is None:
        return Render.of_frames(frames, fps, times, reference_frame=reference_frame)
    counter, sound = itertools.count(), find_sound(video) if video else None
    counted = (frame for frame, _ in zip(frames, counter))
    write_clip(Path(out), counted, fps, sound, times, inputs=inputs)
    count = next(counter)
    stated = count + (video.num_unreadable if video else 0)
    return AnimationResult(
        Path(out), count, stated, best_frame, reference_frame, precision=precision
    )
