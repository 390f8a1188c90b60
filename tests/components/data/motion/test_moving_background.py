"""Filled backgrounds, against the scenery that generated frames were cut from."""

import cv2
import numpy as np
import pytest
import torch

from components.data.motion.moving_background import MovingBackground, View
from components.rendering.context_background import context_background

HOLE = np.s_[20:76, 70:90]


def pan(length, speeds):
    """Frames whose upper and lower halves pass at these speeds."""
    noise = np.random.default_rng(0).integers(0, 256, (16, 50, 3), np.uint8)
    world = cv2.resize(noise, (300, 96), interpolation=cv2.INTER_CUBIC)
    halves = list(zip(np.split(world, 2), speeds, strict=True))
    return np.array([np.vstack([h[:, v * t :][:, :160] for h, v in halves]) for t in range(length)])


def fill(frames, t):
    hole = np.zeros(frames.shape[1:3], bool)
    hole[HOLE] = True
    views = [View(frame * ~hole[..., None], hole) for frame in frames]
    filled = MovingBackground(views.__getitem__, len(views)).fill(t)
    assert np.array_equal(filled[~hole], frames[t][~hole])
    return filled


@pytest.mark.parametrize("t", [0, 4, 8])
def test_a_pan_reveals_what_the_subject_hides(t):
    frames = pan(9, (4, 4))
    assert cv2.absdiff(fill(frames, t), frames[t])[HOLE].mean() < 4


def test_near_and_far_scenery_keep_their_own_speeds():
    frames = pan(11, (3, 5))
    errors = cv2.absdiff(fill(frames, 5), frames[5])[HOLE]
    assert max(errors[:12].mean(), errors[-12:].mean()) < 15  # a wrong speed gives about 60


@pytest.mark.parametrize("length", [1, 3])
def test_what_no_frame_shows_gets_the_colours_around_it(length):
    frames = np.full((length, 96, 160, 3), (30, 140, 200), np.uint8)
    assert np.array_equal(fill(frames, 0), frames[0])


def test_a_forecast_aligns_its_context():
    scenery = torch.from_numpy(pan(10, (4, 4))).movedim(-1, 1)[None] / 255
    masks = torch.zeros(1, 10, 1, 96, 160)
    masks[(..., *HOLE)] = 1
    frames = scenery * (1 - masks)
    errors = (context_background(frames, masks, frames[:, -1]) - scenery[:, -1]).abs()
    assert errors[(..., *HOLE)].mean() < 0.03
