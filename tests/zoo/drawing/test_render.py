"""The arrays that the drawing functions return."""

import copy
import pickle

import numpy as np

import zoo


def test_a_copy_of_a_clip_keeps_its_timing():
    times = np.array([0, 0.1, 0.3])
    clip = zoo.Render.of_frames(np.zeros((3, 4, 4, 3), np.uint8), 12, times, seen=2)
    for other in (clip.copy(), copy.deepcopy(clip), pickle.loads(pickle.dumps(clip))):
        assert (other.fps, other.times.tolist(), other.about) == (12, [0, 0.1, 0.3], {"seen": 2})
