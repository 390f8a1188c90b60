"""Read and write SLEAP projects (.slp, .pkg.slp) and analysis files (.h5) with sleap-io."""

import json
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path, PurePosixPath
from typing import Any

import numpy as np

from components.data.formats.hdf5 import check_dataset_sizes, import_extra, open_hdf5, walk
from components.data.formats.labels import (
    SCORER,
    Labels,
    Source,
    individual_titles,
    to_scored_points,
)
from components.data.formats.limits import (
    MAX_POINTS,
    MAX_ROWS,
    LimitError,
    check_limit,
    check_shape,
)
from components.data.formats.text import local_name
from components.data.media.files import IMAGE_SUFFIXES, is_image, natural_sort_key
from components.data.media.images import convert_exif_points
from registry.runtime.progress import write_line
from registry.type_aliases import Array, PathLike

_PURPOSE = "files of SLEAP"
_SCORES = {
    "point_scores": ("xy",),
    "instance_scores": ("xy", "node"),
    "tracking_scores": ("xy", "node"),
}  # of an analysis file, and the axes of `tracks` that each lacks


def read_sleap(path: PathLike, predictions: bool | None = None) -> Labels:
    """Read the instances of a project or analysis file.

    Frames are named by the path of their image or video; in an analysis file, which serves for any
    copy of its video, they have only numbers. Keypoints of several skeletons are merged by name.
    Points in photographs are turned upright, since SLEAP ignores the EXIF orientation. No video is
    opened, apart from the frames embedded in a package.

    Args:
        path: the .slp or analysis .h5 file.
        predictions: also read the predicted instances that no label replaces. If None, they are
            read only from a file without labels.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is not a SLEAP file or exceeds a size limit, or sleap-io is not installed.
    """
    [sio] = import_extra(_PURPOSE, "sleap_io")
    with open_hdf5(path, _PURPOSE) as file:
        is_analysis = is_analysis_file(file)
        length = 0  # sleap-io drops the last frames of an analysis file if they are empty
        try:
            if is_analysis:
                labels, length = _load_analysis(sio, path, file)
            else:
                labels = _load(sio, path, file)
        except LimitError:
            raise
        except Exception as error:  # sleap-io does not validate, so damage raises anything
            raise ValueError(
                f"'{path}' is not a project of SLEAP, or is damaged ({type(error).__name__}: "
                f"{error}). Save it again with SLEAP, or update sleap-io."
            ) from error
    try:
        return _convert(labels, path, predictions, is_analysis, length)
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


def _load_analysis(sio: Any, path: PathLike, file: Any) -> tuple[Any, int]:
    """Return sleap-io's labels and the number of frames."""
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
    # Of a folder of images, the file has room only for the first.
    first, images = Path(stored), []
    if is_image(first) and first.is_file():
        images = sorted(filter(is_image, first.parent.iterdir()), key=natural_sort_key)
    is_folder = images[:1] == [first] and len(images) == sizes["frame"]
    video = sio.Video(list(map(str, images)) if is_folder else stored, open_backend=False)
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
                    shape = [sizes[axis] for axis in axes if axis not in absent]
                    complete.create_dataset(name, shape, "f4", fillvalue=np.nan)
                numbered = [f"track_{index}".encode() for index in range(sizes["track"])]
                complete["track_names"] = file["track_names"][()] if has_names else numbered
            labels = sio.load_analysis_h5(str(copy), video=video)
    if "edge_inds" in file and not labels.skeletons[0].edges:
        labels.skeletons[0].add_edges([tuple(edge) for edge in file["edge_inds"][()].tolist()])
    return labels, sizes["frame"]


def _lineage(video: Any) -> Iterator[Any]:
    """Yield a video and those that it was extracted from."""
    while video is not None:
        yield video
        video = video.source_video


def _locate_frame(video: Any, index: int, is_analysis: bool) -> tuple[Source, str]:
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
            image = PurePosixPath(local_name(original[index]))
            return Source(str(image.parent), True, local_name(filename), dataset), image.name
        name = original or f"{local_name(filename)}/{(dataset or 'video').partition('/')[0]}"
        return Source(local_name(name), False, local_name(filename), dataset), f"{index:06d}"
    elif Path(filename).suffix.lower() not in set(IMAGE_SUFFIXES) - {".tif", ".tiff"}:
        return Source(local_name(filename), False, "", dataset, input_format, size), f"{index:06d}"
    image = PurePosixPath(local_name(filename))
    name = f"{index:06d}" if is_analysis and isinstance(video.filename, str) else image.name
    return Source(str(image.parent), is_folder=True), name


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


def _select_frames(
    frames: list[Any], path: PathLike, predictions: bool | None
) -> tuple[list[tuple[Any, list[Any]]], list[str]]:
    """Return the frames to read, each with its instances, and notes on that choice."""
    notes = []
    has_labels = any(not i.is_empty for frame in frames for i in frame.user_instances)
    use_predictions = not has_labels if predictions is None else predictions
    selected = [(f, [i for i in _select(f, use_predictions) if not i.is_empty]) for f in frames]
    selected = [(f, each) for f, each in selected if each or getattr(f, "is_negative", False)]
    unused = sum(len(_select(f, True)) - len(_select(f, use_predictions)) for f in frames)
    if unused and not any(each for _, each in selected):
        raise ValueError(f"'{path}' has predictions only: set predictions=true to use them.")
    if unused:
        notes.append(
            f"'{path}': its {unused} predicted instances are not labels, and are left out."
        )
    elif not has_labels and predictions is None:
        notes.append(f"'{path}' has no manual labels, so its predictions are used.")
    elif has_labels and predictions:
        notes.append(f"'{path}' has manual labels, which are taken with its predictions.")
    return selected, notes


def _merge_skeletons(
    skeletons: list[Any], instances: list[Any]
) -> tuple[list[str], dict[int, list[int]], list[tuple[int, int]]]:
    """Return the keypoints in use, their columns by the id of each skeleton, and the edges."""
    used = {id(instance.skeleton) for instance in instances}
    skeletons = [skeleton for skeleton in skeletons if id(skeleton) in used or not used]
    names = list(dict.fromkeys(name for skeleton in skeletons for name in skeleton.node_names))
    columns = {id(s): [names.index(name) for name in s.node_names] for s in skeletons}
    edges = [(columns[id(s)][a], columns[id(s)][b]) for s in skeletons for a, b in s.edge_inds]
    return names, columns, [(int(a), int(b)) for a, b in dict.fromkeys(edges)]


def _read_points(
    selected: list[tuple[Any, list[Any]]], columns: dict[int, list[int]], shape: tuple[int, int]
) -> tuple[Array, Array | None]:
    """Return xy (N, J, 2) of the selected instances, and scores (N, J) if any is a prediction."""
    xy, scores = np.full((*shape, 2), np.nan, np.float32), np.full(shape, np.nan, np.float32)
    for row, (frame, instance) in enumerate((f, i) for f, each in selected for i in each):
        # labels of a virtually cropped video count from the corner of the crop
        offset = frame.video.backend_metadata.get("crop", (0, 0))[:2]
        xy[row, columns[id(instance.skeleton)]] = instance.numpy() + offset
        if "score" in instance.points.dtype.names:
            scores[row, columns[id(instance.skeleton)]] = instance.points["score"]
    is_scored = np.isfinite(scores).any(axis=1)
    scores[~is_scored] = 1  # a person's instance among predictions
    scores[~np.isfinite(xy[..., 0])] = np.nan
    return xy, scores if is_scored.any() else None


def _place_rows(
    selected: list[tuple[Any, list[Any]]],
    xy: Array,
    sources: dict[Source, int],
    tracks: dict[str, int],
    path: PathLike,
    is_analysis: bool,
) -> tuple[dict[tuple[int, str], tuple[int, int]], list[tuple[int, int]]]:
    """Return the frames by source and name, and the rows; extend ``sources``, turn xy upright."""
    places: dict[tuple[int, str], tuple[int, int]] = {}  # the index and position of each frame
    rows: list[tuple[int, int]] = []  # frame and individual
    for frame, each in selected:
        try:
            source, name = _locate_frame(frame.video, frame.frame_idx, is_analysis)
        except IndexError as error:
            raise ValueError(
                f"'{path}' labels frame {frame.frame_idx} of a list of only "
                f"{len(frame.video.filename)} images. Repair the project in SLEAP."
            ) from error
        file = f"{source.path}/{name}"
        key = sources.setdefault(source, len(sources)), name if is_analysis else file
        index, start = places.setdefault(key, (len(places), frame.frame_idx))[0], len(rows)
        for instance in each:
            track = -1 if instance.track is None else tracks[str(instance.track.name)]
            rows.append((index, -1 if (index, track) in rows[start:] else track))
        if source.is_folder and not source.container:
            points = xy[None, start : len(rows)]
            points[:] = convert_exif_points(points, [file], to_stored=False)
    return places, rows


def _convert(
    labels: Any, path: PathLike, predictions: bool | None, is_analysis: bool, length: int
) -> Labels:
    selected, notes = _select_frames(labels.labeled_frames, path, predictions)
    instances = [instance for _, each in selected for instance in each]
    names, columns, edges = _merge_skeletons(labels.skeletons, instances)
    check_shape(path, len(instances), len(names))
    sources: dict[Source, int] = {}
    for video in labels.videos:  # unlabelled videos too: they rule out their namesakes
        if video.filename != []:
            sources.setdefault(_locate_frame(video, 0, is_analysis)[0], len(sources))
    tracks = {name: k for k, name in enumerate(dict.fromkeys(str(t.name) for t in labels.tracks))}
    xy, scores = _read_points(selected, columns, (len(instances), len(names)))
    places, rows = _place_rows(selected, xy, sources, tracks, path, is_analysis)
    frame_ids, individual_ids = np.array(rows, int).reshape(-1, 2).T
    for row, column in np.argwhere(np.isfinite(xy[..., 0]) != np.isfinite(xy[..., 1]))[:1].tolist():
        raise ValueError(
            f"'{path}': {names[column]!r} has only one of x and y in "
            f"'{list(places)[frame_ids[row]][1]}'. Place it again, or hide it."
        )
    # The last frame of a result is listed even if it is empty.
    if (video := labels.videos[0] if len(labels.videos) == 1 else None) is not None:
        length = max([length, *(int(frame.frame_idx) + 1 for frame in labels.labeled_frames)])
    return Labels(
        names=tuple(names),
        edges=tuple(edges),
        frames=tuple(name for _, name in places),
        individuals=tuple(tracks),
        frame_ids=frame_ids,
        individual_ids=individual_ids,
        xy=xy,
        scores=scores,
        sizes=np.zeros((len(places), 2), int),
        places=np.array([(s, t) for (s, _), (_, t) in places.items()], int).reshape(-1, 2),
        sources=tuple(source._replace(length=length) for source in sources),
        media="" if video is None else video.filename,
        fps=None if video is None else video.backend_metadata.get("fps"),
        tracked=bool(tracks),
        format="sleap",
        notes=tuple(notes),
    )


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


def _is_sleap_video(path: str) -> bool:
    from sleap_io.io.video_reading import MediaVideo

    return path.lower().endswith(MediaVideo.EXTS)


def _stored_points(labels: Labels) -> Array:
    """Return `to_scored_points` for SLEAP, which ignores a photograph's EXIF orientation."""
    points = to_scored_points(labels)
    if not isinstance(labels.media, str):
        xy = points[..., :2].astype(labels.xy.dtype)
        points[..., :2] = convert_exif_points(xy, labels.media, to_stored=True)
    return points


def _sleap_template(labels: Labels, count: int, open_video: bool) -> Any:
    """Return sleap-io's labels with the video, skeleton, ``count`` tracks and a placeholder frame.

    sleap-io needs kilobytes of objects per frame. So it writes the file's structure from this
    template, and the arrays in the file are then replaced with the real ones.
    """
    import sleap_io

    edges = [list(edge) for edge in labels.edges]
    skeleton = sleap_io.Skeleton(list(labels.names), edges=edges, name="landmarks")
    paths = labels.absolute_media()
    is_video = isinstance(labels.media, str)
    if is_video and labels.sizes.any() and not _is_sleap_video(paths[0]):
        # sleap-io cannot open these, or would load a whole TIFF stack to guess its axes
        width, height = map(int, labels.sizes[0])
        metadata = {"filename": paths[0], "shape": [len(labels.frames), height, width, 3]}
        video = sleap_io.Video(paths[0], backend_metadata=metadata, open_backend=False)
    else:
        video = sleap_io.Video(paths[0] if is_video else paths, open_backend=open_video)
    if labels.fps is not None:
        video.fps = labels.fps
    individuals = [sleap_io.Track(name) for name in individual_titles(labels, count)]
    placeholder = np.ones((1, count, len(labels.names), 3))
    template = sleap_io.Labels.from_numpy(
        placeholder, [video], [skeleton], individuals, return_confidence=True
    )
    template.provenance["software"] = SCORER  # which tells it from a project with labels
    return template


def _replace_dataset(file: Any, name: str, data: Array) -> None:
    """Replace an HDF5 dataset, keeping its attributes and compression."""
    attributes, compression = dict(file[name].attrs), file[name].compression
    del file[name]
    file.create_dataset(name, data=data, compression=compression).attrs.update(attributes)


def _slp_tables(points: Array, tracked: bool) -> dict[str, dict[str, Array]]:
    """Return the columns of a project's tables for x, y and score (F, I, J, 3)."""
    num_keypoints = points.shape[2]
    present = np.asarray(np.isfinite(points[..., 0]).any(axis=-1))
    points = points[present].reshape(-1, 3)
    frame_of_instance, track_of_instance = present.nonzero()
    # The last frame is listed even if it is empty: readers take the recording's length from it.
    frame_indices = np.union1d(frame_of_instance, len(present) - 1)
    counts = present.sum(axis=1)[frame_indices]
    starts = np.cumsum(counts) - counts
    instance_ids, frame_ids = np.arange(present.sum()), np.arange(len(frame_indices))
    return {
        "frames": {
            "frame_id": frame_ids,
            "frame_idx": frame_indices,
            "instance_id_start": starts,
            "instance_id_end": starts + counts,
        },
        "instances": {
            "instance_id": instance_ids,
            "frame_id": np.repeat(frame_ids, counts),
            "track": track_of_instance if tracked else np.full_like(track_of_instance, -1),
            "point_id_start": instance_ids * num_keypoints,
            "point_id_end": (instance_ids + 1) * num_keypoints,
        },
        "pred_points": {
            "x": points[:, 0],
            "y": points[:, 1],
            "visible": np.isfinite(points[:, 0]),
            "score": np.nan_to_num(points[:, 2]),
        },
    }


def write_slp(path: Path, labels: Labels) -> None:
    """Write a project that holds the instances as predictions."""
    import h5py
    import sleap_io

    if isinstance(labels.media, str) and not _is_sleap_video(labels.media):
        write_line(
            f"{labels.media}: SLEAP may not show the frames of this file type. Convert it to .mp4 "
            "with all its frames, and replace the video in SLEAP."
        )
    points = _stored_points(labels)
    template = _sleap_template(labels, points.shape[1], open_video=True)
    if not labels.tracked:
        template.tracks = []
        for instance in template[0].instances:
            instance.track = None
    sleap_io.save_slp(template, str(path), verbose=False)
    tables = _slp_tables(points, labels.tracked)
    del points  # the tables hold a copy, and a long recording has gigabytes of them
    with h5py.File(path, "r+") as file:
        for name, columns in tables.items():
            num_rows = len(next(iter(columns.values())))
            rows = np.repeat(file[name][:1], num_rows)  # other columns are as in the template
            for column, values in columns.items():
                rows[column] = values
            _replace_dataset(file, name, rows)


def write_sleap_analysis(path: Path, labels: Labels) -> None:
    """Write the HDF5 file of arrays that SLEAP exports for analysis."""
    import h5py
    import sleap_io

    points = _stored_points(labels)
    template = _sleap_template(labels, points.shape[1], open_video=False)
    # The file has room for one path, and sleap-io cannot read the list that it would write.
    template.video.filename = labels.absolute_media()[0]
    sleap_io.save_analysis_h5(template, str(path))
    present = np.isfinite(points[..., 0]).any(axis=-1)
    arrays: dict[str, Any] = {
        "tracks": points[..., :2],
        "point_scores": points[..., 2],
        "track_occupancy": present.astype(np.uint8),
        "instance_scores": np.where(present, 1.0, np.nan),
        "tracking_scores": np.full(present.shape, np.nan),
    }
    with h5py.File(path, "r+") as file:
        file.attrs["written_by"] = np.bytes_("keypoint-zoo")  # tells it from SLEAP's own files
        for name, array in arrays.items():
            dims = json.loads(file[name].attrs["dims"])
            axes = [("frame", "track", "node", "xy").index(dim) for dim in dims]
            _replace_dataset(file, name, array.transpose(axes))
