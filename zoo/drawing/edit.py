"""Draw one picture again: with moved landmarks, or as its layers."""

from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.resize import to_normalized, to_pixels
from components.visualization.images import write_png
from registry.advice import public_function
from registry.io.folders import PICTURE, claim_file
from registry.type_aliases import Array, PathLike
from zoo.drawing.clip_files import list_paths
from zoo.drawing.edit_pose import Editor
from zoo.drawing.factorization import draw_row
from zoo.drawing.landmark_groups import select_landmarks
from zoo.drawing.render import Render
from zoo.models.model import Model
from zoo.tracking.inference.inputs import Source


@public_function
def edit(
    model: Model | PathLike,
    image: Source,
    move: Mapping[Any, Sequence[float]] | None = None,
    out: PathLike | None = None,
    *,
    layer: str = "render",
    box: Sequence[int] | None = None,
    crop: bool | None = None,
    subject: str | None = None,
    device: str | None = None,
) -> Render:
    """Draw a picture again, with some of its landmarks moved.

    Args:
        model, device: as for :func:`zoo.predict`.
        image: a picture as :func:`zoo.predict` takes it; of a video, the first frame.
        move: a landmark's index or name -> its displacement (x, y), in pixels of the picture. The
            name of one of the model's groups moves the whole group, and a prefix such as
            ``left_ear`` moves all landmarks whose names begin with ``left_ear_``.
        out: a PNG file to which the result is also written.
        layer: ``render``, or the ``mask``, ``foreground`` or ``background`` of a model with layers.
            ``subject`` gives the foreground, transparent outside the mask. ``all`` shows the
            pictures of :func:`layers` side by side.
        box, crop, subject: as for :func:`zoo.swap`.

    Returns:
        The picture, at its own size if the model has a ``working_size``, and else at the model's
        resolution. ``about["landmarks"]`` has the moved landmarks (K, 2) in pixels of the input,
        and ``about["names"]`` their names, unless they are only numbered.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not draw.
        OSError, ValueError: the picture cannot be read, or there is no such landmark or layer.

    Source: keypointgan fig 10
    """
    claim = None if out is None else claim_file(Path(out), PICTURE, inputs=list_paths(image))
    with claim or nullcontext():
        editor = Editor(model, [image], box, crop=crop, subject=subject, device=device)
        pixels = _move_landmarks(editor, move or {})
        drawn = editor.draw(0, to_normalized(pixels, editor.affines[0]), layer=layer)
        if out is not None:
            write_png(Path(out), drawn, synthetic=True)
    keypoints = editor.model.keypoints
    names = list(keypoints["names"]) if keypoints["semantics"] == "annotated" else None
    return Render.of_picture(drawn, landmarks=pixels, names=names)


class PictureLayers(dict[str, Render]):
    """The pictures of :func:`zoo.layers` by name; a notebook shows them side by side."""

    def _repr_png_(self) -> bytes | None:
        return Render.of_picture(draw_row(self))._repr_png_()


@public_function
def layers(
    model: Model | PathLike,
    image: Source,
    *,
    box: Sequence[int] | None = None,
    crop: bool | None = None,
    subject: str | None = None,
    device: str | None = None,
) -> PictureLayers:
    """Return all that a model draws of a picture, by name; the arguments are those of `edit`.

    Returns:
        Pictures of one size, (H, W, 3) uint8 RGB: the ``input``, its ``landmarks``, and the
        ``render``. Where the model has them, there are also its ``heatmaps``, its ``parts``, the
        ``mask`` (H, W), the ``foreground`` and the ``background``.

    Source: factorized fig 6
    """
    editor = Editor(model, [image], box, crop=crop, subject=subject, device=device)
    panels = editor.draw_panels(0).items()
    return PictureLayers({name: Render.of_picture(panel) for name, panel in panels})


def _move_landmarks(editor: Editor, moves: Mapping[Any, Sequence[float]]) -> Array:
    """Return the first frame's landmarks (K, 2) in its pixels, also those that lie beyond it."""
    pixels = to_pixels(editor.landmarks(0).xy[0].float().cpu().numpy(), editor.affines[0])
    names = list(editor.model.keypoints["names"])
    for landmark, offset in moves.items():
        indices = select_landmarks(landmark, editor.model.keypoints)
        if not (shown := [index for index in indices if editor.find_shown(0)[index]]):
            name = landmark if isinstance(landmark, str) else names[landmark]
            raise ValueError(
                f"--move: {editor.describe(0)} does not show {name}. Move another one."
            )
        if np.shape(offset) != (2,):
            raise ValueError(f"--move: {landmark} needs two numbers, x and y, not {offset!r}.")
        pixels[shown] += offset
    return pixels
