"""Frames that are downscaled before their colour conversion match those downscaled after it."""

import subprocess

import numpy as np
import pytest
from imageio_ffmpeg import get_ffmpeg_exe

from components.data.media import recording
from components.data.media.resize import fit_image
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video


@pytest.fixture
def clip(tmp_path, monkeypatch):
    """Thirty frames in which a red bar jumps about; they count as large."""
    monkeypatch.setattr(recording, "MIN_DOWNSCALED_PIXELS", 0)
    frames = np.full((30, 256, 384, 3), 40, np.uint8)
    for t, frame in enumerate(frames):
        frame[:192, t * 96 % 336 :][:, :48] = (250, 120, 120)
    write_video(tmp_path / "clip.mp4", frames, 25)
    return tmp_path / "clip.mp4"


def converted(clip, name, before, after):
    command = [get_ffmpeg_exe(), "-v", "error", *before.split(), "-i", clip, *after.split()]
    subprocess.run([*command, clip.with_name(name)], check=True)
    return clip.with_name(name)


def check_frames(file):
    """Return the reader that has downscaled the frames, after comparing with a plain one."""
    small, theirs = recording.Recording(file), VideoReader(file, warn=False)
    small.input_side, ours = 32, small.reader
    ours.warn = False
    frames = np.array([frame.image for frame in small.iter_frames()], int)
    expected = np.array([fit_image(frame, 32)[0] for frame in theirs])
    assert (frames.shape, ours.missing) == (expected.shape, theirs.missing)
    assert np.abs(frames - expected).mean(axis=(1, 2, 3)).max() < 3
    np.testing.assert_allclose(ours.timestamps(), theirs.timestamps(), atol=1e-6)
    return ours


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "before", "after"),
    [
        ("a: b.mp4", "", ""),
        ("upright.mov", "-display_rotation 90", "-c copy"),
        ("trimmed.mp4", "-ss 0.3", "-c copy"),
        ("uneven.mkv", "", "-vf setpts=PTS+N*N/500/TB -fps_mode passthrough"),
    ],
)
def test_intact_videos_are_not_decoded_at_full_size(clip, name, before, after):
    assert check_frames(converted(clip, name, before, after))._checksums is None


def test_a_mirrored_video_is_seen_as_in_its_overlay(clip):
    check_frames(converted(clip, "mirrored.mp4", "-display_hflip", "-c copy"))


@pytest.mark.slow
@pytest.mark.parametrize("name", ["cut.mp4", "cut.mkv", "cut.avi"])
def test_missing_frames_are_noticed(clip, name):
    file = converted(clip, name, "", "-g 1 -movflags faststart")
    file.write_bytes(file.read_bytes()[: file.stat().st_size * 3 // 4])
    assert check_frames(file).missing
