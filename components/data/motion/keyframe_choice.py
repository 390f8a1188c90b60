"""Choose the frames that a slow network sees. Importing this module does not load torch."""

import math
from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise

import numpy as np

from registry.type_aliases import Array

MAX_KEYFRAME_STEP = 4  # frames; over more, the optical flow loses the limbs
SPAN_LENGTH = 8  # consecutive keyframes, where the clips are too long to be followed whole

FrameId = tuple[int, int]  # the number of a clip, and the position in it


def sample_evenly[T](frames: Sequence[T], count: int) -> list[T]:
    """Return evenly spaced frames, off the ends, where a subject may enter or leave."""
    indices = np.unique(((np.arange(count) + 0.5) * len(frames) / count).astype(int))
    return [frames[index] for index in indices]


def choose_step(num_frames: int, count: int) -> int:
    """Return the step that leaves ``count`` keyframes, or the longest that the flow can follow."""
    return min(math.ceil(num_frames / count), MAX_KEYFRAME_STEP)


def select_spans(
    lengths: Sequence[int],
    max_frames: int,
    step: int | None = None,
    span_length: int = SPAN_LENGTH,
) -> list[FrameId]:
    """Return up to ``max_frames`` frames of clips of these lengths, in the order of time.

    They are ``step`` frames apart; by default as near as fits, and near enough for the optical
    flow. If that leaves too many, short spans of them are taken from all over the clips.
    """
    step = step or choose_step(sum(lengths), max_frames)
    frames = [(clip, t) for clip, length in enumerate(lengths) for t in range(0, length, step)]
    if len(frames) <= max_frames:
        return frames
    span_length = min(span_length, max_frames)
    last, count = len(frames) // span_length - 1, max_frames // span_length
    spans = (round(index * last / max(count - 1, 1)) for index in range(count))
    return [frames[span * span_length + i] for span in spans for i in range(span_length)]


def select_around(lengths: Array, labelled: Sequence[FrameId], count: int) -> list[FrameId]:
    """Return the labelled frames and up to ``count`` others around them, in the order of time."""
    clips = {clip for clip, _ in labelled}
    step = choose_step(sum(lengths[clip] for clip in clips), count)
    candidates = []
    for clip in clips:
        times = [t for other, t in labelled if other == clip]
        distances = np.abs(np.arange(lengths[clip])[:, None] - times).min(axis=1)
        candidates += [(distances[t], clip, int(t)) for t in np.flatnonzero(distances % step == 0)]
    nearest = sorted(candidates)[: len(labelled) + count]
    return sorted((clip, t) for _, clip, t in nearest)


def cover_shot(shot: range, step: float, blank: Collection[int]) -> list[int]:
    """Return the first and the last frame of a shot, and others that are at most ``step`` apart."""
    count = math.ceil((len(shot) - 1) / step) + 1
    numbers = np.rint(np.linspace(shot.start, shot.stop - 1, count)).astype(int).tolist()
    return [*numbers, *_find_beside_blanks(numbers, blank)]


def _find_beside_blanks(numbers: Sequence[int], blank: Collection[int]) -> Iterator[int]:
    """Yield the nearest frames with a picture on either side of the blank ones of some keyframes.

    A blank keyframe gets no mask, and masks are carried only between two keyframes that have one.
    """
    for before, after in pairwise(numbers):
        if before in blank or after in blank:
            visible = [t for t in range(before, after + 1) if t not in blank]
            yield from visible[:1] + visible[-1:]


def order_by_distance(candidates: Collection[int], taken: Collection[int]) -> Iterator[int]:
    """Yield frames such that each is the farthest from the taken ones and from those before it."""
    numbers = np.array(sorted(candidates), float)
    distances = np.abs(numbers[:, None] - list(taken)).min(axis=1, initial=np.finfo(float).max)
    for _ in numbers:
        farthest = int(distances.argmax())
        yield int(numbers[farthest])
        distances = np.minimum(distances, np.abs(numbers - numbers[farthest]))
        distances[farthest] = -1
