"""Frames, times and sound equal those of the ffmpeg program, whatever a file's header says."""

import itertools
import struct
import subprocess
from pathlib import Path

import cv2
import numpy as np
import pytest
from imageio_ffmpeg import get_ffmpeg_exe

from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from tests.support.cases import for_each

LENGTH, FPS, CLOCK_RATE, SAMPLE_RATE = 60, 30, 90_000, 8000
BEEP = "-f lavfi -i aevalsrc='if(between(t,1.5,1.6),sin(2*PI*880*t),0)':d=4:s=8000"


def ffmpeg(words, data=None):
    """Run it in the working directory, and return what it writes to `-`."""
    command = [get_ffmpeg_exe(), "-y", "-v", "error", *words.split()]
    return subprocess.run(command, input=data, check=True, capture_output=True).stdout


@pytest.fixture(scope="module")
def sources(tmp_path_factory):
    """A folder with a moving picture, in H.264 with B-frames and in MJPEG, and with a beep."""
    folder = tmp_path_factory.mktemp("sources")
    colours = np.random.default_rng(0).integers(0, 256, (4, 16, 3), np.uint8)
    picture = cv2.resize(colours, (64 + 3 * LENGTH, 48), interpolation=cv2.INTER_CUBIC)
    frames = np.array([picture[:, 3 * t :][:, :64] for t in range(LENGTH)])
    source = f"-f rawvideo -pix_fmt rgb24 -s 64x48 -r {FPS} -i -"
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        ffmpeg(f"{source} -g 10 -pix_fmt yuv420p h264.mp4 -c:v mjpeg mjpeg.avi", frames.tobytes())
        ffmpeg(f"{BEEP} beep.m4a")
    return folder


@pytest.fixture(autouse=True)
def _among_the_sources(sources, monkeypatch):
    monkeypatch.chdir(sources)


def make(name, words):
    """Write a file; if the words end in `-`, through a pipe, in which FFmpeg cannot go back."""
    if words.endswith(" -"):
        Path(name).write_bytes(ffmpeg(words))
    else:
        ffmpeg(f"{words} {name}")
    return Path(name)


def shown(path):
    """Return the frames (T, H, W, 3) that FFmpeg shows, and their seconds on the file's clock."""
    each = f"-an -fps_mode passthrough -enc_time_base 1/{CLOCK_RATE} -pix_fmt rgb24"
    pixels = ffmpeg(f"-i {path} {each} -f rawvideo - {each} -f framecrc frames.txt")
    lines = Path("frames.txt").read_text().splitlines()
    [size] = [line.split()[-1] for line in lines if line.startswith("#dimensions")]
    width, height = map(int, size.split("x"))
    ticks = np.array([int(line.split(",")[2]) for line in lines if not line.startswith("#")])
    return np.frombuffer(pixels, np.uint8).reshape(-1, height, width, 3), ticks / CLOCK_RATE


def difference(frames, expected):
    """Return the mean difference of the worst frame; that of neighbours is above 10."""
    assert np.shape(frames) == np.shape(expected)
    return np.abs(np.array(frames, int) - expected).mean(axis=(-3, -2, -1)).max()


def check(path, is_complete=True):
    """Compare every way of reading a file with FFmpeg; all but the last come before a full pass."""
    (expected, times), reader = shown(path), VideoReader(path, warn=False)
    length = len(expected)
    assert abs(reader.expected_length - length) <= (not is_complete)
    if is_complete:
        wanted = [0, *(round(i * (length - 1) / 5) - 2 for i in range(1, 6))]
        assert difference(reader.sample(6), expected[wanted]) < 2
    candidates = itertools.islice(reader.iter_candidates(length - 9), 10)  # the cheap ones
    assert any(difference(frame, expected[-9]) < 2 for frame in candidates)
    assert difference(list(reader), expected) < 2
    assert difference(reader.read(7), expected[7]) < 2
    assert (reader.missing == 0) == is_complete
    if path.suffix not in (".h264", ".mjpeg", ".m1v"):  # FFmpeg guesses their times
        np.testing.assert_allclose(reader.timestamps(), times - times[0], atol=1e-4)
        assert reader.fps == pytest.approx(FPS, rel=0.03)


@pytest.mark.exhaustive
@for_each(
    ("suffix", "degrees", "flip"),
    [
        *itertools.product([".mp4", ".mkv"], [0, 90, 180, 270], ["", "-display_hflip"]),
        *itertools.product([".mov"], [0, 90], ["-display_vflip"]),
    ],
)
def test_display_matrices(suffix, degrees, flip):
    words = f"-display_rotation {degrees} {flip} -i h264.mp4 -c copy -aspect 16:9"
    check(path := make(f"turned{suffix}", words))
    reader = VideoReader(path)
    stretched = [cv2.resize(frame, (32, 32), interpolation=cv2.INTER_AREA) for frame in reader]
    assert difference(list(reader.iter_part(range(10**6), side=32)), stretched) < 5
    assert reader.is_mirrored_or_oblique == bool(flip)
    if suffix == ".mp4":
        assert reader.pixel_aspect_ratio == pytest.approx(3 / 4 if degrees % 180 else 4 / 3)


@for_each("matrix", ["-display_rotation 30", "-display_rotation 200 -display_hflip"])
def test_oblique_display_matrices(matrix):
    make("full_chroma.mp4", "-i h264.mp4 -frames:v 3 -pix_fmt yuv444p")  # FFmpeg turns each plane
    path = make("oblique.mp4", f"{matrix} -i full_chroma.mp4 -c copy")
    expected, reader = shown(path)[0], VideoReader(path)
    frames = np.array(list(reader))
    assert difference(frames[:, 12:-12, 16:-16], expected[:, 12:-12, 16:-16]) < 2
    assert difference(frames, expected) < 9  # the two interpolate the rim differently
    stretched = [cv2.resize(frame, (32, 32), interpolation=cv2.INTER_AREA) for frame in frames]
    assert difference(list(reader.iter_part(range(10**6), side=32)), stretched) < 5


def test_a_mirrored_grey_video_whose_colours_are_skipped():
    make("grey.mp4", "-i h264.mp4 -vf format=gray -pix_fmt yuv444p -color_range tv")
    reader = VideoReader(make("mirrored.mp4", "-display_hflip -i grey.mp4 -c copy"))
    reader.skip_color_if_gray()
    frames = np.array(list(reader.iter_gray_or_rgb()))
    assert difference(frames[..., None], shown(reader.path)[0][..., :1]) < 2


STREAMED = [
    ("streamed.mkv", "-i h264.mp4 -c copy -f matroska -"),
    ("streamed.webm", "-i h264.mp4 -c:v libvpx -live 1"),
    ("streamed.flv", "-i h264.mp4 -c copy -f flv -"),
    ("streamed.avi", "-i mjpeg.avi -c copy -f avi -"),
    ("streamed.ts", "-i h264.mp4 -c copy"),
    ("fragments.mp4", "-i h264.mp4 -c copy -movflags frag_keyframe+empty_moov"),
    ("first_fragment_counted.mp4", "-i h264.mp4 -c copy -movflags frag_keyframe"),
]


@pytest.mark.slow
@for_each(
    ("name", "words"),
    [
        *STREAMED,
        ("streamed.wmv", "-i h264.mp4 -c:v wmv2 -f asf -"),
        ("raw.h264", "-i h264.mp4 -c copy"),
        ("raw.mjpeg", "-i mjpeg.avi -c copy"),
        ("length_from_bit_rate.m1v", "-i h264.mp4 -b:v 2M -maxrate 2M -bufsize 500k"),
        ("program.mpg", "-i h264.mp4"),
        ("clock_for_rate.avi", "-i h264.mp4 -c copy -bsf:v h264_mp4toannexb"),
        ("edit_list.mp4", "-ss 0.45 -i h264.mp4 -c copy"),
        ("before_a_keyframe.mkv", "-i h264.mp4 -ss 0.45 -c copy -copyinkf"),
    ],
)
def test_files_that_state_no_length_or_a_misleading_one(name, words):
    check(make(name, words))


@pytest.mark.slow
@for_each(
    ("suffix", "factor"), itertools.product([".avi", ".mkv", ".flv", ".mp4"], [0, 0.02, 0.4, 9])
)
def test_a_wrong_length_in_the_header(suffix, factor):
    source = "mjpeg.avi" if suffix == ".avi" else "h264.mp4"
    path = make(f"wrong{suffix}", f"-i {source} -c copy")
    content = bytearray(path.read_bytes())
    fields = {  # what precedes each, the bytes from there, and its type
        ".avi": [(b"avih", 24, "<I"), (b"strh", 40, "<I")],
        ".mkv": [(b"\x44\x89\x88", 3, ">d")],
        ".flv": [(b"duration", 9, ">d")],
        ".mp4": [(b"mvhd", 20, ">I"), (b"tkhd", 24, ">I"), (b"mdhd", 20, ">I")],
    }
    for marker, offset, kind in fields[suffix]:
        position = content.index(marker) + offset
        [value] = struct.unpack_from(kind, content, position)
        struct.pack_into(kind, content, position, type(value)(value * factor))
    path.write_bytes(content)
    check(path)


def test_the_bit_depth_is_estimated_from_all_of_a_file_without_a_length():
    values = np.repeat(np.array([200, 4000], "<u2"), 4 * 16 * 16)  # the light is switched on
    source = "-f rawvideo -pix_fmt gray16le -s 16x16 -i -"
    Path("deep.mkv").write_bytes(ffmpeg(f"{source} -c:v ffv1 -f matroska -", values.tobytes()))
    assert [frame[0, 0, 0] for frame in VideoReader("deep.mkv")] == [12] * 4 + [250] * 4


@pytest.mark.slow
@for_each(("name", "words"), [*STREAMED, ("web.mp4", "-i h264.mp4 -c copy -movflags faststart")])
def test_a_file_that_is_cut_short_is_noticed_without_a_length(name, words):
    content = make(name, words).read_bytes()
    Path(name).write_bytes(content[: len(content) * 3 // 4 // 4 * 4 + 1])
    reader = VideoReader(name, warn=False)
    expected = shown(name)[0]
    assert difference(list(reader)[:-3], expected[:-3]) < 2  # half a frame may be concealed
    assert 0 < reader.missing < LENGTH


@for_each("suffix", [".mkv", ".flv", ".avi"])
def test_an_end_of_zeros_is_noticed(suffix):
    """A download that reserves its space leaves this."""
    source = "mjpeg.avi" if suffix == ".avi" else "h264.mp4"
    content = (path := make(f"zeros{suffix}", f"-i {source} -c copy")).read_bytes()
    path.write_bytes(content[: len(content) * 3 // 4].ljust(len(content), b"\0"))
    reader = VideoReader(path, warn=False)
    assert len(reader) < LENGTH - 5
    assert reader.missing > 5


@for_each(
    ("name", "words", "kept", "cause"),
    [
        ("a.mp4", "-i h264.mp4 -c copy", 3000, "index .* is missing .* unfinished"),
        ("a.mov", "-i h264.mp4 -c copy", 36, "index .* is missing .* unfinished"),
        ("b.mp4", "-i h264.mp4 -c copy -movflags faststart", 200, "unfinished"),
        ("a.mkv", "-i h264.mp4 -c copy", 200, "unfinished or cut short"),
        ("a.avi", "-i mjpeg.avi -c copy", 100, "unfinished or cut short"),
        ("sound.mp4", "-i beep.m4a -c copy", None, "no video track"),
    ],
)
def test_a_file_that_cannot_be_opened_gets_its_cause(name, words, kept, cause):
    Path(name).write_bytes(make(name, words).read_bytes()[:kept])
    with pytest.raises(OSError, match=f"cannot be opened as a video.*{cause}") as error:
        len(VideoReader(name))
    assert "Convert" not in str(error.value)


def beep_after_first_frame(path):
    """Return the seconds from the first frame to the last beep, as FFmpeg plays them."""
    padded = f"-af aresample={SAMPLE_RATE}:async=1:first_pts=0"
    frame = f"-an -fps_mode passthrough -enc_time_base 1/{CLOCK_RATE} -frames:v 1 -f framecrc"
    sound = ffmpeg(f"-i {path} -vn {padded} -ac 1 -f f32le - {frame} first.txt")
    first = int(Path("first.txt").read_text().splitlines()[-1].split(",")[2]) / CLOCK_RATE
    return np.flatnonzero(np.abs(np.frombuffer(sound, "<f4")) > 0.2)[-1] / SAMPLE_RATE - first


@pytest.mark.exhaustive
@for_each(
    ("suffix", "words"),
    [
        *itertools.product(
            [".mp4", ".mkv", ".ts", ".flv", ".nut"],
            [
                "-itsoffset 0.7 -i h264.mp4 -i beep.m4a",
                "-i h264.mp4 -itsoffset 0.4 -i beep.m4a",
                "-i h264.mp4 -i beep.m4a -output_ts_offset 100",
            ],
        ),
        (".mkv", "-i h264.mp4 -i beep.m4a -ss 0.45 -copyinkf"),
    ],
)
def test_pictures_and_sound_that_start_late(suffix, words):
    check(path := make(f"late{suffix}", f"{words} -c copy"))
    write_video("copy.mp4", VideoReader(path), FPS, sound=path)
    assert beep_after_first_frame("copy.mp4") == pytest.approx(
        beep_after_first_frame(path), abs=0.01
    )
    assert shown("copy.mp4")[1][0] == 0


def test_the_sound_of_joined_recordings_goes_on():
    part = make("part.ts", "-i h264.mp4 -i beep.m4a -t 2 -c:v copy -ar 48000").read_bytes()
    (path := Path("joined.ts")).write_bytes(2 * part)
    reader = VideoReader(path)
    assert reader.expected_length == len(reader) == 2 * LENGTH
    write_video("copy.mp4", reader, FPS, sound=path)
    assert beep_after_first_frame("copy.mp4") == pytest.approx(2 + 1.6, abs=0.1)
