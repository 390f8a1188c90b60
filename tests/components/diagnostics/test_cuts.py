"""Cuts and unrelated photographs, in generated scenes."""

import cv2
import numpy as np

from components.data.motion.cuts import are_photographs, is_cut, sample_cuts


def scene(seed, low=0, high=256):
    cells = np.random.default_rng(seed).integers(low, high, (24, 32), np.uint8)
    return cv2.resize(cells, (256, 192))


def test_plain_scenes_are_told_apart_by_their_details():
    assert is_cut(scene(0, 100, 130), scene(1, 120, 150))
    assert not is_cut(scene(0, 100, 130), scene(0, 100, 130) + 20)


def test_frames_of_different_sizes_are_compared():
    assert is_cut(scene(0), scene(1)[:, :100])


def test_photographs_with_repeats_are_no_recording_but_an_edited_film_is():
    assert are_photographs(*sample_cuts(lambda t: scene(2 * t // 3), range(13)))
    assert not are_photographs(*sample_cuts(lambda t: scene(t // 4), range(13)))
