"""Tables of poses as people collect them with MediaPipe, which has no file format of its own.

They need not name an image, and may have a visibility and a presence in place of a score. Their
rows get further columns for the pose and its scores, and `csv_tables` then reads them.
"""

import math
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import count

import numpy as np

from components.data.formats.csv_tables import parse_table
from components.data.formats.labels import Labels
from components.data.formats.mediapipe import ZERO_SCORE, name_format, without_unset_scores
from components.data.formats.spreadsheet import (
    SCORE_TITLES,
    Row,
    Table,
    column_roles,
    first_key,
    open_table,
    pad_row,
    point_columns,
    title_key,
)
from registry.type_aliases import PathLike

NewColumns = dict[str, Callable[[list[str]], str]]  # by title, what gives the cell of a row

_VISIBILITY = ("visibility", "vis", "v", "conf", "c", "prob", "probability", *SCORE_TITLES)
_PRESENCE = ("presence", "p")
_KEYPOINT_TITLES = (
    *("keypoint", "keypointname", "landmarkname", "jointname", "landmark", "joint"),
    *(word + end for word in ("landmark", "keypoint", "joint") for end in ("id", "index", "idx")),
    *("point", "name", "id", "index"),
)
_PART_TITLES = ("type", "landmarktype")  # of Holistic, which numbers body, face and hands apart
_FILE_ROLES = ("file", "other_file", "video")
_FRAME_ROLES = ("frame", "other_frame")
_NAME_ROLES = (*_FILE_ROLES, *_FRAME_ROLES, "id")
_DIGIT = re.compile(r"\d")
_POSE_TITLE = re.compile(r"file|image|path|video|frame|time|individual|track|person|pose|hand|id$")
_AXIS_FIRST = re.compile(r"(?P<axis>[xy])[\s_.](?P<name>.+)", re.I)
_AXIS_INSIDE = re.compile(r"^(\D+)_([xyzv]|vis|visibility)_?(\d+)$", re.I)  # as in pose_x0
_AXIS_JOINED = re.compile(r"(?P<name>.*[a-z\d])(?P<axis>[XY])")


def read_pose_table(path: PathLike) -> Labels:
    """Read a wide, long or DeepLabCut table whose images do not matter, in its own units.

    A point's score is the lower of its visibility and its presence. Depth is ignored. In a long
    table, a new pose begins wherever a keypoint recurs in a frame. The poses keep the names of
    their images or videos, by which test frames are left out. Without any, they are numbered.

    Raises:
        FileNotFoundError, ValueError: as `read_table`; also if only some poses have such a name.
    """
    table = open_table(path)
    titles = table.header[0][1]
    if len(table.header) > 1 or first_key(titles) == "scorer":
        return parse_table(table)
    roles = column_roles(titles)
    keypoint = next((roles[key] for key in _KEYPOINT_TITLES if key in roles), None)
    is_long = {"x", "y"} <= roles.keys() and ("keypoint" in roles or not point_columns(titles))

    def plan() -> tuple[list[str], NewColumns]:  # its columns count the rows that they have seen
        if is_long and keypoint is not None:
            return _plan_long(titles, keypoint)
        return _plan_wide(titles)

    scores = {title: column for title, column in plan()[1].items() if title.endswith("score")}
    has_depth = any(re.fullmatch(r"z\d*|.*\d\W?z", key) for key in roles)

    labels = None
    # An ordinary label file keeps its names and instances, whatever further columns it has.
    with suppress(ValueError):  # a fault other than in the layout recurs below
        plain = _open_poses(path)
        labels = parse_table(_extend(plain, titles, scores) if scores else plain)
    if labels is None:
        labels = _read_named(path, *plan())
    if labels is None:
        labels = parse_table(_extend(_open_poses(path), *plan()))
    labels = without_unset_scores(labels)
    return replace(labels, format=name_format(bool(scores) + has_depth) or labels.format)


def _open_poses(path: PathLike) -> Table:
    """Open a table without the rows that have neither a name nor a number, such as its units."""
    table = open_table(path)
    roles = column_roles(table.header[0][1])
    columns = [roles[role] for role in _NAME_ROLES if role in roles]

    def is_pose(row: Row) -> bool:
        cells = row[1]
        has_name = any(re.search(r"\w", cells[j]) for j in columns if j < len(cells))
        return has_name or any(map(_DIGIT.search, cells))

    return replace(table, body=filter(is_pose, table.body)) if columns else table


def _read_named(path: PathLike, new_titles: list[str], columns: NewColumns) -> Labels | None:
    """Read a table by a plan, with the names of its frames; None if it has none."""
    table = _open_poses(path)
    roles = column_roles(table.header[0][1])
    named = {roles[role] for role in _FILE_ROLES if role in roles}
    named = {j for j in named if any(any(cells[j : j + 1]) for _, cells in _open_poses(path).body)}
    frames = {roles[role] for role in _FRAME_ROLES if role in roles}
    if not ((named or frames) and columns):
        return None
    titles = [
        old if j in named | frames else new
        for j, (old, new) in enumerate(zip(table.header[0][1], new_titles))
    ]
    if named and column_roles(titles).keys().isdisjoint(("file", "frame")):
        titles[min(named)] = "file"  # all poses of a video then have its name
    # Several poses may share a frame, and nothing tells who they are.
    columns = {"individual" if title == "id" else title: each for title, each in columns.items()}
    try:
        labels = parse_table(_extend(table, titles, columns))
    except ValueError:
        if named:
            raise
        return None  # a column "frame" may hold anything, such as the time of day
    return replace(labels, individuals=("",), individual_ids=np.zeros_like(labels.individual_ids))


def _plan_wide(titles: Sequence[str]) -> tuple[list[str], NewColumns]:
    """Return the titles under which a wide table is read, and the columns to add."""
    if not point_columns(titles):
        titles = [_AXIS_INSIDE.sub(r"\1_\3_\2", title) for title in titles]
    roles = column_roles([re.sub(r"[.\-]", "", title) for title in titles])
    if not any(axis == "x" for _, axis, _ in point_columns(titles)):
        titles = list(map(_put_axis_last, titles))
    points = point_columns(titles)
    if not points:  # the error will quote the titles
        return list(titles), {}
    numbers = count()
    columns: NewColumns = {"id": lambda _: str(next(numbers))}
    scored = {name.casefold() for name, axis, _ in points if axis == "score"}
    for name, axis, _ in points:
        if axis == "x" and name.casefold() not in scored:
            columns |= _plan_score(f"{name}_score", roles, title_key(re.sub(r"[.\-]", "", name)))
    return _keep_titles(titles, [column for *_, column in points]), columns


def _put_axis_last(title: str) -> str:
    match = _AXIS_FIRST.fullmatch(title) or _AXIS_JOINED.fullmatch(title)
    return f"{match['name']}_{match['axis']}" if match else title


def _plan_long(titles: Sequence[str], keypoint: int) -> tuple[list[str], NewColumns]:
    """Return the same for a long table, which names its keypoints in column ``keypoint``."""
    roles = column_roles(titles)
    name_columns = [*(roles[key] for key in _PART_TITLES if key in roles), keypoint]
    pose_columns = {j for key, j in roles.items() if _POSE_TITLE.match(key)} - {keypoint}
    if len(pose_columns) > 1:  # beside a frame, an id is that of the keypoint or the row
        pose_columns.discard(roles.get("id", -1))
    numbers = count()
    open_poses: dict[tuple[str, ...], tuple[int, set[str]]] = {}

    def name_keypoint(cells: list[str]) -> str:
        return cells[keypoint] and "_".join(cells[j] for j in name_columns)

    def number_pose(cells: list[str]) -> str:
        frame = tuple(cells[j] for j in pose_columns)
        name = name_keypoint(cells)
        if frame not in open_poses or name in open_poses[frame][1]:
            open_poses[frame] = next(numbers), set()
        number, names = open_poses[frame]
        names.add(name)
        return str(number)

    kept = [j for j, title in enumerate(titles) if title_key(title) in ("x", "y", *SCORE_TITLES)]
    new_titles = _keep_titles(titles, kept)
    columns: NewColumns = {"id": number_pose}
    if len(name_columns) > 1:
        columns["keypoint"] = name_keypoint
    else:
        new_titles[keypoint] = "keypoint"
    if roles.keys().isdisjoint(SCORE_TITLES):
        columns |= _plan_score("score", roles, "")
    return new_titles, columns


def _keep_titles(titles: Sequence[str], columns: Sequence[int]) -> list[str]:
    """Empty the titles of all but these columns, the size of the images, and filled gaps."""
    kept = set(columns)
    keys = map(title_key, titles)
    kept |= {j for j, key in enumerate(keys) if re.fullmatch("width|height|.*filled", key)}
    return [title if j in kept else "" for j, title in enumerate(titles)]


def _plan_score(title: str, roles: dict[str, int], name: str) -> NewColumns:
    """Return the column with a keypoint's score, if it has a visibility or a presence."""
    columns = []
    for words in (_VISIBILITY, _PRESENCE):
        keys = (key for word in words for key in (name + word, word + name))
        columns += [roles[key] for key in keys if key in roles][:1]
    return {title: partial(_choose_score, columns)} if columns else {}


def _choose_score(columns: Sequence[int], cells: list[str]) -> str:
    """Return the lowest of some cells; 0 counts only in the first, as presence is often unset."""
    values = {cells[j]: _to_number(cells[j]) for j in columns}
    if values[cells[columns[0]]] <= 0:
        return ZERO_SCORE
    stated = [cell for cell, value in values.items() if value > 0]
    return min(stated, key=values.__getitem__, default="")


def _to_number(cell: str) -> float:
    try:
        return float(cell.lstrip("'").replace(",", "."))
    except ValueError:
        return math.nan


def _extend(table: Table, titles: list[str], columns: NewColumns) -> Table:
    """Return the table with other titles and further columns; its cells keep their places."""
    header_row, old_titles = table.header[0]
    width = len(old_titles)

    def iter_rows() -> Iterator[Row]:
        for number, cells in table.data_rows():
            cells = pad_row(cells, width)
            if cells[:width] != old_titles:  # tables that were joined
                added = [compute(cells) for compute in columns.values()]
                yield number, [*cells[:width], *added, *cells[width:]]

    return Table(table.path, table.separator, [(header_row, [*titles, *columns])], iter_rows())
