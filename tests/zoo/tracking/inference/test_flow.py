"""Optical flow carries the points between keyframes, and gives way to the model where it cannot."""

from dataclasses import replace

import cv2
import numpy as np
import pytest

import zoo
from components.data.media.frame import Frame
from components.data.media.recording import Recording
from components.data.media.video_writer import write_video
from registry.thresholds import DEFAULT_THRESHOLDS
from tests.support.tiny.colour_animals import draw, make_model
from zoo.cli.app import main
from zoo.tracking.inference.chain import flow
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.flow import carry_poses
from zoo.tracking.inference.predictor import Predictor
from zoo.tracking.parts.pipelines.ensemble import Ensemble

LENGTH, SIZE = 41, (128, 96)


def wiggle(y=30):
    """(T, 2, 2): head and tail swing apart, so that no straight line joins two keyframes."""
    t = np.arange(LENGTH)
    x, swing = 30 + t, np.rint(5 * np.sin(t * np.pi / 8))
    return np.stack(([x + 14, y + swing], [x - 14, y - swing])).transpose(2, 0, 1).astype(float)


def film(*tracks, size=SIZE):
    return [draw(poses[np.isfinite(poses)], size) for poses in np.stack(tracks, axis=1)]


def whole_frames():
    """Return a model without a detector, and a track that stays within its small frames."""
    model, track = make_model(), wiggle(24)
    model.instance_detector = None
    return model, track - (track.mean(axis=1, keepdims=True) - 24)


@pytest.fixture
def seen(monkeypatch):
    """The number of crops in each pass through the network."""
    counts, predict = [], Ensemble.predict

    def counted(self, images, **options):
        counts.append(len(images))
        return predict(self, images, **options)

    monkeypatch.setattr(Ensemble, "predict", counted)
    return counts


def test_the_flow_follows_two_animals_that_the_model_sees_in_every_eighth_frame(seen):
    tracks = wiggle(22), wiggle(70)[::-1]
    xy = zoo.predict(make_model(), film(*tracks), fps=25, flow_interval=8).xy
    order = xy[0, :, 0, 1].argsort()
    np.testing.assert_allclose(xy[:, order], np.stack(tracks, axis=1), atol=2)
    assert sum(seen) == 2 * 6


def test_it_serves_a_model_without_a_detector(seen):
    model, track = whole_frames()
    xy = zoo.predict(model, film(track, size=(48, 48)), fps=25, flow_interval=8).xy[:, 0]
    np.testing.assert_allclose(xy, track, atol=2)
    assert sum(seen) == 6


def test_the_model_runs_where_the_animal_hides_leaps_or_leaves(seen):
    track = wiggle()
    track[5] = track[35:] = np.nan
    track[19:] += (10, 40)
    xy = zoo.predict(make_model(single=True), film(track), fps=25, flow_interval=8).xy[:, 0]
    np.testing.assert_allclose(xy, track, atol=2)
    assert sum(seen) < LENGTH / 2


@pytest.mark.parametrize(
    ("options", "count"),
    [({"fps": 25}, 6), ({"fps": 25, "flow_interval": 1}, LENGTH), ({}, LENGTH)],
)
def test_the_interval_of_a_model_applies_to_videos_unless_another_is_given(seen, options, count):
    model, track = whole_frames()
    model.predict_thresholds = replace(model.predict_thresholds, flow_interval=8)
    zoo.predict(model, film(track, size=(48, 48)), **options)
    assert sum(seen) == count


@pytest.mark.slow
@pytest.mark.parametrize("has_detector", [True, False])
def test_resuming_gives_the_same_points_and_needs_the_same_interval(tmp_path, seen, has_detector):
    model, track = (make_model(single=True), wiggle()) if has_detector else whole_frames()
    clip, file = tmp_path / "clip.mp4", tmp_path / "unfinished"
    write_video(clip, film(track, size=SIZE if has_detector else (48, 48)), 25)

    def run(interval, batch_size=16):
        seen.clear()
        predictor = Predictor(model, batch_size=batch_size, flow_interval=interval)
        return predictor.run(Recording(clip), "clip", {0: file}).tracks.xy, sum(seen)

    (expected, count), stored = run(3), file.read_bytes()
    part = stored[: 32 + (len(stored) - 32) // LENGTH * 30]  # within the second chunk
    file.write_bytes(part)
    resumed, remaining = run(3, batch_size=5)
    np.testing.assert_allclose(resumed, expected, atol=1e-3)
    assert remaining < count / 2
    file.write_bytes(part)
    assert run(1)[1] >= LENGTH


def test_a_wrong_interval_is_refused_by_the_command(tmp_path, capsys):
    write_video(clip := tmp_path / "clip.mp4", film(wiggle())[:2], 25)
    words = [
        "predict",
        "named-rodent-v2",
        str(clip),
        "--out",
        str(tmp_path),
        "--flow-interval",
        "0",
    ]
    assert main(words) != 0
    assert "--flow-interval must be a number of frames from 1 to 64" in capsys.readouterr().err


def test_images_are_said_to_need_a_frame_rate(capsys):
    zoo.predict(make_model(single=True), film(wiggle())[:2], flow_interval=8)
    assert "the flow follows images only as a recording, with `fps`" in capsys.readouterr().err


@pytest.mark.parametrize(("interval", "count"), [(1, 6), (16, 3)])
def test_a_short_clip_gives_fewer_frames_to_the_search_for_a_zoom(interval, count):
    model, asked = make_model(), []
    model.predict_thresholds = replace(model.predict_thresholds, zoom_frame_interval=interval)
    Predictor(model).make_chain(LENGTH, is_video=True, sample=lambda n: asked.append(n) or [])
    assert asked == [count]


def test_between_two_keyframes_only_their_individuals_are_tried(seen):
    """The animal leaps, so frames 4, 2 and 3 are seen too; a paler blob is there only in those."""
    track = wiggle()[:9]
    track[3:] += (10, 40)
    frames = film(track)
    for frame in frames[1:8]:
        cv2.circle(frame, (105, 20), 7, (0, 200, 0), -1)
    xy = zoo.predict(make_model(), frames, fps=25, flow_interval=8).xy
    np.testing.assert_allclose(xy, track[:, None], atol=2)
    assert sum(seen) == 5


@pytest.mark.parametrize(("threshold", "is_searched"), [(None, True), (0.1, False)])
def test_no_other_zoom_is_tried_on_a_clip_that_is_clear_without(
    threshold, is_searched, monkeypatch
):
    model, zooms = make_model(min_mean_score=0.1), set()
    model.predict_thresholds = replace(model.predict_thresholds, clear_zoom_score=threshold)
    detector, find = model.instance_detector, model.instance_detector.find_instances
    detector.any_size = True
    monkeypatch.setattr(detector, "find_instances", lambda *a: zooms.add(a[2]) or find(*a))
    xy = zoo.predict(model, film(wiggle())[:2], fps=25).xy
    np.testing.assert_allclose(xy[:, 0], wiggle()[:2], atol=2)
    assert (max(zooms) > 1.5) == is_searched


def test_an_animal_that_the_detector_loses_is_looked_for_where_it_was():
    tracks = wiggle(22)[:12], wiggle(70)[:12]
    frames = film(*tracks)
    for frame in frames[3:]:
        frame[48:, :, 1] = 0  # the detector sees only the green body
    model = make_model()
    model.instance_detector.resolves_contacts = True
    xy = zoo.predict(model, frames, fps=25, flow_interval=8, num_individuals=2).xy
    np.testing.assert_allclose(xy[:, xy[0, :, 0, 1].argsort()], np.stack(tracks, axis=1), atol=2)


@pytest.mark.parametrize(("score", "is_carried"), [(0.9, False), (0.3, True)])
def test_one_sure_point_that_does_not_arrive_calls_for_the_model(score, is_carried):
    texture = cv2.resize(np.random.default_rng(0).integers(0, 255, (24, 32), np.uint8), SIZE)
    peaks = np.float32([[[[30 + 10 * k, 40, score]] for k in range(6)]])
    first = Estimates.of_frame(np.ones(1), np.full(1, 80.0), peaks)
    last = replace(first, peaks=peaks.copy())
    last.peaks[0, 0, 0, 1] += 20
    between = carry_poses([Frame(texture)] * 4, first, last, DEFAULT_THRESHOLDS, [(0, 1)])
    assert (between is not None) == is_carried


@pytest.mark.parametrize(
    ("num_frames", "miss", "is_carried"),
    [(5, 12, True), (5, 16, False), (6, 6, True), (6, 12, False)],
)
def test_a_sure_joint_may_miss_by_more_near_its_keyframes(num_frames, miss, is_carried):
    texture = cv2.resize(np.random.default_rng(0).integers(0, 255, (24, 32), np.uint8), SIZE)
    peaks = np.float32([[[[30 + 10 * k, 40, 0.9]] for k in range(6)]])
    first = Estimates.of_frame(np.ones(1), np.full(1, 80.0), peaks)  # 0.06 sides are 4.8 pixels
    last = replace(first, peaks=peaks.copy())
    last.peaks[0, 3, 0, 1] += miss
    between = carry_poses([Frame(texture)] * num_frames, first, last, DEFAULT_THRESHOLDS, [(0, 1)])
    assert (between is not None) == is_carried


def test_a_joint_that_changes_limbs_between_keyframes_is_never_between_them():
    texture = cv2.resize(np.random.default_rng(0).integers(0, 255, (24, 32), np.uint8), SIZE)
    peaks = np.float32([[[[30 + 10 * k, 40, 0.5]] for k in range(6)]])
    first = Estimates.of_frame(np.ones(1), np.full(1, 80.0), peaks)
    last = replace(first, peaks=peaks.copy())
    last.peaks[0, 3, 0, 1] = 70
    between = carry_poses([Frame(texture)] * 4, first, last, DEFAULT_THRESHOLDS, [(0, 1)])
    assert [each.xy[0, 3, 1] for each in between] == pytest.approx([40, 70], abs=0.1)


@pytest.mark.parametrize(("hip_gap", "knee_x"), [(10, 50), (0, 40)])
def test_two_knees_on_one_leg_part_unless_the_person_is_seen_from_the_side(hip_gap, knee_x):
    peaks = np.full((4, 3, 3), np.nan, np.float32)
    peaks[:, 0] = [(40 + hip_gap, 50, 0.9), (40, 50, 0.9), (40, 70, 0.6), (40, 70, 0.9)]
    peaks[2, 1] = 50, 70, 0.4
    points = flow._separate_pairs(peaks, 100.0, [(0, 1), (2, 3)])
    np.testing.assert_allclose(points[2:], [(knee_x, 70, 0.6), (40, 70, 0.9)])
