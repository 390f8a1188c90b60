"""A cut ends every track, and a person's left and right stay the same until then."""

import cv2
import numpy as np
import pytest

import zoo
from components.data.media.frame import Frame
from components.data.media.recording import Recording
from components.data.media.video_writer import write_video
from components.data.motion.cuts import CutDetector
from registry.findings import collect_findings
from registry.instances import Identities, Instances
from tests.support.tiny.colour_animals import draw, make_model
from zoo.tracking.inference import predictor
from zoo.tracking.inference.chain.cuts import MAX_TRACKS, split_scenes, track_shots, watch_cuts
from zoo.tracking.inference.chain.left_right import choose_sides
from zoo.tracking.inference.chain.temporal_decoding import fuse_points
from zoo.tracking.inference.people import ANIMAL, PERSON

POSE = np.array([[74, 40], [46, 40]])


def scene(seed):
    grey = np.random.default_rng(seed).integers(0, 200, (12, 16, 1), np.uint8)
    return cv2.resize(grey.repeat(3, axis=2), (128, 96))


def film(*lengths):
    """Shots of different scenes, each with a figure in the same place."""
    figure = draw(POSE, (128, 96))
    shots = [np.where(figure.any(-1, keepdims=True), figure, scene(n)) for n in range(len(lengths))]
    return list(np.repeat(shots, lengths, axis=0))


@pytest.fixture(params=[PERSON, ANIMAL], ids=["person", "animal"])
def model(request, monkeypatch):
    monkeypatch.setattr(predictor, "noun_of", lambda model: request.param)
    model = make_model()
    model.keypoints["flip_pairs"] = []
    return model


def test_a_pan_or_a_change_of_exposure_is_no_cut():
    images = [scene(0), np.roll(scene(0), 10, axis=1), scene(0) // 2, scene(1), scene(1)]
    frames = watch_cuts(map(Frame, images), CutDetector())
    assert [len(list(scene)) for _, scene in split_scenes(frames)] == [3, 2]


def find_cuts(images):
    detector = CutDetector()
    for image in images:
        detector.update(image)
    return detector.frames


def test_a_hand_over_an_arena_is_no_cut_though_the_exposure_changes():
    arena = 170 + scene(0) // 16 + np.random.default_rng(0).integers(0, 8, (96, 128, 1), np.uint8)
    cv2.rectangle(arena, (6, 6), (121, 89), (150, 150, 150), 3)
    covered = (0.8 * arena).astype(np.uint8)
    cv2.line(covered, (140, 96), (60, 48), (60, 40, 30), 30)
    for finger in range(4):
        cv2.line(covered, (60, 48), (20, 12 + 22 * finger), (60, 40, 30), 8)
    assert find_cuts([arena] * 8 + [covered] * 8 + [arena] * 8) == []


def test_a_caption_and_a_logo_hide_no_cut():
    images = film(8, 8)
    for image in images:
        cv2.putText(image, "The evening news", (4, 88), 0, 0.42, (255, 255, 255))
        cv2.putText(image, "TV", (105, 12), 0, 0.4, (255, 255, 255))
    assert find_cuts(images) == [8]


def test_no_gap_is_filled_across_a_cut(model):
    images = film(6, 6)
    images[5], images[6] = scene(0), scene(1)
    tracks = zoo.predict(model, images, fps=25, num_individuals=1, fill_gaps=4, flow_interval=1)
    assert np.flatnonzero(np.isnan(tracks.xy[:, 0, 0, 0])).tolist() == [5, 6]


@pytest.mark.parametrize("interval", [1, 8])
def test_each_shot_has_its_own_tracks(model, interval, capsys):
    with collect_findings() as findings:
        xy = zoo.predict(model, film(5, 11, 2), fps=25, flow_interval=interval).xy
    values = {finding.code: finding.to_dict()["values"] for finding in findings}
    assert values["tracks_cut"]["cuts"] == [5, 16]
    by_shot = np.eye(3)[[1, 0, 2]]  # the person of the longest shot is the main subject
    assert np.array_equal(np.isfinite(xy[:, :, 0, 0]), by_shot.repeat((5, 11, 2), axis=0))
    assert "2 cuts end every track, the first before frame 5" in capsys.readouterr().err


def test_an_empty_recording_is_a_finding(model):
    with collect_findings() as findings:
        zoo.predict(model, [np.zeros((96, 128, 3), np.uint8)] * 2, fps=25)
    assert "nothing_found" in [finding.code for finding in findings]


def test_with_a_given_number_a_cut_is_a_doubtful_moment(model):
    tracks = zoo.predict(model, film(5, 4), fps=25, num_individuals=1, frames=slice(2, None))
    assert [(each.frame, each.reason) for each in tracks.doubtful] == [(5, "a cut")]


@pytest.mark.slow
def test_a_resumed_run_knows_the_earlier_cuts(model, tmp_path):
    write_video(clip := tmp_path / "clip.mp4", film(5, 20), 25)
    for _ in range(2):
        result = predictor.Predictor(model).run(Recording(clip), "clip", {0: tmp_path / "a"})
        lengths = np.isfinite(result.tracks.xy[:, :, 0, 0]).sum(axis=0).tolist()
        doubts = [each.frame for each in result.tracks.doubtful]
        is_counted = predictor.noun_of(model) is ANIMAL  # then its number is used again
        assert (lengths, doubts) == (([25], [5]) if is_counted else ([20, 5], []))


def test_given_identities_outlast_cuts_and_a_long_film_reuses_numbers():
    count = MAX_TRACKS + 2
    anchors = np.r_[1, -1, 1, [-1] * (count - 3)]
    poses = np.zeros((count, 1, 2)), np.ones((count, 1)), np.ones(count)
    instances = Instances(np.arange(count), *poses, anchors=anchors)
    found = track_shots(lambda x: Identities(x.anchors.clip(0)), instances, range(1, count), None)
    assert found.individuals.tolist() == [1, 0, 1, *range(2, MAX_TRACKS), 0]
    assert [each.frame for each in found.possible_switches] == [count - 1]


def walker():
    """Return the peaks (T, 4, 2, 3) of two pairs of joints, of which the second cross."""
    t = np.arange(20)
    swing = 15 * np.cos(t / 5)
    peaks = np.full((20, 4, 2, 3), np.nan)
    peaks[:, :, 0, 0] = np.column_stack((t + 10, t - 10, t + swing, t - swing))
    peaks[:, :, 0, 1] = 0, 0, 50, 54
    peaks[:, :, 0, 2] = 0.8
    return peaks


@pytest.mark.parametrize("order", [[0, 1, 2, 3], [1, 0, 3, 2], [0, 1, 3, 2]])
def test_exchanged_sides_are_put_back_and_legs_may_cross(order):
    peaks = walker()
    peaks[13:17] = peaks[13:17, order]
    found = choose_sides(peaks, 100, [(0, 1), (2, 3)])
    np.testing.assert_array_equal(found.reshape(20, 4, 3), walker()[:, :, 0])


def test_two_ankles_on_one_foot_take_the_weaker_peak_of_the_other():
    truth = walker()[:4]
    peaks = truth.copy()
    peaks[:, 3, 1] = truth[:, 3, 0] * (1, 1, 0.25)
    peaks[:, 3, 0] = truth[:, 2, 0]
    found = choose_sides(peaks, 100, [(0, 1), (2, 3)])
    np.testing.assert_array_equal(found[:, 1, :, :2], truth[:, 2:, 0, :2])


def test_fusion_lessens_jitter_and_keeps_steady_motion_and_leaps():
    truth = np.ones((40, 5, 3))
    truth[..., 0] = 3 * np.arange(40)[:, None]
    truth[20:, :, 1] = 60
    np.testing.assert_allclose(fuse_points(truth, 100, 25), truth, atol=0.02)
    noise = np.random.default_rng(0).normal(size=truth.shape) * (1, 1, 0)
    assert (fuse_points(truth + noise, 100, 25) - truth).std() < 0.65 * noise.std()
