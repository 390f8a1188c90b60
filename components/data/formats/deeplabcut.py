"""Read and write DeepLabCut's tables (.h5 with pandas, .csv); read a project's config.yaml."""

import csv
import math
import re
import warnings
from collections.abc import Sequence
from dataclasses import replace
from functools import reduce
from itertools import product
from pathlib import Path
from typing import NamedTuple, TextIO

import numpy as np

from components.data.formats.hdf5 import (
    check_dataset_sizes,
    check_pickles,
    import_extra,
    open_hdf5,
    walk,
)
from components.data.formats.labels import SCORER, Labels, from_dense, individual_titles, to_dense
from components.data.formats.limits import (
    MAX_POINTS,
    MAX_ROWS,
    LimitError,
    check_limit,
    check_shape,
)
from components.data.formats.spreadsheet import (
    SCORE_TITLES,
    Column,
    Locate,
    Table,
    cell_error,
    escape_cell,
    first_key,
    gather_points,
    group_axes,
    open_table,
    pad_row,
    title_key,
    unescape_cell,
)
from components.data.formats.text import local_name, mark_raw_names, read_yaml
from components.data.media.files import natural_sort_key
from registry.type_aliases import Array, PathLike

ANNOTATE_SCORER = "annotated"  # of points.csv, whose individuals only count within each frame
DEEPLABCUT_SCORER = f"DLC_{SCORER}"  # SimBA finds the video's name by splitting at "DLC_"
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
            text = table.with_suffix(".csv")
            if text in files and text.stat().st_mtime > table.stat().st_mtime + 60:
                notes.append(
                    f"'{text}' is newer than the .h5 that is used. If you edited it, run "
                    "deeplabcut.convertcsv2h5."
                )
    return tables, notes


def read_deeplabcut(path: PathLike, is_result: bool = False) -> Labels:
    """Read labels or predictions: one row per image or frame, or per individual in it.

    Columns are matched by name. Unique body parts belong to no individual and are left out, with a
    note. A table may have no points at all. For ``is_result``, see `read_labels`.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is not a DeepLabCut table, has a point with one coordinate, would run code
            or exceeds a size limit, or pandas is not installed (.h5).
    """
    if Path(path).suffix.lower() in (".h5", ".hdf5"):
        return from_columns(path, *_load_hdf5_table(path), is_result=is_result)
    return convert_table(open_table(path, is_result))


def _load_hdf5_table(path: PathLike) -> tuple[list[tuple[str, ...]], list[str], Array]:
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


def convert_table(table: Table) -> Labels:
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
    levels, scorer = [], ""
    for number, cells in table.header:
        if first_key(cells) == "scorer":
            scorer = cells[-1]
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
    paths = reduce(Column.join, parts)
    index = [paths.values[each] for each in paths.ids]
    # pandas writes the name of the index as a row of its own
    if index and np.isnan(values[0]).all() and not re.search(r"[./\\]|^\d+$", index[0]):
        index, values, table.row_numbers = index[1:], values[1:], table.row_numbers[1:]
    if "" in index:
        raise table.error(index.index(""), start, "the image has no name. Fill it in.")

    def locate(row: int, j: int) -> str:
        return f"row {coords_row if row < 0 else table.row_numbers[row]}, column {numbers[j] + 1}"

    columns = [(scorer, *column) for column in zip(*levels)]
    return from_columns(table.path, columns, index, values, locate, table.is_result)


def from_columns(
    path: PathLike,
    columns: Sequence[Sequence[str]],
    index: Sequence[str],
    values: Array,
    locate: Locate | None = None,
    is_result: bool = False,
) -> Labels:
    """Convert a DeepLabCut table, from CSV or HDF5, matching points by name.

    With several individuals, each one that has a point in a frame is an instance. Unique body parts
    (the individual "single") belong to no animal and are left out with a note.

    Shapes: values (N, C), NaN where empty.

    Args:
        path: the file, for messages.
        columns: C tuples (scorer, [individual,] body part, "x" | "y" | "likelihood").
        index: the image path or frame number of each row.
        values: the cells.
        locate: describes ``values[row, column]`` in messages; row -1 is the header.
        is_result: see `read_labels`.

    Raises:
        ValueError: a column occurs twice or lacks its partner, a point has only x or y, a number
            is infinite, or the table is too large.
    """

    def by_name(row: int, j: int) -> str:
        return ("" if row < 0 else f"row '{index[row]}', ") + f"column '{'/'.join(columns[j])}'"

    where = locate or by_name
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
    size = len(individuals) * len(names)
    if not (is_result and size <= values.shape[1]):  # a result may be of any length
        check_shape(path, len(index), len(names))
        check_limit(path, len(index) * size, MAX_POINTS, "points")
    absent = {"x": values.shape[1], "y": values.shape[1]}
    if len(points) < size:  # an individual lacks a body part
        values = np.column_stack((values, np.full(len(values), np.nan, values.dtype)))
    labelled = [
        (f"{part!r} of {who!r}" if who else repr(part), points.get((who, part), absent))
        for who, part in product(individuals, names)
    ]
    xy, scores = gather_points(path, values, labelled, where, is_result)
    is_video = all(re.fullmatch(r"\d+(\.0)?", name) for name in index)
    spelled = (f"{int(float(name)):06d}" if is_video else local_name(name) for name in index)
    frames: dict[str, int] = {}
    frame_ids = np.array([frames.setdefault(name, len(frames)) for name in spelled], np.int32)
    labels = from_dense(
        names,
        index,
        xy.reshape(len(index), len(individuals), len(names), 2),
        scores,
        individuals=individuals,
        tracked=columns[0][0] != ANNOTATE_SCORER,
        format="deeplabcut",
        notes=tuple(notes),
    )
    frame_ids, sizes = frame_ids[labels.frame_ids], labels.sizes[: len(frames)]
    labels = replace(labels, frames=tuple(frames), frame_ids=frame_ids, sizes=sizes)
    if len(individuals) == 1 or is_result:
        return labels
    # DeepLabCut lists every extracted image, whether or not someone has labelled it.
    return labels.select(labels.has_points, keep_frames=is_video)


def to_columns(labels: Labels, scorer: str) -> tuple[dict[str, list[str]], Array]:
    """Return the levels of DeepLabCut's columns by name, and the values (F, C) of the frames.

    The level ``individuals`` exists only if there are several.
    """
    xy, scores = to_dense(labels)
    levels = {"scorer": [scorer]}
    if xy.shape[1] > 1:
        levels["individuals"] = individual_titles(labels, xy.shape[1])
    levels |= {"bodyparts": list(labels.names), "coords": ["x", "y"]}
    if scores is not None:
        levels["coords"].append("likelihood")
        xy = np.concatenate((xy, np.where(np.isnan(xy[..., 0]), np.nan, scores)[..., None]), -1)
    return levels, xy.reshape(len(xy), -1)


def write_deeplabcut_csv(
    file: TextIO, labels: Labels, scorer: str, *, numbered: bool, number_format: str = ""
) -> None:
    """Write DeepLabCut's table to an open file; names are escaped by `escape_cell`.

    Args:
        file, labels, scorer: where, what and by whom.
        numbered: the rows are numbered from 0, as in predictions, instead of named.
        number_format: of the cells, such as ``.2f``; by default they are exact.
    """
    levels, values = to_columns(labels, scorer)
    file.write("" if numbered else mark_raw_names(labels.frames))
    writer = csv.writer(file, lineterminator="\n")
    for level, titles in zip(levels, zip(*product(*levels.values()))):
        writer.writerow([level, *map(escape_cell, titles)])
    for t, row in enumerate(values):
        # pandas reads an empty first row as the name of the index, which would shift all frames.
        empty = "NaN" if numbered and t == 0 and np.isnan(row).all() else ""
        cells = [empty if math.isnan(v) else format(v, number_format) for v in row.tolist()]
        writer.writerow([t if numbered else escape_cell(labels.frames[t]), *cells])


def write_predictions_csv(path: Path, labels: Labels, scorer: str = SCORER) -> None:
    """Write DeepLabCut's .csv of predictions: a numbered row per frame, with likelihoods."""
    with path.open("w", encoding="utf-8") as file:
        write_deeplabcut_csv(file, labels.with_scores(), scorer, numbered=True)


def write_predictions_h5(path: Path, labels: Labels, scorer: str = SCORER) -> None:
    """Write the table of `write_predictions_csv` as DeepLabCut's .h5."""
    import pandas
    from tables import HDF5ExtError, open_file

    levels, values = to_columns(labels.with_scores(), scorer)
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
