"""Read the fields of ``Tracks`` back from the formats that ``track_formats`` writes.

The readers of labels keep only the points. These also keep scores, empty frames and times.
"""

from __future__ import annotations

import csv
import json
import zlib
from array import array
from collections.abc import Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import Any
from zipfile import BadZipFile

import numpy as np
from numpy.typing import NDArray

from components.data.formats.deeplabcut import load_hdf5_table
from components.data.formats.hdf5 import open_hdf5
from components.data.formats.instances import import_extra
from components.data.formats.sleap import is_analysis_file, open_sleap
from components.data.formats.spreadsheet import unescape_cell
from components.data.formats.text import native_name, read_text
from components.data.media.images import convert_exif_points
from registry.instances import PossibleIdSwitch
from zoo.recordings.frame_names import FrameNames
from zoo.results.track_formats import TIDY_COLUMNS

Array = NDArray[Any]
Fields = dict[str, Any]  # the arguments of Tracks

RECORD_ARRAYS = ("xy", "scores", "sizes", "times")
# What a parser raises for a file with another layout than it expects
_MALFORMED = (LookupError, TypeError, ValueError, EOFError, BadZipFile, zlib.error, csv.Error)


def read_fields(path: Path) -> Fields:
    """Read a file by its suffix and content; see :meth:`zoo.Tracks.load`."""
    if not path.is_file():
        raise FileNotFoundError(f"there is no file '{path}'. Check the path.")
    if (read := _READERS.get(path.suffix.lower())) is None:
        raise ValueError(f"'{path}' is not a file of tracks. Give one of {', '.join(_READERS)}.")
    try:
        return read(path)
    except _MALFORMED as error:
        if str(path) in str(error) or "pip install" in str(error):  # it already says what to do
            raise
        raise ValueError(
            f"'{path}' is damaged, or holds no tracks ({type(error).__name__}: {error}). Give a "
            "file that `keypoint-zoo predict` or Tracks.save wrote."
        ) from error


def _make_fields(names: Sequence[str], frames: Sequence[str], points: Array, **more: Any) -> Fields:
    """Return the fields of x, y and score (T, N, K, 3), with defaults for what is not given."""
    if not points.size:
        raise ValueError("it has no frame, or no keypoint")
    points = points.astype(np.float32)
    points[np.isnan(points[..., 0])] = np.nan
    scores = None if np.isnan(points[..., 2]).all() else points[..., 2]
    known = {"names": list(names), "frames": frames, "xy": points[..., :2], "scores": scores}
    return {**known, "edges": [], "source": "", **more}


def _mean_rate(times: Array | None) -> float | None:
    if times is None or not times[-1] > times[0]:
        return None
    return float((len(times) - 1) / (times[-1] - times[0]))


def _read_npz(path: Path) -> Fields:
    with path.open("rb") as file, np.load(file) as stored:
        if "about" in stored:
            return record_fields(stored, json.loads(stored["about"].item()))
        if (xy := stored["xy"]).ndim != 4:
            raise ValueError("xy does not have the shape (T, N, K, 2)")
        return {
            "xy": xy,
            **{key: stored.get(key) for key in ("scores", "sizes", "times")},
            "names": stored["names"].tolist(),
            "edges": [(a, b) for a, b in stored["edges"].tolist()],
            "frames": stored["frames"].tolist(),
            "source": stored["source"].tolist() if "source" in stored else "",
            "fps": None if np.isnan(stored["fps"]) else float(stored["fps"]),
            "tracked": bool(stored.get("tracked", True)),
            "doubtful": _switches(json.loads(str(stored.get("doubtful", "[]")))),
        }


def record_fields(stored: Any, about: dict[str, Any]) -> Fields:
    """Return the fields in an open ``NAME_tracks.npz``, given its parsed array ``about``."""
    arrays = {key: stored.get(key) for key in RECORD_ARRAYS}
    frames, (num_frames, _, _, _) = about["frames"], np.shape(arrays["xy"])
    return {
        **arrays,
        **{key: about[key] for key in ("names", "source", "fps")},
        "edges": [(a, b) for a, b in about["edges"]],
        "frames": FrameNames(frames, num_frames) if isinstance(frames, str) else frames,
        "doubtful": _switches(about["doubtful"]),
        "calibrated": bool(about.get("calibrated")),
    }


def _switches(rows: list[Any]) -> tuple[PossibleIdSwitch, ...]:
    return tuple(PossibleIdSwitch(frame, tuple(who), reason) for frame, who, reason in rows)


def _read_csv(path: Path) -> Fields:
    with path.open(encoding="utf-8-sig", errors="surrogateescape", newline="") as file:
        rows = filter(None, csv.reader(file))
        header = next(rows, [""])
        if header[0] == "scorer":
            return _read_deeplabcut_csv(path, header, rows)
        return _read_tidy(rows) if header == TIDY_COLUMNS else _read_wide(header, rows)


def _numbers(cells: Sequence[str], count: int) -> list[float]:
    if len(cells) != count:
        raise ValueError(f"a row has {len(cells)} numbers instead of {count}")
    return [float(cell or "nan") for cell in cells]


def _scatter(keys: array[int], values: array[float], width: int) -> Array:
    """Return a dense array, given rows of three indices and rows of ``width`` values; else NaN."""
    indices = np.reshape(keys, (-1, 3))
    dense = np.full((*(indices.max(axis=0, initial=-1) + 1), width), np.nan, np.float32)
    dense[tuple(indices.T)] = np.reshape(values, (-1, width))
    return dense


def _frame_names(cells: dict[str, int]) -> list[str]:
    return [native_name(unescape_cell(cell)) for cell in cells]


def _read_wide(header: list[str], rows: Iterator[list[str]]) -> Fields:
    """Read a row for each frame and individual: file, [individual], [width, height], the points."""
    has_individuals = header[1:2] == ["individual"]
    has_sizes = header[1 + has_individuals :][:2] == ["width", "height"]
    start = 1 + has_individuals + 2 * has_sizes
    titles = [unescape_cell(title) for title in header[start:]]
    axes = ("x", "y", "score") if titles and titles[-1].endswith("_score") else ("x", "y")
    names = [title.removesuffix("_x") for title in titles[:: len(axes)]]
    if header[0] != "file" or titles != [f"{name}_{axis}" for name in names for axis in axes]:
        raise ValueError("its columns are not file, then NAME_x and NAME_y of each keypoint")
    frames, individuals, keys, values = dict[str, int](), dict[str, int](), array("q"), array("f")
    sizes = {}
    for row in rows:
        t = frames.setdefault(row[0], len(frames))
        keys.extend((t, individuals.setdefault(row[1] * has_individuals, len(individuals)), 0))
        values.extend(_numbers(row[start:], len(titles)))
        sizes[t] = [int(cell) for cell in row[1 + has_individuals : start]]
    if len(keys) > 3 * len(frames) * len(individuals):
        raise ValueError("a frame has several rows, but no column 'individual' tells them apart")
    points = np.full((len(frames), len(individuals), len(names), 3), np.nan, np.float32)
    table = _scatter(keys, values, len(titles))
    points[..., : len(axes)] = table.reshape(*points.shape[:3], len(axes))
    frame_sizes = np.array(list(sizes.values())) if has_sizes else None
    return _make_fields(names, _frame_names(frames), points, sizes=frame_sizes)


def _read_tidy(rows: Iterator[list[str]]) -> Fields:
    axes: list[dict[str, int]] = [{}, {}, {}]  # the indices of frames, individuals and keypoints
    keys, values, times_by_frame = array("q"), array("f"), {}
    for file, time, individual, name, *cells in rows:
        keys.extend(a.setdefault(key, len(a)) for a, key in zip(axes, (file, individual, name)))
        values.extend(_numbers(cells, 3))
        times_by_frame[file] = float(time or "nan")
    seconds = np.array(list(times_by_frame.values()))
    times = None if np.isnan(seconds).all() else seconds
    names, points = [unescape_cell(name) for name in axes[2]], _scatter(keys, values, 3)
    return _make_fields(names, _frame_names(axes[0]), points, times=times, fps=_mean_rate(times))


def _read_deeplabcut_csv(path: Path, scorers: list[str], rows: Iterator[list[str]]) -> Fields:
    levels = [scorers]
    for row in rows:
        levels.append([unescape_cell(cell) for cell in row])
        if row[0] == "coords":
            break
    columns = list(zip(*levels, strict=True))[1:]
    values = array("f", chain.from_iterable(_numbers(row[1:], len(columns)) for row in rows))
    return _from_deeplabcut(path, columns, np.reshape(values, (-1, len(columns))))


def _from_deeplabcut(path: Path, columns: Sequence[Sequence[str]], values: Array) -> Fields:
    """Convert a table (T, C) whose C columns are scorer, [individual,] body part, coordinate."""
    individuals, names, places = dict[str, int](), dict[str, int](), {}
    for column, (_, *individual, name, coordinate) in enumerate(columns):
        if individual != ["single"]:  # its unique body parts belong to no animal
            places[column] = (
                individuals.setdefault("".join(individual), len(individuals)),
                names.setdefault(name, len(names)),
                ("x", "y", "likelihood").index(coordinate),
            )
    points = np.full((len(values), len(individuals), len(names), 3), np.nan, np.float32)
    for column, (individual_index, keypoint, axis) in places.items():
        points[:, individual_index, keypoint, axis] = values[:, column]
    return _make_fields(list(names), FrameNames(path.stem, len(points)), points)


def _read_h5(path: Path) -> Fields:
    with open_hdf5(path, "HDF5 files") as file:
        is_sleap = is_analysis_file(file)
    if is_sleap:
        return _read_sleap(path)
    columns, _, values = load_hdf5_table(path)
    return _from_deeplabcut(path, columns, values)


def _read_sleap(path: Path) -> Fields:
    with open_hdf5(path, "files of SLEAP") as file:  # sleap-io drops the last frames if empty
        length = len(file["track_occupancy"]) if "track_occupancy" in file else 0
    with open_sleap(path) as (labels, _):
        if len(labels.videos) != 1 or len(labels.skeletons) != 1:
            raise ValueError(
                f"'{path}' has {len(labels.videos)} videos and {len(labels.skeletons)} skeletons. "
                "Save one of each from SLEAP."
            )
        [video], [skeleton] = labels.videos, labels.skeletons
        tracked = bool(labels.tracks)
        count = len(labels.tracks) or max((len(frame) for frame in labels), default=0)
        length = max([length, *(int(frame.frame_idx) + 1 for frame in labels)])
        points = np.full((length, max(count, 1), len(skeleton.nodes), 3), np.nan, np.float32)
        for frame in labels:
            # A user's instance comes last, and so replaces the prediction of its track.
            for row, instance in enumerate([*frame.predicted_instances, *frame.user_instances]):
                if tracked and instance.track is None:
                    continue
                pose = points[
                    frame.frame_idx, labels.tracks.index(instance.track) if tracked else row
                ]
                is_predicted = row < len(frame.predicted_instances)
                pose[:, :2] = instance.numpy()
                pose[:, 2] = instance.points["score"] if is_predicted else 1
        source, fps = video.filename, video.backend_metadata.get("fps")
    if not isinstance(source, str):
        points[..., :2] = convert_exif_points(points[..., :2], source, to_stored=False)
    edges = [(int(a), int(b)) for a, b in skeleton.edge_inds]
    frames = _names_in(source, length)
    more = {"edges": edges, "source": source, "fps": fps, "tracked": tracked}
    return _make_fields(skeleton.node_names, frames, points, **more)


def _names_in(source: str | Sequence[str], length: int) -> Sequence[str]:
    """Return the names of the frames of a video, or those of some images."""
    if isinstance(source, str):
        return FrameNames(Path(source).stem, length)
    return [Path(file).name for file in source[:length]]


def _read_coco(path: Path) -> Fields:
    data = json.loads(read_text(path))
    [category], images = data["categories"], data["images"]
    frame_by_id = {image["id"]: t for t, image in enumerate(images)}
    tracked = all("track_id" in instance for instance in data["annotations"])
    counts, poses = [0] * len(images), {}
    for instance in data["annotations"]:
        t, pose = frame_by_id[instance["image_id"]], np.array(instance["keypoints"], np.float32)
        pose = pose.reshape(len(category["keypoints"]), 3)
        is_missing, pose[:, 2] = pose[:, 2] == 0, instance.get("keypoint_scores", np.nan)
        pose[is_missing] = np.nan
        poses[t, instance["track_id"] if tracked else counts[t]] = pose
        counts[t] += 1
    columns = {key: column for column, key in enumerate(sorted({key for _, key in poses}))}
    points = np.full((len(images), max(len(columns), 1), len(category["keypoints"]), 3), np.nan)
    for (t, key), pose in poses.items():
        points[t, columns[key]] = pose
    sizes = np.array([(image.get("width", 0), image.get("height", 0)) for image in images])
    return _make_fields(
        category["keypoints"],
        [native_name(image["file_name"]) for image in images],
        points,
        edges=[(a - 1, b - 1) for a, b in category.get("skeleton", ())],
        sizes=sizes if sizes.all() else None,
        tracked=tracked or len(columns) < 2,
    )


def _read_nwb(path: Path) -> Fields:
    pynwb, ndx_pose = import_extra("NWB files", "pynwb", "ndx_pose")
    with open_hdf5(path, "NWB files") as file, pynwb.NWBHDF5IO(file=file, mode="r") as reader:
        objects = reader.read().objects.values()
        poses = [each for each in objects if isinstance(each, ndx_pose.PoseEstimation)]
        poses.sort(key=lambda pose: (len(pose.name), pose.name))  # 2 comes before 10
        skeleton = poses[0].skeleton
        names = [str(name) for name in skeleton.nodes[:]]
        series = [[pose.pose_estimation_series[name] for name in names] for pose in poses]
        points = np.array([[np.c_[s.data[:, :2], s.confidence[:]] for s in row] for row in series])
        first, videos = series[0][0], poses[0].original_videos
        files = [] if videos is None else [str(video) for video in videos[:]]
        times = None if first.timestamps is None else np.array(first.timestamps)
        edges = [] if skeleton.edges is None else skeleton.edges[:].tolist()
    source = files if len(files) > 1 else "".join(files)
    points = points.transpose(2, 0, 1, 3)
    fps = float(first.rate) if times is None and first.rate > 0 else _mean_rate(times)
    more = {"edges": [(a, b) for a, b in edges], "source": source, "fps": fps, "times": times}
    return _make_fields(names, _names_in(source, len(points)), points, **more)


_READERS = {
    ".csv": _read_csv,
    ".npz": _read_npz,
    ".json": _read_coco,
    ".h5": _read_h5,
    ".slp": _read_sleap,
    ".nwb": _read_nwb,
}
