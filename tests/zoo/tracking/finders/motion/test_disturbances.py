"""The automatic crop under hands, shadows and changes of light, in scenes with known positions."""

import tempfile

import cv2
import numpy as np
import pytest
from scipy import ndimage

from components.data.media import frame_cache
from components.data.motion.blobs import mask_blobs
from components.data.motion.lighting import estimate_gain
from tests.support.tiny.recordings import HEIGHT, WIDTH, animal, find_by_motion, floor
from zoo.tracking.finders.motion.crop_notes import format_frames

LENGTH, SIZE, SKIN = 80, 8, (230, 90, 70)
SCENE = floor()
ROWS, COLUMNS = np.mgrid[:HEIGHT, :WIDTH]


def path(t):
    return 40 + 1.8 * t, 80 + 30 * np.sin(t / 14)


def film(disturb):
    return [disturb(animal(SCENE, *path(t), SIZE), t) for t in range(LENGTH)]


def light(frame, gain):
    return np.clip(frame * gain, 0, 255).round().astype(np.uint8)


def shadow(frame, x, y):
    depth = 0.5 * np.exp(-((COLUMNS - x) ** 2 + (ROWS - y) ** 2) / (2 * 30**2))
    return light(frame, 1 - depth[..., None])


def hand(frame, x, y):
    """Draw an arm from the lower border up to a point."""
    return cv2.rectangle(frame.copy(), (round(x) - 22, round(y)), (round(x) + 22, HEIGHT), SKIN, -1)


def run(frames):
    return find_by_motion(lambda: iter(frames), 25.0)


def assert_follows(crop, where=path):
    centers = crop.crops[:, :2] + crop.crops[:, 2:] / 2
    assert (crop.start, len(centers)) == (0, LENGTH)
    assert np.abs(centers - [where(t) for t in range(LENGTH)]).max() < SIZE
    assert 4 * SIZE < crop.crops[0, 2] < 9 * SIZE  # with its tail, the animal is 6 sizes long


@pytest.mark.slow
@pytest.mark.parametrize(
    ("gain", "percent"),
    [
        (lambda t: 1 - 0.4 * t / (LENGTH - 1), 60),
        (lambda t: 1 if t < 40 else 0.5, 50),
        (lambda t: 1 if t < 50 else 1.6, 62.5),  # overexposes much of the floor
        (lambda t: 0.7 if t % 2 else 1, 70),
    ],
    ids=["fade", "step", "glare", "flicker"],
)
def test_a_change_of_light_is_measured_and_does_not_move_the_crop(gain, percent):
    result = run(film(lambda frame, t: light(frame, gain(t))))
    [crop], [note] = result.tracks, result.notes
    assert_follows(crop)
    assert note.startswith("the light changes, down to ")
    assert int(note.split()[5]) == pytest.approx(percent, abs=3)


def test_the_gain_of_each_channel_ignores_the_subject():
    frame = light(animal(SCENE, 100, 90, 30), np.array([0.5, 0.7, 1.1]))
    np.testing.assert_allclose(estimate_gain(frame, SCENE), [0.5, 0.7, 1.1], atol=0.01)


@pytest.mark.slow
@pytest.mark.parametrize(
    "disturb",
    [
        lambda frame, t: shadow(frame, WIDTH + 40 - 4 * t, 90),
        lambda frame, t: light(frame, 1 - 0.5 * (t > 50) * COLUMNS[..., None] / WIDTH),
    ],
    ids=["shadow across the animal", "lamp on one side"],
)
def test_uneven_light_is_neither_a_subject_nor_a_moving_camera(disturb):
    result = run(film(disturb))
    [crop] = result.tracks
    assert_follows(crop)
    assert all("light changes" in note or "shadow" in note for note in result.notes)


def test_a_shadow_alone_is_no_subject():
    result = run([shadow(SCENE, 30 + 6 * t, 90) for t in range(30)])
    assert result.tracks == []
    assert result.notes == ["only light and shadows change in it, so the whole image is used."]


@pytest.mark.slow
@pytest.mark.parametrize(
    "tip", [lambda t: (200, 60), lambda t: np.add(path(t), (0, 5))], ids=["apart", "touching"]
)
def test_a_hand_is_ignored_and_its_frames_are_named(tip):
    result = run(film(lambda frame, t: hand(frame, *tip(t)) if 20 <= t < 45 else frame))
    [crop] = result.tracks
    assert_follows(crop)
    assert result.notes == [
        "something at the edge of the image, such as a hand or a shadow, is ignored in "
        "frames 20-44."
    ]


@pytest.mark.parametrize(
    ("hide", "cause"),
    [
        (lambda frame, t: hand(frame, path(t)[0], 50), "such as a hand"),
        (lambda frame, t: light(frame, 0.02), "too dark to find a subject in frames 36-53."),
    ],
    ids=["hand", "darkness"],
)
def test_the_crop_is_unsure_while_the_animal_is_hidden(hide, cause):
    """For longer than the half second that a track waits otherwise."""
    result = run(film(lambda frame, t: hide(frame, t) if 36 <= t < 54 else frame))
    [crop] = result.tracks
    assert_follows(crop)
    assert cause in result.notes[0]
    assert result.notes[1].startswith("the crop is unsure in frames 36-53,")


def test_a_jump_to_something_else_is_reported():
    def drop_box(frame, t):
        return cv2.rectangle(frame, (170, 120, 40, 40), SKIN, -1) if 10 <= t < 14 else frame

    [note] = run(film(drop_box)).notes
    assert note.startswith("the crop is unsure in frames 10, 14,")


def test_an_animal_that_enters_and_leaves_is_no_intruder():
    result = run(film(lambda frame, t: animal(frame, 3 * t, 160, SIZE)))
    assert [(crop.start, len(crop.crops)) for crop in result.tracks] == [(0, LENGTH)] * 2
    assert not any("hand" in note for note in result.notes)


def test_two_animals_keep_their_clips_under_a_hand_and_in_dim_light():
    def other(t):
        return 160 - 1.5 * t, 25

    def disturb(frame, t):
        frame = animal(frame, *other(t), SIZE)
        return light(hand(frame, 205, 120) if 10 <= t < 30 else frame, 1 if t < 50 else 0.6)

    frames = film(disturb)
    result = run(frames)
    upper, lower = sorted(result.tracks, key=lambda crop: crop.crops[0, 1])
    assert_follows(upper, other)
    assert_follows(lower)
    alone = list(lower.erase_others(frames[lower.start : 61]))[-1]
    expected = light(animal(SCENE, *path(60), SIZE), 0.6)
    assert np.abs(alone.astype(int) - expected).max() < 10


def test_blobs_are_the_connected_regions_of_a_mask():
    noise = ndimage.gaussian_filter(np.random.default_rng(0).normal(size=(90, 120)), 2)
    mask = (noise > 0.08).astype(np.uint8)
    mask[20:60, 20:60], mask[25:55, 25:55], mask[35:45, 35:45] = 1, 0, 1  # an island in a ring
    labels, _ = ndimage.label(mask, np.ones((3, 3)))
    expected = {
        (x.start, y.start, x.stop - x.start, y.stop - y.start, area)
        for label, (y, x) in enumerate(ndimage.find_objects(labels), 1)
        if (area := (labels == label).sum()) >= 25
    }
    blobs = {(*blob[:4], blob.area): blob for blob in mask_blobs(mask)}
    assert set(blobs) == expected
    assert blobs[35, 35, 10, 10, 100][4:6] == pytest.approx((39.5, 39.5))


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["too long", "no temporary folder"])
def test_a_recording_that_cannot_be_cached_is_read_again(fault, monkeypatch, tmp_path):
    if fault == "too long":
        monkeypatch.setattr(frame_cache, "MAX_CACHE_BYTES", 50_000)
    else:
        monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "missing"))
    frames, passes = film(lambda frame, t: frame), []
    [crop] = find_by_motion(lambda: passes.append(None) or iter(frames), 25.0).tracks
    assert_follows(crop)
    assert len(passes) == 2


def test_frames_are_listed_briefly():
    assert format_frames([7]) == "frame 7"
    assert format_frames([5, 3, 4, 9, 11, 12, 20, 30, 31, 40]) == (
        "frames 3-5, 9, 11-12, 20 and 3 more"
    )


def test_a_scene_that_is_new_in_every_frame_points_to_another_finder():
    rng = np.random.default_rng(0)
    tiles = rng.integers(60, 220, (20, 15, 20, 3), np.uint8)
    result = run(list(tiles.repeat(6, axis=1).repeat(6, axis=2)))
    assert result.tracks == []
    assert "the camera moves" in result.notes[0]
    assert "--finder features" in result.notes[0]
