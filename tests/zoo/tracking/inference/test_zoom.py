"""The choice of the zoom, with a detector and a pose network whose answers are given."""

from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pytest

from registry.instances import Detections
from registry.thresholds import DEFAULT_THRESHOLDS
from zoo.tracking.inference.chain.zoom import choose_zoom

SIDE = 100.0  # of a usual crop


class Scene:
    """Both stages. ``see(frame, zoom)`` gives a crop's score and side, and its pose's score."""

    min_mean_score = 0.7
    detector = SimpleNamespace(any_size=True, crop_sides=(50, SIDE, 200))

    def __init__(self, see, **thresholds):
        self.see, self.thresholds = see, replace(DEFAULT_THRESHOLDS, **thresholds)
        self.zooms, self.num_poses = set(), 0

    def detect(self, frames, zoom):
        self.zooms.add(zoom)
        seen = [self.see(frame, zoom) for frame in frames]
        # The centre carries the pose's score to `estimate`.
        return [
            Detections(np.array([[pose, 0]]), np.array([side]), np.array([score]))
            for score, side, pose in seen
        ]

    def crop(self, frame, found):
        return found.centers[0, 0]

    def estimate(self, score):
        self.num_poses += 1
        return np.full((1, 2, 1, 3), score), None


def test_a_sure_detector_measures_the_zoom_with_one_pose():
    scene = Scene(lambda frame, zoom: (0.8, 120.0, 0.75), clear_zoom_score=0.8)
    assert choose_zoom(scene, scene, ["person"] * 2, is_video=True) == 1.2
    assert (scene.zooms, scene.num_poses) == ({1.0}, 1)


@pytest.mark.parametrize(("score", "pose"), [(0.8, 0.3), (0.4, 0.9)])
def test_a_part_of_a_large_subject_does_not_decide_the_zoom(score, pose):
    def see(frame, zoom):
        return (0.8, 3 * SIDE, 0.9) if 2.5 < zoom < 3.5 else (score, SIDE, pose)

    scene = Scene(see, clear_zoom_score=0.8)
    assert choose_zoom(scene, scene, ["person"] * 2, is_video=True) == 3


@pytest.mark.parametrize("num_empty", [0, 4, 5])
def test_empty_frames_do_not_choose_the_size_of_an_object(num_empty):
    def see(frame, zoom):
        if frame == "mouse" and 1.5 < zoom < 2.5:
            return 0.8, 1.8 * SIDE, 0.9
        return (0.7, 50.0, 0.68) if zoom == 0.5 else (0.2, zoom * SIDE, 0.1)

    scene = Scene(see)
    frames = ["empty"] * num_empty + ["mouse"] * (6 - num_empty)
    assert choose_zoom(scene, scene, frames, is_video=True) == 1.8
