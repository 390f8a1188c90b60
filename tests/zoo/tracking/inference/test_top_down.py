"""Detect, crop, find keypoints and track, with networks that read colours and so make no errors."""

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.data.media.frame import Frame
from components.data.media.recording import Recording
from components.data.media.video_writer import write_video
from registry.errors import ConfigError
from registry.instances import Detections, Identities
from registry.thresholds import PredictThresholds
from tests.support.tiny.colour_animals import NUM_FRAMES, SIDE, draw, make_model, truth
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.resume_file import EstimateLog
from zoo.tracking.inference.chain.tracking import put_main_first
from zoo.tracking.inference.predictor import Predictor


@pytest.fixture(scope="module")
def clip(tmp_path_factory):
    file = tmp_path_factory.mktemp("colours") / "clip.mp4"
    write_video(file, [draw(poses[np.isfinite(poses[:, 0, 0])]) for poses in truth()], 25)
    return file


@pytest.mark.parametrize("zoom", [1, 3])
def test_centres_are_in_pixels_of_a_frame_of_any_size(zoom):
    image = draw([[(35, 20), (7, 20)], [(230, 111), (230, 83)]], (251, 139), zoom)
    [found] = make_model().instance_detector.find_instances([image], 0.3, zoom)
    centers = found.centers[found.centers[:, 0].argsort()]
    np.testing.assert_allclose(centers / zoom, [(21, 20), (230, 97)], atol=0.7)
    np.testing.assert_allclose(found.sides, zoom * SIDE)


@pytest.mark.slow
@pytest.mark.parametrize("count", [None, 2])
def test_animals_keep_their_columns_and_absent_ones_are_empty(clip, count):
    tracks = zoo.predict(make_model(), clip, num_individuals=count)
    order = tracks.xy[0, :, 0, 1].argsort()
    np.testing.assert_allclose(tracks.xy[:, order], truth(), atol=2)


@pytest.mark.slow
def test_a_model_of_single_animals_says_that_it_sees_more(clip, capsys):
    assert zoo.predict(make_model(single=True), clip).xy.shape == (NUM_FRAMES, 1, 2, 2)
    assert "give their number with `num_individuals`" in capsys.readouterr().err
    assert zoo.predict(make_model(single=True), clip, num_individuals=2).xy.shape[1] == 2


def test_unrelated_images_have_as_many_columns_as_the_fullest(tmp_path, capsys):
    poses = [[(x + 28, 70), (x, 70)] for x in (20, 100, 180)]
    for count in (0, 3, 1):
        cv2.imwrite(str(tmp_path / f"{count}.png"), draw(poses[:count])[..., ::-1])
    tracks = zoo.predict(make_model(), tmp_path)
    xy = tracks.xy
    assert not tracks.tracked
    assert np.isfinite(xy[:, :, 0, 0]).sum(axis=1).tolist() == [0, 1, 3]
    np.testing.assert_allclose(xy[2, xy[2, :, 0, 0].argsort()], poses, atol=1)
    assert np.isnan(zoo.predict(make_model(), tmp_path / "0.png").xy).all()
    assert "no animal was found" in capsys.readouterr().err


@pytest.mark.slow
def test_larger_animals_than_in_training_are_found(tmp_path, capsys):
    pose = np.array([(74, 40), (46, 40)])
    cv2.imwrite(str(tmp_path / "near.png"), draw([pose], (120, 80), zoom=4)[..., ::-1])
    tracks = zoo.predict(make_model(single=True, min_mean_score=0.6), tmp_path / "near.png")
    np.testing.assert_allclose(tracks.xy[0, 0], 4 * pose, atol=3)
    assert "times as large as in training" in capsys.readouterr().err


def test_two_crops_of_one_animal_count_once():
    image = draw([[(114, 70), (86, 70)]])
    cv2.circle(image, (100, 87), 7, (0, 255, 0), -1)  # a second centre beside the same animal
    model = make_model()
    assert len(model.instance_detector.find_instances([image], 0.3, 1.0)[0].scores) == 2
    [found] = Predictor(model).make_chain().iter_estimates([Frame(image)])
    np.testing.assert_allclose(found.xy, [[(114, 70), (86, 70)]], atol=1)


@pytest.mark.slow
@pytest.mark.parametrize(
    "kept_bytes", [1500, *(pytest.param(n, marks=pytest.mark.slow) for n in (10, 32 + 100, -1))]
)
def test_an_interrupted_run_resumes_to_the_same_points(clip, tmp_path, kept_bytes):
    predictor, file = Predictor(make_model(), "colours"), tmp_path / "unfinished"

    def run():
        return predictor.run(Recording(clip), "clip", {0: file}).tracks.xy

    expected, stored = run(), file.read_bytes()
    file.write_bytes(stored[:kept_bytes])
    np.testing.assert_allclose(run(), expected, atol=1e-3)
    assert len(file.read_bytes()) == len(stored)


def test_resuming_starts_at_the_first_incomplete_frame(tmp_path):
    def frame(*xs):
        peaks = np.reshape([(x, 0, 1) for x in xs], (-1, 1, 1, 3))
        return Estimates.of_frame(np.ones(len(xs)), np.ones(len(xs)), peaks)

    file = tmp_path / "rows"
    EstimateLog((1, 1, 3), file, "key").extend([frame(5, 6), frame(), frame(7, 8)])
    file.write_bytes(file.read_bytes()[:-1])
    EstimateLog((1, 1, 3), file, "key").extend([frame(9)])
    found = EstimateLog((1, 1, 3), file, "key").to_estimates()
    assert (found.counts.tolist(), found.xy[:, 0, 0].tolist()) == ([2, 0, 1], [5, 6, 9])


@pytest.mark.parametrize("is_tracked", [True, False])
def test_the_main_subject_comes_first(is_tracked):
    sides = np.array([20.0, 60, 22, 20, 21, 22])  # of three individuals in two frames
    found = Estimates(np.array([3, 3]), np.ones(6), sides, np.zeros((6, 1, 1, 3)))
    ordered = put_main_first(Identities(np.tile([0, 1, 2], 2)), found, is_tracked)
    assert ordered.individuals.tolist() == [1, 0, 2, *([1, 0, 2] if is_tracked else [0, 1, 2])]


def test_a_part_beyond_the_picture_has_no_place():
    image = draw([[(200, 70), (228, 70)]])[:, :220]  # without the tail
    model = make_model()
    for xy in zoo.predict(model, image).xy[0], zoo.LivePredictor(model)(image).xy:
        np.testing.assert_allclose(xy[0], [(200, 70), (np.nan, np.nan)], atol=1.5)


class LowerFirst:
    """An online tracker that numbers the animals by their lanes."""

    def start(self, num_individuals):
        return lambda frame: (frame.xy[:, 0, 1] < 70).astype(int)


class OnlyUpper:
    """A tracker of whole recordings that discards the lower animal."""

    def track(self, instances, num_individuals):
        assert instances.fps == 25
        return Identities(np.where(instances.xy[:, 0, 1] < 70, 0, -1))


@pytest.mark.slow
def test_a_tracker_with_one_method_is_used_or_refused(clip):
    model = make_model()
    model.tracker = LowerFirst()
    np.testing.assert_allclose(zoo.predict(model, clip).xy, truth()[:, ::-1], atol=2)
    np.testing.assert_allclose(
        zoo.LivePredictor(model)(draw(truth()[0])).xy, truth()[0, ::-1], atol=1
    )
    model.tracker = OnlyUpper()
    upper = np.where([[[True]], [[False]]], truth(), np.nan)
    np.testing.assert_allclose(zoo.predict(model, clip).xy, upper, atol=2)
    with pytest.raises(ConfigError, match="OnlyUpper needs a whole recording"):
        zoo.LivePredictor(model)


def test_a_detector_needs_only_the_members_of_its_protocol(clip):
    class Green(torch.nn.Module):
        single = False

        def find_instances(self, frames, min_score, zoom):
            masks = ((frame[..., 1] > 128).astype(np.uint8) for frame in frames)
            centers = (cv2.connectedComponentsWithStats(mask)[3][1:] for mask in masks)
            return [Detections(xy, [SIDE] * len(xy), [1] * len(xy)) for xy in centers]

    model = make_model()
    model.instance_detector = Green()
    np.testing.assert_allclose(zoo.predict(model, clip).xy, truth(), atol=2)


def test_a_number_of_animals_needs_a_detector_and_must_be_positive(clip):
    with pytest.raises(ConfigError, match="has no detector"):
        zoo.predict("factorized-puppets", clip, num_individuals=2)
    with pytest.raises(ConfigError, match="1 or more, not 0"):
        zoo.predict(make_model(), clip, num_individuals=0)


def test_bilinear_crops_show_what_averaged_ones_do():
    noise = np.random.default_rng(0).integers(256, size=(40, 50, 3), dtype=np.uint8)
    frame = Frame(cv2.resize(noise, (500, 400), interpolation=cv2.INTER_CUBIC))
    found = Detections(np.array([[60.0, 200], [250, 200]]), np.array([277.0, 90]), np.ones(2))
    averaged = TopDown(None, 64).crop(frame, found)
    fast = TopDown(None, 64, thresholds=PredictThresholds(bilinear_crops=True)).crop(frame, found)
    for one, other in zip(averaged, fast, strict=True):
        assert np.array_equal(one.affine, other.affine)
        assert 0 < np.abs(one.image.astype(int) - other.image).mean() < 6
