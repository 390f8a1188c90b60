"""A generated figure whose two legs look alike and swing, with exact masks, flow and joints."""

import cv2
import numpy as np
import torch

HIPS = np.array([[-0.3, -0.1], [0.3, -0.1]])
TRUNK_CENTRE, TRUNK_AXES = (0.0, -0.35), (0.6, 0.35)
LEG_LENGTH, LEG_WIDTH = 0.85, 0.11


def feet(t):
    """Return the two feet (2, 2) in [-1, 1]."""
    angles = 0.3 * np.sin(0.4 * t + np.array([0, np.pi]))
    return HIPS + LEG_LENGTH * np.column_stack([np.sin(angles), np.cos(angles)])


def cells(size):
    axis = (2 * np.arange(size) + 1) / size - 1
    return np.stack(np.meshgrid(axis, axis), axis=-1)


def body(t, size):
    """Return each pixel's part (0 ground, 1 trunk, 2 and 3 legs), and how far down a leg it is."""
    xy = cells(size)
    parts, along = np.zeros((size, size), int), np.zeros((size, size))
    for part, hip, foot in zip((2, 3), HIPS, feet(t)):
        share = ((xy - hip) @ (foot - hip) / LEG_LENGTH**2).clip(0, 1)
        is_leg = np.linalg.norm(xy - hip - share[..., None] * (foot - hip), axis=-1) < LEG_WIDTH / 2
        parts[is_leg], along[is_leg] = part, share[is_leg]
    parts[(((xy - TRUNK_CENTRE) / TRUNK_AXES) ** 2).sum(axis=-1) < 1] = 1
    return parts, along


def motion(t, other, size):
    """Return where each pixel (size, size, 2) of frame t is in another frame."""
    parts, along = body(t, size)
    xy = cells(size)
    for part, step in zip((2, 3), feet(other) - feet(t)):
        xy[parts == part] += along[parts == part, None] * step
    return torch.tensor(xy).float()


def features(t, size=16, channels=32):
    """Return looks (C, size, size) that vary over the trunk and along a leg, but not among legs."""
    parts, along = body(t, 6 * size)
    places = np.where((parts > 1)[..., None], (2 + along)[..., None], cells(6 * size))
    rng = np.random.default_rng(0)
    looks = np.cos(places @ rng.normal(0, 4, (2, channels)) + rng.uniform(0, 7, channels))
    looks[parts == 0] = 0.2
    return torch.nn.functional.avg_pool2d(torch.tensor(looks).float().movedim(-1, 0), 6)


def image(t, size=96):
    """Return a frame (size, size, 3) uint8 with a textured figure on dark ground."""
    parts, along = body(t, size)
    noise = np.random.default_rng(0).integers(120, 256, (12, 12, 3), dtype=np.uint8)
    frame = cv2.resize(noise, (size, size), interpolation=cv2.INTER_CUBIC)
    frame[parts > 1] = np.outer(along[parts > 1], (0, 130, -130)) + np.array((250, 120, 250))
    frame[parts == 0] = 30
    return frame
