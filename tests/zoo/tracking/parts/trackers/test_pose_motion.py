"""Tracking of simulated animals, whose identities are known."""

import numpy as np
import pytest

from registry.instances import Instances
from zoo.tracking.parts.trackers._encounters import GAP, SIMILAR
from zoo.tracking.parts.trackers.pose_motion import REUSED, PoseMotion

LENGTH = 40.0
BODY = np.array([0.5, 0.2, -0.5, 0.2j, -0.2j]) * LENGTH


def track(frames, xy, scores, *, body_length, num_individuals=None, fps=None, **options):
    instances = Instances(frames, xy, scores, np.full(len(frames), body_length), fps)
    return PoseMotion(body_length=1, **options).track(instances, num_individuals)


def animal(frames, start, velocity=0, heading=0.0, score=0.9):
    """Return frames, points (T, K) as x + iy, and the score of an animal on a straight path."""
    frames = np.asarray(frames)
    return frames, (start + velocity * frames)[:, None] + BODY * np.exp(1j * heading), score


def run(*animals, edit=None, **options):
    """Track noisy detections in random order; return each animal's columns, and the doubts."""
    rng = np.random.default_rng(0)
    frames = np.concatenate([a[0] for a in animals])
    truth = np.repeat(range(len(animals)), [len(a[0]) for a in animals])
    points = np.concatenate([a[1] for a in animals])
    xy = np.stack((points.real, points.imag), -1) + rng.normal(0, 0.5, (*points.shape, 2))
    scores = np.array([a[2] for a in animals])[truth, None].repeat(len(BODY), 1)
    if edit:
        edit(frames, truth, xy, scores)
    order = np.lexsort((rng.random(len(frames)), frames))
    given = frames[order], xy[order], scores[order]
    result = track(*given, body_length=LENGTH, **options)
    np.testing.assert_array_equal(given[1], xy[order])
    kept = result.individuals >= 0
    assert len(set(zip(given[0][kept], result.individuals[kept]))) == kept.sum()
    columns = [set(result.individuals[truth[order] == i].tolist()) for i in range(len(animals))]
    return columns, result.possible_switches


def without(start, stop, total=100):
    return np.r_[:start, stop:total]


def assert_distinct(columns):
    assert sorted(map(tuple, columns)) == [(i,) for i in range(len(columns))]


@pytest.mark.parametrize("number", [None, 2, 5])
def test_animals_far_apart_raise_no_doubt(number):
    columns, doubtful = run(
        animal(without(40, 60), 0, 2), animal(without(7, 8), 300j, 2), num_individuals=number
    )
    assert_distinct(columns)
    assert doubtful == ()


@pytest.mark.parametrize(("frames", "reason"), [(range(100), SIMILAR), (without(45, 56), GAP)])
def test_motion_tells_equal_poses_apart_and_the_crossing_is_one_moment(frames, reason):
    columns, (moment,) = run(animal(range(100), -200, 4), animal(frames, 204, -4))
    assert_distinct(columns)
    assert (moment.individuals, moment.reason) == ((0, 1), reason)
    assert 49 <= moment.frame <= 56


def test_pose_tells_animals_in_one_place_apart():
    columns, doubtful = run(animal(range(100), 0), animal(range(100), 0, heading=np.pi))
    assert_distinct(columns)
    assert doubtful == ()


def test_a_follower_that_steps_into_the_place_of_its_leader():
    assert_distinct(run(animal(range(50), 0, 45), animal(range(50), 45, 45), fps=2)[0])


def test_points_count_by_their_score_and_may_be_missing():
    def put_three_points_on_the_neighbour(frames, truth, xy, scores):
        wrong = frames % 2 == 1
        xy[wrong, :3, 1] += np.where(truth[wrong] == 0, 30, -30)[:, None]
        scores[wrong, :3] = 0.02
        xy[frames % 10 == 0, :2] = np.nan

    pair = animal(range(100), 0), animal(range(100), 30j)
    assert_distinct(run(*pair, edit=put_three_points_on_the_neighbour)[0])


def test_false_detections_open_no_column():
    false = animal([10, 11], 500), animal(range(3, 100, 9), 900)
    assert run(animal(range(100), 0), *false) == ([{0}, {-1}, {-1}], ())


def test_brief_visits_count_with_fewer_required_detections():
    assert run(animal(range(100), 0), animal([10, 11], 500), min_detections=2)[0] == [{0}, {1}]


def test_a_false_detection_nearby_does_not_lead_a_track_astray():
    columns, _ = run(animal(without(50, 51), 0), animal([50, 80], 36))
    assert columns[0] == {0}
    assert columns[1] <= {0, -1}


def test_a_known_number_discards_the_least_confident():
    speck = animal(range(100), 900, score=0.3)
    returning = animal(range(20, 40), 0), animal(range(40, 100), 500)
    assert run(speck, *returning, num_individuals=1)[0] == [{0, -1}, {0}, {0}]


def test_a_known_number_picks_up_a_lost_animal_anywhere():
    lost, found = animal(range(50), 0), animal(range(400, 500), 2000)
    columns, doubtful = run(lost, found, animal(range(1, 500), 500j), num_individuals=2)
    assert (columns, doubtful) == ([{0}, {0}, {1}], ())


def test_a_newcomer_leaves_a_column_to_the_animal_that_returns():
    away, newcomer = animal(without(50, 300, 400), 0), animal(range(290, 400), 900)
    assert run(away, newcomer)[0] == [{0}, {1}]


def test_visitors_share_few_columns_and_each_reuse_is_doubtful():
    starts = range(0, 1000, 50)
    columns, doubtful = run(*(animal(range(t, t + 70), 10 * t) for t in starts))
    assert columns == [{i % 2} for i in range(20)]
    expected = [(t, (i % 2,), REUSED) for i, t in enumerate(starts)][2:]
    assert [(m.frame, m.individuals, m.reason) for m in doubtful] == expected


def test_a_switch_while_both_are_hidden_is_listed():
    first, second = animal(without(40, 60), 0), animal(without(40, 60), 50j)
    first[1][40:], second[1][40:] = second[1][40:].copy(), first[1][40:].copy()
    columns, (moment,) = run(first, second)
    assert columns == [{0, 1}, {0, 1}]
    assert (moment.frame, moment.individuals, moment.reason) == (60, (0, 1), GAP)


@pytest.mark.parametrize("number", [None, 2])
def test_one_frame_no_scores_and_no_points(number):
    assert_distinct(run(animal([7], 0, score=np.nan), animal([7], 99), num_individuals=number)[0])
    for count in (0, 2):
        nothing = np.zeros(count, int), np.full((count, 3, 2), np.nan), np.ones((count, 3))
        result = track(*nothing, body_length=1, num_individuals=number)
        assert (result.individuals.tolist(), result.possible_switches) == ([-1] * count, ())


def test_a_long_video_with_only_false_detections():
    assert run(animal([3, 500], 0)) == ([{-1}], ())


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"frames": np.array([1, 0])}, "ascending"),
        ({"scores": np.ones((2, 4))}, r"\(2, 3, 2\), \(2, 4\)"),
        ({"body_length": np.nan}, "sides and fps must be"),
        ({"memory_s": 0}, "memory_s must be"),
    ],
)
def test_bad_input(change, message):
    good = dict(frames=np.arange(2), xy=np.ones((2, 3, 2)), scores=np.ones((2, 3)), body_length=1)
    with pytest.raises(ValueError, match=message):
        track(**good | change)


def rows_at(update, *places):
    poses = np.array([[(x, 0), (x, 10)] for x in places], float).reshape(-1, 2, 2)
    return update(
        Instances([0] * len(places), poses, poses[..., 0] * 0 + 1, [10] * len(places))
    ).tolist()


def test_velocity_tells_two_apart_that_cross():
    update = PoseMotion(body_length=1).start(2)
    for t in range(10):
        assert rows_at(update, 6 * t, 63 - 6 * t) == [0, 1]


def test_a_known_number_of_rows_takes_a_lost_animal_wherever_it_reappears():
    update = PoseMotion(body_length=1).start(2)
    assert rows_at(update, 0) == [0]
    assert rows_at(update, 500) == [1]
    assert rows_at(update, 502, 900) == [1, 0]


def test_a_newcomer_takes_a_row_only_after_it_has_long_been_empty():
    update = PoseMotion(body_length=1, online_memory_frames=20).start(None)
    rows_at(update, 0)
    assert rows_at(update, 500) == [1]
    for _ in range(20):
        rows_at(update, 500)
    assert rows_at(update, 900, 500, 200) == [0, 1, 2]


def test_an_animal_that_was_lost_while_running_does_not_take_the_place_of_a_resting_one():
    # Its speed would have carried it far past the other one, but it has waited under that one.
    frames, points, score = animal(without(20, 50), -66, 3)
    points[20:] = -0.5 * LENGTH + BODY
    columns, _ = run((frames, points, score), animal(range(100), 0), num_individuals=2)
    assert_distinct(columns)
