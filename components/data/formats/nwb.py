"""Read Neurodata Without Borders with the extension ndx-pose."""

from __future__ import annotations

import os
from typing import Any

import numpy as np

from components.data.formats.frame_names import names_in
from components.data.formats.hdf5 import check_dataset_sizes, import_extra, open_hdf5, walk
from components.data.formats.labels import Labels, from_dense, mean_rate

CALIBRATED = "calibrated: the probability that a point is shown, and within 5 % of its crop's side"
INDIVIDUAL = "landmarks of one individual"  # in a description; ": NAME" may follow


def read_nwb(path: str | os.PathLike[str]) -> Labels:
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
