"""Tell image and video files apart, order them, and check that they can be opened."""

import glob
import os
import re
from pathlib import Path

from components.data.media.tiff import TIFF_SUFFIXES, is_tiff_stack

IMAGE_SUFFIXES = (".jpg", ".jpeg", ".png", ".bmp", ".ppm", ".pgm", ".webp", ".tif", ".tiff")
VIDEO_SUFFIXES = (
    *(".mp4", ".m4v", ".avi", ".mov", ".mkv", ".webm", ".mpg", ".mpeg", ".gif"),
    *(".mts", ".m2ts", ".m2t", ".ts", ".vob", ".wmv", ".asf", ".flv", ".f4v", ".3gp", ".3g2"),
    *(".ogv", ".mxf", ".dv", ".qt", ".mj2", ".nut", ".ivf", ".y4m", ".divx", ".cine"),
    *(".h264", ".264", ".avc", ".h265", ".265", ".hevc", ".mjpeg", ".mjpg", ".m1v", ".m2v"),
)
# MP4, AVI, Matroska, ASF, FLV, Ogg Theora, MXF, Y4M, an MPEG start code, MPEG-TS and M2TS
_VIDEO_SIGNATURE = re.compile(
    rb".{4}(ftyp|moov|mdat)|RIFF.{4}AVI |\x1a\x45\xdf\xa3|\x30\x26\xb2\x75|FLV\x01|OggS.{25}theora"
    rb"|\x06\x0e\x2b\x34|YUV4MPEG2|\0{2,3}\x01[^\0]|(G.{187}){4}|(.{4}G.{187}){4}",
    re.DOTALL,
)
# JPEG, PNG, BMP, WebP, PNM, JPEG 2000, AVIF and TIFF
_IMAGE_SIGNATURE = re.compile(
    rb"\xff\xd8|\x89PNG|BM|RIFF.{4}WEBP|P[1-7]\s|.{4}(jP  |ftypavif)|II[*+]\0|MM\0[*+]", re.DOTALL
)
# The brands of HEIF's still images. AVIF has the general ones too, and OpenCV reads it.
_HEIF_SIGNATURE = re.compile(rb".{4}ftyp(hei[cxms]|mif1(?!.*avif))", re.DOTALL)
RECOPY_HINT = "Copy or download it again, or move it away."


class DamagedFileError(OSError):
    """A file can be read, but is empty or cannot be decoded."""


def natural_sort_key(path: str | os.PathLike[str]) -> list[tuple[bool, int | str]]:
    """Return a sort key under which frame 10 follows frame 9, zero-padded or not."""
    return [
        (not token.isdecimal(), int(token) if token.isdecimal() else token)
        for token in re.split(r"(\d+)", str(path))
        if token
    ]


def is_image(path: Path) -> bool:
    """Return whether a file's suffix is that of an image; not so hidden files and TIFF stacks."""
    suffix = path.suffix.lower()
    if suffix not in IMAGE_SUFFIXES or path.name.startswith("."):
        return False
    return suffix not in TIFF_SUFFIXES or not is_tiff_stack(path)


def is_video(path: Path) -> bool:
    """Return whether a file has a video's suffix or is a TIFF stack; hidden files are neither."""
    suffix = path.suffix.lower()
    if path.name.startswith("."):
        return False
    return suffix in VIDEO_SUFFIXES or (suffix in TIFF_SUFFIXES and is_tiff_stack(path))


def has_video_signature(path: Path) -> bool:
    """Return whether a file begins like a common video format, whatever its suffix."""
    return bool(_VIDEO_SIGNATURE.match(read_signature(path, 1024)))


def is_heif(path: Path) -> bool:
    """Return whether a path is a HEIC or HEIF photograph, judged by its content."""
    return path.is_file() and bool(_HEIF_SIGNATURE.match(read_signature(path, 32)))


def read_signature(path: Path, size: int = 16) -> bytes:
    """Return the first bytes of a file, which identify its format."""
    with path.open("rb") as file:
        return file.read(size)


def check_readable(path: str | os.PathLike[str]) -> Path:
    """Return `path` after checking that it is a regular, readable file that is not empty.

    Raises:
        FileNotFoundError: it does not exist.
        OSError: it is a folder, a pipe or a device, is empty, or may not be read.
    """
    path = Path(path)
    if path.is_dir():
        raise IsADirectoryError(f"'{path}' is a folder. Pass one of its files.")
    if not path.is_file():
        if path.exists():  # reading it could block forever
            raise OSError(f"'{path}' is a pipe or a device. Copy its content to a file.")
        raise FileNotFoundError(f"no file '{path}'. Check the path.")
    try:
        signature = read_signature(path)  # OpenCV would not report a permission error
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from error
    if not signature:
        raise DamagedFileError(f"'{path}' is empty (0 bytes). {RECOPY_HINT}")
    return path


def is_single_image(path: Path) -> bool:
    """Return whether a path is one image, unlike a folder, a video or a multi-page TIFF."""
    if not path.is_file() or is_video(path):
        return not path.is_dir() and is_image(path)
    return is_image(path) or is_heif(path) or bool(_IMAGE_SIGNATURE.match(read_signature(path)))


def check_exists(path: Path) -> None:
    """Raise FileNotFoundError if there is no such input, before a model is loaded for it."""
    if not path.exists():
        is_cut = path.name and any(path.parent.glob(f"{glob.escape(path.name)} *"))
        hint = " Put a name that has spaces in quotes." if is_cut else ""
        raise FileNotFoundError(
            f"there is no input '{path}'. Give an image, a folder of images, or a video.{hint}"
        )


def recording_name(path: Path) -> str:
    """Return a file's name without its suffix, or the whole name of a folder, which may be gone."""
    return (
        path.stem
        if path.is_file() or (path.suffix.lower() in VIDEO_SUFFIXES and not path.is_dir())
        else path.name
    )
