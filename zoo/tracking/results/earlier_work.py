"""Find what a person has corrected in a recording, under any name in a folder of results."""

import contextlib
import os
import re
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path

from components.data.media.own_results import CORRECTIONS_SUFFIX
from zoo.tracking.results.corrected_frames import Corrections, read_corrections
from zoo.tracking.results.fingerprint import content_of
from zoo.tracking.results.result_record import RECORD_SUFFIX, ResultRecord, read_about

SET_ASIDE = re.compile(r".*_(corrected|replaced)_\d+", re.DOTALL)


class EarlierWork:
    """The corrections and the swaps in a folder, and in the results that were set aside there.

    The folder is listed once, since it may get the results of thousands of inputs. A damaged file
    is passed over here, and named when its own recording is predicted.

    Args:
        root: the folder; it need not exist.
    """

    def __init__(self, root: Path) -> None:
        self.root = root

    def add(self, folder: Path) -> None:
        """Take note of a subfolder that was set aside just now."""
        self._corrections[:0] = self._list(folder, CORRECTIONS_SUFFIX)
        self._swapped.update(self._list_swapped(folder))

    def read_corrections(self, discovered_by: str) -> Iterator[tuple[Path, Corrections]]:
        """Yield each file of corrections with its content, the newest first."""
        for file in self._corrections:
            with contextlib.suppress(OSError, ValueError):
                yield file, read_corrections(file, discovered_by)

    def read_swapped(self, content: str) -> Iterator[tuple[Path, ResultRecord]]:
        """Yield the records with swaps of a recording that has this digest, the newest first."""
        files = [file for file, digest in self._swapped.items() if content and digest == content]
        for file in _newest_first(files):
            with contextlib.suppress(OSError, ValueError):
                record = ResultRecord.read(file)  # this command may have replaced it meanwhile
                if record.swap_frames and content_of(record.tracks.source_digest) == content:
                    yield file, record

    @cached_property
    def _folders(self) -> list[Path]:
        names = os.listdir(self.root) if self.root.is_dir() else []
        return [self.root, *(self.root / name for name in names if SET_ASIDE.fullmatch(name))]

    @cached_property
    def _corrections(self) -> list[Path]:
        files = [file for each in self._folders for file in self._list(each, CORRECTIONS_SUFFIX)]
        return _newest_first(files)

    @cached_property
    def _swapped(self) -> dict[Path, str]:
        return dict(item for folder in self._folders for item in self._list_swapped(folder))

    def _list(self, folder: Path, suffix: str) -> list[Path]:
        return sorted(folder.glob(f"*{suffix}"))

    def _list_swapped(self, folder: Path) -> Iterator[tuple[Path, str]]:
        for file in self._list(folder, RECORD_SUFFIX):
            with contextlib.suppress(OSError, ValueError):
                if (about := read_about(file)).get("swap_frames"):
                    yield file, content_of(about.get("source_digest", ""))


def _newest_first(files: list[Path]) -> list[Path]:
    present = [file for file in files if file.is_file()]
    return sorted(present, key=lambda file: (file.stat().st_mtime_ns, file), reverse=True)
