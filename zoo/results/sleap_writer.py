"""Write tracks as a project or an analysis file of SLEAP."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from components.data.formats.labels import Array
from components.data.media.images import convert_exif_points
from registry.runtime.progress import write_line
from zoo.results.track_arrays import absolute_paths, stack_scores, to_labels

if TYPE_CHECKING:
    from zoo.results.tracks import Tracks


def _individual_names(tracks: Tracks) -> list[str]:
    return [f"individual{n}" if n.isdecimal() else n for n in to_labels(tracks).individuals]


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
    paths = absolute_paths(tracks)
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


def write_slp(path: Path, tracks: Tracks) -> None:
    """Write a project that holds the tracks as predictions."""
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
    points = stack_scores(tracks)[present].reshape(-1, 3)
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


def write_sleap_analysis(path: Path, tracks: Tracks) -> None:
    """Write the HDF5 file of arrays that SLEAP exports for analysis."""
    import h5py
    import sleap_io

    tracks = _in_stored_pixels(tracks)
    template = _sleap_template(tracks, open_video=False)
    # The file has room for one path, and sleap-io cannot read the list that it would write.
    template.video.filename = absolute_paths(tracks)[0]
    sleap_io.save_analysis_h5(template, str(path))
    points = stack_scores(tracks)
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
