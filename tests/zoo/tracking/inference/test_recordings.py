"""zoo.predict on each kind of recording: its arrays, and the times of its frames."""

import contextlib
import os
import sqlite3
import subprocess

import cv2
import numpy as np
import pytest
from imageio_ffmpeg import get_ffmpeg_exe
from PIL import Image

import zoo
from components.data.media.display_matrix import Orientation
from components.data.media.recording import Recording
from components.data.store.reader import FrameStore
from components.datasets.frames import Frames
from registry.findings import collect_findings
from tests.support.zoo_packages import loadable_package
from zoo.cli import main
from zoo.tracking.inference.chain.pose import PoseEstimator
from zoo.tracking.inference.crops.cropping import Cropping
from zoo.tracking.inference.crops.stored import store_crops
from zoo.tracking.inference.predict import predict, predict_recordings
from zoo.tracking.inference.predict_files import predict_to_files

NUM_FRAMES = 24
# a camera that drops frame 5, and halves its rate of 20 per second after frame 12
TICKS = np.array([*range(5), *range(6, 13), *range(14, 38, 2)])
VARIABLE_RATE = ("-vf", "setpts='if(lt(N,5),N,if(lt(N,12),N+1,2*N-10))'", "-fps_mode", "vfr")


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    return loadable_package(tmp_path_factory.mktemp("recordings") / "tiny")


@pytest.fixture(scope="module")
def model(package):
    return zoo.load(package)


def make_frames():
    """Return grey frames of 160 x 96 in which a dark animal walks to the right."""
    frames = np.full((NUM_FRAMES, 96, 160), 180, np.uint8)
    for t, frame in enumerate(frames):
        cv2.ellipse(frame, (20 + 5 * t, 48), (12, 6), 0, 0, 360, 30, -1)
    return frames


def encode(path, fps, *options):
    source = ["-f", "rawvideo", "-pix_fmt", "gray", "-s", "160x96", "-r", str(fps), "-i", "-"]
    command = [get_ffmpeg_exe(), "-v", "error", *source, "-pix_fmt", "yuv420p", *options, path]
    subprocess.run(command, input=make_frames().tobytes(), check=True)
    return path


def write_folder(folder, frames):
    folder.mkdir()
    for t, frame in enumerate(frames):
        assert cv2.imwrite(str(folder / f"{t}.png"), frame)
    return folder


def crop_recording(video, folder):
    store_crops(Cropping(None, None, None, 2.0, 32, 32, "cpu"), Recording(video), folder)


@pytest.mark.parametrize("is_earlier_release", [False, True])
def test_a_set_finds_the_frames_of_a_mirrored_video(tmp_path, monkeypatch, is_earlier_release):
    plain, video = encode(tmp_path / "plain.mp4", 20, "-vf", "crop=160:64:0:0"), tmp_path / "a.mp4"
    words = ["-v", "error", "-display_hflip", "-i", plain, "-c", "copy", video]
    subprocess.run([get_ffmpeg_exe(), *words], check=True)
    with monkeypatch.context() as patch:
        if is_earlier_release:
            patch.setattr(Orientation, "of", Orientation.of_quarter_turns)
        crop_recording(video, tmp_path / "set")
    store, shown = FrameStore(tmp_path / "set"), make_frames()[:, :64, ::-1].astype(int)
    expected = shown[:, ::-1] if is_earlier_release else shown
    original = store.source_frame(0, 5)[..., 0]
    assert np.abs(original - expected[int(store.frame_name(0, 5))]).mean() < 1
    assert np.abs(store.open_video(0).read(5)[..., 0] - expected[5]).mean() < 1
    del store
    if is_earlier_release:
        with contextlib.closing(sqlite3.connect(tmp_path / "set/frames.sqlite")) as database:
            database.executescript("DELETE FROM about WHERE key = 'release'")
    crop_recording(video, tmp_path / "set")  # `predict --crop` crops it anew
    assert np.abs(FrameStore(tmp_path / "set").open_video(0).read(5)[..., 0] - shown[5]).mean() < 1


def test_points_are_those_of_the_model_and_nothing_is_written(model, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    frames = make_frames()
    write_folder(tmp_path / "frames", frames)
    pages = [Image.fromarray(frame) for frame in frames]
    pages[0].save("stack.tif", save_all=True, append_images=pages[1:])
    batch = model.preprocess([page.convert("RGB") for page in pages])
    expected = batch.to_original(model.predict(batch.images).landmarks.xy)
    files = set(tmp_path.rglob("*"))
    for source, count in (("frames", NUM_FRAMES), ("stack.tif", NUM_FRAMES), ("frames/0.png", 1)):
        tracks = predict(model, source, device="cpu")
        np.testing.assert_allclose(tracks.xy[:, 0], expected[:count], atol=1e-3)
        assert list(tracks.names) == model.keypoints["names"]
        assert tracks.confidence.shape == (count, 1, len(tracks.names))
        assert tracks.times is None
        np.testing.assert_allclose(predict(model, source, fps=50).times, np.arange(count) / 50)
    assert set(tmp_path.rglob("*")) == files


@pytest.mark.slow
@pytest.mark.parametrize("fps", [30, 1000, 4000])
def test_times_of_a_constant_rate(package, fps, tmp_path):
    tracks = predict(package, encode(tmp_path / "clip.mp4", fps))
    np.testing.assert_allclose(tracks.times, np.arange(NUM_FRAMES) / fps, atol=1e-7)
    assert tracks.fps == pytest.approx(fps)


@pytest.mark.parametrize("crop", [False, True])
def test_times_of_a_variable_rate_take_precedence_over_fps(model, crop, tmp_path, capsys):
    video = encode(tmp_path / "clip.mp4", 20, *VARIABLE_RATE)
    with collect_findings() as findings:
        tracks = predict(model, video, crop=crop, fps=99)
    assert [each.values["option"] for each in findings if each.code == "ignored_option"] == [
        "--fps"
    ]
    np.testing.assert_allclose(tracks.times, TICKS / 20, atol=1e-6)
    assert tracks.sizes.tolist() == [[160, 96]] * NUM_FRAMES
    assert "`fps` is ignored" in capsys.readouterr().err
    assert list(tmp_path.iterdir()) == [video]


def test_a_prepared_set_keeps_times_and_sizes_without_its_videos(model, tmp_path):
    videos = encode(tmp_path / "a.mp4", 20, *VARIABLE_RATE), encode(tmp_path / "b.mp4", 1000)
    words = ["prepare", "video", *map(str, videos), "--out", str(tmp_path / "set")]
    assert main([*words, "--workers", "0"]) == 0
    for video in videos:
        video.unlink()
    first, second = predict_recordings(model, tmp_path / "set")
    np.testing.assert_allclose(first.times, TICKS / 20, atol=1e-6)
    np.testing.assert_allclose(second.times, np.arange(NUM_FRAMES) / 1000, atol=1e-6)
    assert second.sizes[0].tolist() == [160, 96]
    with pytest.raises(ValueError, match=r"several recordings.*predict_recordings"):
        predict(model, tmp_path / "set")


def test_a_cropped_folder_keeps_the_frames_without_an_animal(model, tmp_path):
    frames = np.concatenate((np.full((30, 96, 160), 180, np.uint8), make_frames()))
    tracks = predict(model, write_folder(tmp_path / "frames", frames), crop=True, fps=10)
    np.testing.assert_allclose(tracks.times, np.arange(len(frames)) / 10)
    assert np.isnan(tracks.xy[0]).all()
    assert np.isfinite(tracks.xy[-5]).all()
    assert tracks.sizes.tolist() == [[160, 96]] * len(frames)


@pytest.mark.slow
def test_times_after_resuming(package, tmp_path, monkeypatch):
    video = encode(tmp_path / "clip.mp4", 20, *VARIABLE_RATE)
    predict_batch, calls = PoseEstimator.estimate, []

    def interrupt_once(self, frames):
        calls.append(len(frames))
        if len(calls) == 2:
            raise KeyboardInterrupt
        return predict_batch(self, frames)

    monkeypatch.setattr(PoseEstimator, "estimate", interrupt_once)
    options = {"formats": ["npz"], "video": False}
    with pytest.raises(KeyboardInterrupt):
        list(predict_to_files(package, [video], tmp_path / "out", **options))
    (result,) = predict_to_files(package, [video], tmp_path / "out", **options)
    assert calls == [16, 8, 8]
    with np.load(result.files[0]) as arrays:
        np.testing.assert_allclose(arrays["times"], TICKS / 20, atol=1e-6)


@pytest.mark.filterwarnings("default")
@pytest.mark.parametrize("name", ["clip.h264", "clip"])
@pytest.mark.exhaustive
def test_a_source_without_times_asks_for_fps(package, name, tmp_path, capsys):
    import pandas
    import sleap_io

    path = tmp_path / name
    source = encode(path, 90) if path.suffix else write_folder(path, make_frames())
    words = ["predict", str(package), str(source), "--out", str(tmp_path / "out"), "--format"]
    table = tmp_path / "out/clip_landmarks_tidy.csv"
    assert main([*words, "tidy"]) == 0
    assert "Add --fps" in capsys.readouterr().err
    assert pandas.read_csv(table).time.isna().all()
    assert main([*words, *("tidy", "slp", "sleap-h5", "nwb"), "--fps", "90"]) == 0
    assert "--fps" not in capsys.readouterr().err
    assert pandas.read_csv(table).time.max() == pytest.approx(23 / 90, abs=1e-4)
    assert len(sleap_io.load_slp(str(tmp_path / "out/clip_landmarks.slp"))) == NUM_FRAMES
    for rate in ("0", "nan", "inf"):
        assert main([*words, "tidy", "--fps", rate]) == 2
        assert "--fps must be a positive number" in capsys.readouterr().err


@pytest.mark.slow
def test_a_replaced_video_is_cropped_again(package, tmp_path, capsys):
    (folder := tmp_path / "videos").mkdir()
    video = encode(folder / "clip.mp4", 20)

    def predict_times():  # into the input folder, where the next call finds the overlay
        (result,) = predict_to_files(package, [folder], folder / "out", crop=True, formats=["npz"])
        with np.load(result.files[0]) as arrays:
            return arrays["times"]

    for _ in range(2):
        np.testing.assert_allclose(predict_times(), np.arange(NUM_FRAMES) / 20, atol=1e-6)
    assert "cropped again" not in capsys.readouterr().err
    encode(tmp_path / "new.mp4", 50).replace(video)
    np.testing.assert_allclose(predict_times(), np.arange(NUM_FRAMES) / 50, atol=1e-6)
    assert "cropped again" in capsys.readouterr().err


@pytest.mark.slow
def test_crops_follow_the_content_of_a_recording(tmp_path, capsys):
    video, crops = encode(tmp_path / "clip.mp4", 20), tmp_path / "crops"

    def is_cropped_again(file_time):
        os.utime(video, (file_time, file_time))
        crop_recording(video, crops)
        return "cropped again" in capsys.readouterr().err

    assert not is_cropped_again(1)
    assert not is_cropped_again(2)
    video.write_bytes(video.read_bytes().replace(b"Lavf", b"lavf"))
    assert is_cropped_again(2)


def test_every_skipped_file_of_a_folder_is_named(model, tmp_path, capsys):
    folder = write_folder(tmp_path / "frames", make_frames()[:2])
    (folder / "2.dng").write_bytes(b"raw")
    assert len(predict(model, folder).xy) == 2
    assert "2.dng" in capsys.readouterr().err


def test_what_a_folder_of_videos_holds_besides_is_named(model, tmp_path, capsys):
    (tmp_path / "day1").mkdir()
    video = encode(tmp_path / "a.mp4", 20)
    for name in ("day1/b.mp4", "c.dav"):
        (tmp_path / name).write_bytes(video.read_bytes())
    assert len(list(predict_recordings(model, tmp_path))) == 1
    said = capsys.readouterr().err
    assert f"subfolders: '{tmp_path / 'day1'}'" in said
    assert "c.dav" in said
    (tmp_path / "notes.txt").write_text("a week")
    Frames(root=str(tmp_path), image_size=16)
    assert "notes.txt" in capsys.readouterr().err


def test_a_skipped_file_is_named_again_when_the_crops_are_reused(model, tmp_path, capsys):
    (tmp_path / "week").mkdir()
    encode(tmp_path / "week/a.mp4", 20)
    (tmp_path / "week/b.seq").write_text("unknown")
    for _ in range(2):
        list(predict_to_files(model, [tmp_path / "week"], tmp_path / "out", finder="motion"))
        assert capsys.readouterr().err.count("b.seq") == 1


@pytest.mark.slow
def test_overlays_keep_the_pixel_shape_and_slow_down_high_rates(package, tmp_path):
    video = encode(tmp_path / "clip.mp4", 2000, "-vf", "setsar=4/3")
    (result,) = predict_to_files(package, [video], tmp_path / "out")
    header = subprocess.run([get_ffmpeg_exe(), "-i", *result.drawn], capture_output=True).stderr
    assert b"160x96 [SAR 4:3" in header
    assert b" 25 fps" in header
