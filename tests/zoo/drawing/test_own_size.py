"""animate, swap, edit and forecast at the size of the picture, and with the video's timing."""

from base64 import b64decode
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch

from components.data.media.images import read_image
from components.data.media.resize import DEFAULT_CROP_SCALE
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_gif, write_video
from components.ops.grid import plane
from components.pipelines.motion_transfer import MotionTransfer
from components.visualization.images import write_png
from registry import PIPELINES, build
from registry.contract import Landmarks
from tests.support.cases import for_each
from tests.support.frames import iter_frames
from tests.support.tiny.drawing_plugin import Shift
from tests.support.tiny.warping import make_rigid, rigid_run, warping_node, write_run
from zoo.cli import main
from zoo.drawing.canvas import Canvas
from zoo.drawing.edit_page import EditPage
from zoo.drawing.edit_pose import Editor
from zoo.models.model import Model


def scene(x, y, size=(160, 96)):
    """A dark square of 16 pixels, with its corner at (x, y), on mid-grey."""
    image = np.full((size[1], size[0], 3), 128, np.uint8)
    image[y : y + 16, x : x + 16] = 20
    return image


def corner(image):
    """Return the corner of the dark square, and check that it is whole and alone."""
    rows, columns = np.nonzero(image[..., 0] < 74)
    assert len(rows) == pytest.approx(256, abs=34)
    return pytest.approx((columns.mean() - 7.5, rows.mean() - 7.5), abs=1.01)


def write_frames(name, frames):
    for number, frame in enumerate(frames):
        write_png(Path(name, f"{number}.png"), frame)


@pytest.fixture(autouse=True)
def noise(tmp_path, monkeypatch):
    """Put the landmarks on the centre of the dark pixels, and write a picture of noise."""

    def find_landmarks(self, image):
        dark = (0.5 - image[:, 0]).clamp(min=0)[..., None] + 1e-9
        centre = (dark * plane(*image.shape[2:])).sum(dim=(1, 2)) / dark.sum(dim=(1, 2))
        return Landmarks(xy=centre[:, None].expand(-1, 2, -1))

    monkeypatch.setattr(MotionTransfer, "find_landmarks", find_landmarks)
    monkeypatch.setattr(MotionTransfer, "_reduce", lambda self, image: image)
    monkeypatch.chdir(tmp_path)
    picture = np.random.default_rng(0).integers(0, 256, (75, 131, 3), np.uint8)
    write_png(Path("noise.png"), picture)
    return picture


def zoo(line):
    return main(line.split())


def test_an_animation_has_the_size_of_the_picture():
    rigid_run(Path("run"))
    write_png(Path("source.png"), scene(100, 40, (320, 192)))
    write_frames("clip", [scene(30 + 5 * t, 30 + 3 * t) for t in range(3)])
    assert zoo("animate run source.png clip --out out.gif") == 0
    frames = list(iter_frames("out.gif"))
    assert np.shape(frames) == (3, 192, 320, 3)
    assert [corner(frame) for frame in frames] == [(100, 40), (110, 46), (120, 52)]
    assert zoo("animate run source.png clip --out wide.mp4 --side-by-side") == 0
    assert next(iter_frames("wide.mp4")).shape == (192, 960, 3)


@for_each(("options", "flag"), [({"fit": "crop"}, ""), ({}, "--box 28 0 75 75")])
def test_an_edit_is_pasted_into_the_whole_picture(options, flag, noise):
    run = rigid_run(Path(f"run{len(flag)}"), **options)
    assert zoo(f"edit {run} noise.png --move 0:4,0 --out out.png {flag}") == 0
    edited = read_image("out.png")
    np.testing.assert_array_equal(edited[:, :28], noise[:, :28])
    np.testing.assert_array_equal(edited[:, 103:], noise[:, 103:])
    np.testing.assert_allclose(edited[:, 32:99], noise[:, 28:95], atol=1)


def test_a_padded_window_is_cut_back(noise):
    rigid_run(Path("run"), fit="pad")
    assert zoo("edit run noise.png --move 0:0,5 --out out.png") == 0
    np.testing.assert_allclose(read_image("out.png")[5:], noise[:-5], atol=1)
    outside = Canvas(noise, (0, 0, 20, 20))
    outside.window = (200, -50, 20, 20)
    np.testing.assert_array_equal(outside.paste(torch.zeros(3, 20, 20)), noise)


def test_a_swap_and_the_page_show_pictures_at_their_size():
    rigid_run(Path("run"))
    write_frames("two", [scene(30, 20), scene(90, 50)])
    assert zoo("swap run two --out out.png") == 0
    grid = read_image("out.png")
    assert grid.shape == (3 * 96, 3 * 160, 3)
    assert corner(grid[96:192, 320:]) == (90, 50)
    assert corner(grid[192:, 160:320]) == (30, 20)
    request = EditPage(Editor("run", ["two"])).handle_request
    body = dict(points=request("/frame/1", None)["points"], appearance=0, layer="render")
    for route in ("/frame/1", "/preview/1", "/full/1"):
        png = np.frombuffer(b64decode(request(route, body)["image"].partition(",")[2]), np.uint8)
        assert corner(cv2.imdecode(png, cv2.IMREAD_COLOR)) == (90, 50)


@pytest.mark.slow
def test_a_followed_subject_travels_through_the_picture(capsys):
    rigid_run(Path("run"), layers=True)
    path = [(10 + 5 * t, 20 + t) for t in range(24)]
    write_frames("clip", [scene(*place) for place in path])
    write_png(Path("source.png"), scene(20, 50))
    assert zoo("animate run source.png clip --crop --absolute --out out.gif") == 0
    assert [corner(frame) for frame in iter_frames("out.gif")] == path
    assert zoo("animate run source.png clip --crop --layer mask --out out.gif") == 0
    masks = [255 - frame for frame in iter_frames("out.gif")]
    assert [corner(mask) for mask in masks] == [(x + 10, y + 30) for x, y in path]
    assert zoo("edit run source.png --layer background --out out.png") == 0
    np.testing.assert_allclose(read_image("out.png"), 128, atol=1)

    assert zoo("animate run noise.png clip --crop --out out.gif") != 0
    assert "Say where it is with --box" in capsys.readouterr().err


@pytest.mark.slow
def test_a_model_that_has_learned_from_crops_gets_them_unasked(monkeypatch):
    monkeypatch.setattr(Model, "crop_scale", DEFAULT_CROP_SCALE)
    rigid_run(Path("run"), layers=True)
    path = [(10 + 5 * t, 20 + t) for t in range(24)]
    write_frames("clip", [scene(*place) for place in path])
    write_png(Path("source.png"), scene(20, 50))
    results = {}
    for flag in ("", "--crop"):
        assert zoo(f"animate run source.png clip --layer mask --out out.gif {flag}") == 0
        results[flag] = np.array(list(iter_frames("out.gif")))
    assert [corner(255 - mask) for mask in results[""]] == [(x + 10, y + 30) for x, y in path]
    np.testing.assert_array_equal(results[""], results["--crop"])
    for crop, is_square in ((None, True), (False, False)):
        width, height = Editor("run", ["clip"], crop=crop).canvas(5).window[2:]
        assert (width == height) == is_square


@pytest.mark.slow
def test_a_model_that_draws_only_its_square_shows_the_crop():
    write_frames("clip", [scene(10 + 5 * t, 20 + t) for t in range(24)])
    editor = Editor("factorized-puppets", ["clip"], crop=True)
    assert editor.draw(20).shape == (64, 64, 3)
    assert (editor.original(12) < 50).mean() > 0.15  # the square is 2 % of the whole frame


def test_a_forecast_moves_the_last_frame():
    lstm = dict(type="predictors/lstm", num_landmarks=2, width=2, depth=1, state="points")
    node = dict(
        type="pipelines/forecast", image_pipeline=warping_node(), predictor=lstm, train_context=2
    )
    pipeline = build(node, "model")
    make_rigid(pipeline.image_pipeline)
    with torch.no_grad():  # 8 pixels to the right per frame
        pipeline.predictor.linear.weight.zero_()
        pipeline.predictor.linear.bias.copy_(torch.tensor([0.1, 0.0, 0.1, 0.0]))
    write_run(Path("run"), node, pipeline)
    write_frames("clip", [scene(x, 30) for x in (14, 22, 30)])
    assert zoo("forecast run clip --frames 2 --no-border --out out.gif") == 0
    frames = list(iter_frames("out.gif"))
    assert [corner(frame) for frame in frames] == [(22, 30), (30, 30), (38, 30), (46, 30)]
    assert zoo("forecast run clip --frames 2 --out out.gif") == 0
    framed = np.array(list(iter_frames("out.gif")))
    assert framed.shape == (4, 96, 160, 3)
    assert framed[:, 0, 0].tolist() == 2 * [[90, 90, 90]] + 2 * [[220, 40, 40]]


def write_plugin_run(monkeypatch, cls, **arguments):
    monkeypatch.setitem(PIPELINES.module_dict, "pipelines/acme/shift", None)  # removed afterwards
    PIPELINES.register_module("pipelines/acme/shift", force=True, module=cls)
    node = dict(type="pipelines/acme/shift", **arguments)
    write_run(Path("run"), node, build(node, "model"))
    write_png(Path("source.png"), scene(100, 40))
    write_frames("clip", [scene(30 + 10 * t, 30) for t in range(3)])
    return node


def test_a_plugin_with_two_methods_is_driven_by_all_four_commands(monkeypatch):
    node = write_plugin_run(monkeypatch, type("Plain", (Shift,), {"driver": None}))
    assert zoo("animate run source.png clip --out out.gif") == 0
    frames = list(iter_frames("out.gif"))
    assert np.shape(frames) == (3, 96, 160, 3)
    assert [corner(frame) for frame in frames] == [(100, 40), (110, 40), (120, 40)]
    assert zoo("edit run source.png --move 0:-20,7 --out out.png") == 0
    assert corner(read_image("out.png")) == (80, 47)
    assert zoo("swap run source.png clip/1.png --out out.png") == 0
    assert corner(read_image("out.png")[96:192, 320:]) == (40, 30)

    lstm = dict(type="predictors/lstm", num_landmarks=1, width=2, depth=1, state="points")
    node = dict(type="pipelines/forecast", image_pipeline=node, predictor=lstm, train_context=2)
    pipeline = build(node, "model")
    with torch.no_grad():  # 8 pixels to the right per frame
        pipeline.predictor.linear.weight.zero_()
        pipeline.predictor.linear.bias.copy_(torch.tensor([0.1, 0.0]))
    write_run(Path("next"), node, pipeline)
    assert zoo("forecast next clip --frames 2 --no-border --out out.gif") == 0
    assert [corner(f) for f in iter_frames("out.gif")] == [(40, 30), (50, 30), (58, 30), (66, 30)]


def test_a_driver_passes_more_than_landmarks_and_remembers_earlier_batches(monkeypatch):
    write_plugin_run(monkeypatch, Shift, fades=True)
    assert zoo("animate run source.png clip --batch-size 2 --out out.gif") == 0
    grey = [frame[0, 0, 0] for frame in iter_frames("out.gif")]
    assert grey == pytest.approx([128, 0.9 * 128, 0.8 * 128], abs=1)


@pytest.mark.slow
@for_each(
    ("line", "message"),
    [
        ("forecast forecast-puppets still --box 0 0 9 9", "--box needs a model that renders at"),
        ("animate run noise.png still --layer mask", "has no layer 'mask'"),
        ("animate run noise.png still --box 100 0 50 50", "extends beyond an image of 131 x 75"),
        ("animate run noise.png still --box 0 0 0 50", "must be left, top, width and height"),
        ("animate run noise.png still --finder motion", "no subject to follow"),
    ],
)
def test_bad_options_get_one_error(line, message, capsys):
    if not Path("run").exists():
        rigid_run(Path("run"))
        write_frames("still", 3 * [scene(30, 30)])
    assert zoo(f"{line} --out out.gif") != 0
    assert message in capsys.readouterr().err
    assert not Path("out.gif").exists()


@pytest.mark.slow
@for_each("driving", ["clip.mp4", "clip.gif"])
@for_each("out", ["out.mp4", "out.gif"])
def test_frames_are_shown_when_the_driving_video_shows_them(driving, out):
    times = [0.0, 0.04, 0.08, 0.12, 0.5, 0.9, 0.94]
    write = write_gif if driving.endswith("gif") else write_video
    write(driving, [scene(10 * t, 30) for t in range(7)], 25, times=times)
    run = rigid_run(Path(f"{driving}_{out}"))
    assert zoo(f"animate {run} noise.png {driving} --out {out}") == 0
    np.testing.assert_allclose(VideoReader(out).timestamps(), times, atol=1e-3)
