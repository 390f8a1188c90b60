"""Read DeepLabCut tables (.h5 with pandas, .csv) and the config.yaml of a project."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import numpy as np

from components.data.formats.annotations import (
    VISIBLE,
    Array,
    Locate,
    gather_points,
    group_axes,
    make_annotations,
)
from components.data.formats.hdf5 import check_dataset_sizes, check_pickles, open_hdf5, walk
from components.data.formats.instances import (
    Instance,
    InstanceAnnotations,
    Source,
    import_extra,
    with_instances,
)
from components.data.formats.limits import (
    MAX_POINTS,
    MAX_ROWS,
    LimitError,
    check_limit,
    check_shape,
)
from components.data.formats.spreadsheet import (
    SCORE_TITLES,
    Table,
    cell_error,
    first_key,
    open_table,
    pad_row,
    title_key,
    unescape_cell,
)
from components.data.formats.text import local_name, read_yaml
from components.data.media.files import natural_sort_key

PathLike = str | os.PathLike[str]
Column = tuple[str, ...]  # scorer, [individual,] body part, coordinate

UNIQUE = "single"  # the pseudo-individual that holds the unique body parts
# Of pandas' layout. pandas 3.1 no longer notes it in the file, but older versions need it.
HDF5_VERSION = "0.15.2"
_KEYS = ("/df_with_missing", "/keypoints", "/tracks")  # under which DeepLabCut stores its tables
_ROW_NODES = ("table", "axis1", "axis1_label0")  # have one entry per row, in pandas' two formats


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
    config = read_yaml(path)
    try:
        is_multi = str(config.get("multianimalproject")).lower() == "true"
        parts = config.get("multianimalbodyparts" if is_multi else "bodyparts")
        videos, skeleton = config.get("video_sets"), config.get("skeleton")
        parts, skeleton = (value if isinstance(value, list) else [] for value in (parts, skeleton))
        scorer, edges = config.get("scorer", ""), tuple((a, b) for a, b in skeleton)
        if not all(isinstance(n, str) for n in (scorer, *parts, *(n for e in edges for n in e))):
            raise ValueError("the scorer and the body parts must be names")
    except (AttributeError, ValueError) as error:
        raise ValueError(
            f"'{path}' is not a config of DeepLabCut ({error}). Correct it."
        ) from error
    paths = [local_name(video) for video in videos] if isinstance(videos, dict) else []
    # DeepLabCut 2.2 moved the videos here, and listed the folders of its crops in their place.
    if isinstance(originals := config.get("video_sets_original"), dict):
        paths = [path for path in paths if not Path(path).stem.endswith("_cropped")]
        paths += map(local_name, originals)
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
    if scorer and not has_scorer:
        notes.append(
            f"'{project}' has no table of its scorer {scorer}, so those of others are used."
        )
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


def read_deeplabcut(path: PathLike) -> InstanceAnnotations:
    """Read labels or predictions: one row per image or frame, or per individual in it.

    Columns are matched by name. Unique body parts belong to no individual and are left out, with a
    note. Points with a likelihood of 0 are missing. A table may have no points at all.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is not a DeepLabCut table, has a point with one coordinate, would run code
            or exceeds a size limit, or pandas is not installed (.h5).
    """
    if Path(path).suffix.lower() in (".h5", ".hdf5"):
        return deeplabcut_annotations(path, *load_hdf5_table(path))
    return convert_table(open_table(path))


def load_hdf5_table(path: PathLike) -> tuple[list[Column], list[str], Array]:
    """Return the C columns, the N row names and the values (N, C) of DeepLabCut's .h5 file.

    The errors are those of `read_deeplabcut`.
    """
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
            # in memory only, since the file is read-only
            vars(store.get_node(keys[0])._v_attrs).setdefault("pandas_version", HDF5_VERSION)
            columns = store.select(keys[0], stop=0).columns
            rows = max(len(node) for node in store.get_node(keys[0]) if node._v_name in _ROW_NODES)
            check_shape(path, rows, len({column[-2] for column in columns if column[-1] == "x"}))
            points = rows * sum(column[-1] == "x" for column in columns)
            check_limit(path, points, MAX_POINTS, "points (instances x keypoints)")
            table = store[keys[0]]
        if table.columns.nlevels not in (3, 4):
            raise ValueError("its columns are not scorer, [individuals,] bodyparts, coords")
        levels = ["scorer", "individuals", "bodyparts", "coords"]
        if set(table.columns.names) <= set(levels):
            table = table.reorder_levels([n for n in levels if n in table.columns.names], axis=1)
        values = table.to_numpy(np.float64, na_value=np.nan)
    except LimitError:
        raise
    except Exception as error:  # pandas and PyTables raise anything for a damaged file
        raise ValueError(
            f"'{path}' is neither of DeepLabCut nor an analysis file of SLEAP ({error})."
        ) from error
    index = ["/".join(map(str, i)) if isinstance(i, tuple) else str(i) for i in table.index]
    return [tuple(map(str, column)) for column in table.columns], index, values


def convert_table(table: Table) -> InstanceAnnotations:
    """Read a CSV table that has DeepLabCut's header; see `read_deeplabcut`."""
    if len(table.header) < 2:
        raise ValueError(
            f"'{table.path}': the row 'scorer' must be followed by the rows 'bodyparts' and "
            "'coords'."
        )
    coords_row, coords = table.header[-1]
    start = next(j for j, cell in enumerate(coords) if cell)
    numbers = [j for j, cell in enumerate(coords) if title_key(cell) in ("x", "y", *SCORE_TITLES)]
    if not numbers:
        raise cell_error(table.path, coords_row, start + 1, "the row 'coords' has no x and y.")
    levels = []
    for number, cells in table.header:
        if first_key(cells) == "scorer":
            continue
        cells, level = pad_row(cells, len(coords)), [""]
        for j in numbers:
            level.append(unescape_cell(cells[j]) or level[-1])  # merged cells are saved empty
            if not level[-1]:
                raise cell_error(table.path, number, j, "the column has no name. Fill it in.")
        levels.append(level[1:])
    for j, part in enumerate(table.header[-2][1]):
        if part and j > start and not any(coords[j : j + 1]):
            raise cell_error(table.path, coords_row, j, f"{part!r} needs x, y or likelihood here.")
    check_shape(table.path, 0, len(set(levels[-2])))
    # Since DeepLabCut 2.3, the image path is spread over several columns.
    parts, values = table.read(range(start, numbers[0]), numbers)
    index = ["/".join(filter(None, cells)) for cells in zip(*parts)]
    # pandas writes the name of the index as a row of its own
    if index and np.isnan(values[0]).all() and not (index[0].isdecimal() or "." in index[0]):
        index, values, table.row_numbers = index[1:], values[1:], table.row_numbers[1:]
    if "" in index:
        raise table.error(index.index(""), start, "the image has no name. Fill it in.")

    def locate(row: int, j: int) -> str:
        return f"row {coords_row if row < 0 else table.row_numbers[row]}, column {numbers[j] + 1}"

    columns = [("", *column) for column in zip(*levels)]
    return deeplabcut_annotations(table.path, columns, index, values, locate)


def deeplabcut_annotations(
    path: PathLike,
    columns: Sequence[Sequence[str]],
    index: Sequence[str],
    values: Array,
    locate: Locate | None = None,
) -> InstanceAnnotations:
    """Convert a DeepLabCut table, from CSV or HDF5, matching points by name.

    With several individuals, each one that has a point in an image is an instance, so `files`
    repeats. Unique body parts (the individual "single") belong to no animal and are left out with
    a note.

    Shapes: values (N, C), NaN where empty.

    Args:
        path: the file, for messages.
        columns: C tuples (scorer, [individual,] body part, "x" | "y" | "likelihood").
        index: the image path or frame number of each row.
        values: the cells.
        locate: describes ``values[row, column]`` in messages; row -1 is the header.

    Raises:
        ValueError: a column occurs twice or lacks its partner, a point has only x or y, a number
            is infinite, or the table is too large.
    """

    def by_name(row: int, j: int) -> str:
        return ("" if row < 0 else f"row '{index[row]}', ") + f"column '{'/'.join(columns[j])}'"

    where = locate or by_name
    values = np.asarray(values, np.float64)
    if np.isinf(values).any():
        row, j = np.argwhere(np.isinf(values))[0].tolist()
        raise ValueError(f"'{path}', {where(row, j)}: a number is infinite. Leave it empty.")
    titles = []
    for *levels, part, coordinate in columns:
        axis = title_key(coordinate)
        individual = levels[1] if len(levels) > 1 else ""
        titles.append(((individual, part), part, "score" if axis in SCORE_TITLES else axis))
    points = group_axes(path, titles, lambda j: where(-1, j))
    if not points:
        raise ValueError(f"'{path}' has no columns x and y under its body parts.")
    shared = {part for individual, part in points if individual != UNIQUE}
    unique = [part for individual, part in points if individual == UNIQUE]
    notes = []
    if shared and unique and shared.isdisjoint(unique):
        notes.append(
            f"unique body parts belong to no animal, and are left out: {', '.join(unique)}."
        )
        points = {key: axes for key, axes in points.items() if key[0] != UNIQUE}
    individuals = list(dict.fromkeys(individual for individual, _ in points))
    names = list(dict.fromkeys(part for _, part in points))
    check_shape(path, len(index), len(names))
    check_limit(path, len(index) * len(individuals) * len(names), MAX_POINTS, "points")
    xy = np.full((len(index), len(individuals), len(names), 2), np.nan, np.float32)
    labelled = [
        (f"{part!r} of {individual!r}" if individual else repr(part), axes)
        for (individual, part), axes in points.items()
    ]
    xy[:, [individuals.index(i) for i, _ in points], [names.index(p) for _, p in points]] = (
        gather_points(path, values, labelled, where)
    )
    is_video = all(name.isdecimal() for name in index)
    images = [f"{int(name):06d}" if is_video else local_name(name) for name in index]
    present = np.isfinite(xy).any((2, 3)) | (len(individuals) == 1)
    sources: dict[Source, int] = {}
    files, instances = [], []
    for row, column in np.argwhere(present).tolist():
        individual = individuals[column] if len(individuals) > 1 else ""
        folder, _, frame = images[row].rpartition("/")
        source = Source(folder, is_folder=not is_video)
        instances.append(Instance(sources.setdefault(source, len(sources)), frame, individual))
        files.append(f"{individual}/{frame}" if is_video and individual else images[row])
    labels = make_annotations(names, files, xy[present], np.full((len(files), len(names)), VISIBLE))
    return with_instances(labels, sources, instances, notes)
