"""Work out how many animals a video shows, from a look at it about once a second.

With their number, the chain looks for a lost animal where it was, and needs the detector less.
People are not counted, since one who leaves or is cut away is often followed by another.
"""

from dataclasses import replace

import numpy as np

from components.data.media.recording import Recording
from registry.type_aliases import Array
from zoo.tracking.inference.chain.loop import Chain
from zoo.tracking.inference.chain.presence import is_clear

NUM_LOOKS, MIN_LOOKS = 16, 6  # at a short clip; fewer than the second tell nothing
MIN_STEP = 4  # keyframes between two looks, so that they cost less than they save
MIN_USUAL_SHARE = 0.6  # of the looks that show anybody; in the others, some are hidden
MAX_SURPLUS_SHARE = 0.03  # of them, in which the detector may take something else for an animal


def count_individuals(chain: Chain, recording: Recording, fps: float) -> int | None:
    """Return the number of individuals of a video; None if they come and go, or it is too short."""
    length = recording.expected_length
    step = max(min(length // NUM_LOOKS, round(fps)), MIN_STEP * chain.flow_interval)
    if 0 < length < MIN_LOOKS * step:
        return None
    plain = replace(chain, use_keyframes=False, follows=False, flow_interval=1)
    thresholds = chain.pose.model.predict_thresholds
    looks = plain.iter_estimates(recording.iter_spaced(step))
    return find_usual_count(np.array([is_clear(each, thresholds).sum() for each in looks], int))


def find_usual_count(counts: Array) -> int | None:
    """Return the number that most of some looks (T,) give, unless others show a visitor."""
    if len(occupied := counts[counts > 0]) < MIN_LOOKS:
        return None
    usual = int(np.bincount(occupied).argmax())
    is_surplus = counts > usual
    stays = (is_surplus[1:] & is_surplus[:-1]).any()
    if stays or is_surplus.sum() > MAX_SURPLUS_SHARE * len(occupied):
        return None
    return usual if np.mean(occupied == usual) >= MIN_USUAL_SHARE else None
