"""Images, videos and resizing: what is read is what was written, and points follow the pixels."""

import functools
import gc
import os
import pickle
import signal
import subprocess
import sys
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import av
import cv2
import numpy as np
import pytest
from PIL import Image, ImageSequence

from components.data.media import video
from components.data.media.decoder import VideoDecoder
from components.data.media.images import image_size, read_image
from components.data.media.resize import check_crop, fit_affine, fit_image, to_normalized, to_pixels
from components.data.media.video_writer import write_gif, write_video
from registry.io.atomic import atomic_write
from tests.support.browser import opened
from tests.support.frames import iter_frames
from tests.support.paths import ROOT
from tests.support.platforms import posix_only


def clip(length=40, height=48, width=64):
    """Frames that show their number as six black or yellow bars, robust to compression."""
    bars = np.arange(length)[:, None] >> np.arange(6) & 1
    frames = np.repeat(bars, 10, axis=1)[:, None, :, None] * np.array([250, 250, 0])
    frames = np.repeat(frames, height, axis=1).astype(np.uint8)
    return np.pad(frames, ((0, 0), (0, 0), (0, width - 60), (0, 0)))


def number(frame):
    bars = frame[:, :60].reshape(len(frame), 6, 10, 3)[:, :, 2:8].mean((0, 2))
    assert (bars[:, 2] < 60).all()  # blue: channels are in order
    return int((bars[:, 0] > 125) @ (1 << np.arange(6)))


def test_image_content_decides_not_suffix(tmp_path):
    image = np.zeros((4, 6, 3), np.uint8)
    image[1, 2] = 10, 20, 30
    _, png = cv2.imencode(".png", image[..., ::-1])
    (tmp_path / "a.jpg").write_bytes(png.tobytes())
    np.testing.assert_array_equal(read_image(tmp_path / "a.jpg"), image)
    assert image_size(tmp_path / "a.jpg") == (6, 4)


def test_grey_and_transparent_images_have_three_channels(tmp_path):
    cv2.imwrite(str(tmp_path / "grey.png"), np.full((3, 3), 7, np.uint8))
    cv2.imwrite(str(tmp_path / "alpha.png"), np.full((3, 3, 4), 9, np.uint8))
    assert read_image(tmp_path / "grey.png").tolist() == [[[7] * 3] * 3] * 3
    assert read_image(tmp_path / "alpha.png").shape == (3, 3, 3)


def test_size_follows_exif_orientation(tmp_path):
    from PIL import Image

    photo = Image.fromarray(np.zeros((4, 6, 3), np.uint8))
    exif = photo.getexif()
    exif[0x0112] = 6  # turned by 90 degrees
    photo.save(tmp_path / "turned.jpg", exif=exif)
    assert read_image(tmp_path / "turned.jpg").shape[:2] == (6, 4)
    assert image_size(tmp_path / "turned.jpg") == (4, 6)


@pytest.mark.parametrize("read", [read_image, image_size, video.VideoReader])
def test_missing_and_empty_files_are_named(tmp_path, read):
    (tmp_path / "empty.png").touch()
    with pytest.raises(FileNotFoundError, match=r"no file '.*gone\.png'"):
        read(tmp_path / "gone.png")
    with pytest.raises(OSError, match=r"empty\.png' is empty \(0 bytes\)"):
        read(tmp_path / "empty.png")


def test_broken_files_are_named(tmp_path):
    (tmp_path / "text.jpg").write_text("no photo")
    for read in (read_image, image_size):
        with pytest.raises(OSError, match=r"text\.jpg' cannot be decoded"):
            read(tmp_path / "text.jpg")
    (tmp_path / "text.mp4").write_text("no video")
    with pytest.raises(OSError, match=r"text\.mp4' cannot be opened as a video"):
        len(video.VideoReader(tmp_path / "text.mp4"))


@pytest.mark.parametrize("suffix", [".mp4", ".avi"])
def test_video_round_trip_and_random_access(tmp_path, suffix):
    path = tmp_path / f"clip{suffix}"
    write_video(path, clip(), fps=12)
    reader = video.VideoReader(path)
    assert reader
    assert reader._checksums is None  # not decoded for that
    assert len(reader) == 40
    assert reader.fps == pytest.approx(12)
    assert [number(frame) for frame in reader] == list(range(40))
    for i in (39, 0, 17, 18, 16, 5, 38):
        assert number(reader.read(i)) == i
    with pytest.raises(IndexError, match="frames 0 to 39, not 40"):
        reader.read(40)


def test_a_sample_spans_the_video(tmp_path):
    write_video(tmp_path / "clip.mp4", clip(), fps=25)
    reader = video.VideoReader(tmp_path / "clip.mp4")
    np.testing.assert_allclose([number(one) for one in reader.sample(4)], [0, 13, 26, 39], atol=2)
    assert len(reader.sample(100)) == 40
    assert reader._checksums is None  # not decoded for that


SHOWN = """async () => {
    const video = document.querySelector("video"), canvas = document.createElement("canvas")
    await video.play()
    canvas.width = video.videoWidth; canvas.height = video.videoHeight
    const context = canvas.getContext("2d")
    context.drawImage(video, 0, 0)
    return [...context.getImageData(40, 40, 1, 1).data].slice(0, 3)
}"""


@pytest.mark.slow
@pytest.mark.parametrize("height", [240, 720])  # players guess the colours of each
def test_a_browser_plays_what_is_written(tmp_path, height):
    colour = (200, 60, 30)
    frames = [np.full((height, 4 * height // 3, 3), colour, np.uint8)] * 20
    write_video(tmp_path / "clip.mp4", frames, fps=10)
    (tmp_path / "index.html").write_text("<video muted src=clip.mp4 style=width:100%></video>")
    handler = functools.partial(SimpleHTTPRequestHandler, directory=tmp_path)
    server = ThreadingHTTPServer(("127.0.0.1", 0), handler)
    server.address = f"http://127.0.0.1:{server.server_port}/"
    with opened(server) as page:
        np.testing.assert_allclose(page.evaluate(SHOWN), colour, atol=9)
    np.testing.assert_allclose(
        next(iter(video.VideoReader(tmp_path / "clip.mp4")))[0, 0], colour, atol=4
    )


def test_wrong_seeks_are_noticed(tmp_path, monkeypatch):
    write_video(tmp_path / "clip.mp4", clip(), fps=25)
    decode = VideoDecoder.decode
    monkeypatch.setattr(VideoDecoder, "decode", lambda self, ms=0: decode(self, max(ms - 120, 0)))
    reader = video.VideoReader(tmp_path / "clip.mp4")
    assert [number(reader.read(i)) for i in (30, 2, 35, 36, 0)] == [30, 2, 35, 36, 0]


def test_overstated_header_is_not_believed(tmp_path):
    path = tmp_path / "clip.avi"
    write_video(path, clip(), fps=25)
    data = bytearray(path.read_bytes())
    at = data.index(b"avih") + 8 + 16  # dwTotalFrames of the AVI header
    assert int.from_bytes(data[at : at + 4], "little") == 40
    data[at : at + 4] = (60).to_bytes(4, "little")
    at = data.index(b"strh") + 8 + 32  # dwLength of the stream header
    data[at : at + 4] = (60).to_bytes(4, "little")
    path.write_bytes(data)
    assert cv2.VideoCapture(str(path)).get(cv2.CAP_PROP_FRAME_COUNT) == 60
    reader = video.VideoReader(path)
    assert (reader.expected_length, len(reader), reader.missing) == (40, 40, 0)


def test_reader_in_other_processes(tmp_path):
    write_video(tmp_path / "clip.mp4", clip(), fps=25)
    reader = video.VideoReader(tmp_path / "clip.mp4")
    reader.read(5)  # the handle is open when the process forks
    assert number(pickle.loads(pickle.dumps(reader)).read(7)) == 7
    pid = os.fork() if hasattr(os, "fork") else None
    if pid == 0:
        os._exit(number(reader.read(20)))
    if pid:
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 20
    assert number(reader.read(6)) == 6


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
def test_a_fork_does_not_free_the_decoders_in_its_parents_garbage(tmp_path):
    """Freeing one waits for its threads, which the child does not have."""
    write_video(tmp_path / "clip.mp4", clip(), fps=25)
    with av.open(str(tmp_path / "clip.mp4")) as container:
        stream = container.streams.video[0]
        stream.codec_context.thread_type, stream.codec_context.thread_count = "AUTO", 2
        list(container.decode(stream))
    cycle = [container, stream]
    cycle.append(cycle)
    del container, stream
    if (pid := os.fork()) == 0:
        signal.alarm(20)
        del cycle
        gc.collect()
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0


@pytest.mark.parametrize(("fps", "step"), [(30, 1), (50, 1), (60, 2), (120, 3), (250, 5)])
@pytest.mark.parametrize("has_times", [False, True])
def test_a_gif_keeps_its_speed_with_delays_that_browsers_obey(tmp_path, fps, step, has_times):
    frames = [np.full((4, 4, 3), t, np.uint8) for t in range(fps)]
    times = (np.arange(fps) / fps).round(3) if has_times else None
    write_gif(tmp_path / "a.gif", frames, fps, times=times)
    with Image.open(tmp_path / "a.gif") as gif:
        pages = ImageSequence.Iterator(gif)
        shown = [(page.convert("L").getpixel((0, 0)), page.info["duration"]) for page in pages]
    numbers, delays = zip(*shown)
    assert list(numbers) == list(range(0, fps, step))
    assert min(delays) >= 20
    assert sum(delays) == 1000


def test_gif_round_trip(tmp_path):
    write_gif(tmp_path / "clip.gif", clip(5), fps=10)
    frames = list(iter_frames(tmp_path / "clip.gif"))
    assert [number(frame) for frame in frames] == [0, 1, 2, 3, 4]


@pytest.mark.parametrize("background", [0, 131, 255])
def test_gif_keeps_a_plain_background_beside_similar_colours(tmp_path, background):
    frame = np.full((64, 256, 3), background, np.uint8)
    frame[:4] = np.arange(256)[:, None]
    write_gif(tmp_path / "clip.gif", [frame, frame[::-1]], fps=10)
    first, second = iter_frames(tmp_path / "clip.gif")
    assert (first[4:] == background).all()
    assert np.abs(second[::-1].astype(int) - frame).max() <= 4


def test_frames_of_folder_is_in_natural_order(tmp_path):
    for i in (10, 9, 1):
        cv2.imwrite(str(tmp_path / f"{i}.png"), np.full((2, 2, 3), i, np.uint8))
    (tmp_path / ".9.png").touch()
    (tmp_path / "notes.txt").touch()
    (none := tmp_path / "none").mkdir()
    assert [frame[0, 0, 0] for frame in iter_frames(tmp_path)] == [1, 9, 10]
    assert len(list(iter_frames(tmp_path / "9.png"))) == 1
    with pytest.raises(FileNotFoundError, match="has no images"):
        list(iter_frames(none))


def test_writing_is_whole_or_not_at_all(tmp_path):
    path = tmp_path / "clip.mp4"
    write_video(path, clip(3), fps=25)
    before = path.read_bytes()

    def breaks():
        yield from clip(2)
        raise RuntimeError("no more")

    for write in (write_video, write_gif):
        with pytest.raises(RuntimeError, match="no more"):
            write(path, breaks(), 25)
        with pytest.raises(ValueError, match="no frame"):
            write(path, [], 25)
        with pytest.raises(ValueError, match="differ"):
            write(path, [clip(1)[0], clip(1, height=50)[0]], 25)
    assert path.read_bytes() == before
    assert list(tmp_path.iterdir()) == [path]


ENDLESS = """
import signal, sys
# whoever started the tests may have them ignored, as nohup does
signal.signal(signal.SIGHUP, signal.SIG_DFL)
signal.signal(signal.SIGTERM, signal.SIG_DFL)
signal.signal(signal.SIGINT, signal.default_int_handler)
import numpy as np
from components.data.media.video_writer import write_gif, write_video
from registry.io.atomic import atomic_write
def frames():
    yield np.zeros((16, 16, 3), np.uint8)
    print("begun", flush=True)
    while True:
        yield np.zeros((16, 16, 3), np.uint8)
with atomic_write(sys.argv[1]) as outer:
    (write_gif if sys.argv[1].endswith("gif") else write_video)(outer, frames(), 25)
"""


@pytest.mark.slow
@posix_only
@pytest.mark.parametrize(
    ("name", "number", "code"),
    [
        ("a.mp4", signal.SIGTERM, 128 + signal.SIGTERM),
        ("a.gif", 1, 129),  # SIGHUP, a name that Windows lacks
        ("a.gif", signal.SIGINT, -signal.SIGINT),
    ],
)
def test_what_ends_a_writer_leaves_no_temporary_file(tmp_path, name, number, code):
    command = [sys.executable, "-c", ENDLESS, str(tmp_path / name)]
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    with subprocess.Popen(
        command, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as writer:
        assert writer.stdout.readline() == b"begun\n"
        assert list(tmp_path.iterdir())  # being written
        writer.send_signal(number)
        try:
            writer.communicate(timeout=60)
        finally:
            writer.kill()
    assert writer.returncode == code
    assert list(tmp_path.iterdir()) == []


def test_writing_leaves_the_handlers_of_signals_as_they_were(tmp_path):
    before = signal.getsignal(signal.SIGTERM)
    mine = []
    signal.signal(signal.SIGTERM, lambda *_: mine.append(1))
    try:
        with atomic_write(tmp_path / "a") as temporary:
            signal.raise_signal(signal.SIGTERM)
            temporary.touch()
        assert mine == [1]  # whoever handles it goes on doing so
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        with pytest.raises(SystemExit), atomic_write(tmp_path / "b"):
            signal.raise_signal(signal.SIGTERM)
        assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL
    finally:
        signal.signal(signal.SIGTERM, before)
    assert [path.name for path in tmp_path.iterdir()] == ["a"]


@pytest.mark.parametrize(
    ("content", "read", "text"),
    [
        (b"some notes", read_image, "cannot be decoded as an image"),
        (b"some notes", image_size, "cannot be decoded as an image"),
        (b"some notes", lambda p: next(iter_frames(p)), "cannot be opened as a video. Convert it"),
        (b"P6 60000 60000 255\n" + bytes(64), read_image, "exceeds the limit"),
    ],
)
def test_what_is_not_a_picture_is_one_line(tmp_path, content, read, text):
    file = tmp_path / "notes.txt"
    file.write_bytes(content)
    with pytest.raises(OSError, match=text) as caught:
        read(file)
    assert str(file) in str(caught.value)
    assert "\n" not in str(caught.value)
    assert "elete" not in str(caught.value)  # it may be somebody's only recording
    with pytest.raises(IsADirectoryError, match=r"is a folder\. Pass one of its files\."):
        read_image(tmp_path)


def test_a_crop_beyond_the_picture_is_refused():
    for crop in ((0, 0, 80, 60), (79, 59, 1, 1), None):
        check_crop(crop, (80, 60), "crop")
    for crop in ((0, 0, 81, 60), (0, 1, 80, 60), (-1, 0, 8, 8), (0, -1, 8, 8), (80, 0, 1, 1)):
        with pytest.raises(ValueError, match=r"here=\(.*\).* beyond an image of 80 x 60 pixels"):
            check_crop(crop, (80, 60), "here")
    for crop in ((0, 0, 0, 8), (0, 0, 8, -1), (1, 2, 3)):
        with pytest.raises(ValueError, match=r"must be \(left, top, width, height\)"):
            check_crop(crop, (80, 60), "here")


def test_affine_by_hand():
    # 40 x 20 stretched to a square: pixel 0 of 40 lies at 1/40 - 1, pixel 19 of 20 at 39/20 - 1
    np.testing.assert_allclose(to_normalized([[0, 19]], fit_affine((40, 20))), [[-0.975, 0.95]])
    # middle 20 x 20, which starts at column 10
    np.testing.assert_allclose(to_normalized([10, 0], fit_affine((40, 20), "crop")), [-0.95, -0.95])
    # padded to 40 x 40: ten black rows above
    np.testing.assert_allclose(to_normalized([0, 0], fit_affine((40, 20), "pad")), [-0.975, -0.475])
    # a crop of 8 x 4 at (3, 5), stretched: its first pixel centre
    affine = fit_affine((40, 20), crop=(3, 5, 8, 4))
    np.testing.assert_allclose(to_normalized([[3, 5]], affine), [[-0.875, -0.75]])
    points = np.array([[3.0, 5.0], [17.25, -2.0]])
    np.testing.assert_allclose(to_pixels(to_normalized(points, affine), affine), points, atol=1e-5)


@pytest.mark.parametrize("size", [16, 64])
@pytest.mark.parametrize(
    ("fit", "crop"),
    [
        ("stretch", None),
        ("pad", None),
        ("crop", None),
        ("pad", (30, 10, 40, 24)),
        ("stretch", (-8, 4, 64, 56)),
    ],
)
def test_points_follow_pixels(size, fit, crop):
    y, x = np.mgrid[:60, :80]
    at = np.array([47.0, 22.0])
    blob = 255 * np.exp(-((x - at[0]) ** 2 + (y - at[1]) ** 2) / 32)
    image, affine = fit_image(np.repeat(blob[..., None], 3, 2).astype(np.uint8), size, fit, crop)
    weight = image[..., 0] / image[..., 0].sum()
    centres = (2 * np.arange(size) + 1) / size - 1
    centroid = [(weight * centres).sum(), (weight * centres[:, None]).sum()]
    np.testing.assert_allclose(centroid, to_normalized(at, affine), atol=0.01)


def test_a_pixel_of_a_much_smaller_image_is_the_mean_of_what_it_covers():
    image = np.random.default_rng(0).integers(0, 256, (96, 128, 3), np.uint8)
    expected = image.reshape(4, 24, 4, 32, 3).mean(axis=(1, 3))
    np.testing.assert_allclose(fit_image(image, 4)[0], expected, atol=1.5)  # rounded on the way


def test_fit_keeps_a_fitting_image_and_refuses_the_rest():
    image = np.random.default_rng(0).integers(0, 256, (8, 8, 3), np.uint8)
    np.testing.assert_array_equal(fit_image(image, 8)[0], image)
    with pytest.raises(ValueError, match="lies outside the image"):
        fit_image(image, 8, crop=(20, 0, 4, 4))
    with pytest.raises(ValueError, match="fit='squeeze' must be one of stretch, pad, crop"):
        fit_image(image, 8, "squeeze")
