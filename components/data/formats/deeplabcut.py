"""Read DeepLabCut tables (.h5 with pandas, .csv) and the config.yaml of a project."""

from __future__ import annotations

import contextlib
import os
import re
import warnings
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import yaml
from numpy.typing import NDArray

from components.data.formats.annotations import Annotations
from components.data.formats.csv_tables import deeplabcut_annotations, read_csv, read_rows
from components.data.formats.hdf5 import check_dataset_sizes, check_pickles, open_hdf5, walk
from components.data.formats.instances import (
    Instance,
    InstanceAnnotations,
    Source,
    import_extra,
    with_instances,
)
from components.data.formats.limits import MAX_DEPTH, MAX_ROWS, MAX_YAML_BYTES, check_limit
from components.data.formats.text import native_name, read_text
from components.data.media.files import natural_sort_key

PathLike = str | os.PathLike[str]
Column = tuple[str, ...]  # scorer, [individual,] body part, coordinate

UNIQUE = "single"  # the pseudo-individual that holds the unique body parts
_KEYS = ("/df_with_missing", "/keypoints", "/tracks")  # under which DeepLabCut stores its tables


class ProjectConfig(NamedTuple):
    """What config.yaml states; empty where it does not.

    Attributes:
        scorer: whose tables are used.
        videos: paths of `video_sets`, with forward slashes.
        bodyparts: of one animal.
        skeleton: pairs of body parts.
    """

    scorer: str = ""
    videos: tuple[str, ...] = ()
    bodyparts: tuple[str, ...] = ()
    skeleton: tuple[tuple[str, str], ...] = ()


def read_config(path: PathLike) -> ProjectConfig:
    """Read the config.yaml of a project.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is not such a file.
    """
    check_limit(path, Path(path).stat().st_size, MAX_YAML_BYTES, "bytes")
    text, depth = read_text(path), 0
    try:
        for event in yaml.parse(text, yaml.BaseLoader):
            depth += isinstance(event, yaml.CollectionStartEvent)
            depth -= isinstance(event, yaml.CollectionEndEvent)
            check_limit(path, depth, MAX_DEPTH, "levels of nesting")
        # every scalar stays text: body parts may be called "no" or "01"
        config = yaml.load(text, Loader=yaml.BaseLoader)
        is_multi = str(config.get("multianimalproject")).lower() == "true"
        parts = config.get("multianimalbodyparts" if is_multi else "bodyparts")
        videos, skeleton = config.get("video_sets"), config.get("skeleton")
        parts, skeleton = (value if isinstance(value, list) else [] for value in (parts, skeleton))
        scorer, edges = config.get("scorer", ""), tuple((a, b) for a, b in skeleton)
        if not all(isinstance(n, str) for n in (scorer, *parts, *(n for e in edges for n in e))):
            raise ValueError("the scorer and the body parts must be names")
    except (yaml.YAMLError, AttributeError, ValueError) as error:
        reason = " ".join(str(error).split())
        raise ValueError(
            f"'{path}' is not a config of DeepLabCut ({reason}). Correct it."
        ) from error
    paths = [native_name(v.replace("\\", "/")) for v in videos] if isinstance(videos, dict) else []
    return ProjectConfig(scorer, tuple(dict.fromkeys(paths)), tuple(dict.fromkeys(parts)), edges)


def find_tables(project: Path, scorer: str) -> tuple[list[Path], list[str]]:
    """Return the table of each folder of labeled-data, and notes on those passed over.

    As in DeepLabCut, that is CollectedData_<scorer>.h5; its .csv is used where it is missing.
    """
    folders = {}
    for folder in sorted(project.glob("labeled-data/*"), key=natural_sort_key):
        if folder.is_dir() and not folder.name.startswith("."):
            files = [f for f in folder.glob("CollectedData*") if f.suffix in (".h5", ".csv")]
            folders[folder] = sorted(files, key=lambda f: (f.stem, f.suffix != ".h5"))
    stem = f"CollectedData_{scorer}"
    has_scorer = any(file.stem == stem for files in folders.values() for file in files)
    tables, notes = [], []
    for folder, files in folders.items():
        table = next((file for file in files if file.stem == stem or not has_scorer), None)
        if others := [file.name for file in files if table is None or file.stem != table.stem]:
            reason = f"the project's scorer is {scorer}" if has_scorer else "one table is read"
            notes.append(f"'{folder}': {', '.join(others)} left out, as {reason}.")
        elif table is None and not folder.name.endswith("_labeled"):  # previews of check_labels
            notes.append(f"'{folder}' has no labels yet, and is left out.")
        if table is not None:
            tables.append(table)
            csv = table.with_suffix(".csv")
            if csv in files and csv.stat().st_mtime > table.stat().st_mtime + 60:
                notes.append(
                    f"'{csv}' is newer than the .h5 that is used. If you edited it, run "
                    "deeplabcut.convertcsv2h5."
                )
    return tables, notes


def is_deeplabcut_csv(path: PathLike) -> bool:
    """Return whether a text file begins with the header rows of DeepLabCut."""
    with Path(path).open("rb") as file:
        head = file.read(1 << 18).replace(b"\0", b"").lower()  # ASCII, also if it is UTF-16
    return bool(
        re.search(rb"(\A|[\r\n])[^\w\r\n]*scorer\W[^\r\n]*\W+(bodyparts|individuals)\W", head)
    )


def read_deeplabcut(path: PathLike) -> InstanceAnnotations:
    """Read labels or predictions: one row per image or frame, or per individual in it.

    Columns are matched by name. Unique body parts belong to no individual and are left out, with a
    note. Points with a likelihood of 0 are missing. A table may have no points at all.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is not a DeepLabCut table, has a point with one coordinate, would run code
            or exceeds a size limit, or pandas is not installed (.h5).
    """
    is_hdf5 = Path(path).suffix.lower() in (".h5", ".hdf5")
    return _convert(path, *(_load_hdf5(path) if is_hdf5 else _load_csv(path)))


def _load_hdf5(path: PathLike) -> tuple[list[Column], list[str], NDArray[Any]]:
    pandas, _ = import_extra("DeepLabCut's .h5", "pandas", "tables")
    with open_hdf5(path, "DeepLabCut's .h5") as file:
        nodes = walk(file)
        check_dataset_sizes(path, nodes)
        for node in nodes:
            check_limit(path, max(getattr(node, "shape", None) or (0,)), MAX_ROWS, "rows")
        check_pickles(path, file)
    try:
        with pandas.HDFStore(path, "r") as store:
            keys = store.keys()
            keys = [key for key in _KEYS if key in keys][:1] or keys
            if len(keys) != 1:
                raise ValueError(f"it has {len(keys)} tables")
            table = store[keys[0]]
        if table.columns.nlevels not in (3, 4):
            raise ValueError("its columns are not scorer, [individuals,] bodyparts, coords")
        levels = ["scorer", "individuals", "bodyparts", "coords"]
        if set(table.columns.names) <= set(levels):
            table = table.reorder_levels([n for n in levels if n in table.columns.names], axis=1)
        values = table.to_numpy(np.float64, na_value=np.nan)
    except Exception as error:  # pandas and PyTables raise anything for a damaged file
        raise ValueError(
            f"'{path}' is neither of DeepLabCut nor an analysis file of SLEAP ({error})."
        ) from error
    index = ["/".join(map(str, i)) if isinstance(i, tuple) else str(i) for i in table.index]
    return [tuple(map(str, column)) for column in table.columns], index, values


def _load_csv(path: PathLike) -> tuple[list[Column], list[str], NDArray[Any]]:
    rows = read_rows(path)
    titles = [row[0].lower() for row in rows[:4]]
    end = titles.index("coords") + 1 if "coords" in titles else 0
    rows[end:] = [  # without comments, and the repeated headers of tables that were joined
        row
        for row in rows[end:]
        if row not in rows[:end] and not (row[0].startswith("#") and not any(row[1:]))
    ]
    # newer versions spread the image path over several columns, which have no coordinate
    used = [column for column, cell in enumerate(rows[end - 1]) if column and cell]
    if not end or not used or any(row[column] for row in rows[end:] for column in used):
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # about unique body parts, which get a note
            read_csv(path)  # refuses ambiguous cells, by their row and column in the file
    if end < 3:
        raise ValueError(f"'{path}' lacks the rows scorer, bodyparts and coords of DeepLabCut.")
    header = [[row[column] for column in used] for row in rows[:end]]
    for row in header:  # a spreadsheet saves merged cells as one name followed by blanks
        for column in range(1, len(row)):
            row[column] = row[column] or row[column - 1]
    index = ["/".join(filter(None, row[: used[0]])) for row in rows[end:]]
    values = np.full((len(index), len(used)), np.nan)
    for number, row in enumerate(rows[end:]):
        for position, column in enumerate(used):
            with contextlib.suppress(ValueError):  # what remains are words for "missing"
                values[number, position] = float(row[column].replace(",", "."))
    if index and np.isnan(values[0]).all() and not (index[0].isdecimal() or "." in index[0]):
        index, values = index[1:], values[1:]  # pandas gives the name of the index its own row
    return list(zip(*header)), index, values


def _convert(
    path: PathLike, columns: Sequence[Column], index: Sequence[str], values: NDArray[Any]
) -> InstanceAnnotations:
    def convert(selected: list[int]) -> Annotations:
        return deeplabcut_annotations(
            path, [columns[j] for j in selected], index, values[:, selected]
        )

    owners = [column[1] if len(column) == 4 else "" for column in columns]
    shared = {column[-2] for column, owner in zip(columns, owners) if owner != UNIQUE}
    unique = dict.fromkeys(column[-2] for column, owner in zip(columns, owners) if owner == UNIQUE)
    individuals, notes = list(dict.fromkeys(owners)), []
    if shared and unique and shared.isdisjoint(unique):
        individuals.remove(UNIQUE)
        notes.append(
            f"unique body parts belong to no animal, and are left out: {', '.join(unique)}."
        )
    labels = convert([j for j, owner in enumerate(owners) if owner in individuals])
    row_owners = [""] * len(labels.files)
    if len(individuals) > 1:
        alone = [convert([j for j, owner in enumerate(owners) if owner == i]) for i in individuals]
        present = np.stack([one.visible.any(axis=1) for one in alone], axis=1)
        row_owners = [individuals[column] for column in np.nonzero(present)[1]]

    is_video = all(name.isdecimal() for name in index)
    sources: dict[Source, int] = {}
    files, instances = [], []
    for file, individual in zip(labels.files, row_owners, strict=True):
        folder, _, frame = file.rpartition("/")
        source = Source(folder, is_folder=not is_video)
        instances.append(Instance(sources.setdefault(source, len(sources)), frame, individual))
        files.append(f"{individual}/{frame}" if is_video and individual else file)
    return with_instances(replace(labels, files=tuple(files)), sources, instances, notes)
