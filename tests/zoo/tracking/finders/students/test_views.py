"""The views of a student show what their masks, points and presence say."""

from types import SimpleNamespace

import numpy as np
import pytest

from components.data.motion.keyframe_choice import order_by_distance, select_spans
from components.datasets.point_tracks import PointTracks
from components.ops.pixel_coordinates import to_pixel
from tests.support.tiny.students import EYE, SIZE, disc, draw, iou
from zoo.tracking.finders.students.examples import load_examples, make_example, save_examples
from zoo.tracking.finders.students.stretches import drop_unsupported, find_unsure
from zoo.tracking.finders.students.views import Views

CENTER = (60, 50)


@pytest.fixture(scope="module")
def example():
    [frame] = draw(lambda t: CENTER, 1, other=lambda t: (180, 60))
    points = np.array([[*np.add(CENTER, EYE), 1.0]])
    return make_example(frame, disc(CENTER).astype(np.float32), (0, 0, *SIZE), points)


def is_red(image):
    red, green, blue = np.moveaxis(image.astype(int), -1, 0)
    return (red > green + 50) & (red > blue + 50)


@pytest.mark.parametrize("mirror", [False, True])
def test_masks_and_points_follow_the_image(example, mirror):
    views = Views([example], 64, 1.25, rotation=180, mirror=mirror)
    items = [views.draw(0, np.random.default_rng(seed)) for seed in range(150)]
    present = [item for item in items if item["presence"] == 1]
    overlaps = [iou(is_red(item["target"]), item["finder_mask"] > 0.5) for item in present]
    assert np.percentile(overlaps, 10) > 0.8
    colours = []
    for item in (item for item in present if item["visible"][0]):
        x, y = np.rint(to_pixel(item["keypoints"][0], 64)).astype(int)
        colours.append(item["target"][y, x].argmax())
    assert np.mean(np.equal(colours, 1)) > 0.9  # the others are hidden
    absent = [item for item in items if item["presence"] == 0]
    assert 0.1 < len(absent) / len(items) < 0.4
    assert not any(item["visible"].any() for item in absent)


def count_absent(example, shows):
    """Return how many of some views teach that what they show is no subject."""
    views = Views([example], 32, 1.25)
    items = (views.draw(0, np.random.default_rng(seed)) for seed in range(300))
    absent = [each for each in items if each["presence"] == 0 and each["finder_mask"].min() == 0]
    return sum(bool(shows(item["target"])) for item in absent)


def draw_small_subject(rivals=(), other=(90, 90, 90)):
    """Return the example of a red square in a large grey frame, with another square beside it."""
    frame, mask = np.full((240, 320, 3), 90, np.uint8), np.zeros((240, 320), np.float32)
    frame[40:60, 40:60], mask[40:60, 40:60] = (220, 30, 30), 1
    frame[150:170, 250:270] = other
    return make_example(frame, mask, (0, 0, 320, 240), rivals=rivals)


def test_what_has_the_colours_of_the_subject_is_often_shown_as_absent():
    def shows_square(image):
        return np.ptp(image[12:20, 12:20].astype(int), axis=-1).max() > 100

    colours = (220, 30, 30), (30, 30, 220)
    alike, unlike = (count_absent(draw_small_subject(other=each), shows_square) for each in colours)
    assert alike > 15
    assert unlike < 5


def test_a_stored_rival_is_often_shown_as_absent(tmp_path):
    example = draw_small_subject([(250, 150, 20, 20)], other=(30, 30, 220))
    save_examples(tmp_path / "examples.npz", [example])
    [read] = load_examples(tmp_path / "examples.npz")
    assert count_absent(read, lambda image: image[16, 16, 2] > 2 * int(image[16, 16, 0])) > 15


def test_views_are_as_wide_as_the_windows_of_a_search():
    views = Views([draw_small_subject()], 64, 1.25)
    items = [views.draw(0, np.random.default_rng(seed)) for seed in range(300)]
    # The square has 20 pixels, so it fills 1 % of a window of 200.
    wide = [item for item in items if 0 < item["finder_mask"].mean() < 0.01]
    assert sum(item["presence"] == -1 for item in wide) >= 3


def test_another_subject_of_the_frame_is_never_taught_as_absent():
    [frame] = draw(lambda t: CENTER, 1)
    crowded = make_example(frame, disc(CENTER).astype(np.float32), (0, 0, *SIZE), None, False)
    views = Views([crowded], 32, 1.25)
    items = [views.draw(0, np.random.default_rng(seed)) for seed in range(60)]
    assert {float(item["presence"]) for item in items} == {0, 1}
    np.testing.assert_allclose(crowded.points, [[*CENTER, 1]], atol=0.1)


def test_a_large_frame_is_shrunk_with_its_points(example, tmp_path):
    [frame] = draw(lambda t: CENTER, 1)
    large = frame.repeat(10, axis=0).repeat(10, axis=1)
    points = np.array([[*(10 * np.add(CENTER, EYE) + 4.5), 1.0]])
    shrunk = make_example(large, disc(CENTER).astype(np.float32), (0, 0, 2400, 1200), points)
    save_examples(tmp_path / "examples.npz", [example, shrunk])
    _, read = load_examples(tmp_path / "examples.npz")
    pixels = read.decode()
    assert pixels.shape[1] <= 1280
    x, y = np.rint(read.points[0, :2]).astype(int)
    assert pixels[y, x, :3].argmax() == 1
    assert iou(is_red(pixels[..., :3]), pixels[..., 3] > 127) > 0.9


def test_brief_doubts_are_no_stretch_and_brief_pauses_end_none():
    presence = np.ones(40)
    presence[[3, 10, 11, 12, 14, 15]] = 0.5
    presence[25:35] = 0
    assert find_unsure(presence, fps=15) == [range(10, 16)]
    assert find_unsure(np.array([0.5, np.nan, 1]), fps=0) == [range(1)]


def test_a_doubt_that_lasts_leaves_its_frames_empty():
    presence = np.array([1, 0.5, 0.5, 1, 0.5, 0.5, 0.5, 0.5, 0.5, 0.5, 0.9])
    assert np.flatnonzero(drop_unsupported(presence, fps=2) == 0).tolist() == [6, 7]


def test_spans_are_bounded_and_reach_both_ends():
    for length in (18_000, 108_000):
        times = [t for _, t in select_spans([length], 320, 8, 4)]
        assert len(times) == 320
        assert times[:4] == [0, 8, 16, 24]
        assert times[-1] > length - 64


def test_each_frame_is_the_farthest_from_those_before_it():
    assert list(order_by_distance([0, 10, 50, 60, 100], [0])) == [100, 50, 10, 60, 0]


@pytest.mark.parametrize(("length", "step"), [(100, 1), (300, 3), (18_000, 4)])
def test_a_longer_clip_has_fewer_keyframes_as_far_as_the_flow_reaches(length, step):
    clips = SimpleNamespace(clip_ranges=lambda: [("clip", range(length))])
    encoder = SimpleNamespace(fills=("features", "foreground"))
    tracks = PointTracks(
        frame_dataset=clips, encoder=encoder, num_landmarks=2, max_frames=320, dense_frames=110
    )
    assert len(tracks) == min(length // step, 320)
