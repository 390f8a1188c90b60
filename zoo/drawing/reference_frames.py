"""Choose and check the frames of a driving video to which an animation is relative."""

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import batched, islice
from typing import Any, NamedTuple

import torch

from components.data.media.recording import Recording
from components.ops.confidence import MIN_SCORE
from components.rendering.relative_motion import pose_distance
from registry.contract import Landmarks
from registry.findings import Finding
from registry.runtime.progress import track_progress, write_line
from registry.wording import format_count
from zoo.drawing.display_aspect import Image
from zoo.drawing.drawing import Drawing
from zoo.drawing.heads import crops
from zoo.drawing.reference_choice import choose_frame, spread_frames
from zoo.drawing.shots import ShotReader

# As the root of `pose_distance`. Another individual's build makes some frames seem so much closer.
FIRST_FRAME_BONUS = 0.04

# Given the frames of one shot in order, yields the `pose_distance` of each to the picture, which is
# infinite without a subject, and what a driver needs of it.
type Comparison = Callable[[Iterable[Image]], Iterator[tuple[float, Any]]]


class ShotReference(NamedTuple):
    """What the motion of a shot is relative to.

    Attributes:
        start: the shot's first frame.
        number: its reference frame; None if the poses are copied.
        subject: the head or the face in that frame, if the model follows one.
    """

    start: int
    number: int | None
    subject: Any = None


def check_length(video: Recording, reference_frame: int, is_portrait: bool) -> None:
    """Refuse a reference frame that a video lacks, and warn if it has no other."""
    if reference_frame < 0:
        raise ValueError(f"--reference-frame counts from 0, so it cannot be {reference_frame}.")
    count = sum(1 for _ in islice(video.iter_readable(), reference_frame + 2))
    if count <= reference_frame:
        raise ValueError(
            f"'{video.path}' has {format_count(count, 'frame')}, so --reference-frame must be "
            f"below that, not {reference_frame}."
        )
    if count == 1:
        way = "`keypoint-zoo swap`" if is_portrait else "--absolute"
        message = (
            "'{path}' is a single picture, which holds no motion, so nothing will move. Give a "
            "video, or copy its pose with {way}."
        )
        write_line(Finding("single_picture", message, path=video.path, way=way))


def find_references(
    shots: Sequence[range],
    reader: ShotReader[Image],
    compare: Comparison,
    named: int | None = None,
    prefer_first: bool = True,
    follows: bool = False,
) -> list[ShotReference]:
    """Return the reference of each shot that shows the subject, or else the very first frame.

    Args:
        shots, reader: the shots, and what the model sees of their frames.
        compare: from `compare_landmarks` or `compare_heads`.
        named: the user's reference frame, which holds for its own shot.
        prefer_first: keep a shot's first frame unless one of a sample is clearly closer to the
            picture. Otherwise, take the closest of all.
        follows: whether a driver needs the subject of its reference frame.

    Raises:
        ValueError: the named frame does not show the subject.
    """
    references: list[ShotReference] = []
    for shot in shots:
        if named is None or named not in shot:
            references += filter(None, [_find_closest(shot, reader, compare, prefer_first)])
        elif not follows:
            references.append(ShotReference(shot.start, named))
        else:
            # The subject is followed from the start, since people may change places.
            compared = compare(reader.read(range(shot.start, named + 1)))
            distance, subject = next(islice(compared, named - shot.start, None))
            if math.isinf(distance):
                raise ValueError(
                    f"the head is not found in frame {named}. Give another reference frame."
                )
            references.append(ShotReference(shot.start, named, subject))
    return references or [ShotReference(0, 0)]


def _find_closest(
    shot: range, reader: ShotReader[Image], compare: Comparison, prefer_first: bool
) -> ShotReference | None:
    numbers, bonus = (spread_frames(shot), FIRST_FRAME_BONUS) if prefer_first else (shot, 0.0)
    frames = track_progress(reader.read(numbers), len(numbers), "comparing poses")
    ratings: dict[int, float] = {}  # of the first frame with the subject, and the best so far
    subjects: dict[int, Any] = {}
    for number, (distance, subject) in zip(numbers, compare(frames)):
        if math.isfinite(distance):
            ratings[number], subjects[number] = -math.sqrt(distance), subject
            first = min(ratings)
            best = choose_frame(ratings, first, bonus)
            for other in ratings.keys() - {first, best}:
                del ratings[other], subjects[other]
            if ratings[first] + bonus >= 0:  # no frame can be clearly closer
                break
    return ShotReference(shot.start, best, subjects[best]) if ratings else None


def compare_landmarks(model: Any, drawing: Drawing, source: Image, batch_size: int) -> Comparison:
    """Return the comparison of frames with a picture, which have the model's size."""
    own = model.predict(drawing.to_tensor([source])).landmarks

    def compare(frames: Iterable[Image]) -> Iterator[tuple[float, None]]:
        for batch in batched(frames, batch_size, strict=False):
            landmarks = model.predict(drawing.to_tensor(batch)).landmarks
            distances = pose_distance(landmarks, own)
            if landmarks.score is not None:  # a frame in which nothing was found has no pose
                distances[(landmarks.score <= MIN_SCORE).all(dim=1)] = torch.inf
            yield from ((distance, None) for distance in distances.tolist())

    return compare


def compare_heads(
    model: Any, drawing: Drawing, pose: Landmarks, box: Sequence[int] | None
) -> Comparison:
    """Return the comparison of the head that is first found in a box with a picture's pose."""
    own = crops.to_crop(pose)

    def compare(frames: Iterable[Image]) -> Iterator[tuple[float, Landmarks | None]]:
        follow = model.follower(box)
        for frame in frames:
            [found] = follow(drawing.to_tensor([frame]))
            distance = math.inf if found is None else pose_distance(crops.to_crop(found), own)
            yield float(distance), found

    return compare
