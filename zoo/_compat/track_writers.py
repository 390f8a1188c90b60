"""The writers of releases up to 0.5.0, which took ``Tracks`` where today's take ``Labels``."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from components.data.formats import result_formats
from components.data.formats.deeplabcut import DEEPLABCUT_SCORER
from components.data.formats.labels import Labels
from zoo.results import tracks as present
from zoo.results.tracks import Tracks


def to_labels(tracks: Tracks, decimals: int | None = None) -> Labels:
    """Return a row for each frame and individual; ``decimals`` rounds scores, and NaN to 0."""
    labels = present.to_labels(tracks)
    return labels if decimals is None else labels.with_rounded_scores(decimals)


def write_tracks(tracks: Tracks, name: str, target: Path) -> None:
    """Write tracks atomically in the format ``name``, a key of `FORMATS`."""
    result_formats.write_result(to_labels(tracks), name, target)


def write_deeplabcut(tracks: Tracks, target: Path) -> None:
    """Write DeepLabCut's .csv or .h5 atomically, with the scorer `DEEPLABCUT_SCORER`."""
    name = "dlc" if target.suffix == ".csv" else "dlc-h5"
    result_formats.write_result(to_labels(tracks), name, target, scorer=DEEPLABCUT_SCORER)


def _taking_tracks(write: Callable[[Path, Labels], None]) -> Callable[[Path, Tracks], None]:
    return lambda path, tracks: write(path, to_labels(tracks))


FORMATS = {k: (end, _taking_tracks(write)) for k, (end, write) in result_formats.FORMATS.items()}
write_slp, write_sleap_analysis, write_nwb = (FORMATS[k][1] for k in ("slp", "sleap-h5", "nwb"))
