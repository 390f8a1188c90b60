"""Overlays tell points with a low score from sure ones."""

import numpy as np
import pytest

from zoo.tracking.results.result_files import draw_tracks
from zoo.tracking.results.tracks import Tracks


@pytest.mark.parametrize(("score", "is_sure"), [(0.9, True), (np.nan, True), (0.1, False)])
def test_an_unsure_point_is_a_ring_without_limb_or_trail(score, is_sure):
    xy = np.array([[[[10, 10], [50, 50]]], [[[10, 10], [50, 10]]]], np.float32)
    scores = np.array([[[0.9, 0.9]], [[0.9, score]]], np.float32)
    tracks = Tracks(
        source="", names=("0", "1"), edges=((0, 1),), frames=["a", "b"], xy=xy, scores=scores
    )
    is_drawn = draw_tracks(np.zeros((64, 64, 3), np.uint8), tracks, 1, 0).any(axis=-1)
    assert is_drawn[10, 10]
    assert is_drawn[6:15, 46:55].any()
    assert is_drawn[10, 50] == is_sure  # its centre
    assert is_drawn[10, 30] == is_sure  # the limb
    assert is_drawn[30, 50] == is_sure  # the trail
