"""Look through a clip before it drives a picture: which faces it has, and what each does."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from statistics import pstdev
from typing import NamedTuple

from torch import Tensor

from components.data.generated.face_drawing import FACE_POINTS
from components.ops.image import windows
from components.ops.image.rescale import shrink
from components.ops.warp import warp
from components.rendering.portrait.face_finding import Box, Face, FaceSearch
from components.rendering.portrait.face_tracking import FaceTracker, TrackedFace

MAX_SPAN = 1500  # frames that are looked through, which is a minute of most videos
MAX_SAMPLES = 75  # of these, in which the faces are tracked
SEARCHED_FRAMES = (0, 1, 4, 12, 32, 80, 200, 500)  # a search takes seconds, so they thin out
THUMBNAIL_SIZE = 32
REST_FRAMES = 5  # at the start, in which the lips of a face at rest hardly move
MAX_REST_MOTION = 0.015  # of their opening, in the face window
MOUTH_POINT = list(FACE_POINTS).index("mouth")
LIP_OFFSETS = ((0.0, -0.12), (0.0, 0.2))  # from that point to above and below both lips


class Clip(NamedTuple):
    """Frames that can be read several times.

    Attributes:
        read: given ascending numbers, yields those frames (1, 3, H, W) that exist.
        length: about the number of frames; 0 if it is unknown.
    """

    read: Callable[[Sequence[int]], Iterator[Tensor]]
    length: int


class Sample(NamedTuple):
    """A tracked face in one frame.

    Attributes:
        number: the index of the frame.
        head: (2, 3), its head window.
        thumbnail: (s, s), the brightness of its face window.
        flow: (2, s, s), from that to the first frame with the face.
        exposure: the brightness of its skin, relative to that first frame.
    """

    number: int
    head: Tensor
    thumbnail: Tensor
    flow: Tensor
    exposure: float


@dataclass
class FaceTrack:
    """A face of a clip, its box in the frame where it was found, and its samples from then on."""

    face: Face
    box: Box
    samples: list[Sample] = field(default_factory=list)

    def add(self, number: int, tracked: TrackedFace) -> None:
        """Keep a small copy of the face in a further frame."""
        head = windows.compose(self.face.head, tracked.motion)
        thumbnail = shrink(tracked.image, THUMBNAIL_SIZE)[0].mean(dim=0)
        flow = shrink(tracked.flow, THUMBNAIL_SIZE)[0]
        self.samples.append(Sample(number, head, thumbnail, flow, tracked.exposure))

    def lip_motion(self) -> float:
        """Return how much its mouth opens and closes, which tells a speaker from a listener."""
        return pstdev(map(self.opening, self.samples))

    def begins_at_rest(self) -> bool:
        """Return whether its lips hold still in its first frames."""
        openings = [self.opening(sample) for sample in self.samples[:REST_FRAMES]]
        return max(openings) - min(openings) < MAX_REST_MOTION

    def opening(self, sample: Sample) -> float:
        """Return how much further its lips are apart than at first, in the face window."""
        lips = self.face.points[MOUTH_POINT] + sample.flow.new_tensor(LIP_OFFSETS)
        upper, lower = warp(sample.flow[None], lips[None, None])[0, 1, 0].tolist()
        return float(upper - lower)


def survey_clip(
    clip: Clip,
    search: FaceSearch,
    make_tracker: Callable[[Tensor, Face], FaceTracker],
    box: Box | None = None,
    start: int | None = None,
) -> list[FaceTrack]:
    """Return the tracks of the faces in an early frame that has any, the likeliest speaker first.

    Args:
        clip: the frames.
        search: finds the faces.
        make_tracker: given a frame and a face in it, returns a tracker of that face.
        box: the part of the frames in which to look for faces.
        start: the only frame in which to look for them.
    """
    last = min(clip.length or MAX_SPAN, MAX_SPAN) - 1
    searched = sorted({*SEARCHED_FRAMES, last}) if start is None else [start]
    for first, frame in zip(searched, clip.read(searched)):
        if faces := list(search(frame, box)):
            span = min(clip.length - first, MAX_SPAN) if clip.length > first else MAX_SPAN
            spread = range(first, first + span, math.ceil(span / MAX_SAMPLES))
            numbers = sorted({*range(first, first + REST_FRAMES), *spread})
            break
    else:
        return []
    tracks = [FaceTrack(face, face.box(frame)) for face in faces]
    trackers = [make_tracker(frame, face) for face in faces]
    for number, frame in zip(numbers, clip.read(numbers)):
        for track, tracker in zip(tracks, trackers):
            if (tracked := tracker(frame)) is not None:
                track.add(number, tracked)
    followed = [track for track in tracks if track.samples]
    return sorted(followed, key=FaceTrack.lip_motion, reverse=True)
