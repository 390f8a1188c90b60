"""Read SLEAP projects (.slp, .pkg.slp) and analysis files (.h5) with sleap-io."""

from __future__ import annotations

import json
import os
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path, PurePosixPath
from typing import Any

import numpy as np

from components.data.formats.annotations import VISIBLE, make_annotations
from components.data.formats.hdf5 import check_dataset_sizes, open_hdf5, walk
from components.data.formats.instances import (
    Instance,
    InstanceAnnotations,
    Source,
    import_extra,
    path_parts,
    with_instances,
)
from components.data.formats.limits import (
    MAX_POINTS,
    MAX_ROWS,
    LimitError,
    check_json_depth,
    check_limit,
    check_shape,
)
from components.data.formats.text import native_name
from components.data.media.files import IMAGE_SUFFIXES

PathLike = str | os.PathLike[str]

_PURPOSE = "files of SLEAP"
_SCORES = {
    "point_scores": ("xy",),
    "instance_scores": ("xy", "node"),
    "tracking_scores": ("xy", "node"),
}  # of an analysis file, and the axes of `tracks` that each lacks


def read_sleap(path: PathLike, predictions: bool | None = None) -> InstanceAnnotations:
    """Read one row per instance of a project or analysis file.

    Rows are named ``video/track/000012`` or ``video/000012``; in an analysis file ``track/000012``,
    or ``000012`` if it has one track. Keypoints of several skeletons are merged by name. No video
    is opened, apart from the frames embedded in a package.

    Args:
        path: the .slp or analysis .h5 file.
        predictions: also read the predicted instances that no label replaces. If None, they are
            read only from a file without labels.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is not a SLEAP file, has no instance or exceeds a size limit, or sleap-io is
            not installed.
    """
    with open_sleap(path) as (labels, is_analysis):
        return _convert(labels, path, predictions, is_analysis)


@contextmanager
def open_sleap(path: PathLike) -> Iterator[tuple[Any, bool]]:
    """Give sleap-io's labels, and whether they are of an analysis file; errors as `read_sleap`."""
    [sio] = import_extra(_PURPOSE, "sleap_io")
    with open_hdf5(path, _PURPOSE) as file:
        is_analysis = is_analysis_file(file)
        try:
            labels = _load_analysis(sio, path, file) if is_analysis else _load(sio, path, file)
        except LimitError:
            raise
        except Exception as error:  # sleap-io does not validate, so damage raises anything
            raise ValueError(
                f"'{path}' is not a project of SLEAP, or is damaged ({type(error).__name__}: "
                f"{error}). Save it again with SLEAP, or update sleap-io."
            ) from error
    try:
        yield labels, is_analysis
    finally:
        for video in labels.videos:
            video.close()


def is_analysis_file(file: Any) -> bool:
    """Return whether an open HDF5 file is a SLEAP analysis file."""
    return "tracks" in file and "node_names" in file


def _load(sio: Any, path: PathLike, file: Any) -> Any:
    from sleap_io.io.slp import read_videos

    check_shape(path, max(len(file["instances"]), len(file["frames"])))
    points = sum(len(file.get(name, ())) for name in ("points", "pred_points"))
    check_limit(path, points, MAX_POINTS, "points (instances x keypoints)")
    if description := file["metadata"].attrs.get("json"):
        check_json_depth(
            path, description if isinstance(description, str) else description.decode()
        )
    # videos are read frame by frame, whatever their size
    check_dataset_sizes(path, [n for n in walk(file) if not n.name.endswith("/video")])
    name = str(Path(path).absolute())
    # Only open videos let sleap-io resolve the sparse video ids of some packages. Others stay
    # closed: opening them is slow, and would contact any URL that the file names.
    is_package = all(
        video.backend_metadata.get("filename") == "."
        and not any("://" in str(link.filename) for link in _lineage(video))
        for video in read_videos(name, open_backend=False)
    )
    return sio.load_slp(name, open_videos=is_package)


def _load_analysis(sio: Any, path: PathLike, file: Any) -> Any:
    tracks = file["tracks"]
    axes = ["track", "xy", "node", "frame"]
    if "dims" in tracks.attrs:
        axes = json.loads(tracks.attrs["dims"])
    elif not file.attrs.get("transpose", True):
        axes.reverse()
    sizes = dict(zip(axes, tracks.shape, strict=True))
    check_shape(path, sizes["frame"], sizes["node"])
    points = sizes["frame"] * sizes["track"] * sizes["node"]
    check_limit(path, points, MAX_POINTS, "points (instances x keypoints)")
    check_dataset_sizes(path, walk(file))
    if sizes["frame"] * sizes["track"] > MAX_ROWS:  # most tracks last only a few frames
        count = 0
        for track in range(sizes["track"]):
            where = tuple({"track": track, "xy": 0}.get(axis, slice(None)) for axis in axes)
            node_axis = int(axes.index("node") > axes.index("frame"))
            count += int(np.isfinite(tracks[where]).any(axis=node_axis).sum())
            check_shape(path, count)
    stored = file["video_path"][()].decode() if "video_path" in file else ""
    video = sio.Video(stored, open_backend=False)
    has_names = len(file.get("track_names", ())) == sizes["track"]
    if has_names and all(name in file for name in _SCORES):
        labels = sio.load_analysis_h5(str(path), video=video)
    else:  # early SLEAP versions and other programs omit datasets that sleap-io requires
        with tempfile.TemporaryDirectory() as folder:
            copy = Path(folder, "analysis.h5")
            with type(file)(copy, "w") as complete:
                complete.attrs.update(file.attrs)
                for name in set(file) - {*_SCORES, "track_names"}:
                    file.copy(name, complete)
                for name, absent in _SCORES.items():
                    complete.create_dataset(name, [sizes[a] for a in axes if a not in absent], "f4")
                numbered = [f"track_{index}".encode() for index in range(sizes["track"])]
                complete["track_names"] = file["track_names"][()] if has_names else numbered
            labels = sio.load_analysis_h5(str(copy), video=video)
    if "edge_inds" in file and not labels.skeletons[0].edges:
        labels.skeletons[0].add_edges([tuple(edge) for edge in file["edge_inds"][()].tolist()])
    return labels


def _lineage(video: Any) -> Iterator[Any]:
    """Yield a video and those that it was extracted from."""
    while video is not None:
        yield video
        video = video.source_video


def _posix(path: Any) -> str:
    return native_name(str(path).replace("\\", "/"))


def _locate_frame(video: Any, index: int) -> tuple[Source, str]:
    """Return the source of a frame, and the frame's name in it."""
    metadata, filename = video.backend_metadata, video.filename
    shape = metadata.get("source_shape", metadata.get("shape"))
    size = (int(shape[2]), int(shape[1])) if shape and len(shape) == 4 else None
    dataset, input_format = metadata.get("dataset") or None, metadata.get("input_format")
    if isinstance(filename, list):
        filename = filename[index]
    elif Path(filename).suffix.lower() == ".slp":
        names = [link.filename for link in _lineage(video)]
        original = next((n for n in names if not str(n).endswith(".slp")), None)
        if isinstance(original, list):
            image = PurePosixPath(_posix(original[index]))
            return Source(str(image.parent), True, _posix(filename), dataset), image.name
        name = original or f"{_posix(filename)}/{(dataset or 'video').partition('/')[0]}"
        return Source(_posix(name), False, _posix(filename), dataset), f"{index:06d}"
    elif Path(filename).suffix.lower() not in set(IMAGE_SUFFIXES) - {".tif", ".tiff"}:
        return Source(_posix(filename), False, "", dataset, input_format, size), f"{index:06d}"
    image = PurePosixPath(_posix(filename))
    return Source(str(image.parent), is_folder=True), image.name


def _select(frame: Any, predictions: bool) -> list[Any]:
    """Return the labels of a frame and, if asked, the predictions that they do not replace."""
    labelled = list(frame.user_instances)
    if not predictions:
        return labelled
    corrected = {id(instance.from_predicted) for instance in labelled}
    tracks = {instance.track.name for instance in labelled if instance.track is not None}
    return labelled + [
        instance
        for instance in frame.predicted_instances
        if id(instance) not in corrected and not (instance.track and instance.track.name in tracks)
    ]


def _convert(
    labels: Any, path: PathLike, predictions: bool | None, is_analysis: bool
) -> InstanceAnnotations:
    frames, notes = labels.labeled_frames, []
    has_labels = any(not i.is_empty for frame in frames for i in frame.user_instances)
    use_predictions = not has_labels if predictions is None else predictions
    selected = [(f, i) for f in frames for i in _select(f, use_predictions) if not i.is_empty]
    unused = sum(len(_select(f, True)) - len(_select(f, use_predictions)) for f in frames)
    if not selected:
        hint = " It has predictions only: set predictions=true to use them." if unused else ""
        raise ValueError(f"'{path}' has no instance.{hint}")
    if unused:
        notes.append(
            f"'{path}': its {unused} predicted instances are not labels, and are left out."
        )
    elif not has_labels and predictions is None:
        notes.append(f"'{path}' has no manual labels, so its predictions are used.")

    used = {id(instance.skeleton) for _, instance in selected}
    skeletons = [skeleton for skeleton in labels.skeletons if id(skeleton) in used]
    names = list(dict.fromkeys(name for skeleton in skeletons for name in skeleton.node_names))
    check_shape(path, len(selected), len(names))
    columns = {id(s): [names.index(name) for name in s.node_names] for s in skeletons}
    edges = [(columns[id(s)][a], columns[id(s)][b]) for s in skeletons for a, b in s.edge_inds]

    sources: dict[Source, int] = {}
    for video in labels.videos:  # unlabelled videos too: they rule out their namesakes
        if video.filename != []:
            sources.setdefault(_locate_frame(video, 0)[0], len(sources))
    xy = np.full((len(selected), len(names), 2), np.nan, np.float32)
    instances = []
    for row, (frame, instance) in enumerate(selected):
        try:
            source, name = _locate_frame(frame.video, frame.frame_idx)
        except IndexError as error:
            raise ValueError(
                f"'{path}' labels frame {frame.frame_idx} of a list of only "
                f"{len(frame.video.filename)} images. Repair the project in SLEAP."
            ) from error
        # labels of a virtually cropped video count from the corner of the crop
        offset = frame.video.backend_metadata.get("crop", (0, 0))[:2]
        xy[row, columns[id(instance.skeleton)]] = instance.numpy() + offset
        track = "" if instance.track is None else str(instance.track.name)
        if is_analysis and len(labels.tracks) == 1:
            track = ""
        position = int(frame.frame_idx) if source.container else 0
        instances.append(Instance(sources.setdefault(source, len(sources)), name, track, position))

    is_finite = np.isfinite(xy)
    for row, column in np.argwhere(is_finite[..., 0] != is_finite[..., 1])[:1].tolist():
        frame = selected[row][0]
        raise ValueError(
            f"'{path}': {names[column]!r} has only one of x and y in frame {frame.frame_idx} of "
            f"'{list(sources)[instances[row].source].path}'. Place it again, or hide it."
        )

    prefixes = [""] if is_analysis else source_names(list(sources))
    counts: Counter[Instance] = Counter()
    files = []
    for entry in instances:
        counts[entry] += 1  # several instances without a track are numbered
        parts = (
            prefixes[entry.source],
            entry.individual,
            str(counts[entry]) * (counts[entry] > 1),
            entry.frame,
        )
        files.append("/".join(filter(None, parts)))
    visible = np.full(xy.shape[:2], VISIBLE)
    annotations = make_annotations(names, files, xy, visible, edges=dict.fromkeys(edges))
    return with_instances(annotations, sources, instances, notes)


def source_names(sources: Sequence[Source]) -> list[str]:
    """Return distinct names: the stems, with as many parent folders as that takes."""
    paths = [path_parts(s.path if s.is_folder else os.path.splitext(s.path)[0]) for s in sources]
    names = ["/".join(parts[-1:]) for parts in paths]
    for depth in range(2, max(map(len, paths)) + 1):
        counts = Counter(names)
        names = [
            "/".join(parts[-depth:]) if counts[name] > 1 and paths.count(parts) == 1 else name
            for name, parts in zip(names, paths)
        ]
    counts = Counter(names)
    return [f"{name}_{index}" if counts[name] > 1 else name for index, name in enumerate(names)]


def read_frames(file: Path, source: Source, indices: Sequence[int]) -> Iterator[Any]:
    """Yield frames (H, W, 3) uint8 RGB of a package, HDF5 video or TIFF stack, or their errors."""
    import_extra(_PURPOSE, "sleap_io")
    from sleap_io.io.video_reading import VideoBackend

    options: dict[str, Any] = {
        "dataset": source.dataset,
        "input_format": source.input_format or "channels_last",
    }
    backend = None
    for index in indices:
        try:
            if backend is None:
                backend = VideoBackend.from_filename(
                    str(file), grayscale=False, keep_open=False, **options
                )
            frame = np.asarray(backend.get_frame(index))
            if frame.dtype != np.uint8:
                raise ValueError(f"its pixels are {frame.dtype}; convert it to 8 bits")
        except (OSError, ValueError, LookupError) as error:
            yield OSError(f"frame {index} of '{file}' cannot be read ({error}).")
        else:
            frame = frame.reshape(*frame.shape[:2], -1)
            yield np.ascontiguousarray(
                frame[..., :3] if frame.shape[2] > 2 else frame[..., [0] * 3]
            )
