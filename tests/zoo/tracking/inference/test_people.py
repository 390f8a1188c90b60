"""What prediction says of people: their noun, joints beyond the frame, and videos on their side."""

import numpy as np
import pytest

import zoo
from registry.instances import Detections
from registry.thresholds import PredictThresholds
from tests.support.tiny.colour_animals import Colours, draw, make_model
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.outside import score_shown_keypoints
from zoo.tracking.inference.people import is_upright

NAMES = ["left_shoulder", "right_shoulder", "left_hip", "right_hip", "left_wrist", "right_wrist"]


def make_person(min_mean_score=0.0):
    """Return a model whose shoulders are the red end of a drawn animal, and the rest its blue."""
    model = make_model(single=True, min_mean_score=min_mean_score)
    model.encoder = Colours([0, 0, 2, 2, 2, 2], 3, [30.0] * 6)
    model.keypoints = {"count": 6, "names": NAMES, "edges": []}
    return model


def one_pose(xy, scores, side=100.0):
    peaks = np.column_stack((xy, scores))[None, :, None]
    return Estimates.of_frame(np.ones(1), np.array([side]), peaks)


@pytest.mark.parametrize(("make", "noun"), [(make_person, "person"), (make_model, "animal")])
def test_messages_name_the_subject_of_the_model(make, noun, capsys):
    zoo.predict(make(), [draw([], (64, 64))] * 2, fps=25)
    error = capsys.readouterr().err
    assert f"no {noun} was found" in error
    assert "side" not in error


@pytest.mark.parametrize(
    ("quarters", "turn"), [(0, None), (1, "clockwise"), (3, "counterclockwise")]
)
def test_a_video_on_its_side_is_told_with_the_turn_that_mends_it(quarters, turn, capsys):
    upright = draw([[(30, 18), (30, 46)]], (64, 72))
    zoo.predict(make_person(), [np.rot90(upright, quarters).copy()] * 4, fps=25)
    error = capsys.readouterr().err
    assert f"after a quarter turn {turn}." in error if turn else "side" not in error


def test_a_person_who_lies_down_does_not_put_the_video_on_its_side(capsys):
    standing, lying = (draw([pose], (64, 64)) for pose in ([30, 18, 30, 46], [18, 30, 46, 30]))
    zoo.predict(make_person(), [standing] * 2 + [lying] * 6, fps=25)
    assert "side" not in capsys.readouterr().err


def test_a_person_who_leans_far_over_does_not_put_the_video_on_its_side(capsys):
    zoo.predict(make_person(), [draw([[(44, 22), (20, 37)]], (64, 64))] * 4, fps=25)
    assert "side" not in capsys.readouterr().err


@pytest.mark.parametrize(("scores", "count"), [([0.4, 0.3, 0.2], 2), ([0.9, 0.4, 0.3], 2)])
def test_detections_far_below_the_best_get_no_pose_unless_they_are_high(scores, count):
    limits = {"min_instance_score": 0.1, "min_relative_score": 0.6, "high_instance_score": 0.35}
    stage = TopDown(make_model().instance_detector, 48, thresholds=PredictThresholds(**limits))
    assert len(stage.shortlist(Detections(np.zeros((3, 2)), np.ones(3), np.array(scores)))) == count


def test_without_hips_the_head_tells_which_way_is_up():
    names, xy = [*NAMES[:4], "nose"], [(60, 50), (40, 50), (0, 50), (0, 50), (50, 20)]
    assert is_upright(one_pose(xy, [0.9, 0.9, 0.1, 0.1, 0.9]), names).all()
    assert not is_upright(one_pose(xy, [0.9] * 5), names).any()


@pytest.mark.parametrize(
    ("height", "scores", "expected"),
    [
        (90, [0.9, 0.7, 0.02, 0.02], 0.8),  # the frame ends below the first two
        (300, [0.9, 0.7, 0.02, 0.02], 0.41),  # it would show the others
        (90, [0.9, 0.7, 0.2, 0.2], 0.5),  # they are seen, but unclear
        (90, [0.9, 0.02, 0.02, 0.02], 0.24),  # too little is recognised
    ],
)
def test_only_the_keypoints_in_the_picture_count(height, scores, expected):
    found = one_pose([(150, 55), (150, 85), (0, 0), (0, 0)], scores)
    assert score_shown_keypoints(found, np.array([[300, height]])) == pytest.approx([expected])


@pytest.mark.parametrize(("height", "needs_labels"), [(44, False), (120, True)])
def test_a_person_who_is_cut_off_needs_no_labels(height, needs_labels, capsys):
    frame = draw([[(40, 26), (40, 54)]], (80, height))
    frame[..., 2] = 0  # the hips are not found, whether or not they are in the frame
    zoo.predict(make_person(min_mean_score=0.5), frame)
    assert ("needs labels:" in capsys.readouterr().err) == needs_labels


def test_an_unclear_pose_beside_a_clear_one_is_dropped():
    peaks = np.zeros((3, 2, 1, 3))
    peaks[..., 0], peaks[..., 2] = [[[0]], [[50]], [[100]]], [[[0.8]], [[0.4]], [[0.15]]]
    limits = PredictThresholds(min_instance_score=0.1, min_relative_score=0.6)
    stage = TopDown(make_model().instance_detector, 48, None, 0.5, limits)
    kept = stage.select(Estimates.of_frame(np.array([0.4, 0.3, 0.3]), np.full(3, 48.0), peaks))
    assert kept.xy[:, 0, 0].tolist() == [0, 50]
