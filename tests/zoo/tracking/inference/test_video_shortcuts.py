"""What a video spares: detections between keyframes, and rotations."""

from dataclasses import replace

import numpy as np
import pytest
import torch

import zoo
from components.data.media.frame import Frame
from components.data.media.recording import Recording
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from tests.support.tiny.colour_animals import draw, make_model
from zoo.tracking.inference import predict_files
from zoo.tracking.inference.predictor import Predictor
from zoo.tracking.parts.detectors.centernet import CenterNet

LENGTH, SIZE = 72, (128, 96)


def walk():
    """(T, 2, 2): it walks slowly, but hides in one frame, leaps away in one, and later for good."""
    x = 25 + np.arange(LENGTH) // 2
    poses = np.stack(([x + 14, 0 * x + 24], [x - 14, 0 * x + 24])).transpose(2, 0, 1).astype(float)
    poses[5] = np.nan
    poses[22] += (50, 45)
    poses[41:] += (30, 40)
    return poses


@pytest.fixture(scope="module")
def clip(tmp_path_factory):
    file = tmp_path_factory.mktemp("walk") / "clip.mp4"
    write_video(file, [draw(pose[np.isfinite(pose)], SIZE) for pose in walk()], 25)
    return file


@pytest.fixture
def predict_to_files(clip, tmp_path, monkeypatch):
    monkeypatch.setattr("zoo.models.load.load", lambda *_, **__: make_model(single=True))
    return lambda **options: next(
        predict_files.predict_to_files("colours", [clip], tmp_path / "out", **options)
    )


def count_calls(monkeypatch, owner, name):
    calls, function = [], getattr(owner, name)

    def counted(*args, **kwargs):
        calls.append(args)
        return function(*args, **kwargs)

    monkeypatch.setattr(owner, name, counted)
    return calls


def test_the_detector_skips_frames_but_misses_no_leap_and_no_absence(clip, monkeypatch):
    calls = count_calls(monkeypatch, CenterNet, "find_instances")
    xy = zoo.predict(make_model(single=True), clip).xy[:, 0]
    np.testing.assert_allclose(xy, walk(), atol=2)
    assert 0 < sum(len(frames) for _, frames, *_ in calls) < LENGTH / 2


@pytest.mark.parametrize(
    "num_stored", [37, *(pytest.param(n, marks=pytest.mark.slow) for n in (3, LENGTH))]
)
def test_neither_resuming_nor_the_batch_size_changes_the_keyframes(clip, tmp_path, num_stored):
    file = tmp_path / "unfinished"

    def run(batch_size):
        predictor = Predictor(make_model(single=True), "colours", batch_size=batch_size)
        return predictor.run(Recording(clip), "clip", {0: file}).tracks.xy

    expected, stored = run(16), file.read_bytes()
    file.write_bytes(stored[: 32 + (len(stored) - 32) // LENGTH * num_stored])
    np.testing.assert_allclose(run(5), expected, atol=1e-4)


def test_only_unclear_frames_of_a_video_get_rotations_and_the_prior():
    model, clear = make_model(), draw([[(38, 20), (10, 27)]], (48, 48))
    model.tta_rotations, model.encoder.offset = 4, torch.linspace(0, 12, 24)  # rotations differ
    model.prior = torch.nn.ConstantPad2d((1, -1, 0, 0), 0.0)  # it moves all peaks
    images = [clear, clear // 12, clear[::-1].copy()]

    def find(is_video):
        chain = Predictor(model).make_chain(is_video=is_video, detect=False)
        return np.concatenate(
            [each.peaks[:, :, 0] for each in chain.iter_estimates(map(Frame, images))]
        )

    in_video, rotated = find(is_video=True), find(is_video=False)
    model.tta_skip_confidence = 2.0  # the model's own threshold, which is never reached
    np.testing.assert_allclose(find(is_video=True), rotated, atol=1e-4)
    model.tta_rotations, model.prior = 1, None
    unrotated = find(is_video=False)
    assert (np.abs(rotated - unrotated).max(axis=(1, 2)) > 1e-3).all()
    np.testing.assert_allclose(in_video, [unrotated[0], rotated[1], unrotated[2]], atol=1e-4)


def test_a_rotation_step_of_two_averages_an_unclear_frame_with_its_half_turn():
    model = make_model()
    model.tta_rotations, model.encoder.offset = 4, torch.linspace(0, 1, 24) ** 2
    model.predict_thresholds = replace(model.predict_thresholds, tta_rotation_step=2)
    image = torch.from_numpy(draw([[(38, 20), (10, 27)]], (48, 48))).permute(2, 0, 1)[None] / 3000
    turned = model.encoder(image.flip(-1, -2)).maps.flip(-1, -2)
    expected = model.bottleneck((model.encoder(image).maps + turned) / 2).xy
    torch.testing.assert_close(model.predict(image, tta_skip_confidence=2).landmarks.xy, expected)
    assert not torch.allclose(model.predict(image).landmarks.xy, expected)


@pytest.mark.slow
def test_the_overlay_has_the_rate_of_the_timestamps(predict_to_files, monkeypatch):
    monkeypatch.setattr(VideoReader, "native_fps", 50.0)
    [overlay] = predict_to_files().drawn
    assert (len(VideoReader(overlay)), VideoReader(overlay).fps) == (LENGTH, 25)
    assert len(list(overlay.parent.iterdir())) == 3  # with the table and its record


@pytest.mark.slow
@pytest.mark.parametrize(
    ("target", "error"),
    [
        ("zoo.tracking.inference.predictor.decode", KeyboardInterrupt),
        ("zoo.tracking.results.clips.draw_tracks", OSError),
    ],
)
def test_a_failure_leaves_only_the_file_to_resume_from(
    predict_to_files, tmp_path, monkeypatch, target, error
):
    def fail(*_):
        raise error

    with monkeypatch.context() as patch:
        patch.setattr(target, fail)
        with pytest.raises(error):
            predict_to_files()
    assert [file.name for file in (tmp_path / "out").iterdir()] == ["clip_landmarks.unfinished"]
    assert len(VideoReader(predict_to_files().drawn[0])) == LENGTH
