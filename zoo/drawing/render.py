"""What the drawing functions return: arrays that show themselves in a notebook."""

import base64
from collections.abc import Iterable, Mapping
from copy import deepcopy
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import numpy as np

from components.data.media.transparency import put_on_white
from components.data.media.video import DEFAULT_FPS
from components.visualization.images import encode_png, write_png
from registry.io.folders import PICTURE, check_output, claim_file
from registry.type_aliases import Array, PathLike
from zoo.drawing.clip_files import ANIMATION, write_clip
from zoo.drawing.display_aspect import Image, shrink_to

MAX_CLIP_BYTES = 2**31  # of the frames that are kept in memory
PICTURE_SIDE, CLIP_SIDE = 1600, 640  # the most pixels that a notebook stores of the longer side


class Render(np.ndarray):
    """A picture (H, W, 3) or a clip (T, H, W, 3) in uint8 RGB, which shows itself in a notebook.

    It is a NumPy array. A mask has no axis of colours, and a cut-out has a fourth channel.

    Attributes:
        fps: of a clip.
        times: (T,) in seconds, if the frames of a clip are unevenly spaced.
        about: further results, which the docstring of the producing function lists.
    """

    fps: float = DEFAULT_FPS
    times: Array | None = None
    about: Mapping[str, Any] = {}

    @classmethod
    def of_picture(cls, picture: Image, **about: Any) -> Render:
        """Return a view of a picture."""
        render = picture.view(cls)
        render.about = about
        return render

    @classmethod
    def of_frames(
        cls, frames: Iterable[Image], fps: float, times: Array | None, **about: Any
    ) -> Render:
        """Collect the frames of a clip; raise ValueError before they fill the memory."""
        kept: list[Image] = []
        for frame in frames:
            kept.append(frame)
            if len(kept) * frame.nbytes > MAX_CLIP_BYTES:
                raise ValueError(
                    f"the result exceeds {MAX_CLIP_BYTES // 2**30} GB. Give --out, which writes "
                    "each frame as it is drawn."
                )
        render = np.stack(kept).view(cls)
        render.fps, render.times, render.about = fps, times, about
        return render

    def __array_finalize__(self, original: Any) -> None:
        self.fps = getattr(original, "fps", DEFAULT_FPS)

    def copy(self, order: Any = "C") -> Render:
        """Return a copy, which unlike a slice keeps ``times`` and ``about``."""
        return _restore(np.array(self, order=order), vars(self))

    def __copy__(self) -> Render:
        return self.copy()

    def __deepcopy__(self, memo: Any) -> Render:
        return _restore(np.array(self), deepcopy(vars(self), memo))

    def __reduce_ex__(self, protocol: Any) -> Any:
        return _restore, (np.asarray(self), vars(self))

    def __array_wrap__(self, array: Any, context: Any = None, return_scalar: bool = False) -> Any:
        """Return plain arrays and numbers from arithmetic, since these are no pictures."""
        return array[()] if return_scalar else array.view(np.ndarray)

    def save(self, path: PathLike) -> None:
        """Write a picture as .png, or a clip as .mp4, .gif, .webm or .mov, marked as synthetic.

        Raises:
            ValueError: the suffix is not supported, or the file exists and is not an earlier
                result.
        """
        path, pixels = Path(path), np.asarray(self)
        if self.ndim == 4:
            check_output(path, ANIMATION, flag="the path")
            write_clip(path, pixels, self.fps, times=self.times, inputs=())
        else:
            check_output(path, PICTURE, flag="the path")
            with claim_file(path):
                write_png(path, pixels, synthetic=True)

    def _repr_png_(self) -> bytes | None:
        is_picture = self.ndim == 2 or (self.ndim == 3 and self.shape[2] in (3, 4))
        if not (is_picture and self.size and self.dtype == np.uint8):
            return None
        return encode_png(_shrink(self, PICTURE_SIDE), synthetic=True)

    def _repr_html_(self) -> str | None:
        if not (self.shape[3:] in ((3,), (4,)) and self.size and self.dtype == np.uint8):
            return None
        frames = (put_on_white(_shrink(frame, CLIP_SIDE)) for frame in self)
        with TemporaryDirectory() as folder:
            file = Path(folder, "clip.mp4")
            write_clip(file, frames, self.fps, times=self.times, inputs=())
            video = base64.b64encode(file.read_bytes()).decode()
        return f'<video controls autoplay loop muted src="data:video/mp4;base64,{video}"></video>'


def _restore(pixels: Image, attributes: Mapping[str, Any]) -> Render:
    render = pixels.view(Render)
    vars(render).update(attributes)
    return render


def _shrink(picture: Image, side: int) -> Image:
    """Return a plain array of a picture, with at most so many pixels along its longer side."""
    factor = min(side / max(picture.shape[:2]), 1)
    return shrink_to(picture, [max(round(factor * length), 1) for length in picture.shape[1::-1]])
