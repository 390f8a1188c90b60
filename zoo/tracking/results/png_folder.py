"""A folder with a PNG file for each frame, which is written whole and never over a user's edits."""

import hashlib
import os
from collections.abc import Iterable, Sequence
from itertools import chain, count
from pathlib import Path

from PIL import Image

from components.data.formats.frame_names import FrameNames
from components.data.media.own_results import DIGEST_FILE
from registry.io.atomic import shorten, translate_disk_errors
from registry.runtime.progress import track_progress
from zoo.package.writer import replace_folder, staging_folder

IGNORED_FILES = (DIGEST_FILE, ".DS_Store", "Thumbs.db", "desktop.ini")  # viewers leave the others
MAX_NAME_BYTES = 255  # of a file, on common file systems
COMPRESS_LEVEL = 1  # several times as fast as the default


def write_png_folder(
    folder: Path, frames: Sequence[str], images: Iterable[tuple[int, Image.Image]], total: int
) -> Path:
    """Write images one after another, and return the folder.

    Args:
        folder: see `check_replaceable`.
        frames: the names of all frames of the recording, after which the files are named.
        images: each with the index of its frame.
        total: their number.
    """
    stems = None if isinstance(frames, FrameNames) else unique_stems(list(map(Path, frames)))
    target = Path(os.path.realpath(folder))
    with staging_folder(target, wait=False) as staging:
        check_replaceable(folder)
        with translate_disk_errors(folder):
            for t, image in track_progress(images, total, f"writing {folder}"):
                stem = stems[t] if stems else f"{t:06d}"
                # not a Path, whose parts Python keeps in a table
                image.save(os.path.join(staging, f"{stem}.png"), compress_level=COMPRESS_LEVEL)
            (staging / DIGEST_FILE).write_bytes(_digest_folder(staging))
        replace_folder(staging, target)
    return folder


def check_replaceable(folder: Path) -> None:
    """Raise FileExistsError unless a folder is missing, empty, or as `write_png_folder` left it."""
    if not folder.exists():
        return
    if not folder.is_dir() or folder.samefile("."):
        raise FileExistsError(f"'{folder}' is a file or the current folder. Name a new folder.")
    if (folder / DIGEST_FILE).is_file():  # `write_png_folder` has written it
        if _digest_folder(folder) == (folder / DIGEST_FILE).read_bytes():
            return
        problem = "was edited after it was written"
    else:
        problem = "holds other files"
    if any(file.name not in IGNORED_FILES for file in folder.iterdir()):
        raise FileExistsError(f"'{folder}' {problem}. Move it away, or write to another place.")


def _digest_folder(folder: Path) -> bytes:
    combined = 0  # in any order, so that the names need not be held and sorted
    with os.scandir(folder) as entries:
        for entry in entries:
            if entry.name in IGNORED_FILES:
                continue
            digest = hashlib.sha256(os.fsencode(entry.name))
            if entry.is_file():
                with open(entry, "rb") as file:
                    digest.update(file.read())
            combined ^= int(digest.hexdigest(), 16)
    return f"{combined:064x}".encode()


def unique_stems(files: Sequence[Path]) -> list[str]:
    """Return a stem for each file; a second one of a stem keeps its suffix, as in ``1_png``."""
    stems: dict[str, None] = {}
    taken = {file.stem for file in files}
    for file in files:
        stem = file.stem
        if stem in stems or len(os.fsencode(f"{stem}_landmarks.png")) > MAX_NAME_BYTES:
            longer = f"{shorten(stem)}_{file.suffix[1:]}"
            candidates = chain([longer], (f"{longer}_{number}" for number in count(2)))
            stem = next(each for each in candidates if each not in taken)
        taken.add(stem)
        stems[stem] = None
    return list(stems)
