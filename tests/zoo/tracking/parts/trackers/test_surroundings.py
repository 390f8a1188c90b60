"""Light, floor and perspective swap no animals, while coats and sizes still tell them apart."""

import numpy as np
import pytest

from registry.instances import Instances
from tests.support.cases import for_each
from zoo.tracking.parts.trackers.appearance import Appearance
from zoo.tracking.parts.trackers.pose_motion import PoseMotion

BODY = np.array([20, 10 + 6j, 10 - 6j, 0, -20, -42])  # x + iy, heading right
FLOOR_SHARES = np.array([0.4, 0.2, 0.2, 0, 0.3, 0.7])  # of the colour under each point
LOOP = -100 + 30 * np.exp(1j * np.pi * np.arange(80) / 20)  # on the left of a box around 0


def passing(distance=28):
    """Return the places (2, T) of two animals that walk past each other and change sides."""
    across = np.linspace(-70, 70, 18, endpoint=False)
    across = across + 0.5j * distance * (1 - np.abs(across) / 70)
    path = np.r_[LOOP, across, -LOOP[:40]]
    return np.stack((path, -path))


def turning_back():
    """Return the places (2, T) of two animals that meet in the middle and return."""
    there = np.linspace(-70, 2, 9)
    path = np.r_[LOOP, there, there[::-1], LOOP[:40]]
    return np.stack((path, -path))


def film(places, surroundings="even", coats=(0.15,), sizes=(1,), hidden=()):
    """Return the instances of animals at places (N, T), and their true individuals."""
    rng, heading = np.random.default_rng(0), np.exp(1j * np.angle(np.gradient(places, axis=1)))
    scale = np.array(sizes)[:, None] * (1 + (surroundings == "perspective") * places.real / 600)
    points = places[..., None] + (heading * scale)[..., None] * BODY
    ramp, is_right = np.interp(points.real, (-40, 40), (0, 1)), points.real > 0
    time = np.linspace(0, 1, places.shape[1])[:, None]
    light = {
        "shade": 0.6 + 0.4 * ramp,
        "faint shade": 0.85 + 0.15 * ramp,
        "sharp shadow": 0.6 + 0.4 * is_right,
        "shade at dusk": (0.6 + 0.4 * ramp) * (1 - 0.3 * time),
        "moving shade": 0.6 + 0.4 * np.abs(ramp - time),
    }.get(surroundings, 1)
    floor = 0.35 + 0.45 * is_right if surroundings == "two floors" else 0.6 + 0 * ramp
    grey = light * (np.array(coats)[:, None, None] * (1 - FLOOR_SHARES) + floor * FLOOR_SHARES)
    colours = np.concatenate((grey, 0.5 + (surroundings == "tint") * 0.3 * ramp * grey), axis=-1)
    colours += rng.normal(0, 0.01, colours.shape)
    xy = np.stack((points.real, points.imag), axis=-1) + rng.normal(0, 0.7, (*points.shape, 2))
    frames, truth = np.indices(places.shape[::-1]).reshape(2, -1)
    frames, truth = (each[~np.isin(frames, hidden)] for each in (frames, truth))
    xy, sides = xy[truth, frames], np.full(len(frames), 57)
    return Instances(frames, xy, xy[..., 0] * 0 + 0.9, sides, 10, colours[truth, frames]), truth


SURROUNDINGS = ["shade", "faint shade", "sharp shadow", "shade at dusk", "moving shade", "tint"]


@pytest.mark.slow
@for_each("surroundings", [*SURROUNDINGS, "two floors", "perspective"])
def test_like_animals_that_change_sides_keep_their_numbers(surroundings):
    for distance in (12, 28):
        instances, truth = film(passing(distance), surroundings)
        np.testing.assert_array_equal(Appearance().track(instances, 2).individuals, truth)


def test_two_like_pairs_change_sides():
    instances, truth = film(np.r_[passing(), passing() + 120j], "shade")
    np.testing.assert_array_equal(Appearance().track(instances, 4).individuals, truth)


@pytest.mark.slow
@for_each(
    ("surroundings", "coats", "sizes"),
    [("even", (0.1, 0.3), (1,)), ("shade", (0.1, 0.4), (1,)), ("even", (0.15,), (1, 1.25))],
)
def test_unlike_animals_that_keep_to_their_sides_are_told_apart(surroundings, coats, sizes):
    instances, truth = film(turning_back(), surroundings, coats, sizes, hidden=(88, 89))
    assert (PoseMotion().track(instances, 2).individuals == truth).mean() < 0.7
    found = Appearance().track(instances, 2)
    np.testing.assert_array_equal(found.individuals, truth)


def test_unlike_animals_pass_each_other_between_light_and_shade():
    instances, truth = film(passing(), "shade", (0.15, 0.2))
    np.testing.assert_array_equal(Appearance().track(instances, 2).individuals, truth)


def test_a_difference_between_two_places_settles_no_doubt():
    instances, _ = film(passing(), "shade", hidden=range(81, 97))
    assert [moment.frame for moment in Appearance().track(instances, 2).possible_switches] == [97]
