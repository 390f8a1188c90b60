"""Write tracks in the file formats that pose and behaviour analysis tools read.

Long recordings have millions of frames, so no writer keeps Python objects for each point.
"""

from __future__ import annotations

import contextlib
import csv
import math
import shutil
import tempfile
import warnings
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from importlib import util
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from components.data.formats.coco import write_coco
from components.data.formats.csv_tables import FILLED, escape_cell, write_csv
from components.data.formats.deeplabcut import HDF5_VERSION, to_columns, write_deeplabcut_csv
from components.data.formats.labels import Array, Labels
from components.data.formats.npz import write_npz
from components.data.formats.text import portable_name
from registry.errors import ConfigError
from registry.io.atomic import atomic_write
from zoo.results.nwb_writer import write_nwb
from zoo.results.sleap_writer import write_sleap_analysis, write_slp
from zoo.results.track_arrays import SCORER, scores_or_ones, to_labels

if TYPE_CHECKING:  # Tracks.save calls this module
    from zoo.results.tracks import Tracks

DEEPLABCUT_SCORER = f"DLC_{SCORER}"  # SimBA finds the video's name by splitting at "DLC_"
TIDY_COLUMNS = ["file", "time", "individual", "keypoint", "x", "y", "score"]


def _write_wide_csv(path: Path, tracks: Tracks) -> None:
    write_csv(path, to_labels(tracks, decimals=4).only_predicted())


def _write_tidy_csv(path: Path, tracks: Tracks) -> None:
    """Write one row per point; the column ``time`` is NaN if the times are unknown."""
    scores, filled = scores_or_ones(tracks), tracks.filled
    names = [escape_cell(name) for name in tracks.names]
    individuals = [escape_cell(name) for name in to_labels(tracks).individuals]
    decimals = _time_decimals(tracks.times)
    with path.open("w", encoding="utf-8", errors="surrogateescape", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(TIDY_COLUMNS + [FILLED] * (filled is not None))
        for t in np.arange(len(tracks.xy))[tracks.predicted]:
            time = "NaN" if tracks.times is None else f"{tracks.times[t]:.{decimals}f}"
            frame_cells = [escape_cell(portable_name(tracks.frames[t])), time]
            instances = zip(tracks.xy[t].tolist(), scores[t].tolist())
            for n, (individual, (xy, confidences)) in enumerate(zip(individuals, instances)):
                for k, (name, (x, y), score) in enumerate(zip(names, xy, confidences)):
                    cells = [""] * 3 if math.isnan(x) else [f"{x:.3f}", f"{y:.3f}", f"{score:.4f}"]
                    if filled is not None:
                        cells.append(str(int(filled[t, n, k])))
                    writer.writerow([*frame_cells, individual, name, *cells])


def _time_decimals(times: Array | None) -> int:
    """Return decimals of a second that resolve 1 % of the shortest frame interval; at least 4."""
    intervals = np.diff([] if times is None else times)
    shortest = intervals[intervals > 0].min(initial=1.0)
    return max(4, math.ceil(2 - math.log10(shortest) - 1e-6))


def _write_coco(path: Path, tracks: Tracks) -> None:
    write_coco(path, to_labels(tracks, decimals=4).only_predicted())


def _write_npz(path: Path, tracks: Tracks) -> None:
    write_npz(path, to_labels(tracks))


def _with_scores(tracks: Tracks) -> Labels:
    """Return the rows of the tracks; the score is 1 if the model has none."""
    return to_labels(replace(tracks, scores=scores_or_ones(tracks)))


def _write_deeplabcut_csv(path: Path, tracks: Tracks, scorer: str = SCORER) -> None:
    with path.open("w", encoding="utf-8") as file:
        write_deeplabcut_csv(file, _with_scores(tracks), scorer, numbered=True)


def _write_deeplabcut_h5(path: Path, tracks: Tracks, scorer: str = SCORER) -> None:
    import pandas
    from tables import HDF5ExtError, open_file

    levels, values = to_columns(_with_scores(tracks), scorer)
    columns = pandas.MultiIndex.from_product(levels.values(), names=list(levels))
    table = pandas.DataFrame(values.astype(np.float64), columns=columns, copy=False)
    with warnings.catch_warnings():
        # pandas pickles the titles, and DeepLabCut reads no other layout
        warnings.filterwarnings("ignore", "serializing objects with pickle")
        try:
            table.to_hdf(path, key="df_with_missing", format="table", mode="w")
        except HDF5ExtError:
            # That layout keeps the titles in an attribute of 64 KiB, too little for a crowd.
            table.to_hdf(path, key="df_with_missing", format="fixed", mode="w")
    with open_file(path, "a") as file:
        file.root.df_with_missing._v_attrs.pandas_version = HDF5_VERSION


# name -> the end of its file name, and its writer
FORMATS: dict[str, tuple[str, Callable[[Path, Tracks], None]]] = {
    "csv": (".csv", _write_wide_csv),
    "tidy": ("_tidy.csv", _write_tidy_csv),
    "coco": (".json", _write_coco),
    "npz": (".npz", _write_npz),
    "dlc": ("_dlc.csv", _write_deeplabcut_csv),
    "dlc-h5": ("_dlc.h5", _write_deeplabcut_h5),
    "slp": (".slp", write_slp),
    "sleap-h5": (".analysis.h5", write_sleap_analysis),
    "nwb": (".nwb", write_nwb),
}
FORMATS_WITH_TIMES = frozenset({"tidy", "npz", "nwb"})
FORMATS_WITH_SOURCE = frozenset({"slp", "sleap-h5", "nwb"})
REQUIRED_MODULES = {
    "dlc-h5": ("pandas", "tables"),
    "slp": ("sleap_io",),
    "sleap-h5": ("sleap_io",),
    "nwb": ("ndx_pose",),
}


def check_formats(formats: Sequence[str]) -> None:
    """Check, before anything is computed, that these formats can be written.

    Raises:
        ConfigError: a format is unknown, or its library is not installed.
    """
    for name in formats:
        if name not in FORMATS:
            raise ConfigError(f"there is no format '{name}'. There are {', '.join(FORMATS)}.")
        modules = REQUIRED_MODULES.get(name, ())
        if not all(map(util.find_spec, modules)):
            packages = " ".join(modules).replace("_", "-")
            raise ConfigError(f"format '{name}' needs a further package: pip install {packages}")


def infer_format(path: Path) -> str:
    """Return the format whose file names end as this one does; ``_tidy.csv`` wins over ``.csv``.

    Raises:
        ConfigError: the name does not tell the format.
    """
    endings = {ending: name for name, (ending, _) in FORMATS.items()}
    if fitting := [ending for ending in endings if path.name.lower().endswith(ending)]:
        return endings[max(fitting, key=len)]
    known = ", ".join(f"{name} ({ending})" for ending, name in endings.items())
    raise ConfigError(f"the name '{path.name}' does not tell the format. Give format: {known}.")


def write_tracks(tracks: Tracks, name: str, target: Path) -> None:
    """Write tracks atomically in the format ``name``, a key of `FORMATS`."""
    with (_staged_write if name in REQUIRED_MODULES else atomic_write)(target) as temporary:
        FORMATS[name][1](temporary, tracks)


def write_deeplabcut(tracks: Tracks, target: Path) -> None:
    """Write DeepLabCut's .csv or .h5 atomically, with the scorer `DEEPLABCUT_SCORER`."""
    write = _write_deeplabcut_csv if target.suffix == ".csv" else _write_deeplabcut_h5
    with _staged_write(target) as temporary:
        write(temporary, tracks, DEEPLABCUT_SCORER)


def write_doubtful(tracks: Tracks, target: Path) -> None:
    """Write a row per doubtful moment atomically: frame from 0, seconds, individuals from 1.

    If the individuals have names, a last column gives these.
    """
    decimals, has_names = _time_decimals(tracks.times), bool(tracks.individuals)
    with atomic_write(target) as path, path.open("w", encoding="utf-8", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(["frame", "time", "individuals", "reason", *["names"] * has_names])
        for moment in tracks.doubtful:
            time = "NaN" if tracks.times is None else f"{tracks.times[moment.frame]:.{decimals}f}"
            individuals = " ".join(str(index + 1) for index in moment.individuals)
            texts = [moment.reason]
            if has_names:
                texts.append(" and ".join(tracks.individuals[i] for i in moment.individuals))
            writer.writerow([moment.frame, time, individuals, *map(escape_cell, texts)])


@contextlib.contextmanager
def _staged_write(target: Path) -> Iterator[Path]:
    """Like `atomic_write`, for HDF5 libraries, which fail on a file system without locks."""
    with atomic_write(target) as temporary, tempfile.TemporaryDirectory() as folder:
        staged = Path(folder, target.name)
        yield staged
        shutil.copyfile(staged, temporary)
