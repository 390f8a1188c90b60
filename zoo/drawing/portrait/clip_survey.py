"""Look through a clip before it drives a picture: which faces it has, and what each does.

A frame is rated as a reference by how much its mouth and eyes are like the picture's.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from statistics import median, pstdev
from typing import NamedTuple

import torch
from torch import Tensor

from components.data.synthetic.face_drawing import FACE_POINTS
from components.ops.image import windows
from components.ops.image.rescale import shrink
from components.ops.warp import warp
from registry.protocols import Encoder
from zoo.drawing.portrait.face_finding import (
    Box,
    Face,
    FaceSearch,
    Region,
    encode,
    eye_weights,
    face_window,
    mouth_weights,
)
from zoo.drawing.portrait.face_tracking import FaceTracker, TrackedFace
from zoo.drawing.reference_choice import MAX_SPAN, choose_frame, spread_frames

SEARCHED_FRAMES = (0, 1, 4, 12, 32, 80, 200, 500)  # a search takes seconds, so they thin out
THUMBNAIL_SIZE = 32
REST_FRAMES = 5  # at the start, in which the lips of a face at rest hardly move
MAX_REST_MOTION = 0.015  # of their opening, in the face window
MOUTH_POINT = list(FACE_POINTS).index("mouth")
LIP_OFFSETS = ((0.0, -0.12), (0.0, 0.2))  # from that point to above and below both lips
NUM_CANDIDATES = 7  # each takes a pass through the encoder
MIN_EXPOSURE = 0.6  # of the clip's median; a darker frame belongs to a fade
MAX_EYE_DEVIATION = 1.5  # times the median difference from the usual eyes; more is a blink
NOISE_DISTANCE = 0.05  # up to which two thumbnails show the same
REGION_LEVEL = 0.9  # the weight from which a feature belongs to the mouth or the eyes
MAX_EYE_DEFICIT = 0.03  # of their likeness, against the best frame; closed eyes have more
EYE_SHARE = 0.2  # of the likeness; the rest is the mouth's
# Lips that are closed in the picture cannot close further, so in doubt a closed mouth is better.
OPENING_COST = 0.1  # in likeness, for each unit of the face window
MAX_CLOSING = 0.1  # that counts; the flow loses the lips of a wide open mouth that closes further
SYMMETRY_WEIGHT = 0.2  # a lopsided mouth would skew all other frames the other way
# The result then begins as the picture. That counts for more if the clip does not begin in speech.
FIRST_FRAME_BONUS = 0.007
RESTING_FIRST_FRAME_BONUS = 0.025


class Clip(NamedTuple):
    """Frames that can be read several times.

    Attributes:
        read: given ascending numbers, yields those frames (1, 3, H, W) that exist.
        length: the number of frames.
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
    last = min(clip.length, MAX_SPAN) - 1
    searched = sorted({*SEARCHED_FRAMES, last}) if start is None else [start]
    for first, frame in zip(searched, clip.read(searched)):
        if faces := list(search(frame, box)):
            spread = spread_frames(range(first, clip.length))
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


class Reference(NamedTuple):
    """The index of a clip's reference frame, and its face."""

    number: int
    face: Face


def choose_reference(
    face: Face, clip: Clip, track: FaceTrack, encoder: Encoder, prefer_first: bool
) -> Reference:
    """Return the frame that is most like a picture's face, among a few that differ most.

    Args:
        face: the picture's.
        clip: the frames.
        track: the clip's face.
        encoder: gives the features that are compared.
        prefer_first: whether the first frame is kept unless another is clearly more alike.
    """

    def describe(sample: Sample, frame: Tensor) -> Reference:
        if sample is track.samples[0]:
            return Reference(sample.number, track.face)
        features = encode(encoder, frame, windows.compose(sample.head, face_window(frame)))
        points = track.face.points
        points = points - warp(sample.flow[None], points[None, None])[0, :, 0].T
        moved = replace(track.face, head=sample.head, points=points, features=features)
        return Reference(sample.number, moved)

    def rate(reference: Reference) -> float:
        mouth = likeness(face, reference.face, mouth_weights)
        rating = (1 - EYE_SHARE) * mouth + EYE_SHARE * eyes[reference.number]
        rating += SYMMETRY_WEIGHT * reference.face.symmetry(mouth_weights)
        return rating - OPENING_COST * max(openings[reference.number], -MAX_CLOSING)

    candidates = _pick_candidates(track.samples)
    openings = {sample.number: track.opening(sample) for sample in candidates}
    frames = clip.read([sample.number for sample in candidates])
    references = {each.number: each for each in map(describe, candidates, frames)}
    eyes = {number: likeness(face, each.face, eye_weights) for number, each in references.items()}
    bonus = 0.0
    if prefer_first and 0 in eyes and eyes[0] >= max(eyes.values()) - MAX_EYE_DEFICIT:  # no blink
        bonus = RESTING_FIRST_FRAME_BONUS if track.begins_at_rest() else FIRST_FRAME_BONUS
    ratings = {number: rate(each) for number, each in references.items()}
    return references[choose_frame(ratings, 0, bonus)]


def likeness(face: Face, other: Face, region: Region) -> float:
    """Return the mean cosine of each feature in a region of one face to its nearest in the other.

    Teeth or a pupil that only one face shows have no near feature, wherever exactly they lie.
    """
    is_inside = region(face.features.shape[-1], face.features) > REGION_LEVEL
    cosines = face.features[0][:, is_inside].T @ other.features[0][:, is_inside]
    return float(cosines.amax(dim=0).mean() + cosines.amax(dim=1).mean()) / 2


def _pick_candidates(samples: Sequence[Sample]) -> list[Sample]:
    """Return the first well-lit sample, and those without a blink whose mouths differ most."""
    usual_exposure = median(sample.exposure for sample in samples)
    samples = [each for each in samples if each.exposure >= MIN_EXPOSURE * usual_exposure]
    if len(samples) <= NUM_CANDIDATES:
        return samples
    thumbnails = torch.stack([sample.thumbnail for sample in samples])  # (N, s, s)
    eyes = (thumbnails * eye_weights(THUMBNAIL_SIZE, thumbnails)).flatten(1)
    deviations = (eyes - eyes.quantile(0.5, dim=0)).norm(dim=1)
    limit = MAX_EYE_DEVIATION * deviations.quantile(0.5) + NOISE_DISTANCE
    is_usual = deviations <= limit
    mouths = (thumbnails * mouth_weights(THUMBNAIL_SIZE, thumbnails)).flatten(1)
    distances = torch.cdist(mouths, mouths)  # (N, N)
    chosen = [int(is_usual.int().argmax())]
    while len({0, *chosen}) < NUM_CANDIDATES:
        gaps = distances[chosen].amin(dim=0) * is_usual
        if gaps.max() < NOISE_DISTANCE:
            break
        chosen.append(int(gaps.argmax()))
    return [samples[index] for index in sorted({0, *chosen})]
