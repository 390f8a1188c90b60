"""Decoding over time, and the recordings that need labels."""

import itertools
import os
import shutil

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.data.media.video_writer import write_video
from registry.contract import Landmarks, Outputs
from registry.data.out_of_distribution import OodDetector
from tests.support.zoo_packages import loadable_package
from zoo.cli import main
from zoo.tracking.inference.chain import temporal_decoding
from zoo.tracking.inference.chain.temporal_decoding import choose_peaks, find_peaks
from zoo.tracking.inference.predict import predict
from zoo.tracking.inference.predict_files import predict_to_files

LENGTH, SWAPPED = 20, [7, 8, 15]
LEFT, RIGHT = (-0.5, 0.1), (0.55, -0.3)


def heatmap(*modes, size=(64, 64), sigma=0.03):
    """A mixture of Gaussians, each given as (xy, mass)."""
    y, x = ((2 * np.arange(n) + 1) / n - 1 for n in size)
    blobs = [
        np.exp(-((x - cx) ** 2 + (y[:, None] - cy) ** 2) / (2 * sigma**2)) for (cx, cy), _ in modes
    ]
    return sum(m * blob / blob.sum() for blob, (_, m) in zip(blobs, modes)).astype(np.float32)


def peaks_of(xy, score, prob):
    return find_peaks(np.array([[xy]]), np.array([[score]]), prob[None, None])[0, 0]


def two_peaks(first, second, scores=(0.6, 0.3)):
    """Paths (T, K, 2) -> peaks (T, K, 3, 3), of which the third is absent."""
    peaks = np.full((*first.shape[:2], 3, 3), np.nan, np.float32)
    peaks[:, :, 0, :2], peaks[:, :, 1, :2], peaks[:, :, :2, 2] = first, second, scores
    return peaks


@pytest.mark.parametrize("size", [(64, 64), (48, 64)])
def test_peaks_are_the_modes_with_their_share_of_the_score(size):
    prob = heatmap((LEFT, 0.6), (RIGHT, 0.3), ((0.9, 0.9), 0.1), size=size)
    expected = [[*LEFT, 0.48], [*RIGHT, 0.24], [0.9, 0.9, 0.08]]
    np.testing.assert_allclose(peaks_of(LEFT, 0.48, prob), expected, atol=0.003)


@pytest.mark.parametrize(
    ("score", "prob"),
    [
        (0.3, heatmap((LEFT, 1), sigma=0.2)),  # the flank of a wide mode
        (0.5, heatmap((LEFT, 0.99), (RIGHT, 0.01))),
        (0.99, heatmap((LEFT, 0.6), (RIGHT, 0.4))),
        (0.0, heatmap((LEFT, 0.6), (RIGHT, 0.4))),
    ],
)
def test_a_clear_point_has_no_rival(score, prob):
    assert np.isnan(peaks_of(LEFT, score, prob)[1:]).all()


@pytest.mark.parametrize("speed", [0, 3, 60])
def test_swaps_are_undone_at_any_speed_of_the_animal(speed, monkeypatch):
    monkeypatch.setattr(temporal_decoding, "CHUNK_FRAMES", 16)
    rng = np.random.default_rng(0)
    true = rng.normal(0, 50, (7, 2)) + rng.normal(0, 0.5, (100, 7, 2))
    true[..., 0] += speed * np.arange(100)[:, None]
    other = true + np.array([-30, 10])
    swapped = np.zeros((100, 7, 1), bool)
    swapped[15:19, 0] = swapped[40:60:3, 1] = swapped[0, 2] = swapped[99, 3] = True
    chosen = choose_peaks(two_peaks(np.where(swapped, other, true), np.where(swapped, true, other)))
    np.testing.assert_allclose(chosen[..., :2], true, atol=1e-3)
    np.testing.assert_allclose(chosen[..., 2:], np.where(swapped, 0.3, 0.6))


@pytest.mark.parametrize("frames", [1, 2, 4, 12, 30])
def test_a_sudden_fast_move_is_followed_although_a_peak_stays_behind(frames):
    true = np.zeros((100, 1, 2))
    true[:, 0, 0] = 40 * np.clip(np.arange(100) - 30, 0, frames)
    chosen = choose_peaks(two_peaks(true, np.full_like(true, -5), (0.5, 0.4)))
    np.testing.assert_array_equal(chosen[..., :2], true)


def test_the_path_is_the_best_of_all_paths():
    rng = np.random.default_rng(1)
    peaks = np.empty((6, 2, 3, 3), np.float32)
    places = np.array([[0, 0], [100, 0], [0, 100]])  # staying is free, a jump costs the most
    which = rng.permuted(np.tile(np.arange(3), (6, 2, 1)), axis=-1)
    peaks[..., :2], peaks[..., 2] = places[which], -np.sort(-(rng.random((6, 2, 3)) ** 6))
    chosen, t = choose_peaks(peaks), np.arange(6)
    for k in range(2):
        costs = {
            path: 5 * np.count_nonzero(np.diff(which[t, k, path]))
            - np.log(peaks[t, k, path, 2]).sum()
            for path in itertools.product(range(3), repeat=6)
        }
        np.testing.assert_array_equal(chosen[:, k], peaks[t, k, min(costs, key=costs.get)])


def test_one_frame_and_missing_points_pass_through():
    peaks = two_peaks(np.zeros((5, 3, 2)), np.ones((5, 3, 2)))
    peaks[2, 1] = peaks[:, 2] = np.nan
    for part in (peaks, peaks[:1]):
        np.testing.assert_array_equal(choose_peaks(part), part[:, :, 0])


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """A package, and a recording as a video, as images, and as a set made of each."""
    folder = tmp_path_factory.mktemp("decoding")
    loadable_package(folder / "tiny")
    frames = [np.full((40, 80, 3), 200 if t in SWAPPED else 60, np.uint8) for t in range(LENGTH)]
    write_video(folder / "clip.avi", frames, 20)
    gone = shutil.copy(folder / "clip.avi", folder / "gone.avi")
    (folder / "images").mkdir()
    for t, frame in enumerate(frames):
        cv2.imwrite(str(folder / f"images/{t:06d}.png"), frame)
    for raw, out in ((gone, "video_set"), (folder / "images", "image_set")):
        words = ["prepare", "video", str(raw), "--out", str(folder / out), "--workers", "0"]
        assert main([*words, "--set", "autocrop=false"]) == 0
    gone.unlink()
    return folder


@pytest.fixture
def model(folder):
    """It prefers LEFT with a score of 0.6, but RIGHT in bright frames."""
    model = zoo.load(folder / "tiny")
    model.decode_over_time, model.seen, model.stop_at = True, 0, None

    def find(images):
        if model.seen == model.stop_at:
            raise KeyboardInterrupt
        model.seen += len(images)
        modes = [(RIGHT, LEFT) if image.mean() > 0.5 else (LEFT, RIGHT) for image in images]
        prob = np.array([3 * [heatmap((a, 2 / 3), (b, 1 / 3))] for a, b in modes])
        xy, score = torch.tensor([3 * [a] for a, _ in modes]), torch.full((len(images), 3), 0.6)
        return Outputs(landmarks=Landmarks(xy=xy, score=score, prob=torch.from_numpy(prob)))

    model.predict = find
    return model


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "fps", "decodes", "swapped"),
    [
        ("clip.avi", None, True, []),
        ("clip.avi", None, False, SWAPPED),
        ("video_set", None, True, []),
        ("images", None, True, SWAPPED),
        ("images", 20, True, []),
        ("image_set", None, True, SWAPPED),
        ("image_set", 20, True, []),
    ],
)
def test_only_recordings_are_decoded(model, folder, source, fps, decodes, swapped):
    model.decode_over_time = decodes
    expected = np.array([3 * [RIGHT if t in swapped else LEFT] for t in range(LENGTH)])
    xy = predict(model, folder / source, fps=fps).xy[:, 0]
    np.testing.assert_allclose(xy, (expected + 1) * (40, 20) - 0.5, atol=0.1)


def test_min_score_applies_to_the_chosen_peak(model, folder):
    tracks = predict(model, folder / "clip.avi", min_score=0.5)
    assert np.flatnonzero(np.isnan(tracks.xy[:, 0, 0, 0])).tolist() == SWAPPED


def test_decoding_resumes_inside_a_swap(model, folder, tmp_path, monkeypatch):
    monkeypatch.setattr("zoo.models.load.load", lambda *_, **__: model)
    monkeypatch.setattr("zoo.tracking.inference.search.is_thread_safe", lambda _: False)

    def run(out):
        model.seen, inputs = 0, [folder / "clip.avi"]
        (result,) = predict_to_files("tiny", inputs, tmp_path / out, batch_size=4, video=False)
        return result.table.read_text()

    whole, model.stop_at = run("whole"), 8
    with pytest.raises(KeyboardInterrupt):
        run("cut")
    with (tmp_path / "cut/clip_landmarks.unfinished").open("ab") as file:
        file.write(b"torn")
    model.stop_at = None
    assert (run("cut"), model.seen) == (whole, LENGTH - 8)


@pytest.mark.parametrize("is_changed", [False, True])
def test_resuming_follows_the_content_of_a_video(model, folder, tmp_path, monkeypatch, is_changed):
    monkeypatch.setattr("zoo.models.load.load", lambda *_, **__: model)
    monkeypatch.setattr("zoo.tracking.inference.search.is_thread_safe", lambda _: False)
    video = shutil.copyfile(folder / "clip.avi", tmp_path / "clip.avi")
    os.utime(video, (1, 1))
    model.seen, model.stop_at = 0, 8
    with pytest.raises(KeyboardInterrupt):
        list(predict_to_files("tiny", [video], tmp_path, batch_size=4, video=False))
    if is_changed:  # with the same path, size and time
        video.write_bytes(video.read_bytes().replace(b"Lavf", b"lavf"))
        os.utime(video, (1, 1))
    else:
        (tmp_path / "copy").mkdir()
        video = shutil.copyfile(video, tmp_path / "copy/clip.avi")
    model.seen, model.stop_at = 0, None
    list(predict_to_files("tiny", [video], tmp_path, batch_size=4, video=False))
    assert model.seen == (LENGTH if is_changed else LENGTH - 8)


@pytest.mark.parametrize(("least", "flagged"), [(0.0, False), (0.59, False), (0.7, True)])
def test_a_low_mean_score_is_said_once(
    model, folder, tmp_path, monkeypatch, capsys, least, flagged
):
    monkeypatch.setattr("zoo.models.load.load", lambda *_, **__: model)
    model.min_mean_score = least
    (result,) = predict_to_files(
        "tiny", [folder / "clip.avi"], tmp_path, min_score=0.9, video=False
    )
    said = capsys.readouterr().err
    assert result.needs_labels is flagged
    assert said.count("is 0.600, and this model expects at least 0.700") == flagged
    assert said.count("--init MODEL") == flagged


def test_the_generic_warning_stays_only_where_it_adds_something(model, folder, capsys):
    quantiles = {"score": [0.9, 0.9, 0.95, 0.99, 0.99]}
    model.ood_detector, model.min_mean_score = OodDetector(9, quantiles), 0.0
    with pytest.warns(UserWarning, match=r"16 of 16 images .*\(score 0\.6,"):
        predict(model, folder / "clip.avi")
    assert model.seen == LENGTH  # the check predicts nothing again
    model.min_mean_score = 0.5  # calibrated scores vouch for the points, whatever the images
    predict(model, folder / "clip.avi")  # a warning would be an error
    assert "needs labels" not in capsys.readouterr().err
    model.min_mean_score = 0.7
    predict(model, folder / "clip.avi")
    assert "needs labels" in capsys.readouterr().err
    model.ood_detector = OodDetector(9, quantiles, room=1.25)
    with pytest.warns(UserWarning, match="Do without crop=False"):
        predict(model, folder / "clip.avi", crop=False)


def test_a_sliding_window_undoes_swaps_wherever_they_lie():
    path = np.stack((np.arange(300.0), np.zeros(300)), axis=-1)
    peaks = np.empty((300, 1, 2, 3), np.float32)
    peaks[:, 0, 0, :2], peaks[:, 0, 1, :2], peaks[..., 2] = (
        path,
        path + np.array([0, 80]),
        (0.6, 0.3),
    )
    for start in (30, 62, 100, 191, 290):  # most span two steps
        peaks[start : start + 3, ..., :2] = peaks[start : start + 3, :, ::-1, :2]
    peaks[140:150] = path[140:150] = np.nan
    np.testing.assert_array_equal(temporal_decoding.choose_in_windows(peaks)[:, 0, :2], path)
