"""The central figure of the factorized paper: a picture, its landmarks, layers and render."""

from collections.abc import Sequence

import cv2
import numpy as np
from torch import Tensor

from components.data.media.resize import cut_window, fit_affine, to_pixels
from components.data.tracking.motion.windows import window_around
from components.rendering.heads.crops import to_box, to_head
from components.visualization.landmarks import draw_landmarks, draw_parts
from components.visualization.text import title_strip
from registry.contract import Outputs, has_field, need
from registry.type_aliases import Array
from zoo.rendering.canvas import Canvas
from zoo.rendering.display_aspect import Image, resize

ALL_LAYERS = "all"
MIN_PANEL_SIZE = 192  # pixels of the longer side, so that the points and titles can be read
CLOSE_UP_SIZE, CLOSE_UP_SCALE = 320, 1.3  # the side of a panel in pixels, and in those of a crop
GAP = 4  # pixels between two panels


def draw_factorization(
    canvas: Canvas,
    outputs: Outputs,
    xy: Array,
    edges: Sequence[Sequence[int]],
    layers: Sequence[str],
) -> Image:
    """Return a row of panels (H, W, 3) uint8 RGB, each under its title.

    If the outputs name the ``window`` of a crop, the panels show only its surroundings.

    Args:
        canvas: the picture.
        outputs: what a model has drawn of it.
        xy: (K, 2) in [-1, 1] of the canvas's window; NaN for a landmark that is left out.
        edges: the limbs between these.
        layers: those that the model has.

    Source: factorized fig 6; lee fig 2
    """
    factor = -(-MIN_PANEL_SIZE // max(canvas.size))
    size = factor * canvas.size[0], factor * canvas.size[1]
    view, seen = (0, 0, canvas.picture.shape[1], canvas.picture.shape[0]), canvas.window
    if is_close := "window" in outputs.extra:
        head = to_head(outputs.extra["window"][0], canvas.region_size).cpu()
        head[:2] += head.new_tensor(canvas.window[:2])
        view, seen = to_box(head, CLOSE_UP_SCALE), to_box(head)
        size = CLOSE_UP_SIZE, CLOSE_UP_SIZE

    def show(image: Image) -> Image:
        return cut_window(image, view, CLOSE_UP_SIZE) if is_close else resize(image, size)

    picture, scale = show(canvas.picture), np.divide(size, view[2:])
    pixels = (to_pixels(xy, fit_affine((0, 0), crop=canvas.window)) + 0.5 - view[:2]) * scale - 0.5
    panels = {"input": picture, "landmarks": draw_landmarks(picture, pixels, edges)}
    drawn = {layer: show(canvas.compose(outputs, layer=layer)) for layer in (*layers, "render")}
    if (maps := _find_part_maps(outputs, len(xy))) is not None:
        corner, sides = np.subtract(seen[:2], view[:2]) * scale, scale * seen[2:]
        box = window_around((corner + sides / 2).tolist(), sides.tolist())
        panels["parts"] = draw_parts(drawn["render"], maps, box)
    panels |= drawn
    columns = []
    for title, panel in panels.items():
        colours = np.broadcast_to(np.atleast_3d(panel), picture.shape)
        column = np.vstack((title_strip(title, size[0]), colours))
        columns.append(
            cv2.copyMakeBorder(column, 0, 0, 0, GAP, cv2.BORDER_CONSTANT, value=(255,) * 3)
        )
    return np.asarray(np.hstack(columns)[:, :-GAP], np.uint8)


def _find_part_maps(outputs: Outputs, count: int) -> Tensor | None:
    """Return a map (K, h, w) of each landmark: the pixels that it moves, or else its heatmap."""
    for name, first in (("motion.weights", 1), ("drawn", 0), ("landmarks.prob", 0)):
        if has_field(outputs, name) and need(outputs, name)[0, first:].shape[:-2] == (count,):
            maps: Tensor = need(outputs, name)[0, first:]
            return maps
    return None
