"""Plot losses and scores as curves on a logarithmic scale."""

import math
from collections.abc import Mapping, Sequence

import cv2
import numpy as np

from components.visualization.landmarks import make_palette
from components.visualization.text import draw_text, text_width

LINE_BRIGHTNESS = 170  # of 255; legible on white


def plot_curves(
    lines: Mapping[str, Sequence[tuple[float, float]]],
    title: str,
    marks: Sequence[float] = (),
    across: str = "iterations",
) -> np.ndarray:
    """Draw errors and losses over the iterations, on a logarithmic scale.

    Args:
        lines: name -> (iteration, value) points; values without a logarithm are left out. The
            first line is the thickest.
        title: title above the plot.
        marks: iterations marked by a vertical line.
        across: label of the x axis; unless it is iterations, wide ranges have a logarithmic axis.

    Shapes:
        -> (520, 960, 3) uint8 RGB
    """
    canvas = np.full((520, 960, 3), 255, np.uint8)
    left, right, top, bottom = 80, 720, 40, 470
    curves = {}
    for name, points in lines.items():
        if positive := [(x, y) for x, y in points if y > 0 and math.isfinite(y)]:
            curves[name] = positive
    draw_text(canvas, title, (left, 24), 0.55)
    draw_text(canvas, across, ((left + right - text_width(across, 0.45)) // 2, 510))
    xs = [x for points in curves.values() for x, _ in points] or [1.0]
    ys = [y for points in curves.values() for _, y in points] or [1.0]
    low, high = math.log10(min(ys)) - 0.05, math.log10(max(ys)) + 0.05
    x_max = max(xs)
    log_x = across != "iterations" and 0 < min(xs) < x_max / 20

    def to_canvas(x: float, y: float) -> tuple[int, int]:
        x_fraction = math.log(x / min(xs)) / math.log(x_max / min(xs)) if log_x else x / x_max
        column = left + (right - left) * x_fraction
        y_fraction = (math.log10(y) - low) / (high - low)
        return round(column), round(bottom - (bottom - top) * y_fraction)

    for y in _log_ticks(low, high):
        row = to_canvas(x_max, y)[1]
        cv2.line(canvas, (left, row), (right, row), (225, 225, 225), 1)
        draw_text(canvas, f"{y:g}", (left - 8 - text_width(f"{y:g}", 0.45), row + 5), 0.45)
    power = 10 ** math.floor(math.log10(max(x_max, 1)))
    steps = (power / 5, power / 2, power, 2 * power)
    step = max(1, round(next(candidate for candidate in steps if x_max / candidate <= 8)))
    for x in sorted({*map(int, xs)}) if log_x else range(0, int(x_max) + 1, step):
        column = to_canvas(x, 1)[0]
        cv2.line(canvas, (column, bottom), (column, bottom + 5), (40, 40, 40), 1)
        draw_text(canvas, str(x), (column - text_width(str(x), 0.45) // 2, bottom + 20), 0.45)
    for mark in marks:
        if 0 < mark < x_max:
            column = to_canvas(mark, 1)[0]
            for row in range(top, bottom, 8):
                cv2.line(canvas, (column, row), (column, row + 4), (150, 150, 150), 1)
            draw_text(canvas, "learning rate", (column - 40, top - 4), 0.35, (110, 110, 110))
    cv2.rectangle(canvas, (left, top), (right, bottom), (40, 40, 40), 1)
    palette = list(map(tuple, make_palette(len(curves), LINE_BRIGHTNESS).tolist()))
    names = sorted(curves, key=lambda name: -curves[name][-1][1])
    label_rows: dict[str, int] = {}
    for name in names:  # labels at the ends of the lines, without overlaps
        row = to_canvas(*curves[name][-1])[1] + 5
        label_rows[name] = max([row, *(other + 17 for other in label_rows.values())])
    overflow = max(0, max(label_rows.values(), default=0) - (bottom + 5))
    for number, (name, points) in enumerate(curves.items()):
        colour, thickness = palette[number], 3 if number == 0 else 1
        vertices = np.array([to_canvas(*point) for point in points], np.int32)
        if len(vertices) == 1:
            cv2.circle(canvas, tuple(vertices[0].tolist()), 4, colour, -1, cv2.LINE_AA)
        cv2.polylines(canvas, [vertices], False, colour, thickness, cv2.LINE_AA)
        label = f"{name} {points[-1][1]:.3g}"
        scale = min(0.45, 0.45 * (960 - right - 12) / text_width(label, 0.45))
        draw_text(canvas, label, (right + 8, label_rows[name] - overflow), scale, colour)
    return canvas


def _log_ticks(low: float, high: float) -> list[float]:
    """Return round numbers between two powers of ten, more of them for a smaller range."""
    digits = [1] if high - low > 4 else [1, 2, 5] if high - low > 0.7 else list(range(1, 10))
    powers = range(math.floor(low), math.ceil(high) + 1)
    return [d * 10.0**p for p in powers for d in digits if low <= math.log10(d * 10.0**p) <= high]
