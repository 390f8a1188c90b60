"""Landmarks through time, in the files that programs for behaviour and pose read."""

from __future__ import annotations

import csv
import shutil
import tempfile
import warnings
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timezone
from pathlib import Path
from typing import Any
from uuid import uuid4

import numpy as np
from numpy.typing import NDArray

from components.data.formats.annotations import VISIBLE, make_annotations
from components.data.formats.coco import write_coco
from components.data.formats.csv_tables import write_csv
from registry.errors import ConfigError
from registry.io.atomic import atomic_write

Array = NDArray[Any]
SCORER = "keypoint-zoo"


@dataclass(frozen=True, eq=False)
class Tracks:
    """Where the landmarks of one recording are, frame by frame.

    Attributes:
        names: of the K landmarks.
        edges: pairs of landmarks that form limbs.
        frames: name of each frame: an image, or ``video/000012``.
        xy: pixels of the recording, centres at integers; NaN where an individual is not seen.
        scores: in [0, 1]; None if the model has none.
        source: the video, or the images.
        sizes: width and height of each frame, if known.
        fps: frames per second.

    Shapes: xy (T, N, K, 2) float32 of N individuals; scores (T, N, K); sizes (T, 2)
    """

    names: Sequence[str]
    edges: Sequence[tuple[int, int]]
    frames: Sequence[str]
    xy: Array
    scores: Array | None
    source: str | Sequence[str]
    sizes: Array | None = None
    fps: float = 25.0

    def smoothed(self, length: int) -> tuple[Tracks, float]:
        """Return the median over ``length`` frames, and how far that moved a point on average.

        A landmark that is elsewhere for less than half of these frames jumps no more. Gaps stay.
        """
        beside = length // 2
        ends = [(beside, length - 1 - beside), *[(0, 0)] * 3]
        padded = np.pad(self.xy, ends, constant_values=np.nan)
        windows = np.lib.stride_tricks.sliding_window_view(padded, length, axis=0)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", RuntimeWarning)  # nothing but gaps
            middle = np.nanmedian(windows, axis=-1).astype(np.float32)
        xy = np.where(np.isnan(self.xy), self.xy, middle)
        moved = np.linalg.norm(xy - self.xy, axis=-1)
        return replace(self, xy=xy), float(np.nanmean(moved)) if np.isfinite(moved).any() else 0.0

    def rows(self) -> tuple[Any, list[int]]:
        """Return a row for each frame and individual, and the numbers of these, from 1."""
        count, own = len(self.frames), self.xy.shape[1]
        sizes = None if self.sizes is None else np.repeat(self.sizes, own, axis=0)
        scores = None if self.scores is None else np.nan_to_num(self.scores).round(4)
        found = make_annotations(
            self.names,
            [name for name in self.frames for _ in range(own)],
            self.xy.reshape(count * own, -1, 2),
            np.full((count * own, len(self.names)), VISIBLE),
            sizes,
            self.edges,
            None if scores is None else scores.reshape(count * own, -1),
        )
        return found, list(range(1, own + 1)) * count


def _wide(path: Path, tracks: Tracks) -> None:
    found, individuals = tracks.rows()
    write_csv(path, found, individuals if tracks.xy.shape[1] > 1 else ())


def _tidy(path: Path, tracks: Tracks) -> None:
    """A row per landmark, for data frames."""
    options: dict[str, Any] = {"encoding": "utf-8", "errors": "surrogateescape", "newline": ""}
    scores = np.ones(tracks.xy.shape[:3]) if tracks.scores is None else tracks.scores
    with path.open("w", **options) as file:
        writer = csv.writer(file)
        writer.writerow(["file", "time", "individual", "keypoint", "x", "y", "score"])
        for t, (name, people, sure) in enumerate(zip(tracks.frames, tracks.xy, scores)):
            for own, (points, certain) in enumerate(zip(people, sure), 1):
                head = [name, f"{t / tracks.fps:.4f}", own]
                for label, (x, y), score in zip(tracks.names, points, certain):
                    cells = (
                        ["", "", ""] if np.isnan(x) else [f"{x:.3f}", f"{y:.3f}", f"{score:.4f}"]
                    )
                    writer.writerow([*head, label, *cells])


def _coco(path: Path, tracks: Tracks) -> None:
    write_coco(path, tracks.rows()[0])


def _npz(path: Path, tracks: Tracks) -> None:
    scores: dict[str, Any] = {} if tracks.scores is None else {"scores": tracks.scores}
    with path.open("wb") as file:
        np.savez_compressed(
            file,
            xy=tracks.xy,
            names=np.array(tracks.names),
            edges=np.array(tracks.edges, int).reshape(-1, 2),
            frames=np.array(tracks.frames),
            fps=tracks.fps,
            **scores,
        )


def _with_scores(tracks: Tracks) -> Array:
    """Return x, y and score (T, N, K, 3); the score is 1 if the model has none."""
    there = np.where(np.isnan(tracks.xy[..., 0]), np.nan, 1.0)
    scores = there if tracks.scores is None else tracks.scores * there
    return np.concatenate((tracks.xy, scores[..., None]), axis=-1)


def _deeplabcut(tracks: Tracks) -> Any:
    """Return DeepLabCut's table: a row per frame; individuals only if there are several."""
    import pandas

    points = _with_scores(tracks)
    levels = {
        "scorer": [SCORER],
        "bodyparts": list(tracks.names),
        "coords": ["x", "y", "likelihood"],
    }
    if points.shape[1] > 1:
        individuals = [f"individual{n}" for n in range(1, points.shape[1] + 1)]
        levels = {"scorer": [SCORER], "individuals": individuals, **levels}
    columns = pandas.MultiIndex.from_product(levels.values(), names=list(levels))
    return pandas.DataFrame(points.reshape(len(points), -1), columns=columns)


def _dlc_csv(path: Path, tracks: Tracks) -> None:
    _deeplabcut(tracks).to_csv(path)


def _dlc_h5(path: Path, tracks: Tracks) -> None:
    _deeplabcut(tracks).to_hdf(path, key="df_with_missing", format="table", mode="w")


def _sleap(tracks: Tracks) -> Any:
    """Return the labels of sleap-io, which writes SLEAP's files."""
    import sleap_io

    edges = [list(edge) for edge in tracks.edges]
    skeleton = sleap_io.Skeleton(list(tracks.names), edges=edges, name="landmarks")
    source = tracks.source if isinstance(tracks.source, str) else list(tracks.source)
    individuals = [sleap_io.Track(f"individual{n + 1}") for n in range(tracks.xy.shape[1])]
    return sleap_io.Labels.from_numpy(
        _with_scores(tracks),
        [sleap_io.Video(source)],
        [skeleton],
        individuals,
        return_confidence=True,
    )


def _slp(path: Path, tracks: Tracks) -> None:
    import sleap_io

    sleap_io.save_slp(_sleap(tracks), str(path), verbose=False)


def _sleap_h5(path: Path, tracks: Tracks) -> None:
    import sleap_io

    sleap_io.save_analysis_h5(_sleap(tracks), str(path))


def _nwb(path: Path, tracks: Tracks) -> None:
    """Neurodata Without Borders, with its extension for poses."""
    from ndx_pose import PoseEstimation, PoseEstimationSeries, Skeleton, Skeletons
    from pynwb import NWBHDF5IO, NWBFile

    now = datetime.now(timezone.utc)
    file = NWBFile("Landmarks found in a video", str(uuid4()), now)
    module = file.create_processing_module("behavior", "landmarks")
    edges = np.array(tracks.edges, np.uint8).reshape(-1, 2)
    skeleton = Skeleton(name="landmarks", nodes=list(tracks.names), edges=edges)
    module.add(Skeletons(skeletons=[skeleton]))
    source = tracks.source if isinstance(tracks.source, str) else ", ".join(tracks.source)
    points = _with_scores(tracks).astype(np.float64)
    for own in range(points.shape[1]):
        series = [
            PoseEstimationSeries(
                name=name,
                description=f"where {name} is",
                data=points[:, own, k, :2],
                unit="pixels",
                reference_frame="(0, 0) is the centre of the top left pixel, y points down",
                rate=float(tracks.fps),
                starting_time=0.0,
                confidence=points[:, own, k, 2],
                confidence_definition="0 to 1, not calibrated",
            )
            for k, name in enumerate(tracks.names)
        ]
        several = str(own + 1) if points.shape[1] > 1 else ""
        module.add(
            PoseEstimation(
                name=f"PoseEstimation{several}",
                pose_estimation_series=series,
                description=f"landmarks of one individual in {source}",
                source_software=SCORER,
                skeleton=skeleton,
            )
        )
    with NWBHDF5IO(str(path), "w") as writer:
        writer.write(file)


FORMATS: dict[str, tuple[str, Callable[[Path, Tracks], None]]] = {  # how the names end, and how
    "csv": (".csv", _wide),
    "tidy": ("_tidy.csv", _tidy),
    "coco": (".json", _coco),
    "npz": (".npz", _npz),
    "dlc": ("_dlc.csv", _dlc_csv),
    "dlc-h5": ("_dlc.h5", _dlc_h5),
    "slp": (".slp", _slp),
    "sleap-h5": (".analysis.h5", _sleap_h5),
    "nwb": (".nwb", _nwb),
}
NEED = {"dlc": "pandas", "dlc-h5": "tables", "slp": "sleap_io", "sleap-h5": "sleap_io"}
NEED["nwb"] = "ndx_pose"


def check_formats(formats: Sequence[str]) -> None:
    """Check, before anything is computed, that these files can be written.

    Raises:
        ConfigError: a format is unknown, or its library is not installed.
    """
    from importlib.util import find_spec

    for name in formats:
        if name not in FORMATS:
            raise ConfigError(f"there is no format '{name}'. There are {', '.join(FORMATS)}.")
        if name in NEED and find_spec(NEED[name]) is None:
            packages = "pandas tables" if name == "dlc-h5" else NEED[name].replace("_", "-")
            raise ConfigError(f"format '{name}' needs a further package: pip install {packages}")


def write_tracks(tracks: Tracks, name: str, target: Path) -> None:
    """Write the file of a format, all or nothing."""
    write = FORMATS[name][1]
    with atomic_write(target) as temporary, tempfile.TemporaryDirectory() as folder:
        if name not in NEED:
            write(temporary, tracks)
            return
        own = Path(folder, target.name)  # HDF5 wants the lock that `temporary` already has
        write(own, tracks)
        shutil.copyfile(own, temporary)


def assign_individuals(spans: Sequence[tuple[int, int]], places: Sequence[Array]) -> Iterator[int]:
    """Yield the individual of each stretch of frames.

    Of those that are not seen at the time, it is the one that was last seen nearest.

    Args:
        spans: (start, end) of the stretches, in order of start.
        places: where each begins and ends, (2, 2).
    """
    last: list[tuple[int, Array]] = []  # from when each individual is free, and where it was
    for (start, end), (first, final) in zip(spans, places):
        free = (n for n, (since, _) in enumerate(last) if since <= start)
        own = min(free, key=lambda n: float(np.hypot(*(last[n][1] - first))), default=len(last))
        last[own : own + 1] = [(end, final)]
        yield own
