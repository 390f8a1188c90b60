"""The central figure of the factorized paper: a picture, its landmarks, layers and render."""

from collections.abc import Sequence

import cv2
import numpy as np

from components.data.media.resize import fit_affine, to_pixels
from components.visualization.landmarks import draw_landmarks
from components.visualization.text import title_strip
from registry.contract import Outputs
from registry.type_aliases import Array
from zoo.rendering.canvas import Canvas
from zoo.rendering.display_aspect import Image, resize

ALL_LAYERS = "all"
MIN_PANEL_SIZE = 192  # pixels of the longer side, so that the points and titles can be read
GAP = 4  # pixels between two panels


def draw_factorization(
    canvas: Canvas,
    outputs: Outputs,
    xy: Array,
    edges: Sequence[Sequence[int]],
    layers: Sequence[str],
) -> Image:
    """Return a row of panels (H, W, 3) uint8 RGB, each under its title.

    Args:
        canvas: the picture.
        outputs: what a model has drawn of it.
        xy: (K, 2) in [-1, 1] of the canvas's window; NaN for a landmark that is left out.
        edges: the limbs between these.
        layers: those that the model has.

    Source: factorized fig 6
    """
    factor = -(-MIN_PANEL_SIZE // max(canvas.size))
    size = factor * canvas.size[0], factor * canvas.size[1]
    picture = resize(canvas.picture, size)
    scale = np.divide(size, canvas.picture.shape[1::-1])
    pixels = (to_pixels(xy, fit_affine((0, 0), crop=canvas.window)) + 0.5) * scale - 0.5
    panels = {"input": picture, "landmarks": draw_landmarks(picture, pixels, edges)}
    for layer in (*layers, "render"):
        panels[layer] = resize(canvas.compose(outputs, layer=layer), size)
    columns = []
    for title, panel in panels.items():
        colours = np.broadcast_to(np.atleast_3d(panel), picture.shape)
        column = np.vstack((title_strip(title, size[0]), colours))
        columns.append(
            cv2.copyMakeBorder(column, 0, 0, 0, GAP, cv2.BORDER_CONSTANT, value=(255,) * 3)
        )
    return np.asarray(np.hstack(columns)[:, :-GAP], np.uint8)
