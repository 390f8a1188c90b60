"""The number of animals is worked out from a video, unless they come and go."""

import numpy as np
import pytest

import zoo
from tests.support.tiny.colour_animals import draw, make_model
from zoo.tracking.inference.chain.counting import find_usual_count


@pytest.mark.parametrize(
    ("counts", "expected"),
    [
        ([2] * 10, 2),
        ([0] * 30 + [1] * 8, 1),  # the arena is empty at first
        ([2, 2, 1, 2, 2, 2, 1, 2], 2),  # one hides behind the other
        ([1] * 30 + [2] + [1] * 30, 1),  # a reflection
        ([1] * 100 + [2, 2] + [1] * 100, None),  # a visitor
        ([1] * 5 + [2] + [1] * 5, None),  # too short to tell that from a visitor
        ([3, 2, 3, 1, 3, 2, 3, 1], None),
        ([2] * 3, None),
        ([0] * 10, None),
    ],
)
def test_the_usual_count(counts, expected):
    assert find_usual_count(np.array(counts)) == expected


def film(visit):
    """Return 48 frames of an animal that walks, and of another one in the frames of its visit."""
    return [
        draw([[(54 + 3 * t, 40), (26 + 3 * t, 40)], *[[(100, 100), (128, 100)]] * (t in visit)])
        for t in range(48)
    ]


@pytest.mark.slow
def test_two_that_stay_are_followed_as_if_their_number_were_given(capsys):
    found = zoo.predict(make_model(), film(range(48)), fps=25)
    assert "following 2 animals" in capsys.readouterr().err
    given = zoo.predict(make_model(), film(range(48)), fps=25, num_individuals=2)
    np.testing.assert_array_equal(found.xy, given.xy)


@pytest.mark.slow
def test_a_brief_visitor_keeps_its_points(capsys):
    tracks = zoo.predict(make_model(), film(range(20, 30)), fps=25)
    assert "following" not in capsys.readouterr().err
    assert np.isfinite(tracks.xy[..., 0, 0]).sum(axis=0).tolist() == [48, 10]
