"""The error of motion, on tracks whose movement is known."""

import pytest
import torch

from components.metrics.motion_error import MotionError
from registry.contract import Batch, Landmarks, Outputs

FRAMES = [("a", 0), ("a", 4), ("a", 8), ("a", 20), ("b", 24), ("b", 28)]
NAMES = tuple(f"{clip}/{t:03d}.png" for clip, t in FRAMES)
# two keypoints that move by 5 % of the image in four frames
TRUTH = torch.tensor([[[0.015 * t, 0.02 * t]] * 2 for _, t in FRAMES])


def score(points, truth=TRUTH, **arguments):
    metric = MotionError(**arguments)
    inputs = Outputs(landmarks=Landmarks(xy=points)), Batch(keypoints=truth, name=NAMES)
    if metric.fits:
        metric.fit(*inputs)
    metric.update(*inputs)
    return metric.compute()


def test_an_offset_is_free_and_standing_still_costs_the_movement():
    assert score(TRUTH + 0.2)["value"] == pytest.approx(0, abs=1e-4)
    row = score(torch.zeros_like(TRUTH))
    assert row["value"] == row["extra"]["still points"] == pytest.approx(5)
    assert row["n"] == 3  # neither across the hole nor across clips
    assert score(TRUTH / 2, gap=8)["value"] == pytest.approx(5)


def test_missing_keypoints_are_left_out():
    truth = TRUTH.clone()
    truth[1, 0] = torch.nan
    assert score(-TRUTH, truth)["value"] == pytest.approx(10)


def test_landmarks_without_names_are_regressed():
    landmarks = -2 * TRUTH[:, :1].flip(-1)
    assert score(landmarks, regression=True)["value"] < 0.1
    with pytest.raises(ValueError, match=r"1 landmarks but 2 keypoints; set regression=True"):
        score(landmarks)


def test_a_gap_that_no_frames_have_is_refused():
    with pytest.raises(ValueError, match="no two annotated frames of a clip are 3 apart"):
        score(TRUTH, gap=3)
