"""The pose prior on heatmaps whose highest peaks are on the wrong limb, or the wrong animal."""

import numpy as np
import pytest
import torch

from components.bottlenecks.peak import Peak
from zoo.tracking.parts.priors.exemplar_poses import ExemplarPoses

# head, thorax, tail, left leg, right leg; x + i y
POSE = np.array([-0.4j, 0, 0.45j, -0.3 + 0.1j, 0.3 + 0.1j])
CENTRES = (np.arange(64) + 0.5) / 32 - 1
PIXELS = CENTRES + 1j * CENTRES[:, None]


def real(points):
    return torch.view_as_real(torch.from_numpy(np.asarray(points, np.complex64)))


def heatmaps(*peaks):
    """Logits (1, K, 64, 64) with, for each (mass, pose), a peak at each keypoint."""
    prob = sum(m * np.exp(-(np.abs(PIXELS - p[:, None, None]) ** 2) / 0.002) for m, p in peaks)
    return torch.from_numpy(np.log(prob + 1e-7)).float()[None]


def learned(rotations, missing=False):
    rng = np.random.default_rng(0)
    poses = POSE + 0.02 * (rng.normal(size=(10, 5)) + 1j * rng.normal(size=(10, 5)))
    if rotations > 1:
        poses *= np.exp(2j * np.pi * rng.random((10, 1)))
    poses = real(poses)
    if missing:
        poses[range(10), [*range(5)] * 2] = torch.nan
    prior = ExemplarPoses(num_landmarks=5, num_rotations=rotations)
    prior.learn(poses)
    return prior


@pytest.mark.parametrize("missing", [False, True])
@pytest.mark.parametrize("degrees", [0, 47, 135, 200, 283])
def test_swapped_legs_are_told_apart_at_any_rotation(degrees, missing):
    pose = 1.1 * POSE * np.exp(1j * np.radians(degrees)) + 0.05
    maps = heatmaps((0.2, pose), (0.8, pose[[0, 1, 2, 4, 3]]))
    assert (Peak()(maps).xy[0] - real(pose)).abs().max() > 0.3
    found = Peak()(learned(12, missing)(maps)).xy[0]
    torch.testing.assert_close(found, real(pose), atol=0.02, rtol=0)


def test_all_points_lie_on_the_animal_in_the_middle():
    neighbour = np.where([True, False, False, False, True], POSE + 0.6, POSE)
    maps = heatmaps((0.1, POSE), (0.9, neighbour))
    torch.testing.assert_close(Peak()(learned(1)(maps)).xy[0], real(POSE), atol=0.02, rtol=0)


def test_a_clear_peak_outside_every_pose_stays():
    pose = np.where([False, False, False, True, False], -0.7 - 0.7j, POSE)
    found = Peak()(learned(12)(heatmaps((1.0, pose)))).xy[0]
    torch.testing.assert_close(found, real(pose), atol=0.02, rtol=0)


@pytest.mark.parametrize("count", [1, 2])
def test_one_or_two_points_anywhere_in_the_image(count):
    poses = torch.rand(6, count, 2, generator=torch.Generator().manual_seed(0)) * 1.6 - 0.8
    prior, pose = ExemplarPoses(num_landmarks=count), np.array([0.7 + 0.6j, 0.2 - 0.1j])[:count]
    prior.learn(poses)
    found = Peak()(prior(heatmaps((1.0, pose)))).xy[0]
    torch.testing.assert_close(found, real(pose), atol=0.02, rtol=0)
