"""Tell for how long each predicted frame stands, without the pauses of its recording.

Legend: T frames, P of them predicted.
"""

from typing import NamedTuple

import numpy as np

from registry.type_aliases import Array
from zoo.tracking.results.source_frames import TracksLike

# A pause is longer than both of these. A shorter interval is a few dropped frames.
MIN_PAUSE_SECONDS = 0.5
MIN_PAUSE_INTERVALS = 5.0
NUM_USUAL_INTERVALS = 11  # whose median is the usual one, so that the frame rate may change


class FrameDurations(NamedTuple):
    """The times of the predicted frames.

    Attributes:
        starts, seconds: (P,) when each begins, and how long it lasts. In a part of every nth
            frame, it also stands for the frames that were skipped after it.
        pauses: (P,) the seconds before each in which nothing was recorded, summed from the start.
    """

    starts: Array
    seconds: Array
    pauses: Array


def find_durations(tracks: TracksLike) -> FrameDurations | None:
    """Return the times of the predicted frames of some tracks; None if they have none."""
    if tracks.times is None or not len(tracks.times) or (len(tracks.times) < 2 and not tracks.fps):
        return None
    from scipy.ndimage import median_filter  # slow to import, and seldom needed

    times = np.fmax.accumulate(np.asarray(tracks.times, float))
    intervals = np.nan_to_num(np.diff(times))
    if len(intervals):
        around = np.pad(intervals, NUM_USUAL_INTERVALS, mode="reflect")
        usual = median_filter(around, NUM_USUAL_INTERVALS)[NUM_USUAL_INTERVALS:-NUM_USUAL_INTERVALS]
        is_pause = intervals > np.maximum(MIN_PAUSE_SECONDS, MIN_PAUSE_INTERVALS * usual)
        own = np.where(is_pause, usual, intervals)
        last = min(usual[-1], own[-1])
    else:
        own, last = intervals, 1 / tracks.fps
    elapsed = np.cumsum(np.r_[0, own, last])
    frames = np.arange(len(times))[tracks.predicted]
    step = np.diff(frames).min() if len(frames) > 1 else 1
    seconds = elapsed[np.minimum(frames + step, len(times))] - elapsed[frames]
    return FrameDurations(times[frames], seconds, np.cumsum(np.r_[0, intervals - own])[frames])
