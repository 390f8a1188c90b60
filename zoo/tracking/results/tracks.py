"""The result of a prediction: landmarks of one recording through time."""

import os
import warnings
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats import result_formats
from components.data.formats.detect_format import read_labels
from components.data.formats.labels import Labels, filled_to_dense, from_dense, mean_rate, to_dense
from components.data.formats.regions import Region, Regions, select_zones
from registry.errors import ConfigError
from registry.findings import Finding, as_finding, warn
from registry.instances import PossibleIdSwitch
from registry.limits import MAX_SMOOTHED_FRAMES, refuse_above
from registry.migrations.results import FORMER_ZONES_NOTE, read_former_zones
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.tracking.results.continuity import number_stretches
from zoo.tracking.results.masks import Masks, is_outdated
from zoo.tracking.results.time_axis import put_on_time_axis

MAX_MEDIAN_VALUES = 2**20  # values that the median filter sorts at a time, which bounds its memory
NOT_TRACKED = "these individuals are not tracked"


@dataclass(frozen=True, eq=False, repr=False)
class Tracks:
    """K landmarks of N individuals in the T frames of one recording.

    N is 1 unless several animals were found, so ``xy[:, 0]`` is often all that is needed. In a
    notebook, it shows a few frames with their landmarks.

    Attributes:
        names: the K landmark names.
        edges: pairs of landmark indices that form limbs.
        frames: the T frame names: an image's file name, or ``video/000012``. This is a list, or for
            a video a lazy sequence that compares equal to the list.
        xy: (T, N, K, 2) float32, in pixels of the recording, with pixel centres at integers and y
            pointing down. NaN where an individual is absent or a point was below ``min_score``.
        scores: (T, N, K) in [0, 1], or None if the model has no scores. See also `confidence`.
        source: path of the video, or paths of the images; "" if unknown.
        sizes: (T, 2) width and height of each frame, or None if unknown.
        fps: frames per second, the mean if the rate varies; None if unknown.
        times: (T,) float64, seconds since the first frame; None if unknown. Given only ``fps``,
            frames are evenly spaced.
        tracked: whether an individual is the same animal in all frames. If not, as for unrelated
            images, its number only tells the instances of one frame apart.
        doubtful: the moments at which identities may be wrong, the most doubtful first. With
            crops, these are the starts of the clips that continue an individual.
        calibrated: whether a score is the probability that its point is right, as for a model from
            ``fit``.
        individuals: the N names, if the individuals have more than their numbers from 1.
        filled: (T, N, K) bool, the points that :meth:`fill_gaps` has interpolated; None if no gap
            was to be filled.
        regions: the regions to which the prediction was limited, or None. ``regions.region_of(n)``
            is the region of individual ``n``, with its ``name`` and its ``corners`` (M, 2).
        predicted_frames: (P,) int, the numbers of the frames if only a part of the recording was
            predicted; else None. Frame ``t`` is still at ``xy[t]``, and the others are NaN.
        masks: :class:`zoo.Masks`, of which ``masks[t, n]`` is (H, W) bool; or None. See the
            argument ``masks`` of :func:`zoo.predict`. If ``xy`` is replaced by an array with other
            frames or individuals, the methods ignore the masks.
        source_digest: identifies the content that ``source`` had; "" if unknown. Nothing is drawn
            on files that have changed since, unless a method is given them as ``source``.
        zones: the zones of the regions file, for :meth:`measure_zones`.
    """

    names: Sequence[str]
    edges: Sequence[tuple[int, int]]
    frames: Sequence[str]
    xy: Array
    scores: Array | None
    source: str | Sequence[str]
    sizes: Array | None = None
    fps: float | None = None
    times: Array | None = None
    tracked: bool = True
    doubtful: Sequence[PossibleIdSwitch] = ()
    calibrated: bool = False
    individuals: Sequence[str] = ()
    filled: Array | None = None
    regions: Regions | None = None
    predicted_frames: Array | None = None
    masks: Masks | None = None
    source_digest: str = ""
    zones: Sequence[Region] = ()
    # No argument, so that tracks which are derived from these are measured anew.
    _stored_zones: Sequence[dict[str, Any]] | None = field(default=None, init=False)

    def __post_init__(self) -> None:
        if self.times is None and self.fps is not None:
            object.__setattr__(self, "times", np.arange(len(self.xy)) / self.fps)

    def __repr__(self) -> str:
        frames, individuals, landmarks, _ = self.xy.shape
        return f"Tracks({frames=}, {individuals=}, {landmarks=}, fps={self.fps})"

    def _repr_html_(self) -> str:
        from zoo.tracking.results.plots import preview_html

        return preview_html(self)

    @property
    def confidence(self) -> Array:
        """(T, N, K) float32 in [0, 1]; NaN for absent individuals, or if the model has none."""
        if self.scores is None:
            return np.full(self.xy.shape[:3], np.nan, np.float32)
        return self.scores

    @property
    def predicted(self) -> Array | slice:
        """The index of the frames that were predicted, as in ``tracks.xy[tracks.predicted]``."""
        return slice(None) if self.predicted_frames is None else self.predicted_frames

    def plot(
        self,
        frame: int | None = None,
        *,
        names: bool | None = None,
        source: Any = None,
        ax: Any = None,
    ) -> Any:
        """Plot a frame with its landmarks, limbs and masks, and return matplotlib's axes.

        Args:
            frame: the frame's number; by default the first with a point. Unsure points are drawn as
                rings.
            names: whether to write the names of the keypoints, or of the individuals if there are
                several. By default, up to 24 are written, but no mere numbers such as ``kp07``.
            source: the video or the images, as ``zoo.predict`` got them. Give ``source`` if they
                were arrays or have been moved; otherwise the points are then plotted on empty axes.
            ax: the axes to draw on; by default those of a new figure.

        Raises:
            OSError, ValueError: there is no such frame, or it cannot be read.
        """
        from zoo.tracking.results.plots import plot_frame

        return plot_frame(self, frame, source, ax, names)

    def plot_trajectories(
        self,
        keypoints: str | int | Sequence[str | int] | None = None,
        *,
        source: Any = None,
        ax: Any = None,
    ) -> Any:
        """Plot the paths of all keypoints, or of those with these names or indices.

        They are drawn on the first frame. The rest is as for :meth:`plot`.
        """
        from zoo.tracking.results.plots import plot_trajectories

        return plot_trajectories(self, keypoints, source, ax)

    def save_overlay(self, path: str | os.PathLike[str], *, source: Any = None) -> Path:
        """Write the recording with the landmarks on it, atomically, and return the path.

        Args:
            path: an .mp4 or .gif file, a .png file for a single frame, or a folder for PNG files.
            source: as for :meth:`plot`.

        Raises:
            OSError, ValueError: the recording cannot be read or has changed, or the path cannot be
                written.
        """
        from zoo.tracking.results.clips import save_overlay
        from zoo.tracking.results.source_frames import open_source

        return save_overlay(open_source(self, source), self, Path(path))

    def save_cutout(self, path: str | os.PathLike[str], *, source: Any = None) -> Path:
        """Write the subjects on a transparent background, as :meth:`save_overlay` writes.

        A video is a .webm file (VP9, for browsers) or a .mov file (ProRes 4444, for editors).

        Raises:
            ValueError: the tracks have no masks.
        """
        from zoo.tracking.results.clips import save_cutout
        from zoo.tracking.results.source_frames import open_source

        if self.masks is None:
            raise ValueError(
                "these tracks have no masks. Give masks=True and crop=True to zoo.predict; a "
                "factorized model needs only the first."
            )
        if is_outdated(self.masks, self.xy):
            raise ValueError(
                f"these tracks have other frames or individuals than their {self.masks!r}. Save "
                "the cut-out before you join or cut them."
            )
        return save_cutout(open_source(self, source), self, Path(path))

    def save(self, path: str | os.PathLike[str], format: str | None = None) -> None:
        """Write the tracks to one file, atomically; it replaces earlier tracks, and nothing else.

        ``npz`` keeps everything but the masks, which ``tracks.masks.save`` writes; :meth:`load`
        says what the others lose. An NWB file holds all individuals, though some readers expect
        one: save ``tracks.individual(i)`` for those.

        Args:
            path: the file; its folder is created if necessary.
            format: as for ``keypoint-zoo predict --format``. By default, it is inferred from the
                end of the file name: ``csv`` (.csv), ``tidy`` (_tidy.csv), ``coco`` (.json),
                ``npz`` (.npz), ``dlc`` (_dlc.csv), ``dlc-h5`` (_dlc.h5), ``slp`` (.slp),
                ``sleap-h5`` (.analysis.h5) or ``nwb`` (.nwb).

        Raises:
            ConfigError: the format is unknown or cannot be inferred, or its library is missing.
            ValueError: the format refers to the recording, but ``source`` is unknown; the suffix
                is that of another format; or the file exists and holds something else.
            OSError: the file cannot be written.
        """
        name = result_formats.infer_format(Path(path)) if format is None else format
        result_formats.check_formats([name])
        if name in result_formats.FORMATS_WITH_SOURCE and not self.source:
            raise ValueError(
                f"the format '{name}' refers to the recording, which these tracks do not name. "
                "Save dataclasses.replace(tracks, source='clip.mp4') instead."
            )
        labels = to_labels(self)
        result_formats.check_target(Path(path), name, labels)
        result_formats.write_result(labels, name, Path(path))

    @staticmethod
    def load(path: str | os.PathLike[str]) -> Tracks:
        """Read a file of :meth:`save` or of ``keypoint-zoo predict``, in any of their formats.

        ``npz`` and ``NAME_tracks.npz`` keep all but ``masks``. The others keep ``names``, ``xy``
        and the scores of the points that are present, and lose ``doubtful``. Beyond that, ``csv``
        keeps the frames' names and sizes; ``tidy`` their names and times, with points rounded to
        0.001 pixels; ``coco`` their names and sizes, ``edges`` and ``tracked``, but no individual
        that never appears; ``slp`` keeps ``edges``, ``source``, ``fps`` and ``tracked``;
        ``sleap-h5`` ``edges`` and the first path of ``source``; ``nwb`` ``edges``, ``source`` and
        the times; ``dlc`` and ``dlc-h5`` nothing more. ``csv``, ``tidy`` and ``coco`` round scores
        to four decimals. All but ``npz``, ``csv`` and ``coco`` store missing scores as 1.
        ``csv``, ``tidy`` and ``coco`` keep ``filled``; elsewhere, such a point has only its score
        of 0. Only ``npz`` keeps ``regions``, ``zones``, ``predicted_frames`` and
        ``source_digest``.

        Any other file of one recording that ``fit --labels`` takes can be read too, also after it
        was sorted or edited. Frame ``t`` of a video is at ``xy[t]``, and NaN if the file lacks it.
        Stand-ins for missing points, such as DeepLabCut's -1, are NaN. ``frames`` is a list if the
        file names each frame, as those of ``csv``, ``tidy`` and ``coco`` do.

        Args:
            path: a .npz, .csv, .json, .h5, .slp or .nwb file; its content tells the format.

        Raises:
            FileNotFoundError: there is no such file.
            ValueError: it is damaged or holds no tracks, or the library of its format is missing.
        """
        labels = read_labels(path, is_result=True)
        if labels.format != "npz":
            labels = put_on_time_axis(labels, path)
        for note in labels.notes:
            warn(as_finding(note, "label_note"), stacklevel=2)
        if labels.format in ("", "label_studio"):  # a table or COCO, which lists each name
            labels = replace(labels, frames=list(labels.frames))
        tracks = from_labels(labels)
        if labels.format == "npz" and (tracks.regions is not None or tracks.zones):
            object.__setattr__(tracks, "_stored_zones", read_former_zones(Path(path)))
        return tracks

    def to_dataframe(self) -> Any:
        """Return a pandas data frame with a row for each frame, individual and keypoint.

        Its columns are ``frame`` and ``individual``, which count from 0 as the arrays do, ``time``
        in seconds, ``keypoint``, ``x`` and ``y`` in pixels, and ``score``. What is absent or
        unknown is NaN. Frames that were not predicted have no rows. A column ``name`` follows if
        the individuals have names, and ``filled`` if gaps were filled.

        Raises:
            ConfigError: pandas is not installed.
        """
        if find_spec("pandas") is None:
            raise ConfigError("to_dataframe needs a further package: pip install pandas")
        import pandas

        frame, individual, keypoint = np.indices(self.xy.shape[:3]).reshape(3, -1)
        columns = {
            "frame": frame,
            "time": np.full(len(frame), np.nan) if self.times is None else self.times[frame],
            "individual": individual,
            "keypoint": pandas.Categorical.from_codes(keypoint, list(self.names)),
            "x": self.xy[..., 0].ravel(),
            "y": self.xy[..., 1].ravel(),
            "score": self.confidence.ravel(),
        }
        if self.individuals:
            columns["name"] = np.array(self.individuals, object)[individual]
        if self.filled is not None:
            columns["filled"] = self.filled.ravel()
        table = pandas.DataFrame(columns)
        if self.predicted_frames is None:
            return table
        return table[np.isin(frame, self.predicted_frames)].reset_index(drop=True)

    def measure_zones(self, bin_seconds: float | None = None) -> list[dict[str, Any]]:
        """Return a row for each individual in its whole arena, and in each of its `zones`.

        An individual's position is its keypoint ``trunk``, ``centre``, ``center``, ``centroid`` or
        ``body``, or else the mean of its points. A missing point does not shift the position,
        jitter adds no distance, and pauses of the recording are not counted. ``pandas.DataFrame``
        takes the rows. Tracks that were read from a result of 0.11.0 return the figures stored
        with it.

        Args:
            bin_seconds: give the rows for each time bin of this length, with the further keys
                ``start_s`` and ``end_s``. Bins without a predicted frame are left out. If a frame
                lasts longer than a bin, the smallest multiple of ``bin_seconds`` that holds a frame
                is used.

        Returns:
            Rows with the keys ``individual``, ``region``, ``zone`` (``anywhere`` for the whole
            arena), ``frames``, ``seconds``, ``entries``, ``distance_px`` and ``distance_cm``.
            What cannot be known is None, such as centimetres if no zone has a ``width_cm``.

        Raises:
            ValueError: ``bin_seconds`` is not positive, or is given for tracks without times.
        """
        from zoo.tracking.results.zones import ZoneMeasures

        if bin_seconds is not None:
            return ZoneMeasures(self).sum_bins(bin_seconds)
        if self._stored_zones is not None:
            write_line(Finding("former_zones", FORMER_ZONES_NOTE))
            return [dict(row) for row in self._stored_zones]
        return ZoneMeasures(self).sum_all()

    def list_visits(self) -> list[dict[str, Any]]:
        """Return a row for each of the entries that :meth:`measure_zones` counts.

        Returns:
            Rows with the keys ``individual``, ``region``, ``zone``, ``first_frame`` and
            ``last_frame`` (from 0), ``start_s`` and ``end_s`` (seconds since the first frame),
            ``seconds`` (for which it was seen inside), ``distance_px`` and ``distance_cm``. What
            cannot be known is None. Images that are not tracked have no visits.
        """
        from zoo.tracking.results.zones import ZoneMeasures

        return ZoneMeasures(self).list_visits()

    def individual(self, index: int) -> Tracks:
        """Return the tracks of one individual, counted from 0, with its doubtful moments."""
        name = self.individuals and (self.individuals[index],)
        arrays = self._map_points(lambda values: values[:, index, None])
        own = (each for each in self.doubtful if index % self.xy.shape[1] in each.individuals)
        doubtful = tuple(replace(moment, individuals=(0,)) for moment in own)
        zones = select_zones(self.zones, self.regions.region_of(index) if self.regions else None)
        return replace(
            self, **arrays, doubtful=doubtful, individuals=name, regions=None, zones=zones
        )

    def _map_points(self, function: Callable[[Array], Array]) -> dict[str, Any]:
        """Apply a function to each field whose first axes are (T, N)."""
        fields = {"xy": self.xy, "scores": self.scores, "filled": self.filled}
        mapped: dict[str, Any] = {k: function(v) for k, v in fields.items() if v is not None}
        if is_outdated(self.masks, self.xy):
            mapped["masks"] = None
        elif isinstance(self.masks, Masks):
            mapped["masks"] = replace(self.masks, _keys=function(self.masks._keys))
        return mapped

    def swapped(self, first: int, second: int, start: int) -> Tracks:
        """Return the tracks with two individuals exchanged from frame ``start`` onwards.

        ``first``, ``second`` and ``start`` count from 0. Doubtful moments stay with the animals
        that they concern. Repeating the swap restores the tracks.

        Raises:
            ValueError: the frame or an individual does not exist, both are the same, or they are
                in different regions.
        """
        num_frames, num_individuals = self.xy.shape[:2]
        if first == second or not {first, second} <= set(range(num_individuals)):
            raise ValueError(
                f"cannot swap individuals {first} and {second}. Give two different ones from 0 to "
                f"{num_individuals - 1}."
            )
        if not 0 <= start < num_frames:
            raise ValueError(f"there is no frame {start}. Give one from 0 to {num_frames - 1}.")
        if self.regions and self.regions.region_of(first) != self.regions.region_of(second):
            raise ValueError("these two are in different regions. Choose two of the same region.")
        order = list(range(num_individuals))
        order[first], order[second] = second, first

        def swap(values: Array) -> Array:
            values = values.copy()
            values[start:, [first, second]] = values[start:, [second, first]]
            return values

        doubtful = tuple(
            replace(moment, individuals=tuple(sorted(order[i] for i in moment.individuals)))
            if moment.frame >= start
            else moment
            for moment in self.doubtful
        )
        return replace(self, **self._map_points(swap), doubtful=doubtful)

    @property
    def may_be_unrelated(self) -> bool:
        """Whether the same individual number may be a different animal in the next frame."""
        is_video = self.times is not None or (bool(self.source) and isinstance(self.source, str))
        return not self.tracked and (self.xy.shape[1] > 1 or not is_video)

    def _number_stretches(self, max_outlier: int = 0) -> Array:
        return number_stretches(self.xy, self.predicted, self.sizes, self.doubtful, max_outlier)

    def smoothed(self, length: int) -> tuple[Tracks, float]:
        """Apply a running median over ``length`` predicted frames; gaps remain gaps.

        This removes jumps that last less than half of the window. Like :meth:`fill_gaps`, a window
        never spans what may be two animals. Individuals that are not tracked stay as they are,
        with a warning.

        Returns:
            The smoothed tracks, and the mean distance in pixels by which a point moved.
        """
        refuse_above(MAX_SMOOTHED_FRAMES, length, "length", "frames")
        if self.may_be_unrelated:
            warn(Finding("not_smoothed", NOT_TRACKED + ", so they are not smoothed."), stacklevel=2)
            return replace(self, xy=self.xy.astype(np.float32)), 0.0
        before = length // 2
        padding = [(before, length - 1 - before), (0, 0), (0, 0), (0, 0)]
        padded = np.pad(self.xy[self.predicted], padding, constant_values=np.nan)
        windows = np.lib.stride_tricks.sliding_window_view(padded, length, axis=0)
        stretches = self._number_stretches(max_outlier=(length - 1) // 2)
        around = np.lib.stride_tricks.sliding_window_view(
            np.pad(stretches, padding[:2]), length, axis=0
        )
        xy = np.empty(windows.shape[:-1], np.float32)
        step = max(MAX_MEDIAN_VALUES // windows[0].size, 1)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", RuntimeWarning)  # a window that is all NaN
            for start in range(0, len(xy), step):
                rows = slice(start, start + step)
                is_same = (around[rows] == stretches[rows, :, None])[:, :, None, None]
                xy[rows] = np.nanmedian(np.where(is_same, windows[rows], np.nan), axis=-1)
        if self.predicted_frames is not None:
            medians, xy = xy, self.xy.astype(np.float32)
            xy[self.predicted_frames] = medians
        xy[np.isnan(self.xy)] = np.nan
        distances = np.linalg.norm(xy - self.xy, axis=-1)
        mean_distance = float(np.nanmean(distances)) if np.isfinite(distances).any() else 0.0
        return replace(self, xy=xy), mean_distance

    def fill_gaps(self, max_gap: int) -> Tracks:
        """Return the tracks with each point's gaps of up to ``max_gap`` predicted frames filled.

        The point is interpolated linearly between its positions before and after the gap. It has
        the score 0 there, and `filled` marks it. The ends of a track stay empty.

        A gap also stays empty if the identity may change across it: at a `doubtful` moment, between
        frames of different sizes, or if the animal reappears further away than its length plus
        twice the distance expected from its speed. A single individual in untracked images is not
        filled either, with a warning.

        Raises:
            ValueError: ``max_gap`` is negative, or several individuals are not tracked.
        """
        if max_gap < 0:
            raise ValueError(f"a gap cannot have {max_gap} frames. Give 0 or more.")
        if not self.tracked and self.xy.shape[1] > 1:
            raise ValueError(f"{NOT_TRACKED}, so they have no gaps to fill.")
        if self.may_be_unrelated:
            finding = Finding("not_filled", NOT_TRACKED + ", so their gaps are not filled.")
            warn(finding, stacklevel=2)
            max_gap = 0
        stretches = self._number_stretches()
        xy, frames = self.xy.copy(), np.arange(len(self.xy))[self.predicted]
        filled = np.zeros(xy.shape[:3], bool) if self.filled is None else self.filled.copy()
        has_times = self.times is not None and (np.diff(self.times) > 0).all()
        times = self.times[frames] if self.times is not None and has_times else frames
        for n, k in np.ndindex(*xy.shape[1:3]):
            path = xy[frames, n, k]
            known = np.flatnonzero(np.isfinite(path[:, 0]))
            if len(known) < 2:
                continue
            missing = np.setdiff1d(np.arange(known[0], known[-1]), known)
            can_fill = (np.diff(known) <= max_gap + 1) & (np.diff(stretches[known, n]) == 0)
            rows = missing[can_fill[known.searchsorted(missing) - 1]]
            for axis in range(2):
                xy[frames[rows], n, k, axis] = np.interp(
                    times[rows], times[known], path[known, axis]
                )
            filled[frames[rows], n, k] = True
        scores = None if self.scores is None else np.where(filled, np.float32(0), self.scores)
        return replace(self, xy=xy, scores=scores, filled=filled)


def to_labels(tracks: Tracks) -> Labels:
    """Return a row for each frame and individual."""
    return from_dense(
        tracks.names,
        tracks.frames,
        np.asarray(tracks.xy, np.float32),
        tracks.scores,
        tracks.sizes,
        tracks.individuals if len(tracks.individuals) == tracks.xy.shape[1] else (),
        tracks.filled,
        edges=tuple(tracks.edges),
        times=None if tracks.times is None else np.asarray(tracks.times),
        media=tracks.source,
        fps=tracks.fps,
        tracked=tracks.tracked,
        doubtful=tracks.doubtful,
        calibrated=tracks.calibrated,
        regions=tracks.regions,
        zones=tracks.zones,
        predicted_frames=tracks.predicted_frames,
        source_digest=tracks.source_digest,
    )


def from_labels(labels: Labels) -> Tracks:
    """Return the tracks of labels whose frames are those of one recording, in their order."""
    xy, scores = to_dense(labels)
    numbers = [str(index + 1) for index in range(len(labels.individuals))]
    is_numbered = [name.removeprefix("individual") or "1" for name in labels.individuals] == numbers
    return Tracks(
        names=list(labels.names),
        edges=list(labels.edges),
        frames=list(labels.frames) if isinstance(labels.frames, tuple) else labels.frames,
        xy=xy,
        scores=scores,
        source=labels.media,
        sizes=labels.sizes if labels.sizes.all() else None,
        fps=labels.fps if labels.format == "npz" else labels.fps or mean_rate(labels.times),
        times=labels.times,
        tracked=labels.tracked and (bool(labels.individuals) or xy.shape[1] == 1),
        doubtful=labels.doubtful,
        calibrated=labels.calibrated,
        individuals=() if is_numbered and labels.regions is None else labels.individuals,
        filled=filled_to_dense(labels),
        regions=labels.regions,
        zones=labels.zones,
        predicted_frames=labels.predicted_frames,
        source_digest=labels.source_digest,
    )
