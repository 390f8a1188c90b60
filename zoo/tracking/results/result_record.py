"""The record beside the results of a recording, which tells whether a person has edited them.

It is ``NAME_tracks.npz``, which also has all that is needed to write the results again. No result
format holds everything: the CSV has no times, skeleton or source, and rounds the scores.
"""

import contextlib
import json
import os
import zlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any
from zipfile import BadZipFile

import numpy as np

from components.data.formats.npz import read_npz, write_npz
from registry.io.atomic import atomic_write
from registry.io.provenance import digest_files
from registry.migrations.results import read_former_record
from zoo.tracking.results.tracks import Tracks, from_labels, to_labels

RECORD_SUFFIX = "_tracks.npz"
PRECISION_SUFFIX = "_precision.txt"


def source_files(tracks: Tracks) -> Sequence[str]:
    """Return the video or the images of some tracks; '' if they have none."""
    return [tracks.source] if isinstance(tracks.source, str) else tracks.source or [""]


@dataclass(frozen=True)
class EarlierResult:
    """What a folder says about the result of one name; a missing or damaged record says nothing.

    Attributes:
        digests: the SHA-256 with which each file was written, by its path from the folder.
        source: the video or the first image that they were made from; '' if that is unknown.
        record: None if it is missing or damaged.
    """

    digests: Mapping[str, str]
    source: str
    record: ResultRecord | None = None

    @classmethod
    def read(cls, root: Path, name: str) -> EarlierResult:
        """Read ``NAME_tracks.npz``."""
        with contextlib.suppress(FileNotFoundError, ValueError):
            record = ResultRecord.read(root / (name + RECORD_SUFFIX))
            return cls(record.files, source_files(record.tracks)[0], record)
        return cls(*read_former_record(root, name))

    @property
    def replaced(self) -> Sequence[str]:
        """The SHA-256 of the files before it, which an interrupted write may have left."""
        return self.record.replaced if self.record else ()

    def is_of_another_recording(self, tracks: Tracks) -> bool:
        """Return whether it was made from a file that still exists, and is not that of `tracks`."""
        sources = source_files(tracks)
        if os.path.realpath(self.source) not in map(os.path.realpath, sources):
            with contextlib.suppress(OSError):  # one of them is gone or unknown
                return digest_files([self.source]) != digest_files(sources[:1])
        return False


@dataclass(frozen=True)
class ResultRecord:
    """The tracks of a recording, and how they were written.

    Attributes:
        tracks, formats, size_columns: the arguments of ``OutputFolder.write``.
        files: the SHA-256 of each result, by its path from the folder of the record.
        replaced: the SHA-256 of the results that these replace, which an interruption may leave.
        is_proofread: whether a person has swapped individuals in these tracks.
        swap_frames: the first frame of each of these swaps, as far as they are known.
        origin: the SHA-256 of the file that the result began as, if ``predict`` did not write it.
        discovered_by: the digest of the weights that have discovered the keypoints. It is '' for
            named keypoints, which mean the same in every model, and if it is unknown.
    """

    tracks: Tracks
    formats: Sequence[str]
    size_columns: bool
    files: Mapping[str, str]
    replaced: Sequence[str] = ()
    is_proofread: bool = False
    swap_frames: Sequence[int] = ()
    origin: str = ""
    discovered_by: str = ""

    def write(self, path: Path) -> None:
        """Write the arrays, and the rest as JSON in the array ``about``, atomically."""
        settings = {name: value for name, value in vars(self).items() if name != "tracks"}
        about = {**settings, "files": dict(self.files)}
        with atomic_write(path) as temporary:
            write_npz(temporary, to_labels(self.tracks), about)

    @classmethod
    def read(cls, path: Path) -> ResultRecord:
        """Read what `write` wrote.

        Raises:
            ValueError: the file is damaged, or is something else.
        """
        with _explain_damage(path):
            about = read_about(path)
            about = {"is_proofread": bool(about["replaced"]), **about}  # only a swap replaces files
            known = {each.name: about[each.name] for each in fields(cls) if each.name in about}
            return cls(from_labels(read_npz(path)), **known)


def read_about(path: Path) -> dict[str, Any]:
    """Return all of a record but its arrays; errors are those of ``ResultRecord.read``."""
    with _explain_damage(path), path.open("rb") as file, np.load(file) as stored:
        return dict(json.loads(stored["about"].item()))


@contextlib.contextmanager
def _explain_damage(path: Path) -> Iterator[None]:
    try:
        yield
    except (BadZipFile, EOFError, KeyError, TypeError, ValueError, zlib.error) as error:
        raise ValueError(
            f"'{path}' is damaged, or was not written by `keypoint-zoo predict`. Copy it "
            "again, or repeat the prediction."
        ) from error
