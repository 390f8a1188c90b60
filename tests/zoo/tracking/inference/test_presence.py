"""An animal is reported where one is, whatever number is given, and nowhere else."""

from dataclasses import replace

import numpy as np
import pytest

import zoo
from components.data.media.frame import Frame
from registry.instances import Detections
from registry.thresholds import DEFAULT_THRESHOLDS, PredictThresholds
from tests.support.tiny.colour_animals import draw, make_model
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.pose import PoseEstimator
from zoo.tracking.inference.chain.presence import OnlinePresence, find_present
from zoo.tracking.inference.chain.zoom import choose_zoom
from zoo.tracking.training.presence import calibrate_presence, erase_animals

THRESHOLDS = replace(DEFAULT_THRESHOLDS, max_faint_frames=2)
# A capital is a clear instance, and the letter is its place; a dot is a frame without any.
PLACES = {"a": 0.0, "b": 40.0, "c": 45.0, "z": 500.0}


def estimates(frames):
    letters = "".join(frames).replace(".", "")
    peaks = np.ones((len(letters), 1, 1, 3))
    peaks[:, 0, 0, 0] = [PLACES[letter.lower()] for letter in letters]
    scores = np.array([0.8 if letter.isupper() else 0.2 for letter in letters])
    counts = np.array([len(frame.strip(".")) for frame in frames])
    return Estimates(counts, scores, np.full(len(letters), 100.0), peaks)


def kept(frames, is_video=True):
    is_present = find_present(estimates(frames), THRESHOLDS, is_video)
    return "".join(np.array(list("".join(frames).replace(".", "")))[is_present])


@pytest.mark.parametrize(
    ("frames", "expected"),
    [
        ("zzzzAAA", "AAA"),  # a corner, before the animal is put in
        ("zzzz", ""),
        ("AaaaaaaA", "AaaaaaaA"),  # it grooms itself
        ("Aaaaaaa", "Aaaaaaa"),  # until the recording ends
        ("Aaaaaa.A", "AaaA"),
        (".aaaaA", "aaA"),
        ("AaabbaaA", "AaabbaaA"),  # its unclear pose jumps about
        ("AaacccccaA", "AaaaA"),
        (["AZ", "Aa", "Az"], "AZAA"),  # the first animal explains only one of its successors
    ],
)
def test_a_faint_instance_in_a_video_needs_a_clear_one_before_or_after_it(frames, expected):
    assert kept(frames) == expected


def test_a_faint_instance_in_an_image_must_touch_a_clear_one():
    assert kept(["Ab", "Az", "a", "."], is_video=False) == "AbA"


def test_frame_by_frame_a_faint_instance_is_kept_only_shortly_after_a_clear_one():
    keep = OnlinePresence(THRESHOLDS)
    counts = [len(keep(estimates([frame])).scores) for frame in "aAaaaaAz"]
    assert counts == [0, 1, 1, 1, 0, 0, 1, 0]


def faded(image, gain):
    return np.rint(image * np.array([1, gain, 1])).astype(np.uint8)


def test_a_given_number_is_an_upper_limit():
    model, animal = make_model(), draw([[60, 40], [88, 40]])
    model.predict_thresholds = PredictThresholds(min_presence=0.9, min_expected_score=0.5)
    stain = faded(draw([[160, 100], [188, 100]]), 0.47)
    [found] = TopDown.of_model(model).detect([Frame(stain)], 1.0)
    assert 0.5 < found.scores[0] < 0.9
    tracks = zoo.predict(model, [stain] * 3 + [animal | stain] * 3, fps=10, num_individuals=2)
    assert np.isfinite(tracks.xy[..., 0, 0]).sum(axis=1).tolist() == [0, 0, 0, 1, 1, 1]


def test_clear_keypoints_make_up_for_a_low_score_of_the_detector():
    found = estimates(["a", "a"])
    found.peaks[1, ..., 2] = 0.5
    thresholds = replace(THRESHOLDS, clear_keypoint_score=0.85)
    assert find_present(found, thresholds, is_video=False).tolist() == [True, False]


@pytest.mark.slow
@pytest.mark.parametrize("noise", [0, 25])
def test_an_object_is_no_animal_while_that_is_away_but_a_sleeping_animal_stays(noise):
    model, rng = make_model(), np.random.default_rng(0)
    resting = faded(draw([[160, 100], [188, 100]]), 0.8)
    frames = [resting] * 8 + [resting | draw([[x, 40], [x + 28, 40]]) for x in range(20, 180, 10)]
    frames = [
        np.maximum(f, rng.integers(noise + 1, size=(140, 250, 1), dtype="u1")) for f in frames
    ]

    def count(tolerance, num_individuals):
        model.predict_thresholds = PredictThresholds(
            min_instance_score=0.5, min_expected_score=0.5, scenery_tolerance=tolerance
        )
        tracks = zoo.predict(model, frames, fps=10, num_individuals=num_individuals)
        return np.isfinite(tracks.xy[..., 0, 0]).sum(axis=1).tolist()

    assert count(0, 1) == [1] * 24
    assert count(8, 1) == [0] * 8 + [1] * 16
    assert count(8, 2) == [1] * 8 + [2] * 16


@pytest.mark.parametrize("ratio", [0, 0.8])
def test_a_wider_view_finds_what_the_detector_has_lost_but_no_animal_in_an_empty_frame(ratio):
    model, pose = make_model(single=True, min_mean_score=0.5), [[30, 40], [58, 44]]
    model.predict_thresholds = PredictThresholds(
        min_instance_score=0.5, min_presence=0.5, min_expected_score=0.5, fallback_score_ratio=ratio
    )
    without_body = faded(draw(pose, (80, 80)), 0)
    lost, empty = zoo.predict(model, [without_body, 0 * without_body], fps=1).xy[:, 0]
    np.testing.assert_allclose(lost, pose if ratio else np.nan, atol=1.5)
    assert np.isnan(empty).all()


def test_a_live_row_stays_on_its_animal_and_the_other_is_mentioned(capsys):
    model = make_model(single=True)
    model.predict_thresholds = PredictThresholds(min_instance_score=0.5)
    live = zoo.LivePredictor(model)
    first, second = draw([[60, 40], [88, 40]]), draw([[160, 100], [188, 100]])
    frames = [first, *(faded(first, 0.55) | second for _ in range(6))]
    assert [round(live(frame).xy[0, 0, 1] / 10) for frame in frames] == [4] * 7
    assert capsys.readouterr().err.count("more animals than 1") == 1


def test_a_crop_that_every_zoom_proposes_is_estimated_once(monkeypatch):
    model, passes = make_model(min_mean_score=0.5), []
    detection, estimate = TopDown.of_model(model), PoseEstimator.estimate
    same = Detections(np.array([[74.0, 40]]), np.array([48.0]), np.ones(1))
    monkeypatch.setattr(model.instance_detector, "any_size", True)
    monkeypatch.setattr(TopDown, "detect", lambda _, frames, zoom: [same] * len(frames))
    monkeypatch.setattr(PoseEstimator, "estimate", lambda *a: passes.append(1) or estimate(*a))
    assert choose_zoom(detection, PoseEstimator(model), [Frame(draw([[60, 40], [88, 40]]))]) == 1
    assert len(passes) == 1


def test_an_empty_arena_is_made_only_if_the_camera_stands_and_the_animal_moves():
    rng = np.random.default_rng(0)
    floor = rng.integers(256, size=(40, 90, 3), dtype=np.uint8)

    def film(places, pan=0):
        frames = []
        for t, x in enumerate(places):
            image = np.roll(floor, pan * t, axis=1)
            image[15:25, x - 5 : x + 5] = 0
            frames.append((image, np.array([[x, 20, 14]])))
        return frames

    np.testing.assert_array_equal(erase_animals(film([10, 10, 10, 10, 70])), floor)
    assert erase_animals(film([10, 12, 10, 14])) is None
    assert erase_animals(film([10, 30, 50, 70], pan=3)) is None


def test_the_threshold_lies_between_the_scores_with_and_without_an_animal():
    assert calibrate_presence(np.full(9, 0.8), np.full(2, 0.2)) == 0.4
    assert calibrate_presence(np.full(9, 0.8), np.full(2, 0.01)) == 0.15
