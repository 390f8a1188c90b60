"""Read and write keypoint tables in the wide and long layouts; read those of DeepLabCut too."""

import csv
import math
import re
import unicodedata
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.deeplabcut import convert_table
from components.data.formats.labels import Labels
from components.data.formats.limits import check_shape
from components.data.formats.spreadsheet import (
    SCORE_TITLES,
    Column,
    NumberParser,
    Table,
    cell_error,
    column_roles,
    escape_cell,
    first_key,
    gather_points,
    group_axes,
    group_rows,
    is_image_name,
    open_table,
    point_columns,
    title_key,
    unescape_cell,
)
from components.data.formats.text import local_name, mark_raw_names, portable_name
from components.data.media.files import VIDEO_SUFFIXES, natural_sort_key
from registry.io.atomic import atomic_write
from registry.type_aliases import Array, PathLike

_SAVED_NUMBER = re.compile(r"'?(\d+)(?:\.0)?")  # as text in a spreadsheet, or as a float by pandas
FILLED = "filled"  # the title of a column of 0 and 1, or its end after the keypoint's name
TIDY_COLUMNS = ["file", "time", "individual", "keypoint", "x", "y", "score"]
_OPTIONAL_ROLES = ("time", "other_file", "other_frame", FILLED)
_TEXT_ROLES = (
    "file",
    "id",
    "video",
    "videoidx",
    "frame",
    "track",
    "individual",
    "keypoint",
    *_OPTIONAL_ROLES,
)
_LAYOUTS = (
    "Wide tables need NAME_x, NAME_y; long tables keypoint, x, y; both need file, video + frame, "
    "frame or id."
)


def read_table(path: PathLike, is_result: bool = False) -> Labels:
    """Read keypoints from a wide, long or DeepLabCut table.

    A wide table has a row per instance and columns `NAME_x, NAME_y[, NAME_score]` or `x0, y0, x1,
    y1 ...`; a long one a row per point and columns keypoint, x, y[, confidence, individual];
    DeepLabCut's starts with the rows scorer, [individuals,] bodyparts, coords; SLEAP's are wide or
    long and have a column frame_idx. Images are identified by file, by video (or file) and frame,
    by frame, or by id. Empty cells, NaN, NA and scores of 0 mean missing. Columns width, height
    and time describe the frame; other columns, title rows and the case of titles are ignored. The
    individuals are sorted by name, so that the order of the rows does not matter. For
    ``is_result``, see `read_labels`.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: the file is empty or too large, fits none of these layouts, or has a cell that
            is ambiguous or no number, or half a point; the message gives row and column.
    """
    return parse_table(open_table(path, is_result))


def parse_table(table: Table) -> Labels:
    """Read the rows of a table that has been opened; see `read_table`."""
    titles = table.header[0][1]
    if len(table.header) > 1 or first_key(titles) == "scorer":
        labels = convert_table(table)
    elif {"keypoint", "x", "y"} <= column_roles(titles).keys():
        labels = _read_long(table)
    else:
        labels = _read_wide(table)
    if not table.row_numbers:
        raise ValueError(f"'{table.path}' has no rows below the header.")
    return labels


def _read_columns(
    table: Table, numbers: Sequence[int]
) -> tuple[dict[str, Any], dict[str, Column], Array]:
    """Read a wide or long table.

    Returns:
        The fields of `Labels` that describe its frames and individuals, with ids for each of its
        rows; the columns of text; and the columns `numbers`.
    """
    header_row, titles = table.header[0]
    roles = column_roles(titles)
    if not {"file", "frame", "id"} & roles.keys():
        raise ValueError(
            f"'{table.path}', row {header_row}: no column identifies the image. {_LAYOUTS}"
        )
    text_roles = [role for role in _TEXT_ROLES if role in roles]
    size_roles = ["width", "height"] if {"width", "height"} <= roles.keys() else []
    used = {roles[r] for r in (*text_roles, *size_roles) if r not in _OPTIONAL_ROLES} | set(numbers)
    used_keys = {title_key(titles[j]): j for j in used}
    for j, title in enumerate(titles):
        if j not in used and title_key(title) in used_keys:
            problem = f"column {title!r} occurs twice. Remove or rename one."
            raise cell_error(table.path, header_row, j, problem)
    columns, values = table.read(
        [roles[r] for r in text_roles], [*numbers, *(roles[r] for r in size_roles)]
    )
    if not len(values):
        raise ValueError(f"'{table.path}' has no rows below the header.")
    texts = dict(zip(text_roles, columns))
    frames = _frame_names(table, roles, texts)
    sizes = np.zeros((len(frames.values), 2), int)
    if size_roles:
        np.maximum.at(sizes, frames.ids, np.nan_to_num(values[:, -2:]).clip(0, 2**30).astype(int))
    individuals, individual_ids = [""], np.zeros(len(values), np.int32)
    notes: list[str] = []
    if column := texts.get("individual") or texts.get("track"):
        # If both spellings have the same point in one frame, they are two animals.
        keypoints = texts.get("keypoint")
        points = group_rows(frames.ids, keypoints.ids)[1] if keypoints else frames.ids
        usual = _usual_spellings(column, points)
        notes += [
            f"'{table.path}': the individual {a!r} is taken for {b!r}." for a, b in usual.items()
        ]
        column = column.map(lambda name: usual.get(name, name))
        individuals = sorted(filter(None, column.values), key=natural_sort_key)
        ids = {name: index for index, name in enumerate(individuals)}
        individual_ids = np.array([ids.get(v, -1) for v in column.values], np.int32)[column.ids]
    fields: dict[str, Any] = {
        "frames": tuple(frames.values),
        "frame_ids": frames.ids,
        "sizes": sizes,
    }
    fields |= {"individuals": tuple(individuals), "individual_ids": individual_ids}
    fields |= {"times": _read_times(table, frames, texts.get("time")), "notes": tuple(notes)}
    return fields, texts, values


def _usual_spellings(column: Column, groups: Array) -> dict[str, str]:
    """Return the usual form of each name that was typed in another way in some rows.

    Two spellings within one of the rows' ``groups`` (N,) are two names.
    """
    commonest: dict[str, int] = {}
    usual = {}
    for j in np.argsort(-np.bincount(column.ids), kind="stable").tolist():
        folded = unicodedata.normalize("NFKC", column.values[j]).casefold().strip(".")
        k = commonest.setdefault(folded, j)
        if k != j and not np.isin(groups[column.ids == j], groups[column.ids == k]).any():
            usual[column.values[j]] = column.values[k]
    return usual


def _read_times(table: Table, frames: Column, column: Column | None) -> Array | None:
    """Return the seconds of each frame; None unless the column has a number for all of them."""
    if column is None:
        return None
    parser, times = NumberParser(table.path, table.separator), np.empty(len(frames.values))
    try:
        times[frames.ids] = np.array([parser.parse(v, 0, 0) for v in column.values])[column.ids]
    except ValueError:  # such as the time of day
        return None
    return None if np.isnan(times).any() else times


def _frame_names(table: Table, roles: dict[str, int], texts: dict[str, Column]) -> Column:
    """Return the name of each row's frame, from the columns that identify it."""
    files = texts.get("file")
    role = "other_frame" if "frame" not in texts and files and _are_videos(files) else "frame"
    if role in texts and not (files and all(map(is_image_name, files.values))):
        frames = _frame_numbers(table, texts[role], roles[role])
        if not (files and _ends_in_frames(files, frames)):
            videos = _video_names(table, roles, texts, frames)
            return videos.join(frames) if videos else frames
    role = "file" if files else "id"
    if "" in texts[role].values:
        problem = "the image has no name. Fill it in."
        raise table.error(texts[role].first_row(""), roles[role], problem)
    return texts[role].map(
        lambda cell: number[1] if (number := _SAVED_NUMBER.fullmatch(cell)) else local_name(cell)
    )


def _are_videos(column: Column) -> bool:
    return all(name.lower().endswith(VIDEO_SUFFIXES) for name in column.values)


def _ends_in_frames(files: Column, frames: Column) -> bool:
    """Return whether ``clip/000012`` has its own number beside it, counted from 0 or from 1."""
    numbers = []
    for column, pattern in ((files, r".+[/\\](\d{1,12})"), (frames, r"(\d{1,12})")):
        matches = [re.fullmatch(pattern, name) for name in column.values]
        if not all(matches):
            return False
        numbers.append(np.array([int(match[1]) for match in matches if match])[column.ids])
    return np.unique(numbers[1] - numbers[0]).tolist() in ([0], [1])


def _video_names(
    table: Table, roles: dict[str, int], texts: dict[str, Column], frames: Column
) -> Column | None:
    """Return the video of each row; None if the table names none."""
    role, other = "video" if "video" in texts else "file", texts.get("other_file")
    if not (videos := texts.get(role)):
        if other and len(other.values) > 1 and _are_videos(other):
            return other.map(local_name)
        if "videoidx" in texts and len(texts["videoidx"].values) > 1:
            problem = "the videos have numbers but no names. Add a column 'video' with their names."
            raise cell_error(table.path, table.header[0][0], roles["videoidx"], problem)
        return None
    named = [name for name in videos.values if name]
    if 0 < len(named) < len(videos.values) and all(map(str.isdecimal, frames.values)):
        if len(named) > 1:  # merged cells are saved empty, but the rows may have been sorted since
            problem = "the video has no name. Fill it in."
            raise table.error(videos.first_row(""), roles[role], problem)
        videos = videos.map(lambda _: named[0])
    return videos.map(local_name)


def _frame_numbers(table: Table, column: Column, index: int) -> Column:
    """Return the cells of the table's column ``index`` as numbers of six digits."""
    parser = NumberParser(table.path, table.separator)

    def pad(cell: str) -> str:
        if is_image_name(cell) or re.fullmatch(r".+[/\\]\d+", cell):  # a name after all
            return local_name(cell)
        try:
            number = parser.parse(cell, 0, 0)
        except ValueError:
            number = math.nan
        if not (number >= 0 and number.is_integer()) or re.fullmatch(r"[1-9]\d*[.,]000", cell):
            problem = f"{cell[:40]!r} is not a frame number. Write whole numbers from 0."
            raise table.error(column.first_row(cell), index, problem)
        return f"{int(number):06d}"

    return column.map(pad)


def _read_wide(table: Table) -> Labels:
    header_row, titles = table.header[0]
    columns = point_columns(titles)
    x_names = {name for name, axis, _ in columns if axis == "x"}
    if not x_names and {"annotation_id", "annotator"} <= set(titles):
        raise ValueError(f"'{table.path}' is a table of Label Studio. Export as JSON instead.")
    if not x_names:
        raise ValueError(
            f"'{table.path}': no column NAME_x in {','.join(titles)[:60]!r}. {_LAYOUTS}"
        )
    check_shape(table.path, 0, len(x_names))
    spelling = {name.casefold(): name for name in sorted(x_names)}  # Nose_X goes with nose_y
    columns = [
        (name if name in x_names else spelling.get(name.casefold(), name), axis, j)
        for name, axis, j in columns
        if axis != "score" or name.casefold() in spelling
    ]
    numbers = [j for _, _, j in columns]
    points = group_axes(
        table.path,
        [(name, name, axis) for name, axis, _ in columns],
        lambda j: f"row {header_row}, column {numbers[j] + 1}",
    )
    names = sorted(points, key=lambda name: points[name]["x"])
    index = {unescape_cell(title): j for j, title in enumerate(titles)}
    flags = [index.get(f"{name}_{FILLED}", -1) for name in names]
    flags = flags if min(flags) >= 0 else []
    fields, _, values = _read_columns(table, [*numbers, *flags])
    if flags:
        fields["filled"] = values[:, len(numbers) :][:, : len(flags)] == 1
    table.check_shape(len(values), len(names), values.size)
    labelled = [(repr(name), points[name]) for name in names]
    xy, scores = gather_points(
        table.path, values, labelled, table.locator(numbers), table.is_result
    )
    return Labels(names=tuple(names), xy=xy, scores=scores, **fields)


def _read_long(table: Table) -> Labels:
    roles = column_roles(table.header[0][1])
    numbers = [roles["x"], roles["y"], *[roles[key] for key in SCORE_TITLES if key in roles][:1]]
    fields, texts, values = _read_columns(table, numbers)
    axes = [("the point", dict(zip(("x", "y", "score"), range(len(numbers)))))]
    points, scores = gather_points(
        table.path, values, axes, table.locator(numbers), table.is_result
    )
    starts, rows = group_rows(fields["frame_ids"], fields["individual_ids"] + 1)
    names, columns = keypoints = texts["keypoint"]
    if "" in names:
        problem = "the keypoint has no name. Fill it in."
        raise table.error(keypoints.first_row(""), roles["keypoint"], problem)
    table.check_shape(len(starts), len(names), values.size)
    for name, usual in _usual_spellings(keypoints, rows).items():
        problem = f"{name!r} is also spelled {usual!r}. Use one spelling."
        raise table.error(keypoints.first_row(name), roles["keypoint"], problem)
    is_listed = np.zeros((len(starts), len(names)), bool)
    is_listed[rows, columns] = True
    if is_listed.sum() < len(rows):
        repeated = np.delete(np.arange(len(rows)), group_rows(rows, columns)[0])
        problem = (
            "a keypoint occurs twice for one image. Remove one, or tell the animals apart in a "
            "column 'individual'."
        )
        raise table.error(int(repeated[0]), roles["keypoint"], problem)
    for key, column in (("xy", points), ("scores", scores)):
        if column is not None:
            fields[key] = np.full((*is_listed.shape, *column.shape[2:]), np.nan, np.float32)
            fields[key][rows, columns] = column[:, 0]
    if flags := texts.get(FILLED):
        is_set = np.array([cell.lower() in ("1", "1.0", "true") for cell in flags.values])
        fields["filled"] = np.zeros_like(is_listed)
        fields["filled"][rows, columns] = is_set[flags.ids]
    fields |= {key: fields[key][starts] for key in ("frame_ids", "individual_ids")}
    return Labels(names=tuple(names), **fields)


def write_csv(path: PathLike, labels: Labels) -> None:
    """Write a wide table: file, width and height where known, NAME_x, NAME_y (empty if missing).

    With scores, each point has a third column, NAME_score. With several individuals, a column
    ``individual`` names them. If gaps were filled, the columns NAME_filled come last. A frame
    without a row gets an empty one. Names are escaped by `escape_cell`.
    """
    has_sizes, has_individuals = bool(labels.sizes.all()), len(labels.individuals) > 1
    axes = ("x", "y") if labels.scores is None else ("x", "y", "score")
    header = ["file", *["individual"] * has_individuals, *["width", "height"] * has_sizes]
    header += [escape_cell(f"{name}_{axis}") for name in labels.names for axis in axes]
    flags = [] if labels.filled is None else [f"{name}_{FILLED}" for name in labels.names]
    header += map(escape_cell, flags)
    individuals = [*map(escape_cell, labels.individuals), ""]
    with (
        atomic_write(path) as temporary,
        temporary.open("w", encoding="utf-8", errors="surrogateescape", newline="") as file,
    ):
        file.write(mark_raw_names(labels.frames))
        writer = csv.writer(file)
        writer.writerow(header)

        def write_row(frame: int, individual: int, cells: list[str]) -> None:
            name = escape_cell(portable_name(labels.frames[frame]))
            size = labels.sizes[frame].tolist() if has_sizes else []
            writer.writerow([name, *[individuals[individual]] * has_individuals, *size, *cells])

        for row, values in enumerate(labels.xy):
            if labels.scores is not None:
                values = np.concatenate((values, labels.scores[row][:, None]), axis=1)
            cells = [
                str(value) if flag else ""
                for point, flag in zip(values, labels.visible[row])
                for value in point
            ]
            if labels.filled is not None:
                cells += map(str, labels.filled[row].astype(int).tolist())
            write_row(labels.frame_ids[row], labels.individual_ids[row], cells)
        for frame in np.flatnonzero(
            np.bincount(labels.frame_ids, minlength=len(labels.frames)) == 0
        ):
            write_row(int(frame), -1, [""] * (len(axes) * len(labels.names) + len(flags)))


def write_tidy_csv(path: Path, labels: Labels) -> None:
    """Write a long table, with a row per point; ``time`` is NaN if the times are unknown."""
    decimals = time_decimals(labels.times)
    labels = labels.only_predicted().with_scores()
    assert labels.scores is not None
    names, times, filled = [*map(escape_cell, labels.names)], labels.times, labels.filled
    individuals = [*map(escape_cell, labels.individuals), ""]
    with path.open("w", encoding="utf-8", errors="surrogateescape", newline="") as file:
        file.write(mark_raw_names(labels.frames))
        writer = csv.writer(file)
        writer.writerow(TIDY_COLUMNS + [FILLED] * (filled is not None))
        for row, (t, individual) in enumerate(zip(labels.frame_ids, labels.individual_ids)):
            time = "NaN" if times is None else f"{times[t]:.{decimals}f}"
            start = escape_cell(portable_name(labels.frames[int(t)])), time, individuals[individual]
            points = zip(names, labels.xy[row].tolist(), labels.scores[row].tolist())
            for k, (name, (x, y), score) in enumerate(points):
                cells = [""] * 3 if math.isnan(x) else [f"{x:.3f}", f"{y:.3f}", f"{score:.4f}"]
                if filled is not None:
                    cells.append(str(int(filled[row, k])))
                writer.writerow([*start, name, *cells])


def time_decimals(times: Array | None) -> int:
    """Return decimals of a second that resolve 1 % of the shortest frame interval; at least 4."""
    intervals = np.diff([] if times is None else times)
    shortest = intervals[intervals > 0].min(initial=1.0)
    return max(4, math.ceil(2 - math.log10(shortest) - 1e-6))
