"""Two limbs that swing, with features that only say which is further right, as real ones do."""

import cv2
import numpy as np
import torch

from components.data.motion.point_tracker import GRID_SIZE, Transition
from components.ops.grid import plane

PERIOD, LENGTH, PATCHES = 20, 60, 24
TIMES = np.arange(LENGTH)
STILL = [Transition(plane(GRID_SIZE, GRID_SIZE), plane(GRID_SIZE, GRID_SIZE))] * (LENGTH - 1)
TRUNK = (0, -0.4)


def walk():
    """Return two feet, their knees and the trunk, (T, 5, 2); the legs pass each other."""
    swing = 0.35 * np.cos(2 * np.pi * TIMES / PERIOD)
    return _pose(swing, foot_height=0.7, knee=(0.7 * swing, 0.42))


def clap():
    """Return two hands and their elbows, which bounce off each other before the trunk."""
    swing = 0.6 * np.abs(np.cos(2 * np.pi * TIMES / PERIOD))
    return _pose(swing, foot_height=-0.4, knee=(0.3 + swing / 3, -0.2))


def _pose(swing, foot_height, knee):
    columns = [(swing, foot_height), (-swing, foot_height), knee, (-knee[0], knee[1]), TRUNK]
    xy = [np.stack(np.broadcast_arrays(x, y, TIMES)[:2], axis=-1) for x, y in columns]
    return torch.tensor(np.stack(xy, axis=1)).float()


def by_side(xy):
    """Return the points of a model that keeps to whichever limb is further right."""
    is_crossed = xy[:, 0, 0] < xy[:, 1, 0]
    return torch.where(is_crossed[:, None, None], xy[:, [1, 0, 3, 2, 4]], xy)


def draw_features(xy):
    """Return (T, C, h, w): a look for feet, knees and trunk, and a weaker one for the side."""
    distances = (plane(PATCHES, PATCHES) - by_side(xy)[:, :, None, None]).norm(dim=-1)
    spots = torch.exp(-0.5 * (distances / 0.06) ** 2).nan_to_num()
    looks = torch.zeros(5, 64)
    looks[range(5), [0, 0, 1, 1, 2]] = 1
    looks[range(4), [3, 4, 3, 4]] = 0.4
    features = torch.einsum("tjhw,jc->tchw", spots, looks)
    return features + 0.02 * torch.randn(features.shape, generator=torch.manual_seed(0))


def draw_masks(xy):
    """Return the trunk and its limbs, (T, G, G) bool."""
    masks = np.zeros((len(xy), GRID_SIZE, GRID_SIZE), np.uint8)
    for mask, points in zip(masks, ((xy.numpy() + 1) * GRID_SIZE / 2 - 0.5).round().astype(int)):
        cv2.circle(mask, points[4].tolist(), 9, 1, -1)
        cv2.polylines(mask, [points[[0, 2, 4]], points[[1, 3, 4]]], False, 1, 2)
    return torch.from_numpy(masks > 0)
