"""The table that lists the recordings of a folder of results, the worst first.

Its cells are separated by tabs, since programs take every ``.csv`` of that folder for a result.
"""

import csv
import io
import os
from collections.abc import Mapping
from itertools import count
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from components.data.formats.spreadsheet import escape_cell, unescape_cell
from components.data.media.own_results import TABLE_SUFFIX
from registry.io.atomic import atomic_write
from registry.io.folders import claim_file
from registry.runtime.progress import write_line
from zoo.tracking.results.tracks import Tracks

SUMMARY_FILE = "predict_summary.tsv"
COLUMNS = ["name", "frames", "found", "doubtful", "needs_labels", "worst_region"]
COLUMNS += ["problem", "recording"]

Row = dict[str, str]


def measure_found(tracks: Tracks, is_counted: bool) -> float:
    """Return the share of the predicted frames in which an animal was found; filled ones are not.

    If the number of animals was given, it is the mean over them. Otherwise any animal counts.
    """
    is_found = _is_found(tracks)
    return float((is_found if is_counted else is_found.any(axis=1)).mean())


def find_worst_region(tracks: Tracks) -> str:
    """Return the region of the individual that is absent most often; "" if there is none."""
    if tracks.regions is None or (shares := _is_found(tracks).mean(axis=0)).min() == 1:
        return ""
    return tracks.regions.region_of(int(shares.argmin())).name


def _is_found(tracks: Tracks) -> NDArray[np.bool_]:
    """Return (T, N) whether an individual has a point in a predicted frame that was not filled."""
    is_found = np.isfinite(tracks.xy[tracks.predicted][..., 0])
    if tracks.filled is not None:
        is_found &= ~tracks.filled[tracks.predicted]
    return np.asarray(is_found.any(axis=2))


class Summary:
    """Collects a row for each recording, and merges them into the table of a folder.

    The table keeps the rows of earlier and of concurrent commands, as long as their results exist.

    Args:
        root: the folder.
    """

    def __init__(self, root: Path) -> None:
        self.path = root / SUMMARY_FILE
        self._rows: dict[str, Row] = {}

    def add(
        self,
        name: str,
        recording: Path,
        frames: int,
        found: float,
        doubtful: int,
        needs_labels: bool,
        worst_region: str = "",
        problem: str = "",
    ) -> None:
        """Add the row of a recording that has a result."""
        cells = frames, f"{found:.4f}", doubtful, "yes" if needs_labels else "no"
        self._add(name, recording, problem, *map(str, cells), escape_cell(worst_region))

    def add_failure(self, name: str, recording: Path, error: Exception) -> None:
        """Add the row of a recording that has no new result."""
        self._add(name, recording, " ".join(str(error).split()), "", "", "", "", "")

    def _add(self, name: str, recording: Path, problem: str, *figures: str) -> None:
        texts = [escape_cell(text) for text in (name, problem, str(recording.absolute()))]
        self._rows[texts[0]] = dict(zip(COLUMNS, (texts[0], *figures, *texts[1:]), strict=True))

    def write(self, *, create: bool) -> None:
        """Merge the new rows into the table; without ``create``, only if it exists."""
        if not self._rows or not (create or self.path.exists()):
            return
        with claim_file(self.path, wait=True, clean=False):
            rows = {row["name"]: row for row in self._read() if self._is_current(row)} | self._rows
            with (
                atomic_write(self.path) as temporary,
                temporary.open("w", encoding="utf-8", errors="surrogateescape", newline="") as file,
            ):
                writer = csv.DictWriter(file, COLUMNS, delimiter="\t")
                writer.writeheader()
                writer.writerows(sorted(rows.values(), key=_rank))
        self._rows = {}

    def _read(self) -> list[Row]:
        """Return the rows of the table. One that has another layout by now is renamed."""
        if not self.path.is_file():
            return []
        text = self.path.read_bytes().decode("utf-8-sig", "surrogateescape")
        try:
            header, *lines = filter(any, csv.reader(io.StringIO(text, newline=""), delimiter="\t"))
            if header == COLUMNS:
                return sorted(
                    (dict(zip(COLUMNS, cells, strict=True)) for cells in lines), key=_rank
                )
        except ValueError, csv.Error:
            pass
        names = (self.path.with_stem(f"{self.path.stem}_edited_{n}") for n in count(1))
        kept = self.path.rename(next(name for name in names if not name.exists()))
        write_line(f"{self.path} was edited, so it is begun anew. Yours is kept as {kept}.")
        return []

    def _is_current(self, row: Row) -> bool:
        """Return whether a row's result still exists, or else the recording that has failed."""
        table = self.path.parent / (unescape_cell(row["name"]) + TABLE_SUFFIX)
        return os.path.exists(table if row["found"] else unescape_cell(row["recording"]))


def _rank(row: Mapping[str, str]) -> tuple[object, ...]:
    """Return what sorts the worst first; shares that agree to 1 % are ranked by their doubts."""
    found = float(row["found"] or -1)
    is_fine = found > 0, not row["problem"], row["needs_labels"] != "yes"
    return found >= 0, *is_fine, round(found, 2), -int(row["doubtful"] or 0), found, row["name"]
