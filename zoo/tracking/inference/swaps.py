"""Find the identities that a person has swapped in a recording, for its new tracks to follow."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import numpy as np

from components.data.formats.labels import Labels
from components.data.media.recording import Recording
from registry.type_aliases import Array
from zoo.tracking.inference.anchors import poses_around_swaps
from zoo.tracking.results.earlier_work import EarlierWork
from zoo.tracking.results.fingerprint import content_of, take_fingerprint
from zoo.tracking.results.result_record import ResultRecord


class Swaps(NamedTuple):
    """The swaps of an earlier result of the same recording.

    Attributes:
        frames: the first frame of each.
        poses: those around them; None if the new model has none of their keypoints.
        origin: their record, unless it is that of the result which is about to be replaced.
    """

    frames: Sequence[int] = ()
    poses: Labels | None = None
    origin: Path | None = None


def read_swaps(
    own: ResultRecord | None,
    work: EarlierWork,
    recording: Recording,
    keypoints: Sequence[str],
    discovered_by: str,
) -> Swaps:
    """Return the swaps of a recording: those of its ``own`` record, or else the newest in a folder.

    ``keypoints`` and ``discovered_by``, as in `ResultRecord`, are those of the new model.
    """
    if recording.is_replaced or recording.is_single_image:
        return Swaps()
    media = recording.media()
    content = content_of(take_fingerprint(media))
    origin = places = None
    record = own
    if record is not None and record.swap_frames:
        places = _find_frames(record, media, content)
    if record is None or places is None:
        if (found := next(work.read_swapped(content), None)) is None:
            return Swaps()
        origin, record = found
        places = np.arange(len(record.tracks.xy))
    frames = sorted(places[list(record.swap_frames)].tolist())
    if record.discovered_by not in ("", discovered_by):
        return Swaps(frames, None, origin)
    poses = poses_around_swaps(record.tracks, record.swap_frames).select_keypoints(keypoints)
    assert poses.places is not None
    owners, indices = poses.places.T
    poses = replace(poses, places=np.column_stack((owners, places[indices])))
    return Swaps(frames, poses.select(poses.has_points) if poses.has_points.any() else None, origin)


def _find_frames(record: ResultRecord, media: str | Sequence[str], content: str) -> Array | None:
    """Return where the frames of a record are in a recording; None if it shows other pictures."""
    tracks = record.tracks
    stored = content_of(tracks.source_digest)
    if stored == content or not (stored and content):
        return np.arange(len(tracks.xy))
    if isinstance(media, str) or isinstance(tracks.source, str):
        return None
    # The folder may have grown.
    indices = {Path(file).name: t for t, file in enumerate(media)}
    places = [indices.get(Path(file).name, -1) for file in tracks.source]
    is_same = (
        -1 not in places and content_of(take_fingerprint([media[t] for t in places])) == stored
    )
    return np.array(places) if is_same else None
