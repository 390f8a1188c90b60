"""What smoothing and the filling of gaps make up never joins two individuals."""

from dataclasses import replace

import numpy as np
import pytest

import zoo
from registry.instances import PossibleIdSwitch

GAP = np.nan


def walk(*paths, **fields):
    """Return the tracks of animals of 40 pixels, given the x of each one's tail in each frame."""
    x = np.array(paths, np.float32).T[..., None] + np.float32([0, 40])
    xy = np.stack((x, 0 * x + 50), axis=-1)
    frames = [f"clip/{t:06d}" for t in range(len(xy))]
    return zoo.Tracks(["tail", "nose"], [], frames, xy, None, "clip.mp4", **fields)


def assert_paths(tracks, *paths):
    np.testing.assert_array_equal(tracks.xy[:, :, 0, 0].T, paths)


def test_an_animal_that_appears_far_away_is_not_joined_with_the_one_that_left():
    path = [10, 12, 14, GAP, GAP, 300, 302, GAP, 306]
    assert_paths(walk(path).fill_gaps(5), [*path[:7], 304, 306])
    assert_paths(walk(path).smoothed(9)[0], [12, 12, 12, GAP, GAP, 302, 302, GAP, 302])
    assert_paths(walk([10, GAP, 300]).fill_gaps(1), [10, GAP, 300])
    assert_paths(walk([10, 10, 300, 300]).smoothed(2)[0], [10, 10, 300, 300])


def test_a_point_that_is_hidden_during_a_jump_stays_hidden():
    tracks = walk([10, 10, 10, 300, 300, 300])
    tracks.xy[2:4, 0, 0] = np.nan
    assert not tracks.fill_gaps(3).filled.any()
    tracks.xy[3, 0] = tracks.xy[4, 0, 0], (GAP, GAP)  # no point is in both frames
    assert not tracks.fill_gaps(3).filled.any()


def test_a_fast_animal_is_still_one():
    path = 60.0 * np.arange(12)
    tracks = walk(path)
    tracks.xy[4:8] = np.nan
    assert_paths(tracks.fill_gaps(4), path)


def test_a_short_leap_of_the_whole_animal_is_still_smoothed_away():
    assert_paths(walk([10, 10, 10, 300, 300, 10, 10, 10]).smoothed(5)[0], [10] * 8)


def test_a_doubtful_moment_ends_the_stretches_of_its_individuals_only():
    early, late = [0, 2, GAP, 6, 8, 10, GAP, 14], [20, 20, GAP, GAP, 26, 26, 26, 26]
    doubt = PossibleIdSwitch(4, (0, 1), "lost near another animal")
    tracks = walk(early, late, early, doubtful=(doubt,))
    assert_paths(tracks.fill_gaps(3), [0, 2, GAP, 6, 8, 10, 12, 14], late, range(0, 16, 2))
    np.testing.assert_array_equal(tracks.smoothed(7)[0].xy[:, 1, 0, 0], late)


def test_the_frame_of_a_doubt_is_that_of_the_recording():
    path, part = [0, GAP, GAP, GAP, 4, GAP, GAP, GAP, 8], np.arange(0, 9, 2)
    tracks = walk(path, predicted_frames=part, doubtful=(PossibleIdSwitch(8, (0,), "new"),))
    assert np.flatnonzero(tracks.fill_gaps(1).filled[:, 0, 0]).tolist() == [2]


def test_images_of_other_sizes_are_not_joined():
    sizes = np.array([(640, 480)] * 2 + [(480, 640)])
    assert_paths(walk([10, GAP, 14], sizes=sizes).fill_gaps(1), [10, GAP, 14])


def test_the_instances_of_untracked_images_stay_as_they_are():
    path = [0, 9, 2, GAP, 4]
    tracks = replace(walk(path, path, tracked=False), source=[f"{t}.png" for t in range(5)])
    with pytest.warns(UserWarning, match="not tracked"):
        assert_paths(tracks.smoothed(3)[0], path, path)
    with pytest.warns(UserWarning, match="not tracked"):
        assert_paths(tracks.individual(0).fill_gaps(1), path)
