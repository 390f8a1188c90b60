"""The frames of a result that a person has corrected, and their file ``NAME_corrections.json``.

It is a file of its own, which outlasts the predictions that it was made on. It is in COCO's
format, so that it also serves as labels. A pose there has further keys: its ``individual``
from 0, the names of its ``undecided`` points, and the points that were ``predicted``. The decided
points of another model are ``other``. An image has the ``digest`` of the file that shows it.

A discovered keypoint is only a number, which means another part in each model. So the category
says by which weights its keypoints were ``discovered_by``, and any other one is ``NAME@DIGEST``.
"""

import json
import re
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.frame_names import FrameNames
from components.data.formats.labels import MISSING, VISIBLE
from components.data.formats.text import read_text
from registry.assignment import match
from registry.io.atomic import write_json
from registry.io.provenance import digest_files
from registry.type_aliases import Array
from zoo.tracking.results.fingerprint import UNKNOWN_CONTENT, content_of
from zoo.tracking.results.tracks import Tracks

MIN_POSE_PX = 20.0  # a pose counts as at least this large, as one of a single point must
NUM_NEIGHBOURS = 2  # frames on either side, which tell where an individual belongs
SAME_POINTS = 1e-4  # in sizes of a pose
# The cost of giving a pose to an individual is its distance, plus the first of these that applies.
NEAR_ITS_TRACK, WHERE_IT_WAS, ABSENT, ELSEWHERE = 0, 1, 2, 3
# Points of another model: one that has discovered them, or else one with named or unknown ones.
OF_ANOTHER_MODEL = re.compile(r"(.*)@([0-9a-f]{64}|)", re.DOTALL)
SAME_NUMBER_BONUS = 0.01  # in sizes of a pose; it decides where the positions do not


@dataclass(frozen=True)
class Pose:
    """An individual in a corrected frame.

    Attributes:
        decided: by keypoint, x and y in pixels, or None if it is hidden. Others are undecided.
        predicted: by keypoint, the x, y and score that the model had found.
    """

    decided: Mapping[str, Sequence[float] | None]
    predicted: Mapping[str, Sequence[float]]


@dataclass(frozen=True)
class CorrectedFrame:
    """The poses of a frame by individual, and the digest of its video or image; '' if unknown."""

    poses: Mapping[int, Pose]
    digest: str


# By the name of an image, or the six digits of a video's frame. These stay if a folder grows.
Corrections = dict[str, CorrectedFrame]


def frame_key(tracks: Tracks, t: int) -> str:
    """Return the key of a frame in `Corrections`."""
    return tracks.frames[t].rpartition("/")[2]


def locate(corrections: Corrections, tracks: Tracks) -> dict[int, str]:
    """Return the key of each corrected frame that some tracks have predicted, by its index."""
    if isinstance(tracks.frames, FrameNames) or not corrections:
        frames = sorted(int(key) for key in corrections if key.isdecimal())
    else:
        frames = [t for t in range(len(tracks.xy)) if frame_key(tracks, t) in corrections]
    is_predicted = np.isin(frames, np.arange(len(tracks.xy))[tracks.predicted])
    return {t: frame_key(tracks, t) for t, is_there in zip(frames, is_predicted) if is_there}


def digest_frame(tracks: Tracks, t: int) -> str:
    """Return the digest of the file that shows a frame; '' if it is gone."""
    if content_of(tracks.source_digest) == UNKNOWN_CONTENT:  # the crops are of a former file
        return UNKNOWN_CONTENT
    file = tracks.source if isinstance(tracks.source, str) else tracks.source[t]
    if not Path(file).is_file():
        return ""
    status = Path(file).stat()
    return _digest_file(file, status.st_size, status.st_mtime_ns)


@cache
def _digest_file(file: str, *version: int) -> str:
    return digest_files([file])


def apply_corrections(
    corrections: Corrections, tracks: Tracks, is_new: bool = False
) -> tuple[Tracks, Corrections]:
    """Put the decided points into tracks, each pose into the individual that is in its place.

    A placed point gets the score 1. An undecided one stays as the tracks have it. If the tracks
    are a new prediction, as ``is_new`` says, their points become the ``predicted`` ones.

    Returns:
        The corrected tracks, and the corrections with the individuals' numbers in these. A pose
        for which no individual is left gets a number beyond them.
    """
    if not (frames := locate(corrections, tracks)):
        return tracks, corrections
    corrected, renumbered = copy_points(tracks), dict(corrections)
    for t, key in frames.items():
        poses = _assign(corrections[key].poses, tracks, t)
        for n in range(tracks.xy.shape[1] * is_new):
            pose = poses.get(n, Pose({}, {}))
            # By these, the points of another model are recognised when it predicts again.
            waiting = pose.decided.keys() - _find_shared_names(pose, tracks.names)
            others = {name: point for name, point in pose.predicted.items() if name in waiting}
            poses[n] = Pose(pose.decided, read_points(tracks, t, n) | others)
        renumbered[key] = replace(corrections[key], poses=poses)
        for n, pose in poses.items():
            shared = _find_shared_names(pose, tracks.names)
            for name, xy in pose.decided.items():
                if n < tracks.xy.shape[1] and name in shared:
                    set_point(corrected, (t, n, tracks.names.index(name)), xy and (*xy, 1.0))
    return corrected, renumbered


def _find_shared_names(pose: Pose, names: Sequence[str]) -> set[str]:
    """Return the decided points of a pose that mean the same as the keypoints of these names.

    A mouse's ``neck`` is not a person's. So names count only if at least half of the shorter list
    agree, as they do after a user has added or removed points.
    """
    shared = pose.decided.keys() & set(names)
    return shared if 2 * len(shared) >= min(len(pose.decided), len(names)) else set()


def read_points(tracks: Tracks, t: int, individual: int) -> dict[str, Sequence[float]]:
    """Return x, y and the score of each keypoint that an individual has in a frame."""
    scores = np.nan_to_num(tracks.confidence[t, individual], nan=1)
    points = np.column_stack((tracks.xy[t, individual], scores)).tolist()
    return {name: point for name, point in zip(tracks.names, points) if not np.isnan(point[0])}


def copy_points(tracks: Tracks) -> Tracks:
    """Return tracks that `set_point` may change."""
    scores, filled = (None if v is None else np.array(v) for v in (tracks.scores, tracks.filled))
    return replace(tracks, xy=np.array(tracks.xy), scores=scores, filled=filled)


def set_point(tracks: Tracks, index: tuple[int, int, int], point: Sequence[float] | None) -> None:
    """Set x, y and the score of a frame's individual's keypoint in place; None removes it."""
    x, y, score = point or (np.nan, np.nan, np.nan)
    tracks.xy[index] = x, y
    if tracks.scores is not None:
        tracks.scores[index] = score
    if tracks.filled is not None:
        tracks.filled[index] = point is not None and score == 0


def _assign(poses: Mapping[int, Pose], tracks: Tracks, t: int) -> dict[int, Pose]:
    """Return the corrected poses of a frame by the individuals that they belong to."""
    poses, found = {n: pose for n, pose in poses.items() if pose.decided}, tracks.xy[t]
    # In the frame itself, two animals may be exchanged, which may be why it was corrected.
    reach = 0 if tracks.may_be_unrelated else NUM_NEIGHBOURS
    usual = _median(tracks.xy[max(t - reach, 0) : t + reach + 1], axis=0)
    costs = np.empty((len(poses), len(found)))
    for row, (number, pose) in zip(costs, poses.items()):
        put, was = (_to_array(points, tracks.names) for points in (pose.decided, pose.predicted))
        row[:] = np.where(np.isnan(found).all(axis=(1, 2)), ABSENT, ELSEWHERE)
        moved = _measure_distances(was, found)
        for kind, distances in (
            (WHERE_IT_WAS, moved),
            (NEAR_ITS_TRACK, _measure_distances(put, usual)),
        ):
            row[distances < 1] = kind + distances[distances < 1]
        is_unchanged = np.fmin(moved, _measure_distances(put, found)) < SAME_POINTS
        row[number : number + 1] *= ~is_unchanged[number : number + 1]
        row[number : number + 1] -= SAME_NUMBER_BONUS
        if tracks.regions is not None and not np.isnan(put).all():
            regions = map(tracks.regions.region_of, range(len(found)))
            row[[not each.contains(put).any() for each in regions] & ~is_unchanged] = np.inf
    columns = dict(zip(*(each.tolist() for each in match(costs + SAME_NUMBER_BONUS))))
    return {columns.get(i, len(found) + i): pose for i, pose in enumerate(poses.values())}


def _to_array(points: Mapping[str, Sequence[float] | None], names: Sequence[str]) -> Array:
    return np.array([(points.get(name) or [np.nan] * 2)[:2] for name in names])


def _measure_distances(pose: Array, others: Array) -> Array:
    """Return how far (N,) poses (N, K, 2) are from one (K, 2), in its sizes; NaN if unknown."""
    size = np.hypot(*(np.fmax.reduce(pose) - np.fmin.reduce(pose)))
    distances = _median(np.linalg.norm(others - pose, axis=-1), axis=1)
    return np.asarray(distances / np.fmax(size, MIN_POSE_PX))


def _median(values: Array, axis: int) -> Array:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", RuntimeWarning)  # of what is absent throughout
        return np.asarray(np.nanmedian(values, axis=axis))


def rename_points(corrections: Corrections, rename: Callable[[str], str]) -> Corrections:
    """Return the corrections with a function applied to the name of each keypoint."""

    def convert(pose: Pose) -> Pose:
        decided = {rename(name): xy for name, xy in pose.decided.items()}
        return Pose(decided, {rename(name): point for name, point in pose.predicted.items()})

    return {
        key: replace(frame, poses={n: convert(pose) for n, pose in frame.poses.items()})
        for key, frame in corrections.items()
    }


def _name_for(name: str, written_for: str, read_for: str) -> str:
    """Return the plain name of a keypoint of the model ``read_for``, and ``NAME@DIGEST`` else."""
    found = OF_ANOTHER_MODEL.fullmatch(name)
    plain, owner = found.groups() if found else (name, written_for)
    return plain if owner == read_for else f"{plain}@{owner}"


def read_corrections(file: Path, discovered_by: str = "") -> Corrections:
    """Read what `write_corrections` wrote; there are none without the file.

    Args:
        file: ``NAME_corrections.json``.
        discovered_by: that of the result for which they are read, as in ``ResultRecord``. Only the
            points that have its meaning get their plain names.

    Raises:
        ValueError: it is damaged.
    """
    if not file.exists():
        return {}
    try:
        content = json.loads(read_text(file))
        names = content["categories"][0]["keypoints"]
        poses: dict[int, dict[int, Pose]] = {image["id"]: {} for image in content["images"]}
        for entry in content["annotations"]:
            points = np.reshape(entry["keypoints"], (len(names), 3)).tolist()
            decided = {
                name: [x, y] if flag else None
                for name, (x, y, flag) in zip(names, points)
                if name not in entry["undecided"]
            }
            poses[entry["image_id"]][entry["individual"]] = Pose(
                decided | entry.get("other", {}), entry["predicted"]
            )
        corrections = {
            image["file_name"].rpartition("/")[2]: CorrectedFrame(
                poses[image["id"]], image["digest"]
            )
            for image in content["images"]
        }
        written_for = content["categories"][0].get("discovered_by", "")
        if written_for == discovered_by:
            return corrections
        return rename_points(corrections, lambda name: _name_for(name, written_for, discovered_by))
    except (AttributeError, LookupError, TypeError, ValueError) as error:
        raise ValueError(
            f"'{file}' is damaged, or does not hold corrections of `keypoint-zoo annotate`. "
            "Restore it, or move it away."
        ) from error


def write_corrections(
    file: Path, corrections: Corrections, tracks: Tracks, discovered_by: str = ""
) -> None:
    """Write the corrections of some tracks atomically, or delete the file if there are none."""
    if not corrections:
        file.unlink(missing_ok=True)
        return
    is_video = isinstance(tracks.source, str)
    recording = Path(str(tracks.source)).stem if is_video else Path(tracks.source[0]).parent.name
    names = list(tracks.names)
    images: list[dict[str, Any]] = []
    annotations: list[dict[str, Any]] = []
    for number, (key, frame) in enumerate(sorted(corrections.items()), 1):
        images.append({"id": number, "file_name": f"{recording}/{key}", "digest": frame.digest})
        for individual, pose in frame.poses.items():
            points = [pose.decided.get(name) for name in names]
            triples = ((*xy, VISIBLE) if xy else (0, 0, MISSING) for xy in points)
            annotations.append(
                {
                    "id": len(annotations) + 1,
                    "image_id": number,
                    "category_id": 1,
                    "keypoints": [value for triple in triples for value in triple],
                    "num_keypoints": sum(map(bool, points)),
                    "individual": individual,
                    "undecided": [name for name in names if name not in pose.decided],
                    "predicted": pose.predicted,
                    "other": {k: xy for k, xy in pose.decided.items() if k not in names},
                }
            )
    skeleton = [[int(a) + 1, int(b) + 1] for a, b in tracks.edges]
    category: dict[str, Any] = {"id": 1, "name": "object", "keypoints": names, "skeleton": skeleton}
    category |= {"discovered_by": discovered_by} if discovered_by else {}
    content = {"images": images, "annotations": annotations, "categories": [category]}
    write_json(file, content, indent=None)
