"""The shots of a driving video, and the choice of their reference frames."""

import math

import pytest

from zoo.drawing.reference_frames import find_references
from zoo.drawing.shots import ShotReader


def choose(distances, shots, **options):
    """Return the start and the reference of the shots, and how many frames were decoded."""
    decoded = []

    def iter_frames():
        for distance in distances:
            decoded.append(distance)
            yield distance

    def compare(frames):
        return ((distance**2, None) for distance in frames)

    references = find_references(shots, ShotReader(iter_frames, shots), compare, **options)
    return [(each.start, each.number) for each in references], len(decoded)


@pytest.mark.parametrize(
    ("distances", "options", "expected"),
    [
        ([0.15, 0.13, 0.2], {}, 0),
        ([0.15, 0.13, 0.2], {"prefer_first": False}, 1),
        ([0.2, 0.13, 0.07, 0.08], {}, 2),
        ([0.2, 0.13, 0.07, 0.08], {"named": 1}, 1),
        ([math.inf, 0.15, 0.13], {}, 1),
        ([math.inf] * 2, {}, 0),
    ],
)
def test_the_first_frame_is_kept_unless_another_is_clearly_closer(distances, options, expected):
    assert choose(distances, [range(len(distances))], **options)[0] == [(0, expected)]


def test_each_shot_with_a_subject_has_its_own_reference():
    shots = [range(2), range(2, 4), range(4, 6)]
    assert choose([0.3, 0.1, math.inf, math.inf, 0.1, 0.3], shots)[0] == [(0, 1), (4, 4)]


def test_a_long_video_is_not_read_whole_and_none_is_read_again_for_each_shot():
    assert choose([0.2] * 9000, [range(9000)])[1] <= 1500
    assert choose([0.0] * 9000, [range(9000)])[1] == 1
    assert choose([0.2] * 900, [range(t, t + 9) for t in range(0, 900, 9)])[1] == 900
