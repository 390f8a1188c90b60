"""Naming landmarks from unpaired poses, on a generated animal whose keypoints are known."""

import numpy as np
import pytest
import torch
from scipy.linalg import sqrtm

from components.priors.shape_model import ShapeModel, match_moments

LIMBS = ((0, 1), (1, 2), (1, 3), (2, 4), (2, 5))


def animals(count, seed, facing=(-1, 1)):
    """Return head, shoulder, hip, front foot, hind foot and tail, seen from the side."""
    rng = np.random.default_rng(seed)
    xy = np.array([[0.9, -0.7], [0.4, -0.2], [-0.5, -0.2], [0.4, 0.6], [-0.5, 0.6], [-0.75, -0.1]])
    xy = np.repeat(xy[None], count, axis=0)
    xy[:, 0, 1] += rng.uniform(-0.2, 0.3, count)
    xy[:, 3:5, 0] += rng.uniform(-0.25, 0.25, (count, 2))
    xy[..., 0] *= rng.choice(facing, (count, 1))
    return torch.tensor(
        xy * rng.uniform(0.4, 0.7, (count, 1, 1)) + rng.uniform(-0.3, 0.3, (count, 1, 2))
    )


def discover(poses):
    """Return 20 noisy landmarks along the limbs, in no meaningful order."""
    rng = np.random.default_rng(0)
    along = [poses[:, a].lerp(poses[:, b], t) for a, b in LIMBS for t in (0.1, 0.4, 0.7, 1.0)]
    landmarks = torch.stack(along, dim=1)[:, rng.permutation(20)]
    return landmarks + torch.tensor(rng.normal(0, 0.005, landmarks.shape))


def error_on_unseen(poses, **options):
    prior = ShapeModel(num_landmarks=20, num_keypoints=6, **options).double()
    prior.learn_unpaired(discover(animals(150, 1)), poses)
    truth = animals(50, 2)
    return float((prior(discover(truth)) - truth).norm(dim=-1).mean())


def test_fifty_poses_in_any_units_name_an_animal_that_faces_both_ways():
    poses = animals(50, 3)
    error = error_on_unseen(poses)
    assert error < 0.06  # a leg is 0.44 long, and the mean pose is 0.4 away
    assert error_on_unseen(300 * poses + 1000) == pytest.approx(error, rel=0.01)


def test_mirroring_supplies_the_side_that_the_poses_lack():
    poses = animals(50, 3, facing=(1,))
    poses = torch.cat((poses, poses[:, 5:]), dim=1)  # a left and a right tail, to have a pair
    errors = []
    for flip_pairs in ((), ((5, 6),)):
        prior = ShapeModel(num_landmarks=20, num_keypoints=7, flip_pairs=flip_pairs).double()
        truth = animals(150, 1)
        prior.learn_unpaired(discover(truth), poses)
        errors.append(float((prior(discover(truth))[:, :6] - truth).norm(dim=-1).mean()))
    assert errors[1] < 0.04 < 0.15 < errors[0]


def test_poses_of_the_same_crop_place_keypoints_that_landmarks_do_not_reach():
    def crop(seed):  # a static animal in a fixed crop, with a point far above its back
        poses = animals(150, seed, facing=(1,))
        poses = (poses - poses[:, 1:2]) / (poses[:, 1:2] - poses[:, 2:3]).norm(dim=-1, keepdim=True)
        return torch.cat((poses, poses[:, 1:2] - torch.tensor([0.0, 2.0])), dim=1) / 2

    truth, errors = crop(1), []
    for same_crop in (False, True):
        prior = ShapeModel(num_landmarks=20, num_keypoints=7, same_crop=same_crop).double()
        prior.learn_unpaired(discover(truth), crop(2))
        errors.append(float((prior(discover(truth)) - truth).norm(dim=-1).mean()))
    assert errors[1] < 0.03 < 0.15 < errors[0]


def test_keypoints_follow_a_shift_and_a_zoom():
    prior, landmarks = (
        ShapeModel(num_landmarks=20, num_keypoints=6),
        discover(animals(30, 1)).float(),
    )
    prior.learn_unpaired(landmarks, animals(30, 2))
    torch.testing.assert_close(prior(2 * landmarks + 0.3), 2 * prior(landmarks) + 0.3)


def test_moments_are_matched_by_the_optimal_transport_of_gaussians(monkeypatch):
    monkeypatch.setattr("components.priors.shape_model.MODE_NOISE", 0.0)
    rng = np.random.default_rng(0)
    x, y = (rng.normal(size=(40, 4)) @ rng.normal(size=(4, 4)) + shift for shift in (0, 3))
    root = sqrtm(np.cov(y.T))  # the closed form from the other side than the code's
    transport = root @ np.linalg.inv(sqrtm(root @ np.cov(x.T) @ root)) @ root
    moved = match_moments(*(torch.tensor(v).view(40, 2, 2) for v in (x, y)))
    np.testing.assert_allclose(moved.flatten(1), y.mean(0) + (x - x.mean(0)) @ transport, atol=1e-6)


def test_identical_poses_and_collapsed_landmarks_give_finite_keypoints():
    prior, landmarks = ShapeModel(num_landmarks=3, num_keypoints=6), torch.zeros(5, 3, 2)
    prior.learn_unpaired(landmarks, animals(1, 0).expand(4, -1, -1))
    assert prior(landmarks).isfinite().all()


@pytest.mark.parametrize(
    ("landmarks", "poses", "message"),
    [
        ((9, 20), (1, 6), "at least 2 complete poses, and has 1"),
        ((9, 16), (9, 6), "images need num_landmarks=16, not 20"),
        ((9, 20), (9, 17), "poses need num_keypoints=17, not 6"),
    ],
)
def test_wrong_sizes_are_named(landmarks, poses, message):
    prior = ShapeModel(num_landmarks=20, num_keypoints=6)
    with pytest.raises(ValueError, match=message):
        prior.learn_unpaired(torch.rand(*landmarks, 2), torch.rand(*poses, 2))
