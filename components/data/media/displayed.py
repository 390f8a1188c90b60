"""Read images as a viewer displays them: in sRGB, and on a colour where they are transparent.

The commands that draw read this way. Training and prediction apply no colour profile, since models
and prepared sets were made from the stored values.
"""

import io
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path

import numpy as np
from PIL import ImageCms, ImageOps

from components.data.media.images import (
    PILLOW_ERRORS,
    Pixels,
    open_with_pillow,
    read_image,
)
from components.data.media.transparency import Colour, blend, read_on
from registry.findings import Finding, warn
from registry.framing import WHITE

DEEP_MODES = ("I", "F")  # first letters of the grey modes that Pillow would clip to 8 bits
PROFILE_MODES = {"1": "L", "L": "L", "LA": "L", "CMYK": "CMYK"}  # of all other modes, it is RGB
# HEIF may state its colours by the codes of ITU-T H.273. These are sRGB, near it, or unspecified.
SRGB_CODES = {"color_primaries": (1, 2, 5, 6), "transfer_characteristics": (1, 2, 4, 6, 13, 14, 15)}
PROFILE_WARNING = (
    "the colour profile of '{path}' cannot be used, so its colours are taken as sRGB. "
    "If they look wrong, save the image again in sRGB."
)


def read_displayed(
    path: str | Path, read: Callable[[Path], Pixels] = read_image, background: Colour | None = WHITE
) -> Pixels:
    """Return an image (H, W, 3) uint8 in sRGB; an unusable colour profile gives a warning.

    Args:
        path: the file.
        read: returns the stored values, which stand if there is neither transparency nor a profile.
        background: the colour behind transparent pixels; None for the colours stored there.

    Raises:
        OSError: as for ``read_image``.
    """
    path = Path(path)
    stored = read_on(path, background, read)  # this also refuses a damaged or oversized file
    try:
        with open_with_pillow(path) as opened:
            profile = opened.info.get("icc_profile")
            codes = None if profile else opened.info.get("nclx_profile")
            if codes and any(codes[name] not in srgb for name, srgb in SRGB_CODES.items()):
                warn(Finding("colour_profile", PROFILE_WARNING, path=path), stacklevel=2)
            if opened.mode.startswith(DEEP_MODES) or not profile:
                return stored
            image = ImageOps.exif_transpose(opened)
    except PILLOW_ERRORS:  # a format that only OpenCV reads
        return stored
    rgba = image.convert("RGBA")
    colours = rgba.convert("RGB")
    mode = PROFILE_MODES.get(image.mode, "RGB")
    try:
        transform = _transform_to_srgb(profile, mode)
        colours = transform.apply(colours if mode == "RGB" else image.convert(mode))
    except ImageCms.PyCMSError, OSError:
        warn(Finding("colour_profile", PROFILE_WARNING, path=path), stacklevel=2)
    if background is None:
        return np.array(colours)
    colours.putalpha(rgba.getchannel("A"))
    return blend(np.asarray(colours), background)


@lru_cache(maxsize=4)  # the images of a folder share their profile
def _transform_to_srgb(profile: bytes, mode: str) -> ImageCms.ImageCmsTransform:
    return ImageCms.buildTransform(io.BytesIO(profile), ImageCms.createProfile("sRGB"), mode, "RGB")
