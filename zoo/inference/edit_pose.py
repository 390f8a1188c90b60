"""Pictures redrawn by a model: with moved landmarks, or in each other's poses."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import islice
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
from numpy.typing import NDArray

from components.data.media.resize import to_normalized, to_pixels
from components.data.media.video import iter_frames
from components.visualization.draw import enlarge, to_uint8, write_png
from registry.contract import Landmarks
from registry.errors import ConfigError
from zoo.models.load import best_device, load

PAGE = Path(__file__).with_name("edit_pose.html")
MOST = 600  # frames that the page takes
LAYERS = ("mask", "foreground", "background")
SHOWN = 256  # pixels of a picture in a table, at least

Frame = NDArray[np.uint8]  # (H, W, 3) RGB


class Editor:
    """Frames that a model redraws.

    Args:
        ref: as for ``zoo.load``.
        inputs: pictures, folders of pictures, videos; of all frames, the first `MOST` are taken.

    Attributes:
        frames: as the model sees them, (S, S, 3) uint8 RGB.
        affines: from pixels of the originals to contract coordinates, (2, 3) each.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not redraw images.
        OSError, ValueError: an input cannot be read.
    """

    def __init__(self, ref: str | Path, inputs: Iterable[str | Path]) -> None:
        self.model: Any = load(ref, device=best_device())
        taken = self.model.preprocess
        if not hasattr(self.model, "edit") or taken is None:
            raise ConfigError(f"{ref} does not redraw images. Give a model that has a decoder.")
        every = (frame for path in inputs for frame in iter_frames(path))
        self.frames, self.affines = zip(*(taken.fitted(frame) for frame in islice(every, MOST)))
        compositor = getattr(self.model, "compositor", None)
        has = () if compositor is None else compositor.fills
        self.layers = [name for name in LAYERS if name in has]
        self.find = lru_cache(maxsize=64)(self._find)

    def _find(self, number: int) -> Landmarks:
        """Return the landmarks of a frame."""
        found: Landmarks = self.model.predict(self._image(number)).landmarks
        return found

    def _image(self, number: int) -> torch.Tensor:
        at = next(self.model.parameters())
        image = torch.from_numpy(self.frames[number]).to(at.device)
        return image.permute(2, 0, 1)[None].to(at.dtype) / 255

    @torch.no_grad()
    def redraw(
        self, number: int, xy: Any = None, *, appearance: int | None = None, layer: str = "render"
    ) -> torch.Tensor:
        """Draw a frame anew.

        Args:
            number: of the frame whose pose is drawn.
            xy: where its landmarks are moved to, in contract coordinates; None leaves them.
            appearance: number of the frame whose colours are used; None for the same one.
            layer: ``render``, or one of `LAYERS` that the model has (``self.layers``).

        Shapes: xy (K, 2) -> (3 or 1, S, S) in [0, 1]

        Raises:
            ValueError: there are not as many landmarks, or no such layer.
        """
        pose = self.find(number)
        if xy is not None:
            moved = torch.as_tensor(xy, dtype=pose.xy.dtype, device=pose.xy.device)[None]
            if moved.shape != pose.xy.shape or not moved.isfinite().all():
                raise ValueError(f"a frame has {pose.xy.shape[1]} landmarks, each with x and y.")
            pose = replace(pose, xy=moved)
        source = self._image(number if appearance is None else appearance)
        if layer != "render" and layer not in self.layers:
            raise ValueError(f"this model has no layer '{layer}'.")
        if layer == "render":
            drawn: torch.Tensor = self.model.edit(source, pose)
        else:
            drawn = getattr(self.model.compose(source, self.model.rasterizer(pose)).layers, layer)
        return drawn[0].clamp(0, 1)

    def answer(self, path: str, sent: Any) -> Any:
        """Answer the page: ``/state``, ``/image/N``, ``/points/N``, ``/redraw/N``.

        See zoo/cli/web_server.py. ``/redraw`` is sent ``points``, ``appearance`` and ``layer``.
        """
        if path == "/state":
            return {"frames": len(self.frames), "layers": self.layers}
        found = re.fullmatch(r"/(image|points|redraw)/(\d+)", path)
        if not found or int(found[2]) >= len(self.frames):
            raise LookupError(path)
        number = int(found[2])
        if found[1] == "points":
            return ((self.find(number).xy[0] + 1) / 2).tolist()
        if found[1] == "image":
            return _png(self.frames[number])
        points = 2 * np.array(sent["points"], np.float32) - 1
        look, layer = int(sent["appearance"]), str(sent["layer"])
        if not 0 <= look < len(self.frames):
            raise ValueError(f"there is no frame {look}.")
        return _png(to_uint8(self.redraw(number, points, appearance=look, layer=layer)))


def _png(image: Frame) -> bytes:
    return cv2.imencode(".png", image[..., ::-1])[1].tobytes()


def edit(
    ref: str | Path, picture: str | Path, moves: Mapping[int, Sequence[float]], out: str | Path
) -> list[list[float]]:
    """Write a picture redrawn with moved landmarks, as a PNG of the model's size.

    Args:
        ref, picture: see :class:`Editor`.
        moves: landmark -> (x, y) by which it moves, in pixels of the picture.
        out: the file.

    Returns:
        The new landmarks in pixels of the picture, (K, 2).

    Raises:
        ValueError: there is no such landmark.
    """
    editor = Editor(ref, [picture])
    affine = editor.affines[0]
    pixels = to_pixels(editor.find(0).xy[0].cpu().numpy(), affine)
    for landmark, offset in moves.items():
        if not 0 <= landmark < len(pixels):
            raise ValueError(f"--move: landmarks are 0 to {len(pixels) - 1}, not {landmark}.")
        pixels[landmark] += offset
    write_png(Path(out), to_uint8(editor.redraw(0, to_normalized(pixels, affine))))
    moved: list[list[float]] = pixels.tolist()
    return moved


def swap(ref: str | Path, pictures: Sequence[str | Path], out: str | Path) -> int:
    """Write a table of pictures, each drawn in the pose of every other, as a PNG.

    The first row has the poses, the first column the appearances.

    Args:
        ref, pictures: see :class:`Editor`.
        out: the file.

    Returns:
        The number of pictures.

    Source: factorized fig 5; keypointgan fig 11
    """
    editor = Editor(ref, pictures)
    count, side = len(editor.frames), editor.frames[0].shape[0]
    scale = max(1, SHOWN // side)
    own = [frame.repeat(scale, axis=0).repeat(scale, axis=1) for frame in editor.frames]
    rows = [np.hstack([np.full_like(own[0], 255), *own])]
    for look in range(count):
        drawn = [enlarge(editor.redraw(pose, appearance=look), scale) for pose in range(count)]
        rows.append(np.hstack([own[look], *drawn]))
    write_png(Path(out), np.vstack(rows))
    return count
