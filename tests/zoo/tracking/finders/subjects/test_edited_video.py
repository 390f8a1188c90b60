"""Bars, repeated frames, dissolves, fades and fast pans, in generated footage."""

import cv2
import numpy as np
import pytest

from components.data.motion.analysis import analyze
from tests.support.tiny.handheld import shot
from tests.support.tiny.recordings import animal, search_frames
from zoo.tracking.finders.subjects.keyframes import read_keyframes

BARS = [(0, 0, 0), (0, 140, 0), (90, 0, 255), (30, 50, 16)]  # height, width and grey level


def film(seed, places, blur=0.0):
    """Return views of a random world; `blur` is the share of a step that the shutter is open."""
    rng, width = np.random.default_rng(seed), 200 + max(places)
    layers = [rng.normal(0, 30, (96 // cell, width // cell, 3)) for cell in (32, 12, 4)]
    world = 128 + sum(cv2.resize(layer, (width, 96)) for layer in layers)
    world = world.clip(0, 255).astype(np.uint8)
    return [
        cv2.blur(world[:, x : x + 160], (1 + int(blur * step), 1))
        for x, step in zip(places, np.diff(places, prepend=0))
    ]


def add_bars(frames, top, left, level):
    return np.pad(frames, ((0, 0), (top, top), (left, left), (0, 0)), constant_values=level)


def survey(frames, fps=25):
    return search_frames(frames, fps)


def cuts(frames):
    with survey(frames) as recording:
        return list(analyze(recording).camera.cuts)


def moving_iou(recording, masks):
    keyframe = read_keyframes(recording, 0.4)[1]
    truth = masks[keyframe.number]
    moving = cv2.resize(keyframe.moving, truth.shape[::-1]) > 127
    return (moving & truth).sum() / (moving | truth).sum()


@pytest.mark.parametrize("bars", BARS)
def test_the_camera_and_the_motion_are_measured_within_bars(bars):
    frames, masks = shot(pan=4)
    masks = add_bars(np.array(masks)[..., None], *bars[:2], 0)[..., 0]
    with survey(add_bars(frames, *bars)) as recording:
        assert analyze(recording).camera.moves
        point = np.array([[[bars[1] + 30.0, bars[0] + 20.0]]])
        moved = cv2.perspectiveTransform(point, analyze(recording).camera_steps[4])
        assert (moved - point).ravel() == pytest.approx((-4, 0), abs=0.7)
        assert moving_iou(recording, masks) > 0.4


def test_a_plain_background_is_no_bar():
    frames = [animal(np.full((96, 160, 3), 255, np.uint8), 70 + t, 48) for t in range(20)]
    with survey(frames) as recording:
        assert analyze(recording).picture_samples.shape[1:3] == (96, 160)


@pytest.mark.parametrize("pattern", [(2,), (3,), (1, 3, 2, 4)])
def test_repeated_frames_hide_no_motion(pattern):
    counts = np.resize(pattern, 20)
    frames, masks = (np.repeat(each, counts, axis=0) for each in shot(20, pan=6))
    frames += np.random.default_rng(0).integers(0, 2, frames.shape, np.uint8)
    with survey(frames) as recording:
        assert analyze(recording).distinct_frames == (counts.cumsum() - counts).tolist()
        assert analyze(recording).camera.moves
        assert moving_iou(recording, masks) > 0.4


@pytest.mark.parametrize("bars", BARS[:3])
@pytest.mark.parametrize(
    ("length", "through"), [(1, None), (8, None), (40, None), (9, 0), (30, 255)]
)
def test_a_transition_is_one_cut(length, through, bars):
    places = np.arange(length + 20) // 2
    first, second = np.array(film(0, places)), np.array(film(1, places))
    shares = np.clip((np.arange(len(places)) - 10) / length, 0, 1)[:, None, None, None]
    frames = (1 - shares) * first + shares * second
    if through is not None:
        gains = np.abs(2 * shares - 1)
        frames = gains * np.where(shares < 0.5, first, second) + (1 - gains) * through
    [cut] = cuts(add_bars(frames.astype(np.uint8), *bars))
    assert cut == pytest.approx(10 + length / 2, abs=1 + length / 4)


def test_light_that_goes_out_and_returns_is_no_cut():
    [frame] = film(0, [0])
    assert not cuts([(frame * abs(gain)).astype(np.uint8) for gain in np.linspace(-1, 1, 31)])


@pytest.mark.parametrize("length", [4, 12])
def test_a_fast_pan_is_no_cut(length):
    assert not cuts(film(0, np.cumsum([1] * 12 + [70] * length + [1] * 12), blur=0.4))


def test_photographs_and_slides_are_told_apart():
    photographs = [film(seed, [0])[0] + 5 * seed for seed in range(5)]
    with survey(photographs) as recording:
        assert analyze(recording).camera.takes_photographs
    assert cuts(np.repeat(photographs, 8, axis=0)) == [8, 16, 24, 32]
