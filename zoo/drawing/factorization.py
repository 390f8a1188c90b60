"""The central figures of the factorized paper: a picture's landmarks, layers and render."""

from collections.abc import Mapping, Sequence

import numpy as np
from torch import Tensor

from components.data.media.resize import cut_window, fit_affine, to_pixels
from components.data.media.transparency import put_on_white
from components.data.motion.windows import window_around
from components.visualization.landmarks import draw_landmarks, draw_parts
from components.visualization.text import title_strip
from registry.contract import Outputs, has_field, need
from registry.type_aliases import Array
from zoo.drawing.canvas import Canvas
from zoo.drawing.display_aspect import Image, resize
from zoo.drawing.heads.crops import to_box, to_head

ALL_LAYERS = "all"
MIN_PANEL_SIZE = 192  # pixels of the longer side, so that the points and titles can be read
CLOSE_UP_SIZE, CLOSE_UP_SCALE = 320, 1.3  # the side of a panel in pixels, and in those of a crop
GAP = 4  # pixels between two panels
# A panel -> the fields that may hold its map of each landmark, and where these maps begin.
MAP_FIELDS = {
    "heatmaps": (("landmarks.prob", 0), ("drawn", 0)),
    "parts": (("motion.weights", 1),),  # the pixels that each moves, after the background's
}


def draw_panels(
    canvas: Canvas,
    outputs: Outputs,
    xy: Array,
    edges: Sequence[Sequence[int]],
    layers: Sequence[str],
    *,
    for_figure: bool,
    on_render: bool = False,
) -> dict[str, Image]:
    """Return the pictures (H, W, 3) uint8 RGB of all that a model has drawn; a mask is (H, W).

    Args:
        canvas: the picture.
        outputs: what a model has drawn of it.
        xy: (K, 2) in [-1, 1] of the canvas's window; NaN for a landmark that is left out.
        edges: the limbs between these.
        layers: those that the model has.
        for_figure: enlarge a small picture. If the outputs name the ``window`` of a crop, show
            only its surroundings.
        on_render: draw the landmarks on the render, and not on the picture.

    Source: factorized fig 6; lee fig 2
    """
    factor = -(-MIN_PANEL_SIZE // max(canvas.size)) if for_figure else 1
    size = factor * canvas.size[0], factor * canvas.size[1]
    view, seen = (0, 0, canvas.picture.shape[1], canvas.picture.shape[0]), canvas.window
    if is_close := "window" in outputs.extra:
        head = to_head(outputs.extra["window"][0], canvas.region_size).cpu()
        head[:2] += head.new_tensor(canvas.window[:2])
        seen, is_close = to_box(head), for_figure
        if is_close:
            view, size = to_box(head, CLOSE_UP_SCALE), (CLOSE_UP_SIZE, CLOSE_UP_SIZE)

    def show(image: Image) -> Image:
        return cut_window(image, view, CLOSE_UP_SIZE) if is_close else resize(image, size)

    picture, scale = show(canvas.picture), np.divide(size, view[2:])
    pixels = (to_pixels(xy, fit_affine((0, 0), crop=canvas.window)) + 0.5 - view[:2]) * scale - 0.5
    drawn = {
        layer: show(put_on_white(canvas.compose(outputs, layer=layer)))
        for layer in (*layers, "render")
    }
    ground = drawn["render"] if on_render else picture
    panels = {"input": picture, "landmarks": draw_landmarks(ground, pixels, edges)}
    corner, sides = np.subtract(seen[:2], view[:2]) * scale, scale * seen[2:]
    box = window_around((corner + sides / 2).tolist(), sides.tolist())
    for name, fields in MAP_FIELDS.items():
        if (maps := _find_maps(outputs, fields, len(xy))) is not None:
            panels[name] = draw_parts(drawn["render"], maps, box)
    if "mask" in drawn:
        drawn["mask"] = np.atleast_3d(drawn["mask"])[..., 0]
    return panels | drawn


def draw_row(panels: Mapping[str, Image]) -> Image:
    """Return pictures of one size side by side, each under its title."""
    columns = [_add_title(title, _to_colour(panel)) for title, panel in panels.items()]
    return _join(columns)


def draw_rows(moments: Sequence[Mapping[str, Image]], titles: Sequence[str]) -> Image:
    """Return a column for each moment, and under each title a row of the panels of that name.

    Source: factorized fig 4
    """
    rows = ([_to_colour(panels[title]) for panels in moments] for title in titles)
    return np.vstack([_add_title(title, _join(row)) for title, row in zip(titles, rows)])


def _to_colour(panel: Image) -> Image:
    return np.broadcast_to(np.atleast_3d(panel), (*panel.shape[:2], 3))


def _add_title(title: str, panel: Image) -> Image:
    return np.vstack((title_strip(title, panel.shape[1]), panel))


def _join(panels: Sequence[Image]) -> Image:
    padded = [np.pad(each, ((0, 0), (0, GAP), (0, 0)), constant_values=255) for each in panels]
    return np.ascontiguousarray(np.hstack(padded)[:, :-GAP])


def _find_maps(outputs: Outputs, fields: Sequence[tuple[str, int]], count: int) -> Tensor | None:
    """Return the first of these fields that has a map (K, h, w) for each landmark."""
    for name, first in fields:
        if has_field(outputs, name) and need(outputs, name)[0, first:].shape[:-2] == (count,):
            maps: Tensor = need(outputs, name)[0, first:]
            return maps
    return None
