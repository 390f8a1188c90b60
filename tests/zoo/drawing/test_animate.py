"""Images that move as videos do: the landmarks, the streaming, and the command."""

import json
import subprocess
import weakref
from collections.abc import Iterator
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from imageio_ffmpeg import get_ffmpeg_exe
from PIL import Image

from components.data.media import video, video_writer
from components.rendering.relative_motion import expand_batch, pose_distance, relative_motion
from registry import build, load_config
from registry.contract import Encoding, Landmarks, Pose
from registry.framing import stated_framing
from registry.training.work_dir import load_pipeline
from tests.support.frames import iter_frames
from tests.support.platforms import needs_symlinks
from tests.support.runs import CONFIG as RECONSTRUCTION
from tests.support.runs import write_config
from tests.support.tiny.motion_transfer import CONFIG, checkpoint_of, tiny
from zoo.cli import app as app_module
from zoo.drawing.animate import iter_outputs
from zoo.drawing.canvas import Canvas
from zoo.drawing.drawing import Drawing
from zoo.drawing.reference_frames import compare_landmarks, find_references
from zoo.drawing.shots import ShotReader
from zoo.models.publishing import save as save_module

SIDE = 32


def make_images(
    count: int, seed: int = 0, width: int = SIDE, height: int = SIDE
) -> list[np.ndarray]:
    """Smooth random images."""
    rng = np.random.default_rng(seed)
    small = rng.integers(0, 256, (count, 5, 7, 3), np.uint8)
    return [cv2.resize(one, (width, height)) for one in small]


def tensor(frames: list[np.ndarray]) -> torch.Tensor:
    return torch.from_numpy(np.stack(frames)).permute(0, 3, 1, 2).float() / 255


# landmarks


def test_relative_motion_by_hand():
    """The source's square is half as wide: it moves half as far. Ellipses grow as the driving."""
    square = torch.tensor([[[-0.4, -0.4], [0.4, -0.4], [0.4, 0.4], [-0.4, 0.4], [0.0, 0.1]]])
    round_, flat = torch.eye(2).expand(1, 5, 2, 2), torch.diag(torch.tensor([4.0, 1.0]))
    initial = Landmarks(xy=square, cov=0.01 * round_)
    driving = Landmarks(xy=square + torch.tensor([0.2, 0.1]), cov=0.01 * flat.expand(1, 5, 2, 2))
    source = Landmarks(xy=square / 2 + 0.3, cov=0.04 * round_)
    found = relative_motion(source, driving, initial, adapt_scale=True)
    torch.testing.assert_close(found.xy, source.xy + torch.tensor([0.1, 0.05]))
    torch.testing.assert_close(found.cov, 0.04 * flat.expand(1, 5, 2, 2))
    plain = relative_motion(source, driving, initial)
    torch.testing.assert_close(plain.xy, source.xy + torch.tensor([0.2, 0.1]))


def test_relative_motion_keeps_ellipses_and_starts_with_the_source():
    random = torch.Generator().manual_seed(0)

    def some(count: int) -> Landmarks:
        root = 0.1 * torch.randn(count, 6, 2, 2, generator=random)
        cov = root @ root.mT + 1e-4 * torch.eye(2)
        return Landmarks(xy=torch.rand(count, 6, 2, generator=random), cov=cov, affine=root)

    source, initial = some(1), some(1)
    found = relative_motion(source, some(7), initial)
    torch.testing.assert_close(found.cov, found.cov.mT)
    assert (torch.linalg.eigvalsh(found.cov) > 0).all()
    same = relative_motion(source, initial, initial)
    for field in ("xy", "cov", "affine"):
        torch.testing.assert_close(
            getattr(same, field), getattr(source, field), atol=1e-4, rtol=1e-3
        )
    two = [Landmarks(xy=part.xy[:, :2]) for part in (source, initial)]  # no hull: not scaled
    torch.testing.assert_close(relative_motion(two[0], two[1], two[1]).xy, two[0].xy)


def test_poses_are_compared_wherever_and_however_large_they_are():
    triangle = torch.tensor([[[-1.0, 0.0], [1.0, 0.0], [0.0, 3.0]]])
    moved = Landmarks(xy=torch.cat((0.2 * triangle + 0.4, triangle * torch.tensor([1.0, -1.0]))))
    same, turned = pose_distance(moved, Landmarks(xy=triangle))
    assert same == pytest.approx(0, abs=1e-6)
    # about the mean (0, 1) y is -1, -1, 2; the spread is sqrt((2 + 2 + 4) / 3)
    assert turned == pytest.approx((4 + 4 + 16) / 3 / (8 / 3))


def test_repeated_reaches_into_everything_without_copying():
    one, none = torch.rand(1, 2, 3, 4), Landmarks(xy=torch.rand(1, 5, 2))
    pose = Pose(encoding=Encoding(maps=one), landmarks=none, drawn=one)
    found, [same], nothing = expand_batch((pose, [one], None), 3)
    assert found.drawn.shape == same.shape == (3, 2, 3, 4)
    assert found.landmarks.xy.shape == (3, 5, 2)
    assert nothing is found.landmarks.cov is None
    assert found.encoding.maps.data_ptr() == one.data_ptr()


# pipelines


def test_an_animator_reads_the_source_once(monkeypatch):
    pipeline, frames = tiny(), tensor(make_images(5))
    source = tensor(make_images(1, seed=1))[0]
    read = []
    encode = pipeline.decoder.encode
    monkeypatch.setattr(pipeline.decoder, "encode", lambda x: read.append(len(x)) or encode(x))
    move = pipeline.animator(source, frames[2])
    parts = torch.cat([move(frames[:2]), move(frames[2:])])
    assert read == [1]
    assert not parts.requires_grad
    torch.testing.assert_close(parts, pipeline.transfer(source, frames, frames[2]))
    absolute = pipeline.transfer(source, frames)
    torch.testing.assert_close(absolute[3:4], pipeline.reconstruct(source[None], frames[3:4]))
    assert (absolute - parts).abs().max() > 0.01
    # where driving starts, the source has its own pose
    torch.testing.assert_close(
        parts[2:3], pipeline.reconstruct(source[None], source[None]), atol=1e-4, rtol=1e-4
    )


def test_the_other_family_moves_relative_to_a_frame():
    namespace: dict = {}
    exec(RECONSTRUCTION.partition("losses = ")[0], namespace)
    torch.manual_seed(0)
    pipeline = build(namespace["model"], "model").eval()
    for layer in pipeline.modules():
        if isinstance(layer, torch.nn.Conv2d):
            torch.nn.init.kaiming_normal_(layer.weight)
    frames, source = tensor(make_images(4)), tensor(make_images(1, seed=1))
    found = pipeline.transfer(source[0], frames, frames[1])
    own, start, driving = (pipeline.predict(x).landmarks for x in (source, frames[1:2], frames))
    for image, xy in zip(found, relative_motion(own, driving, start).xy):
        edited = pipeline.edit(source, Landmarks(xy=xy[None]))[0]
        torch.testing.assert_close(image, edited, atol=1e-5, rtol=1e-4)
    assert (found - pipeline.transfer(source[0], frames)).abs().max() > 0.01


def test_a_source_that_is_the_first_frame_moves_as_the_video_does():
    pipeline, frames = tiny(), tensor(make_images(5))
    relative = pipeline.transfer(frames[0], frames, frames[0])
    absolute = pipeline.transfer(frames[0], frames)
    torch.testing.assert_close(relative, absolute, atol=1e-4, rtol=1e-4)
    assert (relative[0] - relative[1]).abs().max() > 0.01


# streaming


def counted(frames: list[np.ndarray], alive: list[int]) -> Iterator[np.ndarray]:
    """Yield copies of frames; note how many exist each time one is asked for."""
    known: list[weakref.ref] = []
    for frame in frames:
        known.append(weakref.ref(copy := frame.copy()))
        alive.append(sum(reference() is not None for reference in known))
        yield copy
        del copy


def iter_animated_frames(pipeline, source, frames, initial, batch_size):
    pipeline.preprocess, canvas = None, Canvas(source, (0, 0, SIDE, SIDE))
    pairs, drawing = ((frame, frame) for frame in frames), Drawing(pipeline, "tiny")
    for frame, outputs, row in iter_outputs(pipeline, drawing, canvas, pairs, initial, batch_size):
        yield frame, canvas.compose(outputs, row)


def test_frames_come_and_go_in_batches():
    """Of 40 frames never more exist than those of two batches of 4, and one more."""
    pipeline, source, frames, alive = tiny(), make_images(1, seed=1)[0], make_images(40), []
    assert (
        sum(1 for _ in iter_animated_frames(pipeline, source, counted(frames, alive), source, 4))
        == 40
    )
    assert len(alive) == 40
    assert max(alive) <= 8
    del alive[:]
    compare = compare_landmarks(pipeline, Drawing(pipeline, "tiny"), frames[37], 4)
    reader = ShotReader(lambda: counted(frames, alive), [range(40)])
    [reference] = find_references([range(40)], reader, compare, prefer_first=False)
    assert reference.number == 37
    assert len(alive) == 40
    assert max(alive) <= 9


@pytest.mark.slow
@pytest.mark.parametrize("size", [1, 3, 7])
def test_the_batch_size_changes_nothing(size):
    pipeline, source, frames = tiny(), make_images(1, seed=1)[0], make_images(7)
    one, other = (
        [image for _, image in iter_animated_frames(pipeline, source, frames, frames[0], n)]
        for n in (2, size)
    )
    difference = np.abs(np.stack(one).astype(int) - np.stack(other))
    assert difference.max() <= 1  # a rounding
    assert difference.mean() < 1e-3
    assert np.ptp(np.stack(one).astype(int), axis=0).max() > 2  # it moves


@pytest.mark.parametrize("name", ["clip.gif", "clip.mp4"])
def test_a_file_is_written_frame_by_frame(tmp_path, name):
    colours = ((10, 240, 90), (20, 230, 90), (20, 230, 90), (200, 100, 10))
    frames, alive = [np.full((16, 16, 3), colour, np.uint8) for colour in colours], []
    write = video_writer.write_gif if name.endswith("gif") else video_writer.write_video
    write(tmp_path / name, counted(frames, alive), 20)
    # the first is kept to compare sizes with
    assert (len(alive), max(alive)) == (4, 3)
    back = list(iter_frames(tmp_path / name))
    assert len(back) == 4  # equal ones, too
    np.testing.assert_allclose(back, frames, atol=1 if name.endswith("gif") else 12)
    if name.endswith("gif"):
        with Image.open(tmp_path / name) as gif:
            assert (gif.n_frames, gif.info["loop"], gif.info["duration"]) == (4, 0, 50)


# the command


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """A run, an image and a video."""
    run = tmp_path / "run"
    run.mkdir()
    (tmp_path / "tiny.py").write_text(CONFIG)
    cfg = load_config(tmp_path / "tiny.py")
    checkpoint_of(tiny(), cfg, run / "last.pth")
    (run / "config.json").write_text(json.dumps(cfg))
    assert cv2.imwrite(str(tmp_path / "face.png"), make_images(1, seed=1, width=50)[0])
    video_writer.write_video(tmp_path / "talk.mp4", make_images(7, width=48, height=40), fps=10)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def command(capsys):
    def run(*words):
        code = app_module.main(["animate", *map(str, words)])
        captured = capsys.readouterr()
        return code, captured.out + captured.err

    return run


def colours(path):
    return np.stack([frame.astype(int) for frame in iter_frames(path)])


@pytest.mark.slow
def test_the_command_writes_videos_and_gifs(folder, command):
    code, text = command("run", "face.png", "talk.mp4", "--out", "new/out.mp4")
    assert code == 0, text
    assert text.startswith("new/out.mp4: 7 frames\ntalk.mp4: the motion is relative to frame")
    assert colours("new/out.mp4").shape == (7, SIDE, SIDE, 3)
    assert video.VideoReader("new/out.mp4").fps == pytest.approx(10)
    assert [path.name for path in Path("new").iterdir()] == ["out.mp4"]

    words = ("run/last.pth", "face.png", "talk.mp4", "--absolute")
    code, text = command(*words, "--side-by-side", "--batch-size", 3, "--out", "out.gif")
    assert (code, text) == (0, "out.gif: 7 frames\n")
    wide = colours("out.gif")
    assert wide.shape == (7, SIDE, 3 * SIDE, 3)
    # as the config's data: the middle of the long side
    options = stated_framing(load_config("tiny.py"))
    assert options == {"fit": "crop"}
    face = cv2.imread("face.png")[:, 9:41, ::-1].astype(int)
    assert np.abs(wide[:, :, :SIDE] - face).mean() < 8  # 256 colours
    first = next(iter(video.VideoReader("talk.mp4")))[:, 4:44]
    first = cv2.resize(first, (SIDE, SIDE), interpolation=cv2.INTER_AREA)
    assert np.abs(wide[0, :, SIDE : 2 * SIDE] - first).mean() < 8


def test_a_video_in_place_of_the_image_is_explained(folder, command):
    code, text = command("run", "talk.mp4", "face.png", "--out", "out.gif")
    assert code == 2
    assert "'talk.mp4' is a video. Name the image to animate first" in text


@pytest.mark.slow
def test_the_driving_frames_may_be_a_folder_or_a_gif(folder, command):
    Path("frames").mkdir()
    frames = make_images(4, width=48, height=40)
    for i, frame in enumerate(frames):
        assert cv2.imwrite(f"frames/{i + 8}.png", frame[..., ::-1])
    video_writer.write_gif("talk.gif", frames, fps=5)
    for driving in ("frames", "talk.gif"):
        code, text = command("run", "face.png", driving, "--out", "out.gif", "--side-by-side")
        assert (code, text.splitlines()[0]) == (0, "out.gif: 4 frames")
        shown = colours("out.gif")[:, :, SIDE : 2 * SIDE]
        for frame, own in zip(frames, shown):
            fitted = cv2.resize(frame[:, 4:44], (SIDE, SIDE), interpolation=cv2.INTER_AREA)
            assert np.abs(own - fitted).mean() < 12


@pytest.mark.slow
def test_the_best_frame_is_where_motion_starts(folder, command):
    """The image is frame 4 of the folder: there the result is the image in its own pose."""
    Path("frames").mkdir()
    frames = make_images(6)
    for i, frame in enumerate(frames):
        assert cv2.imwrite(f"frames/{i}.png", frame[..., ::-1])
    assert cv2.imwrite("face.png", frames[4][..., ::-1])
    words = ("run", "face.png", "frames", "--out", "out.gif", "--batch-size", 4)
    code, text = command(*words, "--best-frame")
    assert code == 0
    assert text.splitlines() == [
        "out.gif: 6 frames",
        "frames: frame 4 is closest to face.png",
    ]
    best = colours("out.gif")
    assert command(*words, "--absolute")[0] == 0
    assert np.abs(best - colours("out.gif")).mean() < 1  # the image is of that video
    code, text = command(*words, "--best-frame", "--absolute")
    assert code == 2
    assert "not allowed with argument" in text


def test_an_interrupted_run_leaves_nothing(folder, command, monkeypatch):
    import components.pipelines.motion_transfer as module

    plain = module.MotionTransfer.renderer

    def stops(*args, **kwargs):
        move, calls = plain(*args, **kwargs), []

        def once(frames):
            calls.append(0)
            if len(calls) == 2:
                raise KeyboardInterrupt
            return move(frames)

        return once

    monkeypatch.setattr(module.MotionTransfer, "renderer", stops)
    before = sorted(folder.rglob("*"))
    Path("old.mp4").write_bytes(b"drawn by keypoint-zoo")
    for out in ("old.mp4", "new.gif"):
        code, text = command("run", "face.png", "talk.mp4", "--out", out, "--batch-size", 2)
        assert code == 130
        assert text == f"interrupted; {out} was not written\n"
    assert Path("old.mp4").read_bytes() == b"drawn by keypoint-zoo"
    assert sorted(folder.rglob("*")) == sorted([*before, folder / "old.mp4"])


def test_the_sound_is_taken_over(folder, command):
    """A tone of 440 Hz is heard in the result, for as long as before."""
    ffmpeg = [get_ffmpeg_exe(), "-y", "-loglevel", "error"]
    tone = ["-f", "lavfi", "-i", "sine=frequency=440:sample_rate=8000:duration=0.7"]
    words = [*ffmpeg, "-i", "talk.mp4", *tone, "-c:a", "pcm_s16le", "loud.mov"]
    subprocess.run(words, check=True)  # a codec that an .mp4 does not take
    words = ("run", "face.png", "loud.mov", "--out", "out.mp4", "--reference-frame", 0)
    assert command(*words) == (0, "out.mp4: 7 frames\n")
    assert colours("out.mp4").shape == (7, SIDE, SIDE, 3)
    raw = ["-f", "s16le", "-ac", "1", "-ar", "8000", "-"]
    heard = subprocess.run([*ffmpeg, "-i", "out.mp4", *raw], check=True, capture_output=True)
    wave = np.frombuffer(heard.stdout, "<i2").astype(float)
    assert len(wave) == pytest.approx(0.7 * 8000, abs=1100)  # AAC has blocks of 1024
    loudest = np.abs(np.fft.rfft(wave)).argmax() * 8000 / len(wave)
    assert loudest == pytest.approx(440, abs=2)


@pytest.mark.slow
@needs_symlinks
@pytest.mark.parametrize(
    ("words", "text"),
    [
        (("run", "face.png", "talk.mp4", "--out", "x.avi"), "--out 'x.avi' must end in .mp4 or"),
        (("run", "face.png", "talk.mp4", "--out", "talk.mp4"), "'talk.mp4' is an input. Give"),
        (("run", "face.png", "talk.mp4", "--out", "link.mp4"), "'link.mp4' is an input. Give"),
        (("run", "no.png", "talk.mp4", "--out", "x.mp4"), "no input 'no.png'. Give an image"),
        (
            ("run", "talk.mp4", "talk.mp4", "--out", "x.mp4"),
            "'talk.mp4' is a video. Name the image",
        ),
        (
            ("tiny.py", "face.png", "talk.mp4", "--out", "x.mp4"),
            "'tiny.py' is a config and has no weights.",
        ),
        (("empty", "face.png", "talk.mp4", "--out", "x.mp4"), "the folder 'empty' holds neither"),
    ],
)
def test_the_command_refuses(folder, command, words, text):
    Path("link.mp4").symlink_to("talk.mp4")
    Path("empty").mkdir()
    before = {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    code, message = command(*words)
    assert code == 2
    assert message.startswith("error: ")
    assert text in message
    assert {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()} == before


@pytest.mark.slow
def test_a_model_of_the_other_family_moves_too(folder, command):
    cfg = load_config(write_config(folder, "other.py", RECONSTRUCTION))
    torch.manual_seed(0)
    checkpoint_of(build(cfg["model"], "model"), cfg, folder / "other.pth")
    code, text = command("other.pth", "face.png", "talk.mp4", "--out", "out.gif")
    assert code == 0, text
    assert colours("out.gif").shape == (7, SIDE, 50, 3)  # as face.png, which it stretches


@pytest.mark.slow
def test_a_package_moves_images_as_its_run_does(folder, command):
    """Also how images are fitted comes from the package: the config crops."""
    words = ("face.png", "talk.mp4", "--side-by-side", "--out")
    assert command("run", *words, "run.gif")[0] == 0
    cfg = load_config("tiny.py")
    pipeline = load_pipeline(cfg, "run/last.pth")
    save_module.save(pipeline, "package", name="tiny", license="mit", cfg=cfg)
    code, text = command("dir:package", *words, "package.gif")
    assert code == 0, text
    np.testing.assert_array_equal(colours("package.gif"), colours("run.gif"))
    code, text = command("fomm-vox", *words, "x.gif")
    assert code == 3
    assert text.startswith("error: No weights of 'fomm-vox' are published")
