"""A view from above is told from the directions of drawn masks."""

from types import SimpleNamespace

import cv2
import numpy as np
import pytest

from components.data.store.view_direction import is_seen_from_above


def make_store(angles, radii=(24, 10), camera_moves=False):
    def draw(clip, t, size):
        mask = np.zeros((size, size), np.float32)
        return cv2.ellipse(mask, (32, 32), radii, float(angles[t]), 0, 360, (1,), cv2.FILLED)

    return SimpleNamespace(
        lengths=[len(angles)], finding=lambda _: {"camera_moves": camera_moves}, subject_mask=draw
    )


TURNS = np.linspace(0, 360, 90)


def test_an_animal_that_turns_round_is_seen_from_above():
    assert is_seen_from_above(make_store(TURNS))


@pytest.mark.parametrize(
    "store",
    [
        make_store(np.linspace(-20, 20, 90)),
        make_store([*[90] * 30, *np.linspace(90, 0, 30), *[0] * 30]),
        make_store(TURNS, radii=(20, 19)),
        make_store(TURNS, camera_moves=True),
    ],
    ids=["walk", "fall", "round", "moving camera"],
)
def test_other_subjects_are_not(store):
    assert not is_seen_from_above(store)
