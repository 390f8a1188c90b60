"""Who is kept by the search for people, with a detector and a network whose answers are set."""

from types import SimpleNamespace

import numpy as np
import pytest

from registry.instances import Detections
from zoo.tracking.finders.pose_search import PersonSearch, pose_confidence

PICTURE = np.zeros((200, 600, 3), np.uint8)
PLACES = (100, 300, 500)
SHAPE = np.stack([np.linspace(-20, 20, 15), np.linspace(-70, 70, 15)], axis=1)


def search(detection_scores, joint_scores, count=None):
    """Return the places of those who are kept, of three in a row, and how often it has looked."""
    looks = []

    def find_instances(images, min_score, scale):
        centers = np.array([[x, 100.0] for x in PLACES])
        return [Detections(centers, np.full(3, 190.0), np.array(detection_scores))]

    def look(square):
        looks.append(square)
        x = square.center[0]
        score = joint_scores[PLACES.index(x)] if x in PLACES else 0.0
        return np.column_stack([SHAPE + square.center, np.full(15, score)])[:, None]

    detector = SimpleNamespace(crop_sides=None, find_instances=find_instances)
    found = PersonSearch(detector=detector).find(PICTURE, look, count)
    return [each.box.center[0] for each in found], len(looks)


@pytest.mark.parametrize(
    ("scores", "confidence"),
    [
        ([0.2] * 7 + [0.9] * 8, 0.9),  # half of the joints are hidden
        ([0.0] * 10 + [0.6, 0.6, 0.9, 0.9, 0.9], 0.825),  # the picture ends at the chest
        ([0.0] * 11 + [0.7, 0.8, 0.9], 0.8),  # of 14 joints, the head, the neck and a shoulder
        ([0.0] * 11 + [0.7, 0.7, 0.9, 0.9], 0.8),  # the same with a second point on the head
        ([0.0] * 13 + [1.0] * 2, 0.5),  # two points are no person
        ([0.0] * 15, 0.0),
    ],
)
def test_a_pose_is_rated_by_the_better_half_of_what_is_shown(scores, confidence):
    assert pose_confidence(np.array(scores)) == pytest.approx(confidence)
    assert pose_confidence(np.array([scores, scores[::-1]])) == pytest.approx([confidence] * 2)


def test_people_side_by_side_are_found_although_the_detector_doubts_all():
    assert search([0.3, 0.25, 0.2], [0.9, 0.65, 0.65])[0] == [100, 300, 500]


@pytest.mark.parametrize(("count", "num_shown"), [(14, 3), (15, 4)])
def test_a_portrait_that_ends_at_the_chest_is_found_with_either_set_of_joints(count, num_shown):
    def find(num_shown):
        scores = np.where(np.arange(count) < num_shown, 0.8, 0.02)
        peaks = np.column_stack([SHAPE[:count] + 100, scores])[:, None]
        return PersonSearch(detector=None).find(PICTURE, lambda square: peaks)

    assert len(find(num_shown)) == 1
    assert not find(num_shown - 1)


def test_a_doubtful_pose_needs_a_clear_one_beside_it():
    assert search([0.3, 0.25, 0.2], [0.65, 0.65, 0.65])[0] == []


def test_a_doubtful_pose_is_not_the_main_subject_even_in_the_middle():
    assert search([0.3, 0.3, 0.3], [0.2, 0.69, 0.71], count=1)[0] == [500]


def test_faint_squares_beside_a_sure_one_cost_no_look_unless_somebody_is_missing():
    assert search([0.8, 0.2, 0.2], [0.9, 0.9, 0.9]) == ([100], 1)
    assert sorted(search([0.8, 0.2, 0.2], [0.9, 0.9, 0.9], count=3)[0]) == [100, 300, 500]


def test_the_largest_person_comes_first_and_is_found_once():
    # The first two boxes differ, but the network finds the same small person in both.
    centers = np.array([[300.0, 100.0], [360.0, 100.0], [100.0, 100.0]])
    detections = Detections(centers, np.full(3, 190.0), np.array([0.9, 0.8, 0.7]))
    detector = SimpleNamespace(crop_sides=None, find_instances=lambda *_: [detections])

    def look(box):
        xy = SHAPE + centers[2] if box.center[0] == 100 else SHAPE / 2 + centers[0]
        return np.column_stack([xy, np.full(15, 0.9)])[:, None]

    found = PersonSearch(detector=detector).find(PICTURE, look)
    assert [each.box.center[0] for each in found] == [100, 300]
