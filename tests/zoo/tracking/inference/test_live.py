"""Frame by frame: the points of ``zoo.predict``, rows that stay with their animals, bad frames."""

import cv2
import numpy as np
import pytest
import torch

import zoo
from registry.contract import Landmarks, Outputs
from registry.errors import ConfigError
from tests.support.tiny.colour_animals import draw, make_model, truth
from tests.support.tiny.rodent_model import draw_rodent, load_plain, load_without_detector

pytestmark = pytest.mark.filterwarnings("ignore:.*unlike those that the model was trained on")


@pytest.fixture(scope="module")
def live():
    return zoo.LivePredictor(load_without_detector())


def blob(t):
    """A dark ellipse on a bright floor."""
    frame = np.random.default_rng(t).integers(130, 140, (120, 160, 3), np.uint8)
    return cv2.ellipse(frame, (60 + 9 * t, 60), (19, 9), 40 * t, 0, 360, (30, 25, 20), -1)


@pytest.mark.parametrize("load", [load_without_detector, load_plain])
@pytest.mark.slow
def test_points_are_those_of_predict_without_decoding_over_time(load, tmp_path):
    model, frames = load(), draw_rodent(4, 192)
    model.min_mean_score = 0.0  # so that neither looks for another zoom
    model.decode_over_time = False
    for t, frame in enumerate(frames):
        cv2.imwrite(str(tmp_path / f"{t}.png"), frame[..., ::-1])
    expected, live = zoo.predict(model, tmp_path, fps=30), zoo.LivePredictor(model)
    xy, confidence = map(np.stack, zip(*map(live, frames)))
    assert np.isfinite(expected.xy).all()
    assert live.names == list(expected.names)
    np.testing.assert_allclose(xy, expected.xy, atol=0.02)
    np.testing.assert_allclose(confidence, expected.confidence, atol=1e-3)


def test_gray_frames_and_views_give_the_points_of_their_rgb_copies(live):
    frame = blob(1)
    gray, bgr = frame[..., 0], frame[..., ::-1].copy()
    for given in gray, gray[..., None], bgr[..., ::-1], frame[::-1, ::2], bgr[::2, :, ::-1]:
        rgb = np.broadcast_to(np.atleast_3d(given), (*given.shape[:2], 3)).copy()
        np.testing.assert_array_equal(live(given).xy, live(rgb).xy)


@pytest.mark.parametrize(
    ("frame", "advice"),
    [
        (None, "not NoneType. Check that the camera"),
        ("a.png", "use zoo.predict"),
        (np.zeros((0, 8, 3), np.uint8), "empty"),
        (np.zeros((8, 8, 4), np.uint8), "alpha"),
        (np.zeros((3, 8, 8), np.uint8), "Move the channels"),
        (np.zeros((2, 8, 8, 3), np.uint8), "one frame at a time"),
        (np.zeros((8, 8, 3)), r"not \(8, 8, 3\) float64. Scale it"),
        (np.zeros((8, 8), np.uint16), "Scale it"),
    ],
)
def test_what_is_no_frame_is_refused(live, frame, advice):
    with pytest.raises(ValueError, match=advice):
        live(frame)


@pytest.mark.slow
@pytest.mark.parametrize("count", [None, 2])
def test_animals_keep_their_rows_and_absent_ones_are_empty(count):
    live = zoo.LivePredictor(make_model(), num_individuals=count)
    xy = np.stack([live(draw(poses[np.isfinite(poses[:, 0, 0])])).xy for poses in truth()])
    np.testing.assert_allclose(xy[:, xy[0, :, 0, 1].argsort()], truth(), atol=1)
    live.reset()
    empty = live(draw([]))
    assert empty.xy.shape == (count or 1, 2, 2)
    assert np.isnan(empty.xy).all()
    assert np.isnan(empty.confidence).all()


@pytest.mark.slow
def test_an_example_tells_the_size_of_the_animals():
    pose = np.array([(74, 40), (46, 40)])
    frame = draw([pose], (120, 80), zoom=4)
    live = zoo.LivePredictor(make_model(single=True, min_mean_score=0.6), example=frame)
    assert live.zoom > 2
    np.testing.assert_allclose(live(frame).xy[0], 4 * pose, atol=3)


def test_points_of_low_score_are_left_out_if_there_are_scores(live):
    every = live(blob(0))
    limit = float(np.median(every.confidence))
    some = zoo.LivePredictor(load_without_detector(), min_score=limit)(blob(0))
    np.testing.assert_array_equal(np.isnan(some.xy[..., 0]), every.confidence < limit)
    model = make_model()
    model.infers -= {"landmarks.score"}
    model.predict = lambda images, **_: Outputs(
        landmarks=Landmarks(xy=torch.zeros(len(images), 2, 2))
    )
    with pytest.raises(ConfigError, match="no confidence scores"):
        zoo.LivePredictor(model, min_score=0.5)
