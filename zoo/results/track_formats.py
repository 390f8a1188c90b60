"""Write tracks in the file formats that pose and behaviour analysis tools read.

Long recordings have millions of frames, so no writer keeps Python objects for each point.
"""

from __future__ import annotations

import contextlib
import csv
import json
import math
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timezone
from importlib import util
from pathlib import Path
from typing import TYPE_CHECKING, Any
from uuid import uuid4

import numpy as np
from numpy.typing import NDArray

from components.data.formats.coco import write_coco
from components.data.formats.csv_tables import FILLED, escape_cell, write_csv
from components.data.formats.deeplabcut import HDF5_VERSION, to_columns, write_deeplabcut_csv
from components.data.formats.labels import Labels, from_dense
from components.data.formats.npz import write_npz
from components.data.formats.nwb import CALIBRATED, INDIVIDUAL
from components.data.formats.text import portable_name
from components.data.media.images import convert_exif_points
from registry.errors import ConfigError
from registry.io.atomic import atomic_write
from registry.runtime.progress import write_line

if TYPE_CHECKING:  # Tracks.save calls this module
    from zoo.results.tracks import Tracks

Array = NDArray[Any]

SCORER = "keypoint-zoo"
DEEPLABCUT_SCORER = f"DLC_{SCORER}"  # SimBA finds the video's name by splitting at "DLC_"
TIDY_COLUMNS = ["file", "time", "individual", "keypoint", "x", "y", "score"]
MAX_JITTER_S = 1e-6  # timestamps this close to an even spacing are stored as a rate in NWB


def to_labels(tracks: Tracks, decimals: int | None = None) -> Labels:
    """Return a row for each frame and individual; ``decimals`` rounds scores, and NaN to 0."""
    scores, count = tracks.scores, tracks.xy.shape[1]
    if scores is not None and decimals is not None:
        scores = np.nan_to_num(scores).round(decimals).astype(np.float32, copy=False)
    return from_dense(
        tracks.names,
        tracks.frames,
        np.asarray(tracks.xy, np.float32),
        scores,
        tracks.sizes,
        tracks.individuals if len(tracks.individuals) == count else (),
        tracks.filled,
        edges=tuple(tracks.edges),
        times=None if tracks.times is None else np.asarray(tracks.times),
        media=tracks.source,
        fps=tracks.fps,
        tracked=tracks.tracked,
        doubtful=tracks.doubtful,
        calibrated=tracks.calibrated,
        regions=tracks.regions,
        predicted_frames=tracks.predicted_frames,
    )


def _write_wide_csv(path: Path, tracks: Tracks) -> None:
    write_csv(path, to_labels(tracks, decimals=4).only_predicted())


def _write_tidy_csv(path: Path, tracks: Tracks) -> None:
    """Write one row per point; the column ``time`` is NaN if the times are unknown."""
    scores, filled = _scores_or_ones(tracks), tracks.filled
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


def _scores_or_ones(tracks: Tracks) -> Array:
    """Return the scores (T, N, K); if the model has none, 1, or 0 for a filled point."""
    if tracks.scores is not None:
        return tracks.scores
    if tracks.filled is not None:
        return (~tracks.filled).astype(np.float32)
    return np.broadcast_to(np.float32(1), tracks.xy.shape[:3])


def _stack_scores(tracks: Tracks) -> Array:
    """Return x, y and score (T, N, K, 3) float64; the score is 1 if the model has none."""
    points = np.empty((*tracks.xy.shape[:3], 3))
    points[..., :2] = tracks.xy
    points[..., 2] = _scores_or_ones(tracks)
    points[np.isnan(tracks.xy[..., 0])] = np.nan
    return points


def _with_scores(tracks: Tracks) -> Labels:
    """Return the rows of the tracks; the score is 1 if the model has none."""
    return to_labels(replace(tracks, scores=_scores_or_ones(tracks)))


def _individual_names(tracks: Tracks) -> list[str]:
    return [f"individual{n}" if n.isdecimal() else n for n in to_labels(tracks).individuals]


def _write_deeplabcut_csv(path: Path, tracks: Tracks, scorer: str = SCORER) -> None:
    with path.open("w", encoding="utf-8") as file:
        write_deeplabcut_csv(file, _with_scores(tracks), scorer, numbered=True)


def _write_deeplabcut_h5(path: Path, tracks: Tracks, scorer: str = SCORER) -> None:
    import pandas
    from tables import HDF5ExtError, open_file

    levels, values = to_columns(_with_scores(tracks), scorer)
    columns = pandas.MultiIndex.from_product(levels.values(), names=list(levels))
    table = pandas.DataFrame(values.astype(np.float64), columns=columns, copy=False)
    try:
        table.to_hdf(path, key="df_with_missing", format="table", mode="w")
    except HDF5ExtError:
        # That layout keeps the titles in an attribute of at most 64 KiB, too little for a crowd.
        table.to_hdf(path, key="df_with_missing", format="fixed", mode="w")
    with open_file(path, "a") as file:
        file.root.df_with_missing._v_attrs.pandas_version = HDF5_VERSION


def _absolute_paths(tracks: Tracks) -> list[str]:
    paths = [tracks.source] if isinstance(tracks.source, str) else tracks.source
    return [str(Path(path).absolute()) for path in paths]


def _is_sleap_video(path: str) -> bool:
    from sleap_io.io.video_reading import MediaVideo

    return path.lower().endswith(MediaVideo.EXTS)


def _in_stored_pixels(tracks: Tracks) -> Tracks:
    """Return the tracks as SLEAP needs them: it shows a photograph without its EXIF orientation."""
    if isinstance(tracks.source, str):
        return tracks
    return replace(tracks, xy=convert_exif_points(tracks.xy, tracks.source, to_stored=True))


def _sleap_template(tracks: Tracks, open_video: bool) -> Any:
    """Return sleap-io's labels with the video, skeleton and tracks, and one placeholder frame.

    sleap-io needs kilobytes of objects per frame. So it writes the file's structure from this
    template, and the arrays in the file are then replaced with the real ones.
    """
    import sleap_io

    edges = [list(edge) for edge in tracks.edges]
    skeleton = sleap_io.Skeleton(list(tracks.names), edges=edges, name="landmarks")
    paths = _absolute_paths(tracks)
    is_video = isinstance(tracks.source, str)
    if is_video and tracks.sizes is not None and not _is_sleap_video(paths[0]):
        # sleap-io cannot open these, or would load a whole TIFF stack to guess its axes
        width, height = map(int, tracks.sizes[0])
        metadata = {"filename": paths[0], "shape": [len(tracks.xy), height, width, 3]}
        video = sleap_io.Video(paths[0], backend_metadata=metadata, open_backend=False)
    else:
        video = sleap_io.Video(paths[0] if is_video else paths, open_backend=open_video)
    if tracks.fps is not None:
        video.fps = tracks.fps
    individuals = [sleap_io.Track(name) for name in _individual_names(tracks)]
    placeholder = np.ones((1, *tracks.xy.shape[1:3], 3))
    return sleap_io.Labels.from_numpy(
        placeholder, [video], [skeleton], individuals, return_confidence=True
    )


def _replace_dataset(file: Any, name: str, data: Array) -> None:
    """Replace an HDF5 dataset, keeping its attributes and compression."""
    attributes, compression = dict(file[name].attrs), file[name].compression
    del file[name]
    file.create_dataset(name, data=data, compression=compression).attrs.update(attributes)


def _write_slp(path: Path, tracks: Tracks) -> None:
    import h5py
    import sleap_io

    if isinstance(tracks.source, str) and not _is_sleap_video(tracks.source):
        write_line(
            f"{tracks.source}: SLEAP may not show the frames of this file type. Convert it to .mp4 "
            "with all its frames, and replace the video in SLEAP."
        )
    tracks = _in_stored_pixels(tracks)
    template = _sleap_template(tracks, open_video=True)
    if not tracks.tracked:
        template.tracks = []
        for instance in template[0].instances:
            instance.track = None
    sleap_io.save_slp(template, str(path), verbose=False)
    present = np.asarray(np.isfinite(tracks.xy[..., 0]).any(axis=-1))
    points = _stack_scores(tracks)[present].reshape(-1, 3)
    frame_of_instance, track_of_instance = present.nonzero()
    # The last frame is listed even if it is empty: readers take the recording's length from it.
    frame_indices = np.union1d(frame_of_instance, len(present) - 1)
    counts = present.sum(axis=1)[frame_indices]
    starts = np.cumsum(counts) - counts
    instance_ids, frame_ids = np.arange(present.sum()), np.arange(len(frame_indices))
    tables: dict[str, dict[str, Array]] = {
        "frames": {
            "frame_id": frame_ids,
            "frame_idx": frame_indices,
            "instance_id_start": starts,
            "instance_id_end": starts + counts,
        },
        "instances": {
            "instance_id": instance_ids,
            "frame_id": np.repeat(frame_ids, counts),
            "track": track_of_instance if tracks.tracked else np.full_like(track_of_instance, -1),
            "point_id_start": instance_ids * len(tracks.names),
            "point_id_end": (instance_ids + 1) * len(tracks.names),
        },
        "pred_points": {
            "x": points[:, 0],
            "y": points[:, 1],
            "visible": np.isfinite(points[:, 0]),
            "score": np.nan_to_num(points[:, 2]),
        },
    }
    with h5py.File(path, "r+") as file:
        for name, columns in tables.items():
            num_rows = len(next(iter(columns.values())))
            rows = np.repeat(file[name][:1], num_rows)  # other columns are as in the template
            for column, values in columns.items():
                rows[column] = values
            _replace_dataset(file, name, rows)


def _write_sleap_analysis(path: Path, tracks: Tracks) -> None:
    import h5py
    import sleap_io

    tracks = _in_stored_pixels(tracks)
    template = _sleap_template(tracks, open_video=False)
    # The file has room for one path, and sleap-io cannot read the list that it would write.
    template.video.filename = _absolute_paths(tracks)[0]
    sleap_io.save_analysis_h5(template, str(path))
    points = _stack_scores(tracks)
    present = np.isfinite(points[..., 0]).any(axis=-1)
    arrays: dict[str, Any] = {
        "tracks": points[..., :2],
        "point_scores": points[..., 2],
        "track_occupancy": present.astype(np.uint8),
        "instance_scores": np.where(present, 1.0, np.nan),
        "tracking_scores": np.full(present.shape, np.nan),
    }
    with h5py.File(path, "r+") as file:
        for name, array in arrays.items():
            dims = json.loads(file[name].attrs["dims"])
            axes = [("frame", "track", "node", "xy").index(dim) for dim in dims]
            _replace_dataset(file, name, array.transpose(axes))


def _nwb_timing(tracks: Tracks) -> dict[str, Any]:
    """Return the arguments of a TimeSeries: a rate if frames are evenly spaced, else timestamps."""
    if tracks.times is None:  # NWB requires one of the two, and NaN is its mark for unknown
        return {"rate": math.nan, "starting_time": 0.0}
    if tracks.fps is not None:
        evenly_spaced = tracks.times[0] + np.arange(len(tracks.times)) / tracks.fps
        if np.abs(tracks.times - evenly_spaced).max() <= MAX_JITTER_S:
            return {"rate": float(tracks.fps), "starting_time": float(tracks.times[0])}
    return {"timestamps": np.asarray(tracks.times, np.float64)}


def _nwb_names(names: Sequence[str]) -> list[str]:
    """Return distinct names with ``_`` in place of ``/`` and ``:``, which NWB does not allow."""
    allowed = list(names)
    for index, name in enumerate(names):
        if (candidate := name.replace("/", "_").replace(":", "_")) != name:
            while candidate in allowed:
                candidate += "_"
            allowed[index] = candidate
    return allowed


def _write_nwb(path: Path, tracks: Tracks) -> None:
    """Write Neurodata Without Borders with the extension ndx-pose.

    Its readers expect one individual per file; several are numbered ``PoseEstimation1``, ...
    """
    from ndx_pose import PoseEstimation, PoseEstimationSeries, Skeleton, Skeletons
    from pynwb import NWBHDF5IO, NWBFile
    from pynwb.image import ImageSeries

    description = "Landmarks found in a recording. The session's start is the time of the export."
    file = NWBFile(description, str(uuid4()), datetime.now(timezone.utc))
    module = file.create_processing_module("behavior", "landmarks")
    edges = np.array(tracks.edges, np.min_scalar_type(len(tracks.names))).reshape(-1, 2)
    names = _nwb_names(tracks.names)
    skeleton = Skeleton(name="landmarks", nodes=names, edges=edges)
    module.add(Skeletons(skeletons=[skeleton]))
    timing = _nwb_timing(tracks)
    # HDF5 strings are UTF-8, which a file name need not be
    paths = [path.encode("utf-8", "replace").decode() for path in _absolute_paths(tracks)]
    size = None if tracks.sizes is None else np.array(tracks.sizes[0], np.uint32)
    video = ImageSeries(
        name="source_video",
        description="the recording in which the landmarks were found",
        external_file=paths,
        format="external",
        starting_frame=list(range(len(paths))),
        dimension=None if size is None else size.tolist(),
        num_samples=len(tracks.xy),
        **timing,
    )
    file.add_acquisition(video)
    points = _stack_scores(tracks)
    num_individuals = points.shape[1]
    note = "" if tracks.filled is None else "; interpolated where the confidence is 0"
    for index in range(num_individuals):
        series = [
            PoseEstimationSeries(
                name=name,
                description=f"position of {name}{note}",
                data=points[:, index, k, :2],
                unit="pixels",
                reference_frame="(0, 0) is the centre of the top left pixel, y points down",
                confidence=points[:, index, k, 2],
                confidence_definition=CALIBRATED if tracks.calibrated else "0 to 1, not calibrated",
                **timing,
            )
            for k, name in enumerate(names)
        ]
        pose = PoseEstimation(
            name=f"PoseEstimation{index + 1 if num_individuals > 1 else ''}",
            pose_estimation_series=series,
            description=INDIVIDUAL
            + "".join(f": {n}" for n in tracks.individuals[index : index + 1]),
            source_software=SCORER,
            skeleton=skeleton,
            source_video=video,
        )
        # Readers older than source_video use these; as arguments, they are deprecated.
        pose.original_videos = paths
        pose.dimensions = None if size is None else np.tile(size, (len(paths), 1))
        module.add(pose)
    with NWBHDF5IO(str(path), "w") as writer:
        writer.write(file)


# name -> the end of its file name, and its writer
FORMATS: dict[str, tuple[str, Callable[[Path, Tracks], None]]] = {
    "csv": (".csv", _write_wide_csv),
    "tidy": ("_tidy.csv", _write_tidy_csv),
    "coco": (".json", _write_coco),
    "npz": (".npz", _write_npz),
    "dlc": ("_dlc.csv", _write_deeplabcut_csv),
    "dlc-h5": ("_dlc.h5", _write_deeplabcut_h5),
    "slp": (".slp", _write_slp),
    "sleap-h5": (".analysis.h5", _write_sleap_analysis),
    "nwb": (".nwb", _write_nwb),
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
