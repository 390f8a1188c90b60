"""Write tracks as Neurodata Without Borders."""

from __future__ import annotations

import math
from collections.abc import Sequence
from datetime import datetime, timezone
from pathlib import Path
from typing import TYPE_CHECKING, Any
from uuid import uuid4

import numpy as np

from components.data.formats.nwb import CALIBRATED, INDIVIDUAL
from zoo.results.track_arrays import SCORER, absolute_paths, stack_scores

if TYPE_CHECKING:
    from zoo.results.tracks import Tracks

MAX_JITTER_S = 1e-6  # timestamps this close to an even spacing are stored as a rate in NWB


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


def write_nwb(path: Path, tracks: Tracks) -> None:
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
    paths = [path.encode("utf-8", "replace").decode() for path in absolute_paths(tracks)]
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
    points = stack_scores(tracks)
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
