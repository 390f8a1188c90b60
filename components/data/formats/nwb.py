"""Read and write Neurodata Without Borders with the extension ndx-pose."""

import math
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import uuid4

import numpy as np

from components.data.formats.frame_names import names_in
from components.data.formats.hdf5 import check_dataset_sizes, import_extra, open_hdf5, walk
from components.data.formats.labels import SCORER, Labels, from_dense, mean_rate, to_scored_points
from registry.type_aliases import Array, PathLike

CALIBRATED = "calibrated: the probability that a point is shown, and within 5 % of its crop's side"
INDIVIDUAL = "landmarks of one individual"  # in a description; ": NAME" may follow
MAX_JITTER_S = 1e-6  # timestamps this close to an even spacing are stored as a rate in NWB


def read_nwb(path: PathLike) -> Labels:
    """Read each ``PoseEstimation`` as an individual of one recording, with a sample per frame.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it has no such poses or exceeds a size limit, or ndx-pose is not installed.
    """
    pynwb, ndx_pose = import_extra("NWB files", "pynwb", "ndx_pose")
    with open_hdf5(path, "NWB files") as file:
        check_dataset_sizes(path, [n for n in walk(file) if n.name.startswith("/processing")])
        try:
            with pynwb.NWBHDF5IO(file=file, mode="r") as reader:
                objects = reader.read().objects.values()
                return _convert([o for o in objects if isinstance(o, ndx_pose.PoseEstimation)])
        except Exception as error:  # pynwb raises anything for another layout
            raise ValueError(
                f"'{path}' is damaged, or holds no tracks ({type(error).__name__}: {error}). Give "
                "a file with the extension ndx-pose, and a sample of each keypoint for each frame."
            ) from error


def _convert(poses: list[Any]) -> Labels:
    poses.sort(key=lambda pose: (len(pose.name), pose.name))  # 2 comes before 10
    skeleton, videos = poses[0].skeleton, poses[0].original_videos
    names = [str(name) for name in skeleton.nodes[:]]
    series = [[pose.pose_estimation_series[name] for name in names] for pose in poses]
    points = np.array([[np.c_[s.data[:, :2], s.confidence[:]] for s in row] for row in series])
    points = points.transpose(2, 0, 1, 3).astype(np.float32)
    points[np.isnan(points[..., :2]).any(axis=-1)] = np.nan
    first, files = series[0][0], [] if videos is None else [str(video) for video in videos[:]]
    times = None if first.timestamps is None else np.array(first.timestamps)
    media = files if len(files) > 1 else "".join(files)
    return from_dense(
        names,
        names_in(media, len(points)),
        points[..., :2],
        points[..., 2],
        individuals=[
            str(pose.description).partition(f"{INDIVIDUAL}: ")[2] or str(number)
            for number, pose in enumerate(poses, 1)
        ],
        edges=tuple(
            (a, b) for a, b in ([] if skeleton.edges is None else skeleton.edges[:].tolist())
        ),
        times=times,
        media=media,
        fps=float(first.rate) if times is None and first.rate > 0 else mean_rate(times),
        calibrated=first.confidence_definition == CALIBRATED,
    )


def _timing(labels: Labels) -> dict[str, Any]:
    """Return the arguments of a TimeSeries: a rate if frames are evenly spaced, else timestamps."""
    if labels.times is None:  # NWB requires one of the two, and NaN is its mark for unknown
        return {"rate": math.nan, "starting_time": 0.0}
    if labels.fps is not None:
        evenly_spaced = labels.times[0] + np.arange(len(labels.times)) / labels.fps
        if np.abs(labels.times - evenly_spaced).max() <= MAX_JITTER_S:
            return {"rate": float(labels.fps), "starting_time": float(labels.times[0])}
    return {"timestamps": np.asarray(labels.times, np.float64)}


def _allowed_names(names: Sequence[str]) -> list[str]:
    """Return distinct names with ``_`` in place of ``/`` and ``:``, which NWB does not allow."""
    allowed = list(names)
    for index, name in enumerate(names):
        if (candidate := name.replace("/", "_").replace(":", "_")) != name:
            while candidate in allowed:
                candidate += "_"
            allowed[index] = candidate
    return allowed


def _series(labels: Labels, points: Array, timing: dict[str, Any]) -> list[Any]:
    """Return a series for each keypoint of one individual's x, y and score (F, J, 3)."""
    from ndx_pose import PoseEstimationSeries

    note = "" if labels.filled is None else "; interpolated where the confidence is 0"
    return [
        PoseEstimationSeries(
            name=name,
            description=f"position of {name}{note}",
            data=points[:, k, :2],
            unit="pixels",
            reference_frame="(0, 0) is the centre of the top left pixel, y points down",
            confidence=points[:, k, 2],
            confidence_definition=CALIBRATED if labels.calibrated else "0 to 1, not calibrated",
            **timing,
        )
        for k, name in enumerate(_allowed_names(labels.names))
    ]


def write_nwb(path: Path, labels: Labels) -> None:
    """Write a ``PoseEstimation`` for each individual, with a sample per frame.

    Other readers expect one individual per file; several are numbered ``PoseEstimation1``, ...
    """
    from ndx_pose import PoseEstimation, Skeleton, Skeletons
    from pynwb import NWBHDF5IO, NWBFile
    from pynwb.image import ImageSeries

    description = "Landmarks found in a recording. The session's start is the time of the export."
    file = NWBFile(description, str(uuid4()), datetime.now(UTC))
    module = file.create_processing_module("behavior", "landmarks")
    edges = np.array(labels.edges, np.min_scalar_type(len(labels.names))).reshape(-1, 2)
    skeleton = Skeleton(name="landmarks", nodes=_allowed_names(labels.names), edges=edges)
    module.add(Skeletons(skeletons=[skeleton]))
    timing = _timing(labels)
    # HDF5 strings are UTF-8, which a file name need not be
    paths = [path.encode("utf-8", "replace").decode() for path in labels.absolute_media()]
    size = np.array(labels.sizes[0], np.uint32) if labels.sizes.any() else None
    video = ImageSeries(
        name="source_video",
        description="the recording in which the landmarks were found",
        external_file=paths,
        format="external",
        starting_frame=list(range(len(paths))),
        dimension=None if size is None else size.tolist(),
        num_samples=len(labels.frames),
        **timing,
    )
    file.add_acquisition(video)
    points = to_scored_points(labels)
    num_individuals = points.shape[1]
    is_numbered = labels.individuals == tuple(str(n + 1) for n in range(num_individuals))
    individuals = () if is_numbered and labels.regions is None else labels.individuals
    for index in range(num_individuals):
        pose = PoseEstimation(
            name=f"PoseEstimation{index + 1 if num_individuals > 1 else ''}",
            pose_estimation_series=_series(labels, points[:, index], timing),
            description=INDIVIDUAL + "".join(f": {n}" for n in individuals[index : index + 1]),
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
