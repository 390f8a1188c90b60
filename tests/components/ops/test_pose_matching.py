"""Keypoints from unpaired poses, for a generated animal that faces either way."""

import torch

from components.ops.grid import plane
from components.ops.stats.pose_matching import fit_keypoint_map

# the head is raised, which tells the outline's two ends apart
POSE = torch.tensor([[0.6, -0.6], [0.3, 0.0], [-0.6, 0.0], [0.3, 0.6], [-0.6, 0.6]])


def draw_poses(count):
    poses = POSE + 0.06 * torch.randn(count, *POSE.shape)
    poses[::2, :, 0] *= -1
    return poses


def test_each_keypoint_gets_the_features_of_its_own_part():
    torch.manual_seed(0)
    truth, cells = draw_poses(40), plane(16, 16, like=POSE)
    distances = (cells[None, :, :, None] - truth[:, None, None]).norm(dim=-1)
    parts = (-distances.square() / 0.05).exp()
    features = parts @ torch.randn(len(POSE), 12) + 0.05 * torch.randn(40, 16, 16, 12)
    masks = distances.amin(dim=-1) < 0.25
    weight, bias = fit_keypoint_map(features, masks, 30 * draw_poses(30) + 100)
    maps = (features @ weight.T + bias) * masks[..., None]
    found = cells.flatten(0, 1)[maps.flatten(1, 2).argmax(dim=1)]
    assert (found - truth).norm(dim=-1).mean() < 0.12  # a cell is 0.125 wide
