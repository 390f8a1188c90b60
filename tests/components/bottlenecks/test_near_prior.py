"""The modes of bottlenecks/near_prior, against poses that are made of known ones."""

import numpy as np
import pytest
import torch

from components.bottlenecks.near_prior import MODE_NOISE, NearPrior

SIZE = 200


def as_logits(points):
    """Return narrow peaks (1, K, SIZE, SIZE) at complex points (K,)."""
    axis = (2 * np.arange(SIZE) + 1) / SIZE - 1
    distances = np.abs(axis + 1j * axis[:, None] - points[:, None, None])
    return torch.tensor(-((distances / 0.015) ** 2)).float()[None]


def test_landmarks_are_the_nearest_pose_of_the_prior_at_any_place_size_and_angle(monkeypatch):
    monkeypatch.setattr("components.bottlenecks.near_prior.MODE_NOISE", 1e-4)
    rng = np.random.default_rng(0)
    mean, mode, other = 0.2 * rng.normal(size=(3, 7, 2)) @ (1, 1j)
    poses = mean + 0.3 * rng.normal(size=(50, 1)) * mode
    bottleneck = NearPrior(num_landmarks=7, spread=1000.0, modes=2)
    bottleneck.learn_prior_poses(torch.view_as_real(torch.tensor(poses)).float())

    possible = 0.8 * np.exp(0.6j) * (mean + 0.4 * mode) + (0.1 - 0.2j)
    basis = np.column_stack((np.ones(7), mean, mode))
    for points in (possible, possible + 0.3 * other):
        expected = basis @ np.linalg.lstsq(basis, points)[0]
        found = bottleneck(as_logits(points)).xy[0].numpy() @ (1, 1j)
        assert found == pytest.approx(expected, abs=1e-3)
    assert np.abs(expected - points).max() > 0.02


def test_a_mode_that_varies_as_little_as_the_noise_is_halved():
    mean, mode = np.array([-0.5, 0, 0.5]), np.array([1j, -2j, 1j]) / 6**0.5
    poses = mean + MODE_NOISE * np.array([[-1], [1]]) * mode
    bottleneck = NearPrior(num_landmarks=3, spread=1000.0, modes=2)
    bottleneck.learn_prior_poses(torch.view_as_real(torch.tensor(poses)).float())
    found = bottleneck(as_logits(mean + 0.4 * mode)).xy[0].numpy() @ (1, 1j)
    assert found == pytest.approx(mean + 0.2 * mode, abs=2e-3)


def test_more_modes_than_the_points_have_are_refused():
    with pytest.raises(ValueError, match="modes=7 must be from 0 to 6"):
        NearPrior(num_landmarks=7, modes=7)
