"""Poses in frames, whether a person has placed them or a model has found them.

sleap-io's ``Labels`` reads and writes SLEAP's files here, but cannot be this type. It belongs to an
optional extra, while every dataset needs labels. It keeps Python objects for each instance, which
take kilobytes where a recording has millions. It knows a frame only as an index into a video, while
a table has only names until they are matched. And it has no flag for a point that is placed but
occluded.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from components.data.formats.limits import check_shape
from components.data.formats.regions import Region, Regions
from registry.instances import PossibleIdSwitch
from registry.type_aliases import Array, PathLike

SCORER = "keypoint-zoo"  # the author of a result, in the formats that name one
MISSING, OCCLUDED, VISIBLE = 0, 1, 2  # COCO's flags
_PER_POINT = ("xy", "occluded", "filled", "scores")
_PER_ROW = ("frame_ids", "individual_ids", "instance_scores", "boxes", "areas", "is_crowd")
_PER_FRAME = ("sizes", "times", "places")


class Source(NamedTuple):
    """A video or a folder of images, as a label file describes it.

    Attributes:
        path: of the original video or folder, with forward slashes; empty if it is not stated.
        is_folder: the frames are image files. If they have numbers in place of names, these are
            positions in the sorted folder.
        container: the file that holds the frames, if it is not `path` (a SLEAP package).
        dataset: of the frames in an HDF5 file.
        input_format: axis order of that dataset, in sleap-io's terms.
        size: (width, height) of the frames, if stated.
        length: the number of frames as far as the file tells it, else 0.
    """

    path: str
    is_folder: bool = False
    container: str = ""
    dataset: str | None = None
    input_format: str | None = None
    size: tuple[int, int] | None = None
    length: int = 0


@dataclass(frozen=True, eq=False, repr=False, kw_only=True)
class Labels:
    """The J keypoints of N instances in F frames; each instance is a row.

    A frame that is listed but has no point is labelled as empty. A row may have no point: it is
    then an absent individual, or an object of which only the box is known. An optional array is
    None if it is unknown.

    Attributes:
        names: of the J keypoints.
        edges: pairs of keypoint indices that form limbs.
        frames: the F names: the path of an image, or ``video/000012`` for frame 12 of a video.
        individuals: their names. A table without a column for them has one, named "".
        frame_ids, individual_ids: (N,) int, indices into these two; -1 for an unknown individual.
        xy: (N, J, 2) in pixels of the recording, with centres at integers; NaN where missing.
        occluded: (N, J) bool, whether a point was placed although it cannot be seen.
        filled: (N, J) bool, whether a point was interpolated between other frames.
        scores, instance_scores: (N, J) and (N,), the confidence of a model; NaN where not stated.
        boxes, areas, is_crowd: as in COCO: (N, 4) left, top, width and height, (N,) and (N,) bool.
        sizes: (F, 2) int, the stated width and height of each frame; 0 where unknown.
        times: (F,) in seconds.
        places: (F, 2) int, the recording of each frame and its index there. The recordings are the
            `sources`, or those given to `match_frames`, which leaves -1 where it finds no frame.
        sources: all recordings that the file describes, labelled or not.
        media, fps, tracked, doubtful, calibrated, regions, zones, predicted_frames: as in
            ``zoo.Tracks``, which calls the first ``source``.
        format: of the file: deeplabcut, sleap, label_studio or npz; empty for the others.
        notes: what the reader has left out or changed.
        source_digest: as in ``zoo.Tracks``.
    """

    names: tuple[str, ...]
    edges: tuple[tuple[int, int], ...] = ()
    frames: Sequence[str]
    individuals: tuple[str, ...] = ()
    frame_ids: Array
    individual_ids: Array
    xy: Array
    occluded: Array | None = None
    filled: Array | None = None
    scores: Array | None = None
    instance_scores: Array | None = None
    boxes: Array | None = None
    areas: Array | None = None
    is_crowd: Array | None = None
    sizes: Array
    times: Array | None = None
    places: Array | None = None
    sources: tuple[Source, ...] = ()
    media: str | Sequence[str] = ""
    fps: float | None = None
    tracked: bool = True
    doubtful: Sequence[PossibleIdSwitch] = ()
    calibrated: bool = False
    regions: Regions | None = None
    zones: Sequence[Region] = ()
    predicted_frames: Array | None = None
    format: str = ""
    notes: tuple[str, ...] = ()
    source_digest: str = ""

    def __post_init__(self) -> None:
        n, j, f = len(self.frame_ids), len(self.names), len(self.frames)
        shapes = {"xy": (n, j, 2), "scores": (n, j), "individual_ids": (n,)}
        for field, shape in {**shapes, "sizes": (f, 2), "times": (f,)}.items():
            if (array := getattr(self, field)) is not None and array.shape != shape:
                raise ValueError(f"Labels.{field} has shape {array.shape}; it must be {shape}.")

    def __len__(self) -> int:
        return len(self.frame_ids)

    @cached_property
    def files(self) -> tuple[str, ...]:
        """The name of each row's frame."""
        return tuple(self.frames[frame] for frame in self.frame_ids.tolist())

    @cached_property
    def row_individuals(self) -> tuple[str, ...]:
        """The name of each row's individual; empty if it has none."""
        return tuple(map((*self.individuals, "").__getitem__, self.individual_ids.tolist()))

    @cached_property
    def visible(self) -> Array:
        """(N, J) uint8, COCO's flags: 0 missing, 1 placed but occluded, 2 visible."""
        flags = np.full(self.xy.shape[:2], VISIBLE, np.uint8)
        if self.occluded is not None:
            flags[self.occluded] = OCCLUDED
        flags[np.isnan(self.xy[..., 0])] = MISSING
        return flags

    @cached_property
    def has_points(self) -> Array:
        """(N,) bool, whether a row has any point."""
        return np.asarray(np.isfinite(self.xy[..., 0]).any(axis=1))

    @cached_property
    def row_places(self) -> list[tuple[int, int]]:
        """The `places` of each row's frame."""
        assert self.places is not None
        return [(recording, t) for recording, t in self.places[self.frame_ids].tolist()]

    def rows_by_frame(self) -> list[list[int]]:
        """Return the rows of each of the F frames."""
        rows: list[list[int]] = [[] for _ in self.frames]
        for row, frame in enumerate(self.frame_ids.tolist()):
            rows[frame].append(row)
        return rows

    def rows_by_place(self) -> dict[tuple[int, int], list[int]]:
        """Return the rows of each frame that has some and was matched, by recording and index."""
        rows: dict[tuple[int, int], list[int]] = {}
        for row, place in enumerate(self.row_places):
            if place[0] >= 0:
                rows.setdefault(place, []).append(row)
        return rows

    def select(self, rows: Any, *, keep_frames: bool = False) -> Labels:
        """Return some rows, given as indices or as a mask, and only their frames unless told."""
        rows = np.flatnonzero(rows) if np.asarray(rows).dtype == bool else np.asarray(rows, int)
        fields = self._take((*_PER_POINT, *_PER_ROW), rows)
        if not keep_frames:
            kept, fields["frame_ids"] = np.unique(fields["frame_ids"], return_inverse=True)
            fields |= self._take(_PER_FRAME, kept)
            fields["frames"] = tuple(self.frames[frame] for frame in kept.tolist())
            fields["predicted_frames"] = None
        return replace(self, **fields)

    def only_predicted(self) -> Labels:
        """Leave out the frames that the prediction of a part of a recording has skipped."""
        if self.predicted_frames is None:
            return self
        return self.select(np.isin(self.frame_ids, self.predicted_frames))

    def without_filled(self) -> Labels:
        """Make the interpolated points missing."""
        if self.filled is None:
            return self
        return replace(self, xy=np.where(self.filled[..., None], np.nan, self.xy), filled=None)

    def without_boxes(self) -> Labels:
        """Leave out the rows that have a box but no point; their frames stay."""
        return self if self.boxes is None else self.select(self.has_points, keep_frames=True)

    def with_scores(self) -> Labels:
        """If there are no scores, give each point 1, or 0 if it is filled."""
        if self.scores is not None:
            return self
        if self.filled is not None:
            return replace(self, scores=(~self.filled).astype(np.float32))
        return replace(self, scores=np.broadcast_to(np.float32(1), self.xy.shape[:2]))

    def with_rounded_scores(self) -> Labels:
        """Round the scores for a text file; NaN becomes 0."""
        if self.scores is None:
            return self
        scores = np.nan_to_num(self.scores).round(4)
        return replace(self, scores=scores.astype(np.float32, copy=False))

    def absolute_media(self) -> list[str]:
        """Return the absolute path of the video, or those of the images."""
        paths = [self.media] if isinstance(self.media, str) else self.media
        return [str(Path(path).absolute()) for path in paths]

    def select_keypoints(self, names: Sequence[str]) -> Labels:
        """Return the keypoints `names` in this order, without edges; unknown ones are missing."""
        columns = [self.names.index(name) if name in self.names else 0 for name in names]
        fields = self._take(_PER_POINT, (slice(None), columns))
        fields["xy"][:, [name not in self.names for name in names]] = np.nan
        return replace(self, names=tuple(names), edges=(), **fields)

    def _take(self, fields: Iterable[str], index: Any) -> dict[str, Any]:
        return {key: array[index] for key in fields if (array := getattr(self, key)) is not None}

    def find_repeated_row(self) -> int | None:
        """Return the first row whose individual an earlier row of its frame has too."""
        rows = np.flatnonzero(self.individual_ids >= 0)
        keys = self.frame_ids[rows].astype(int) * len(self.individuals) + self.individual_ids[rows]
        repeated = np.delete(rows, np.unique(keys, return_index=True)[1])
        return int(repeated[0]) if len(repeated) else None


def make_labels(
    names: Iterable[str],
    files: Iterable[str],
    xy: Any,
    visible: Any = None,
    sizes: Any = None,
    edges: Iterable[tuple[int, int]] = (),
    individuals: Iterable[str | None] = (),
    **fields: Any,
) -> Labels:
    """Build `Labels` from N rows.

    Args:
        names, edges, **fields: as in `Labels`.
        files: the name of each row's frame.
        xy: (N, J, 2); a point that is not finite is missing.
        visible: (N, J) COCO's flags.
        sizes: (N, 2) width and height of each row's frame.
        individuals: the name of each row's, None if it is unknown; or nothing.
    """
    frames: dict[str, int] = {}
    known: dict[str, int] = {}
    frame_ids = np.array([frames.setdefault(file, len(frames)) for file in files], int)
    ids = [-1 if name is None else known.setdefault(name, len(known)) for name in individuals]
    frame_sizes, xy = np.zeros((len(frames), 2), int), np.array(xy, np.float32)
    if sizes is not None:
        frame_sizes[frame_ids] = sizes
    flags = np.full(xy.shape[:2], VISIBLE) if visible is None else np.asarray(visible)
    xy[~(np.isfinite(xy).all(axis=-1) & (flags > MISSING))] = np.nan
    return Labels(
        names=tuple(names),
        edges=tuple(edges),
        frames=tuple(frames),
        individuals=tuple(known),
        frame_ids=frame_ids,
        individual_ids=np.array(ids, int) if ids else np.full(len(frame_ids), -1),
        xy=xy,
        occluded=flags == OCCLUDED,
        sizes=frame_sizes,
        **fields,
    )


def from_dense(
    names: Iterable[str],
    frames: Sequence[str],
    xy: Array,
    scores: Array | None = None,
    sizes: Array | None = None,
    individuals: Sequence[str] = (),
    filled: Array | None = None,
    **fields: Any,
) -> Labels:
    """Build `Labels` with a row for each of I individuals in each frame, without copying.

    Shapes: xy (F, I, J, 2), NaN where missing; scores and filled (F, I, J); sizes (F, 2).

    Args:
        names, frames, xy, scores, sizes, filled, **fields: as in `Labels`.
        individuals: their names; by default their numbers, from 1.
    """
    length, count, keypoints, _ = xy.shape
    return Labels(
        names=tuple(names),
        frames=frames,
        individuals=tuple(individuals) or tuple(str(index + 1) for index in range(count)),
        frame_ids=np.repeat(np.arange(length, dtype=np.int32), count),
        individual_ids=np.tile(np.arange(count, dtype=np.int32), length),
        xy=xy.reshape(length * count, keypoints, 2),
        scores=None if scores is None else scores.reshape(length * count, keypoints),
        filled=None if filled is None else filled.reshape(length * count, keypoints),
        sizes=np.broadcast_to(0, (length, 2)) if sizes is None else np.asarray(sizes),
        **fields,
    )


def to_dense(labels: Labels) -> tuple[Array, Array | None]:
    """Return xy (F, I, J, 2) and scores (F, I, J), NaN where absent; I is at least 1.

    The named individuals come first. The other instances follow in their order within each frame.
    """
    columns, unnamed = labels.individual_ids.copy(), np.flatnonzero(labels.individual_ids < 0)
    unnamed = unnamed[np.argsort(labels.frame_ids[unnamed], kind="stable")]
    frames = labels.frame_ids[unnamed]
    columns[unnamed] = (
        len(labels.individuals) + np.arange(len(frames)) - frames.searchsorted(frames)
    )
    shape = len(labels.frames), max(len(labels.individuals), columns.max(initial=0) + 1)

    def scatter(values: Array) -> Array:
        if np.array_equal(labels.frame_ids * shape[1] + columns, np.arange(shape[0] * shape[1])):
            return values.reshape(*shape, *values.shape[1:])
        dense = np.full((*shape, *values.shape[1:]), np.nan, values.dtype)
        dense[labels.frame_ids, columns] = values
        return dense

    return scatter(labels.xy), None if labels.scores is None else scatter(labels.scores)


def filled_to_dense(labels: Labels) -> Array | None:
    """Return `Labels.filled` as (F, I, J), in the layout of `to_dense`."""
    if labels.filled is None:
        return None
    _, flags = to_dense(replace(labels, scores=labels.filled.astype(np.float32)))
    return np.asarray(flags == 1)


def to_scored_points(labels: Labels) -> Array:
    """Return x, y and the score of `Labels.with_scores`, (F, I, J, 3) float64; NaN if absent."""
    xy, scores = to_dense(labels.with_scores())
    points = np.empty((*xy.shape[:3], 3))
    points[..., :2], points[..., 2] = xy, scores
    points[np.isnan(xy[..., 0])] = np.nan
    return points


def individual_titles(labels: Labels, count: int) -> list[str]:
    """Return the names of the I individuals of `to_dense`; numbers become ``individual1`` ..."""
    names = [*labels.individuals, *map(str, range(len(labels.individuals) + 1, count + 1))]
    return [f"individual{name}" if name.isdecimal() else name for name in names]


def mean_rate(times: Array | None) -> float | None:
    """Return the frames per second of consecutive frames at these times; None if unknown."""
    if times is None or not times[-1] > times[0]:
        return None
    return float((len(times) - 1) / (times[-1] - times[0]))


class NamedPoints(NamedTuple):
    """An instance: its image, the stated width and height or 0, x, y and flag by name, and who."""

    file: str
    size: tuple[int, int]
    points: dict[str, tuple[float, float, int]]
    individual: str | None = None


def from_named_points(
    path: PathLike,
    instances: Sequence[NamedPoints],
    order: Iterable[str] = (),
    edges: Iterable[tuple[str, str]] = (),
) -> Labels:
    """Build `Labels` from instances that name their points; empty ones are left out.

    Args:
        path: the file, for messages.
        instances: its content.
        order: of the keypoints; those that it lacks follow as they occur.
        edges: pairs of names; those with an unknown name are left out.

    Raises:
        ValueError: no instance has a point, a coordinate is not finite, or a limit is exceeded.
    """
    instances = [each for each in instances if any(flag for *_, flag in each.points.values())]
    if not instances:
        raise ValueError(f"'{path}' has no keypoints. Does it hold only boxes or predictions?")
    used = dict.fromkeys(name for each in instances for name in each.points)
    names = dict.fromkeys([*(name for name in order if name in used), *used])
    check_shape(path, len(instances), len(names))
    columns = {name: column for column, name in enumerate(names)}
    values = np.zeros((len(instances), len(names), 3))
    for row, each in enumerate(instances):
        values[row, [columns[name] for name in each.points]] = list(each.points.values())
        if not (np.abs(values[row]) <= np.finfo(np.float32).max).all():
            raise ValueError(f"'{path}': a point of '{each.file}' is not finite. Remove it.")
    return make_labels(
        names,
        (each.file for each in instances),
        values[..., :2],
        values[..., 2],
        [each.size for each in instances],
        dict.fromkeys((columns[a], columns[b]) for a, b in edges if a in names and b in names),
        individuals=[each.individual for each in instances],
    )


def keypoint_indices(names: tuple[str, ...], wanted: Iterable[str | int]) -> tuple[int, ...]:
    """Return the positions of keypoints given by name or by position.

    Raises:
        ValueError: a keypoint does not exist.
    """
    wanted = tuple(wanted)
    for key in wanted:
        if key not in (names if isinstance(key, str) else range(len(names))):
            raise ValueError(f"no keypoint {key!r} among these {len(names)}: {', '.join(names)}.")
    return tuple(names.index(key) if isinstance(key, str) else key for key in wanted)
