"""The frames of a result that a person has corrected, and their file ``NAME_corrections.json``.

It is a file of its own, which outlasts the predictions that it was made on. It is in COCO's
format, so that it also serves as labels. A pose there has three further keys: its ``individual``
from 0, the names of its ``undecided`` points, and the points that were ``predicted``. An image has
the ``digest`` of the file that shows it.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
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
from zoo.results.tracks import Tracks

MIN_POSE_PX = 20.0  # a pose counts as at least this large, as one of a single point must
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
    file = tracks.source if isinstance(tracks.source, str) else tracks.source[t]
    if not Path(file).is_file():
        return ""
    status = Path(file).stat()
    return _digest_file(file, status.st_size, status.st_mtime_ns)


@cache
def _digest_file(file: str, *version: int) -> str:
    return digest_files([file])


def find_outdated(corrections: Corrections, tracks: Tracks) -> set[str]:
    """Return the keys of the frames that were corrected on other pictures than the tracks show."""
    is_video = isinstance(tracks.source, str)
    frames = {key: t for t, key in locate(corrections, tracks).items()}
    digests = {key: digest_frame(tracks, frames.get(key, 0)) for key in corrections}
    return {
        key
        for key in (corrections if is_video else frames)
        if len({digests[key], corrections[key].digest} - {""}) > 1
    }


def apply_corrections(corrections: Corrections, tracks: Tracks) -> tuple[Tracks, Corrections]:
    """Put the decided points into tracks, each pose into the individual that is in its place.

    A placed point gets the score 1. An undecided one stays as the tracks have it.

    Returns:
        The corrected tracks, and the corrections with the individuals' numbers in these. A pose
        for which no individual is left gets a number beyond them.
    """
    if not (frames := locate(corrections, tracks)):
        return tracks, corrections
    corrected, renumbered = copy_points(tracks), dict(corrections)
    for t, key in frames.items():
        poses = _assign(corrections[key].poses, tracks.xy[t], tracks.names)
        renumbered[key] = replace(corrections[key], poses=poses)
        for n, pose in poses.items():
            for name, xy in pose.decided.items():
                if n < tracks.xy.shape[1] and name in tracks.names:
                    set_point(corrected, (t, n, tracks.names.index(name)), xy and (*xy, 1.0))
    return corrected, renumbered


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


def _assign(poses: Mapping[int, Pose], found: Array, names: Sequence[str]) -> dict[int, Pose]:
    """Return the poses by the individuals (N, K, 2) that lie where they were, or were put."""
    costs = np.ones((len(poses), len(found)))
    for row, (number, pose) in zip(costs, poses.items()):
        for points in pose.predicted, pose.decided:
            xy = np.ma.masked_invalid([(points.get(name) or [np.nan] * 2)[:2] for name in names])
            size = np.ma.filled(np.ma.hypot(*(xy.max(axis=0) - xy.min(axis=0))), 0)
            offsets = np.ma.masked_invalid(found) - xy
            lengths = np.ma.hypot(offsets[..., 0], offsets[..., 1])
            distances = np.ma.median(lengths, axis=1)  # type: ignore[no-untyped-call]
            np.minimum(row, distances.filled(np.inf) / max(size, MIN_POSE_PX), out=row)
        row[number : number + 1] -= SAME_NUMBER_BONUS
    columns = dict(zip(*(each.tolist() for each in match(costs))))
    return {columns.get(i, len(found) + i): pose for i, pose in enumerate(poses.values())}


def read_corrections(file: Path) -> Corrections:
    """Read what `write_corrections` wrote; there are none without the file.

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
            poses[entry["image_id"]][entry["individual"]] = Pose(decided, entry["predicted"])
        return {
            image["file_name"].rpartition("/")[2]: CorrectedFrame(
                poses[image["id"]], image["digest"]
            )
            for image in content["images"]
        }
    except (AttributeError, LookupError, TypeError, ValueError) as error:
        raise ValueError(
            f"'{file}' is damaged, or does not hold corrections of `keypoint-zoo annotate`. "
            "Restore it, or move it away."
        ) from error


def write_corrections(file: Path, corrections: Corrections, tracks: Tracks) -> None:
    """Write the corrections of some tracks atomically, or delete the file if there are none."""
    if not corrections:
        file.unlink(missing_ok=True)
        return
    is_video = isinstance(tracks.source, str)
    recording = Path(str(tracks.source)).stem if is_video else Path(tracks.source[0]).parent.name
    poses = (pose for frame in corrections.values() for pose in frame.poses.values())
    names = list(dict.fromkeys([*tracks.names, *(name for p in poses for name in p.decided)]))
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
                }
            )
    skeleton = [[int(a) + 1, int(b) + 1] for a, b in tracks.edges]
    category = {"id": 1, "name": "object", "keypoints": names, "skeleton": skeleton}
    content = {"images": images, "annotations": annotations, "categories": [category]}
    write_json(file, content, indent=None)
