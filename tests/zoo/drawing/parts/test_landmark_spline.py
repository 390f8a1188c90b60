"""The warp through landmarks, and its openings, on points whose answer is known."""

import pytest
import torch

from components.ops.grid import plane
from components.ops.warp import warp
from registry.contract import Landmarks
from zoo.drawing.parts.motions.landmark_spline import LandmarkSpline

EYES_AND_CHIN = ((-0.25, -0.3), (0.25, -0.3), (0.0, -0.15), (-0.3, 0.3), (0.3, 0.3), (0.0, 0.5))


def mouth(height):
    """Six points of a ring whose upper edge is at y = 0, and then those around it."""
    upper = ((-0.2, 0.0), (-0.06, 0.0), (0.06, 0.0), (0.2, 0.0))
    return torch.tensor([[*upper, (0.06, height), (-0.06, height), *EYES_AND_CHIN]])


def move(xy, origins, openings=(range(6),)):
    return LandmarkSpline(openings=openings)(None, Landmarks(xy=xy), Landmarks(xy=origins))


def look_up(motion, points):
    """Return where points come from, (N, 2), and how visible they are, (N,)."""
    maps = torch.cat((motion.grid.movedim(-1, 1), motion.visibility), dim=1)
    values = warp(maps, torch.as_tensor(points)[None, None])[0, :, 0].T
    return values[:, :2], values[:, 2]


@pytest.mark.parametrize("height", [-0.02, 0.0, 0.1])
def test_the_same_pose_moves_nothing(height):
    motion = move(mouth(height), mouth(height))
    torch.testing.assert_close(motion.grid[0], plane(320, 320), atol=1e-5, rtol=0)
    assert (motion.visibility == 1).all()


def test_a_point_that_travels_far_arrives_without_a_fold_and_leaves_the_rest():
    origins = torch.tensor([EYES_AND_CHIN])
    xy = origins.clone()
    xy[0, 0] += torch.tensor((0.35, -0.3))
    motion = move(xy, origins, ())
    torch.testing.assert_close(look_up(motion, xy[0])[0], origins[0], atol=0.01, rtol=0)
    down, across = torch.gradient(motion.grid[0], dim=(0, 1))
    assert (torch.stack((across, down), dim=-1).det() > 0).all()
    outside = plane(320, 320).norm(dim=-1) > 1.02
    torch.testing.assert_close(motion.grid[0][outside], plane(320, 320)[outside])


@pytest.mark.parametrize("crossed", [0.0, 0.02])
def test_lips_part_and_keep_their_thickness(crossed):
    motion = move(mouth(0.1 - crossed), mouth(-crossed))
    origins, visible = look_up(motion, [(0.0, -0.04), (0.0, 0.05), (0.0, 0.13), (0.3, 0.05)])
    assert visible.tolist() == pytest.approx([1, 0, 1, 1], abs=0.01)
    assert origins[[0, 2], 1].tolist() == pytest.approx([-0.04, 0.03], abs=0.015)


def test_closed_lips_hide_what_was_between_them():
    motion = move(mouth(0.0), mouth(0.1))
    heights = motion.grid[0, :, 160, 1]
    assert not ((heights > 0.01) & (heights < 0.09)).any()
    assert (motion.visibility == 1).all()


def test_the_noise_of_dense_points_is_smoothed():
    origins = 0.25 * plane(9, 9).flatten(0, 1)[None]
    noise = 0.01 * torch.randn(origins.shape, generator=torch.Generator().manual_seed(0))
    shifts = look_up(move(origins + noise + 0.05, origins, ()), origins[0] + 0.05)[0] - origins[0]
    assert shifts.square().mean() < noise.square().mean() / 4


def test_bad_openings_are_refused():
    with pytest.raises(ValueError, match="an even number"):
        LandmarkSpline(openings=[range(5)])
    with pytest.raises(ValueError, match="from 0 to 11"):
        move(mouth(0), mouth(0), [range(10, 14)])
