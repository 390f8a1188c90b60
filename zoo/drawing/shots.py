"""The shots of a driving video, each of which is animated by itself."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice, pairwise

from components.data.motion.cuts import CutDetector, are_photographs
from zoo.drawing.display_aspect import Image


def find_shots(frames: Iterable[Image]) -> list[range]:
    """Return the runs of frames between the cuts of a video."""
    detector, length = CutDetector(), 0
    for frame in frames:
        detector.update(frame)
        length += 1
    cuts = detector.frames
    if are_photographs(len(cuts), length - 1):  # each by itself would hold no motion
        cuts = []
    return divide(length, [0, *cuts])


def divide(length: int, starts: Sequence[int]) -> list[range]:
    """Return a run of a clip's frames for each start; the first also has the frames before it."""
    return [range(*ends) for ends in pairwise([0, *starts[1:], length])]


class ShotReader[T]:
    """Reads the frames of one shot after the other, each several times.

    Each read reuses an iterator that stopped in an earlier shot, so that a video of many shots is
    not decoded from its beginning for each.

    Args:
        iter_frames: returns a new iterator over all frames.
        shots: those of the video.
    """

    def __init__(self, iter_frames: Callable[[], Iterator[T]], shots: Sequence[range]) -> None:
        self._iter_frames = iter_frames
        self._last_start = shots[-1].start
        self._paused: list[tuple[int, Iterator[T]]] = []  # each with the number of its next frame

    def read(self, numbers: Iterable[int]) -> Iterator[T]:
        """Yield the frames with these ascending numbers, as far as they exist."""
        position, frames = 0, None
        try:
            for number in numbers:
                if frames is None:
                    position, frames = self._resume(number)
                frame = next(islice(frames, number - position, None), None)
                position = number + 1
                if frame is None:
                    return
                yield frame
        finally:
            if frames is not None and position <= self._last_start:  # a decoder takes much memory
                self._paused.append((position, frames))

    def _resume(self, number: int) -> tuple[int, Iterator[T]]:
        """Return the paused iterator that is nearest before a frame, or else a new one."""
        usable = [paused for paused in self._paused if paused[0] <= number]
        if not usable:
            return 0, self._iter_frames()
        nearest = max(usable, key=lambda paused: paused[0])
        self._paused.remove(nearest)
        return nearest
