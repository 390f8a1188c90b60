"""The part of a recording that is read: from a frame, to a frame, and every n-th."""

import operator
import sys

import numpy as np

END = sys.maxsize  # the stop of a part that lasts as long as its recording


def to_part(frames: slice | range | None) -> range | None:
    """Return the numbers of the frames that a user asks for; None if these are all.

    Raises:
        TypeError: it is no slice or range of whole numbers.
        ValueError: it has no frame, or counts from the end or backwards.
    """
    if frames is None:
        return None
    if not isinstance(frames, (slice, range)):
        raise TypeError(f"frames must be a slice, such as slice(300, 900, 5), not {frames!r}.")
    given = frames.start, frames.stop, frames.step
    start, stop, step = (
        default if value is None else operator.index(value)
        for value, default in zip(given, (0, END, 1))
    )
    if not 0 <= start < min(stop, END) or not 1 <= step < END:
        text = ":".join("" if value is None else str(value) for value in given).removesuffix(":")
        raise ValueError(
            f"--frames {text} needs a start of 0 or more, a stop above it, and a step of 1 or "
            "more. These count frames, not seconds."
        )
    return None if (start, stop, step) == (0, END, 1) else range(start, min(stop, END), step)


def limit(part: range | None, length: int) -> range:
    """Return the numbers that a part has in a recording of this length."""
    return range(length) if part is None else range(part.start, min(part.stop, length), part.step)


def spread(numbers: range, count: int) -> list[int]:
    """Return up to ``count`` of the numbers, evenly spaced from the first to the last."""
    rows = np.linspace(0, len(numbers) - 1, min(count, len(numbers))).round()
    return [numbers[int(row)] for row in rows]


def check_not_empty(part: range | None, length: int, recording: object) -> None:
    """Raise ValueError if a part begins after the end of a recording of this length."""
    if part is not None and part.start >= length:
        raise ValueError(
            f"'{recording}' has only the frames 0 to {length - 1}, and --frames begins at "
            f"{part.start}. Give an earlier start."
        )
