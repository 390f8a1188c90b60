"""Tell the pictures and videos that this library has written from the recordings beside them.

Whatever lists the recordings or the frames of a folder leaves these out, unless the folder has
nothing else. A path that the user has named is always read.

A note in a file's metadata says that a model has drawn its pictures. It informs and does not
protect: a program that converts the file may drop it.
"""

import glob
import os
from collections.abc import Sequence
from pathlib import Path

from PIL.PngImagePlugin import PngInfo

from registry.io.folders import is_claimed

# What `predict` writes, after the name of the recording.
TABLE_SUFFIX = "_landmarks.csv"
CORRECTIONS_SUFFIX = "_corrections.json"  # `annotate` writes this one
MASKS_SUFFIX = "_masks"
CUTOUT_SUFFIXES = {"webm": "_cutout.webm", "mov": "_cutout.mov", "png": "_cutout"}  # by format
OVERLAY_SUFFIXES = ("_landmarks.mp4", "_landmarks.outdated.mp4", "_landmarks.png")
OVERLAY_FOLDER_SUFFIX = "_landmarks"
DRAWN_FILE_SUFFIXES = (*OVERLAY_SUFFIXES, CUTOUT_SUFFIXES["webm"], CUTOUT_SUFFIXES["mov"])

DIGEST_FILE = ".digest"  # in a folder of masks, cut-outs or overlays: of the other files
# The previews of a prepared set and of a run, each with a file that lies beside it there.
PREVIEW_MARKS = {
    "sheets": "frames.sqlite",
    "panels": "config.json",
    "held_out.gif": "config.json",
    "training_frames.gif": "config.json",
}
# IPTC's term for pictures that a model has made or changed, which photo services read
SOURCE_TYPE = "http://cv.iptc.org/newscodes/digitalsourcetype/compositeWithTrainedAlgorithmicMedia"
NOTE = f"Synthetic: drawn by a model of keypoint-zoo, and not a recording. {SOURCE_TYPE}"
OVERLAY_NOTE = "Drawn by keypoint-zoo."  # by either note, a file is known to be an earlier result
XMP = (
    '<x:xmpmeta xmlns:x="adobe:ns:meta/">'
    '<rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#">'
    '<rdf:Description rdf:about="" xmlns:Iptc4xmpExt="http://iptc.org/std/Iptc4xmpExt/2008-02-29/" '
    f'Iptc4xmpExt:DigitalSourceType="{SOURCE_TYPE}"/></rdf:RDF></x:xmpmeta>'
)


def is_own_result(path: Path) -> bool:
    """Return whether a file or folder is an overlay, masks, a cut-out or a preview.

    Users' own clips have such names too, so another file of the same result must be there.
    """
    if path.name in PREVIEW_MARKS and os.path.isfile(path.with_name(PREVIEW_MARKS[path.name])):
        return True
    for suffix in DRAWN_FILE_SUFFIXES:
        if path.name.endswith(suffix):
            return _has_points(path.parent, path.name.removesuffix(suffix))
    if path.name.endswith(OVERLAY_FOLDER_SUFFIX) and any(path.glob("*_landmarks.png")):
        return True
    return os.path.isfile(path / DIGEST_FILE)


def may_be_own_file(name: str) -> bool:
    """Return whether a file's name is worth `is_own_result`, which has to look at the disk."""
    return name in PREVIEW_MARKS or name.endswith(DRAWN_FILE_SUFFIXES)


def without_own_results(files: Sequence[Path]) -> list[Path]:
    """Return those files of a folder that are no results; all of them if there are no others."""
    files = [file for file in files if not is_claimed(file)]
    kept = [file for file in files if not (may_be_own_file(file.name) and is_own_result(file))]
    return kept or files


def _has_points(folder: Path, name: str) -> bool:
    """Return whether `predict` has written the table of a name, or was interrupted before that."""
    unfinished = f"{glob.escape(name)}_*landmarks.unfinished"
    return os.path.isfile(folder / (name + TABLE_SUFFIX)) or any(folder.glob(unfinished))


def png_metadata(note: str = NOTE) -> PngInfo:
    """Return a note as Pillow's ``pnginfo``."""
    info = PngInfo()
    info.add_text("Comment", note)
    if note == NOTE:
        info.add_itxt("XML:com.adobe.xmp", XMP)
    return info


def name_of_drawn(path: Path) -> str | None:
    """Return NAME if a path is an overlay ``NAME_landmarks``, or the masks or cut-out of NAME."""
    if path.stem.endswith("_landmarks"):
        return path.stem.removesuffix("_landmarks")
    name = path.name.rpartition("_")[0]
    is_named_so = path.name.endswith((MASKS_SUFFIX, *CUTOUT_SUFFIXES.values()))
    # Users' own clips have such names too, but the table is written before the masks.
    return name if is_named_so and path.with_name(name + TABLE_SUFFIX).exists() else None
