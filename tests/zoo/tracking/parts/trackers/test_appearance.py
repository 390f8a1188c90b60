"""Identity by looks and by anchors, on simulated animals that change places while hidden."""

from itertools import product

import numpy as np
import pytest

from registry.instances import Instances
from zoo.tracking.parts.trackers._encounters import GAP, _cheapest_exchanges
from zoo.tracking.parts.trackers.appearance import Appearance
from zoo.tracking.parts.trackers.pose_motion import PoseMotion

BODY = np.array([(20, 0), (8, 0), (-20, 0), (0, 8), (0, -8)])
LENGTH, HIDDEN = 150, 20  # frames of a stretch, and of these the last ones


def simulate(orders, coats, seed=0, anchored=(), shade=0.0):
    """Return instances and their true individuals; each stretch has the animals in other lanes."""
    rng = np.random.default_rng(seed)
    rows = [
        (stretch * LENGTH + t, animal, lane)
        for stretch, order in enumerate(orders)
        for t in range(LENGTH - HIDDEN)
        for lane, animal in enumerate(order)
    ]
    frames, truth, lanes = np.array(rows).T
    places = np.column_stack((30 * np.sin(frames / 40), 45 * lanes))
    xy = places[:, None] + BODY + rng.normal(0, 0.5, (len(rows), *BODY.shape))
    # The light changes slowly, so that neighbouring frames are no independent witnesses.
    light = rng.normal(0, 0.02, (frames[-1] // 30 + 1, len(coats), 6))[frames // 30, lanes]
    looks = np.array(coats)[truth, None] + light + rng.normal(0, 0.03, light.shape)
    looks -= shade * (frames // LENGTH == 1)[:, None]
    anchors = np.where(np.isin(frames, anchored), truth, -1)
    sides = np.full(len(rows), 57)
    return Instances(frames, xy, xy[..., 0] * 0 + 0.9, sides, 25, looks, anchors), truth


ORDERS = [(0, 1), (1, 0), (1, 0), (0, 1), (1, 0)]


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, None])
def test_looks_undo_the_swaps_that_motion_makes(count):
    instances, truth = simulate(ORDERS, (0.3, 0.45))
    assert (PoseMotion().track(instances, count).individuals == truth).mean() < 0.5
    found = Appearance().track(instances, count)
    np.testing.assert_array_equal(found.individuals, truth)
    assert not found.possible_switches


def test_three_animals_that_change_places_in_a_circle():
    instances, truth = simulate([(0, 1, 2), (1, 2, 0), (2, 1, 0), (0, 2, 1)], (0.2, 0.4, 0.6))
    np.testing.assert_array_equal(Appearance().track(instances, 3).individuals, truth)


def test_a_change_of_light_swaps_nobody():
    instances, truth = simulate([(0, 1)] * 5, (0.3, 0.45), shade=0.2)
    np.testing.assert_array_equal(Appearance().track(instances, 2).individuals, truth)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_animals_that_look_alike_keep_the_tracks_of_their_motion_and_stay_doubtful(seed):
    instances, _ = simulate(ORDERS, (0.3, 0.3), seed)
    found = Appearance().track(instances, 2)
    np.testing.assert_array_equal(found.individuals, PoseMotion().track(instances, 2).individuals)
    moments = sorted((moment.frame, moment.reason) for moment in found.possible_switches)
    assert moments == [(LENGTH * stretch, GAP) for stretch in range(1, 5)]


def test_anchors_give_the_numbers_and_settle_the_doubts_between_them():
    instances, truth = simulate([(1, 0), (0, 1), (1, 0)], (0.3, 0.3), anchored=(10, 200))
    found = Appearance().track(instances, 2)
    known = instances.frames < 2 * LENGTH
    np.testing.assert_array_equal(found.individuals[known], truth[known])
    assert [moment.frame for moment in found.possible_switches] == [2 * LENGTH]


def test_anchors_are_obeyed_even_against_clear_motion_which_is_doubtful():
    instances, _ = simulate([(0, 1)], (0.3, 0.3), anchored=(10, 100))
    instances.xy[1::2, :, 1] += 400
    instances.anchors[instances.frames == 100] = 1, 0
    found, is_anchor = Appearance().track(instances, 2), instances.anchors >= 0
    np.testing.assert_array_equal(found.individuals[is_anchor], instances.anchors[is_anchor])
    assert 10 < found.possible_switches[0].frame <= 100


@pytest.mark.parametrize("tracker", [Appearance, PoseMotion])
def test_a_long_absence_of_both_is_listed_and_comes_before_a_short_one(tracker):
    instances, _ = simulate([(0, 1)] * 3, (0.3, 0.3))
    instances.xy[1::2, :, 1] += np.where(instances.frames[1::2] < 290, 0, 300)[:, None]
    instances = instances[(instances.frames < 2 * LENGTH) | (instances.frames >= 400)]
    assert [m.frame for m in tracker().track(instances, 2).possible_switches] == [400, LENGTH]


def test_exchanges_cost_as_little_as_the_best_of_all():
    rng = np.random.default_rng(0)
    for _ in range(20):
        costs, support = rng.normal(1, 2, 5), rng.normal(0, 3, 6)
        choices = np.array([_cheapest_exchanges(costs, support), *product((0, 1), repeat=6)])
        totals = choices @ support + np.abs(np.diff(choices)) @ costs
        assert totals[0] == pytest.approx(totals.min())


@pytest.mark.parametrize("rows", [slice(0), slice(1), slice(2), slice(0, None, 2)])
def test_too_little_to_learn_from(rows):
    instances, truth = simulate([(0, 1)], (0.3, 0.5))
    instances.appearance[:50] = np.nan
    np.testing.assert_array_equal(Appearance().track(instances[rows], 2).individuals, truth[rows])
