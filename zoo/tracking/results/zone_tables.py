"""The tables of a result with zones: its sums, its visits, and its sums for each minute."""

import csv
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from components.data.formats.spreadsheet import escape_cell
from registry.io.atomic import atomic_write
from zoo.tracking.results.source_frames import TracksLike
from zoo.tracking.results.zones import BIN_COLUMNS, VISIT_COLUMNS, ZONE_COLUMNS, ZoneMeasures

ZONES_SUFFIX = "_zones.tsv"
VISITS_SUFFIX = "_visits.tsv"
MINUTES_SUFFIX = "_minutes.tsv"
ZONE_SUFFIXES = (ZONES_SUFFIX, VISITS_SUFFIX, MINUTES_SUFFIX)


class ZoneTable(NamedTuple):
    """The columns of a table, and its rows with these keys."""

    columns: Sequence[str]
    rows: Sequence[dict[str, Any]]

    def write(self, name: str, target: Path) -> None:
        """Write it atomically, after a column with the ``name`` of the recording."""
        with (
            atomic_write(target) as path,
            path.open("w", encoding="utf-8", errors="surrogateescape", newline="") as file,
        ):
            writer = csv.writer(file, delimiter="\t")
            writer.writerow(["recording", *self.columns])
            for row in self.rows:
                writer.writerow(map(_format_cell, (name, *row.values())))


def make_zone_tables(tracks: TracksLike) -> dict[str, ZoneTable]:
    """Return the tables of some tracks by their suffixes; none without regions and zones."""
    if tracks.regions is None and not tracks.zones:
        return {}
    measures = ZoneMeasures(tracks)
    tables = {
        ZONES_SUFFIX: ZoneTable(ZONE_COLUMNS, measures.sum_all()),
        VISITS_SUFFIX: ZoneTable(VISIT_COLUMNS, measures.list_visits()),
    }
    if measures.durations is not None:
        tables[MINUTES_SUFFIX] = ZoneTable(BIN_COLUMNS, measures.sum_bins(60.0))
    return tables


def _format_cell(value: object) -> object:
    if isinstance(value, str):
        return escape_cell(value)
    return f"{value:.3f}" if isinstance(value, float) else value
