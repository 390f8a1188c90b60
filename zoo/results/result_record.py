"""The record beside the results of a recording, which tells whether a person has edited them.

For several tracked individuals it is ``NAME_tracks.npz``, which also has all that is needed to
write the results again. No result format holds everything: the CSV has no times, skeleton or
source, and rounds the scores. Other results have only their digests, in ``NAME_results.sha256``.
"""

from __future__ import annotations

import json
import re
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from zipfile import BadZipFile

import numpy as np

from components.data.formats.npz import read_npz, write_npz
from registry.io.atomic import atomic_write
from zoo.results.track_formats import to_labels
from zoo.results.tracks import Tracks, from_labels

RECORD_SUFFIX = "_tracks.npz"
DIGESTS_SUFFIX = "_results.sha256"


def write_digests(path: Path, digests: Mapping[str, str]) -> None:
    """Write the SHA-256 of files, by their paths from its folder, as ``sha256sum`` does."""
    lines = (f"{digest}  {file}\n" for file, digest in digests.items())
    with atomic_write(path) as temporary:
        temporary.write_bytes("".join(lines).encode("utf-8", "surrogateescape"))


def read_digests(path: Path) -> dict[str, str]:
    """Read what `write_digests` wrote; a missing file or a damaged line gives no digest."""
    data = path.read_bytes() if path.is_file() else b""
    lines = re.findall(rb"^([0-9a-f]{64})  ((?:[\w-]+/)?[^/\0\n]+)$", data, re.MULTILINE)
    return {file.decode("utf-8", "surrogateescape"): digest.decode() for digest, file in lines}


@dataclass(frozen=True)
class ResultRecord:
    """The tracks of a recording, and how they were written.

    Attributes:
        tracks, formats, size_columns: the arguments of ``OutputFolder.write``.
        files: the SHA-256 of each result, by its path from the folder of the record.
        replaced: the SHA-256 of the results that these replace, which an interruption may leave.
        is_proofread: whether a person has swapped individuals in these tracks.
        swap_frames: the first frame of each of these swaps, as far as they are known.
    """

    tracks: Tracks
    formats: Sequence[str]
    size_columns: bool
    files: Mapping[str, str]
    replaced: Sequence[str] = ()
    is_proofread: bool = False
    swap_frames: Sequence[int] = ()

    def write(self, path: Path) -> None:
        """Write the arrays, and the rest as JSON in the array ``about``, atomically."""
        about = {
            "formats": list(self.formats),
            "size_columns": self.size_columns,
            "files": dict(self.files),
            "replaced": list(self.replaced),
            "is_proofread": self.is_proofread,
            "swap_frames": list(self.swap_frames),
        }
        with atomic_write(path) as temporary:
            write_npz(temporary, to_labels(self.tracks), about)

    @classmethod
    def read(cls, path: Path) -> ResultRecord:
        """Read what `write` wrote.

        Raises:
            ValueError: the file is damaged, or is something else.
        """
        try:
            with path.open("rb") as file, np.load(file) as stored:
                about = json.loads(stored["about"].item())
            tracks = from_labels(read_npz(path))
            fields = (about[key] for key in ("formats", "size_columns", "files", "replaced"))
            formats, size_columns, files, replaced = fields
            is_proofread = bool(about.get("is_proofread", replaced))  # only a swap replaces files
            swap_frames = [int(frame) for frame in about.get("swap_frames", ())]
            return cls(tracks, formats, size_columns, files, replaced, is_proofread, swap_frames)
        except (BadZipFile, EOFError, KeyError, TypeError, ValueError, zlib.error) as error:
            raise ValueError(
                f"'{path}' is damaged, or was not written by `keypoint-zoo predict`. Copy it "
                "again, or repeat the prediction."
            ) from error
