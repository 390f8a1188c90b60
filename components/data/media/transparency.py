"""Put transparent images on a colour, and find the colour that files store behind them."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

import cv2
import numpy as np
from PIL import Image, ImageOps

from components.data.media.files import is_video
from components.data.media.images import (
    PILLOW_ERRORS,
    Pixels,
    open_with_pillow,
    read_frame,
    read_image,
)
from components.data.media.video import VideoReader
from registry.findings import Finding
from registry.framing import STORED, WHITE
from registry.runtime.progress import write_line

Colour = tuple[int, int, int]

OPAQUE = 255
MAX_MEAN_DIFFERENCE = 0.5  # grey levels; blending changes the soft edges of a cut-out this little


def to_rgba(image: Image.Image) -> Pixels | None:
    """Return an image upright as (H, W, 4) uint8; None if none of its pixels is transparent."""
    is_deep = image.mode.startswith(("I", "F"))  # Pillow would clip these to 8 bits
    lacks_palette = image.mode == "P" and image.palette is None  # damaged; Pillow would assert
    if is_deep or lacks_palette or not image.has_transparency_data:
        return None
    rgba = np.asarray(ImageOps.exif_transpose(image).convert("RGBA"))
    return rgba if rgba[..., 3].min() < OPAQUE else None


def read_rgba(path: str | Path) -> Pixels | None:
    """Return `to_rgba` of a file; None also if only OpenCV reads its format."""
    with suppress(*PILLOW_ERRORS), open_with_pillow(Path(path)) as image:
        return to_rgba(image)
    return None


def blend(rgba: Pixels, background: Colour) -> Pixels:
    """Return an image (H, W, 4) uint8 on a colour, as (H, W, 3)."""
    image = Image.fromarray(rgba)
    backdrop = Image.new("RGB", image.size, background)
    return np.array(Image.composite(image.convert("RGB"), backdrop, image.getchannel("A")))


def put_on_white(image: Pixels) -> Pixels:
    """Return an image (H, W, 4) uint8 as (H, W, 3), and any other as it is."""
    return blend(image, WHITE) if image.shape[2:] == (4,) else image


def take_off_white(image: Pixels, opacity: Pixels) -> Pixels:
    """Undo `blend` on white: (H, W, 3) and (H, W) uint8 -> (H, W, 4)."""
    # On black, the colours are multiplied by the opacity, which is Pillow's mode RGBa.
    on_black = cv2.subtract(image, cv2.merge([OPAQUE - opacity] * 3))
    premultiplied = np.dstack((on_black, opacity)).tobytes()
    return np.array(Image.frombytes("RGBa", opacity.shape[::-1], premultiplied).convert("RGBA"))


def read_on(
    path: str | Path, background: Colour | None, read: Callable[[Path], Pixels] = read_image
) -> Pixels:
    """Return an image (H, W, 3) uint8 RGB with a colour behind its transparent pixels.

    Args:
        path: the file.
        background: None keeps the colours that are stored there.
        read: returns the stored values, and refuses a damaged file.

    Raises:
        OSError: as for ``read_image``.
    """
    stored = read(Path(path))
    if background is None or (rgba := read_rgba(path)) is None:
        return stored
    return blend(rgba, background)


def find_background(files: Sequence[Path]) -> list[int] | str | None:
    """Return what datasets, which read the stored values, show where some images are transparent.

    Args:
        files: images, or videos, of which the first frame counts.

    Returns:
        The colour [R, G, B] on which the images look as they are stored; ``"stored"`` if there is
        no such colour; None if they are opaque.
    """
    colour = None
    for file in files:
        rgba = _read_video_rgba(file) if is_video(file) else read_rgba(file)
        if rgba is None:
            continue
        stored = rgba[..., :3] if is_video(file) else read_frame(file)
        hidden = stored[rgba[..., 3] == rgba[..., 3].min()]
        red, green, blue = colour or np.median(hidden, axis=0).astype(int).tolist()
        colour = red, green, blue
        if np.abs(blend(rgba, colour).astype(int) - stored).mean() > MAX_MEAN_DIFFERENCE:
            return STORED
    return None if colour is None else list(colour)


def warn_of_video_alpha(path: Path, background: Colour | None) -> None:
    """Say if a video, which is read with its stored colours, would look otherwise on a colour."""
    if background is None or (rgba := _read_video_rgba(path)) is None:
        return
    if np.abs(blend(rgba, background).astype(int) - rgba[..., :3]).mean() > MAX_MEAN_DIFFERENCE:
        message = (
            "{path}: a video is read with the colours that it stores where it is transparent, but "
            "the model expects {background} there. Save it on that colour, or give its frames as "
            "PNG files."
        )
        write_line(Finding("transparent_video", message, path=path, background=background))


def _read_video_rgba(path: Path) -> Pixels | None:
    """Return a video's first frame as `read_rgba` returns an image."""
    with suppress(OSError):  # a prepared set does not need its recording to be readable
        rgba = VideoReader(path).read_first_rgba()
        if rgba is not None and rgba[..., 3].min() < OPAQUE:
            return rgba
    return None
