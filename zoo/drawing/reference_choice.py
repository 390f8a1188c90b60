"""The rule by which every model with relative motion chooses its reference frame.

Only changes from the *reference frame* are transferred, so it stands for the picture itself. It is
the first frame of a shot, with which the result then begins as the picture, unless another one is
clearly more like the picture. The models differ only in how they rate that likeness.
"""

import math
from collections.abc import Mapping

MAX_SPAN = 1500  # frames that are looked through, which is a minute of most videos
MAX_SAMPLES = 75  # of these, which are looked at


def spread_frames(frames: range) -> range:
    """Return those of some consecutive frames that are compared with the picture."""
    span = frames[:MAX_SPAN]
    return span[:: max(math.ceil(len(span) / MAX_SAMPLES), 1)]


def choose_frame(ratings: Mapping[int, float], first: int, bonus: float) -> int:
    """Return the number of the reference frame.

    Args:
        ratings: by the number of a frame, how much it is like the picture; at least one.
        first: the frame that is kept if it has a rating, unless another has a clearly higher one.
        bonus: by how much that must be higher.
    """
    return max(ratings, key=lambda number: ratings[number] + bonus * (number == first))
