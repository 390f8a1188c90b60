"""The poses of a clip, from a finder that reads each frame's wrist off a bright bar."""

import pytest
import torch

from components.rendering.bodies.anatomy import HEAD_TOP, HIPS, JOINTS, NECK, WRISTS
from components.rendering.bodies.driving import ClipDriver
from registry.contract import Landmarks
from registry.findings import KeypointZooWarning

SIDE = 64
COLUMNS = (2 * torch.arange(SIDE) + 1) / SIDE - 1


def draw(places):
    bars = torch.exp(-(((COLUMNS - torch.tensor(places)[:, None]) / 0.2) ** 2))
    return bars[:, None, None].expand(-1, 3, SIDE, -1).nan_to_num()


class Finder:
    looks = 0

    def follow(self, frame, last):
        self.looks += 1
        if not frame.any():
            return None
        xy = torch.zeros(1, len(JOINTS), 2)
        xy[0, [HEAD_TOP, NECK, *HIPS], 1] = torch.tensor([-0.7, -0.5, 0.1, 0.1])
        xy[0, WRISTS[0], 0] = (frame[0, 0, 0] * COLUMNS).sum() / frame[0, 0, 0].sum()
        score = torch.ones(1, len(JOINTS))
        extra = {"window": torch.eye(2, 3)[None], "half_size": torch.full((1, 2), SIDE / 2)}
        extra |= {"confidence": score, "hands": torch.zeros(1, 2, 2)}
        return Landmarks(xy=xy, score=score, extra=extra)


def drive(places):
    """Return the wrist's places, and how many frames the finder has seen."""
    finder = Finder()
    driver = ClipDriver(finder, Finder().follow(draw([0.0]), None), None)
    poses = [driver(frames) for frames in draw(places).split(5)]
    return torch.cat([pose.xy[:, WRISTS[0], 0] for pose in poses]).tolist(), finder.looks


@pytest.mark.parametrize(
    ("places", "looks"),
    [
        ([0.01 * t for t in range(9)], 3),
        ([0.0, 0.3] * 4 + [0.0], 9),  # the keyframes are all alike
    ],
)
def test_only_a_smooth_motion_is_interpolated(places, looks):
    assert drive(places) == (pytest.approx(places, abs=1e-3), looks)


def test_a_frame_without_a_person_keeps_the_pose_before_it():
    with pytest.warns(KeypointZooWarning, match="no person is found in some frames"):
        found, _ = drive([0.1, 0.1, float("nan"), 0.12, 0.12])
    assert found == pytest.approx([0.1, 0.1, 0.1, 0.12, 0.12], abs=1e-3)
