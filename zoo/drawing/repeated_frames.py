"""Find the frames that a change of the frame rate has repeated."""

import numpy as np
import torch
from torch import Tensor

from components.ops.image.rescale import shrink
from registry.type_aliases import Array

COMPARED_SIDE = 64
NUM_CHANGED_PIXELS = 40  # those that change most; noise changes all of them a little
MAX_REPEAT_CHANGE = 0.15  # of the usual change, which compression leaves between equal frames
MAX_LONE_CHANGE = 0.05  # the same for the only repeat of a clip
MAX_SHOWINGS = 3  # of one frame
USUAL_QUANTILE = 0.75  # of the changes, which is that of a new frame even then


def skip_repeats(clip: Tensor, times: Array, least: int) -> tuple[list[int], Array]:
    """Return the numbers of the frames (T, 3, H, W) that are new, and when each was taken.

    A repeat was made to fill the time of a faster rate, so the new frames were taken evenly
    between the first and the last of them. If fewer than ``least`` are new, all count.
    """
    if len(clip) < 3:
        return list(range(len(clip))), times
    small = torch.cat([shrink(frame[None].float(), COMPARED_SIDE) for frame in clip])
    differences = small.cpu().diff(dim=0).abs().mean(dim=1).flatten(1)
    changes = differences.topk(min(NUM_CHANGED_PIXELS, differences.shape[1])).values.mean(dim=1)
    usual = changes.quantile(USUAL_QUANTILE)
    is_new = np.r_[True, (changes > MAX_REPEAT_CHANGE * usual).tolist()]
    numbers = np.flatnonzero(is_new)
    # Somebody at rest changes as little for longer, and a gesture does so once, where it turns.
    is_resting = np.diff([*numbers, len(clip)]).max() > MAX_SHOWINGS
    is_turning = len(numbers) == len(clip) - 1 and changes.min() > MAX_LONE_CHANGE * usual
    if is_resting or is_turning or not least <= len(numbers) < len(clip):
        return list(range(len(clip))), times
    evenly = np.linspace(numbers[0], numbers[-1], len(numbers))
    return numbers.tolist(), np.interp(evenly, np.arange(len(times)), times)
