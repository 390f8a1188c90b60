"""The commands with a model of heads; a head is a blue square with a red and a green eye."""

from pathlib import Path

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.data.media.images import read_image
from components.ops.grid import plane
from components.pipelines.motion_transfer import MotionTransfer
from components.predictors.gru import Gru
from components.visualization.images import write_png
from components.visualization.landmarks import draw_parts
from registry import ConfigError, build
from registry.contract import Landmarks
from registry.findings import KeypointZooWarning
from registry.instances import Detections
from registry.protocols import Forecasts
from tests.support.frames import iter_frames
from tests.support.tiny.component_arguments import HEADS, MASK_BLEND, RECONSTRUCTION
from tests.support.tiny.warping import make_rigid, warping_node, write_run
from zoo.cli import main
from zoo.drawing.edit_pose import Editor
from zoo.tracking.parts.detectors.centernet import CenterNet

SPLINE = dict(type="motions/landmark_spline")
WARPING = warping_node() | {"working_size": 32}
FORECAST = dict(
    type="pipelines/forecast",
    image_pipeline=WARPING,
    predictor=dict(type="predictors/gru", num_landmarks=2, width=4, state="points"),
    train_context=1,
    steps=1,
)
NODES = {
    "spline": dict(type="pipelines/heads", image_pipeline=WARPING, motion=SPLINE),
    "decoded": dict(
        type="pipelines/heads", image_pipeline=RECONSTRUCTION | {"compositor": MASK_BLEND}
    ),
    "warped": dict(type="pipelines/head_forecast", image_pipeline=FORECAST),
}


def scene(*heads, apart=8):
    """A dark picture of noise, with heads (x, y, half side) whose eyes are level."""
    image = np.random.default_rng(0).integers(0, 60, (120, 200, 3), np.uint8)
    for x, y, half in heads:
        image[y - half : y + half, x - half : x + half] = (0, 0, 255)
        for channel, eye in enumerate((x - apart, x + apart)):
            image[y - 3 : y + 3, eye - 3 : eye + 3, channel] = 255
    return image


def eyes(image):
    """Return the centres of the red and the green pixels, as x, y, x, y."""
    places = [np.argwhere(image[..., channel] > 150).mean(axis=0)[::-1] for channel in (0, 1)]
    return pytest.approx(np.ravel(places) + 0.5, abs=0.8)


def tensor(*images):
    return torch.from_numpy(np.stack(images)).movedim(-1, 1) / 255


def make(kind):
    """Write the run of a model, and return its name."""
    torch.manual_seed(0)
    pipeline = build(node := NODES[kind] | HEADS, "model")
    if kind == "warped":
        make_rigid(pipeline.image_pipeline.image_pipeline)
    return str(write_run(Path(kind), node, pipeline))


@pytest.fixture(autouse=True)
def searched(tmp_path, monkeypatch):
    """Stand in for the networks; return the frames that the detector, which wobbles, has seen."""
    seen = []

    def find_instances(self, frames, min_score, zoom):
        found = []
        for frame in frames:
            seen.append(frame)
            boxes = cv2.connectedComponentsWithStats(np.uint8(frame[..., 2] > 200))[2][1:]
            centres = boxes[:, :2] + (boxes[:, 2:4] - 1) / 2 + len(seen) % 2
            found.append(Detections(centres, 1.5 * boxes[:, 2], np.ones(len(boxes))))
        return found

    def find_landmarks(self, image):
        image = self._reduce(image)
        weights = (image[:, :2, ..., None] - 0.3).clamp(min=0) + 1e-9
        xy = (weights * plane(*image.shape[2:])).sum(dim=(2, 3)) / weights.sum(dim=(2, 3))
        return Landmarks(xy=xy)

    monkeypatch.setattr(CenterNet, "find_instances", find_instances)
    monkeypatch.setattr(CenterNet, "noun", "cat", raising=False)
    monkeypatch.setattr(MotionTransfer, "find_landmarks", find_landmarks)
    monkeypatch.chdir(tmp_path)
    write_png(Path("one.png"), scene((60, 50, 20)))
    return seen


def run(line):
    return main(line.split())


@pytest.mark.parametrize("kind", ["spline", "warped"])
def test_an_edit_moves_the_head_and_leaves_the_rest(kind, searched):
    picture = read_image("one.png")
    np.testing.assert_array_equal(zoo.edit(model := make(kind), picture), picture)
    searched.clear()
    edited = zoo.edit(model, "one.png", {0: (3, -4), 1: (3, -4)})
    assert eyes(edited) == [55, 46, 71, 46]
    np.testing.assert_array_equal(edited[:, 115:], picture[:, 115:])
    assert len(searched) == 1


def test_the_start_of_names_moves_a_group():
    model = zoo.load(make("spline"))
    model.keypoints["names"] = ["left_eye_1", "left_eyebrow_1"]
    for name, expected in (("left", [52, 55, 68, 55]), ("left_eye", [52, 55, 68, 50])):
        zoo.edit(model, "one.png", {name: (0, 5)}, "out.png")
        assert eyes(read_image("out.png")) == expected
    with pytest.raises(ValueError, match=r"Give one of left_eye, left_eyebrow\.$"):
        zoo.edit(model, "one.png", {"ear": (0, 5)})


def test_the_largest_head_is_taken_unless_a_box_chooses():
    model = zoo.load(make("spline"))
    picture = tensor(scene((30, 30, 16), (185, 70, 15), (120, 70, 24)))
    for box, x in ((None, 120), ((20, 20, 20, 20), 30), ((170, 0, 30, 120), 185)):
        found = model.find_subject(picture, box=box).xy[0, :, 0]
        assert (100 * (found + 1)).tolist() == pytest.approx([x - 8, x + 8], abs=0.5)
    with pytest.raises(ValueError, match="no cat is found in the box of the picture"):
        model.find_subject(picture, box=(60, 0, 20, 20))


def test_a_swap_keeps_place_and_size_and_takes_the_tilt():
    model, source = zoo.load(make("spline")), scene((60, 50, 20))
    turn = cv2.getRotationMatrix2D((139.5, 59.5), 10, 1.5)
    other = cv2.warpAffine(scene((140, 60, 20)), turn, (200, 120))
    renders = model.reconstruct(tensor(source), tensor(other, other[::-1]))
    rise = 8 * np.sin(np.radians(10))
    for render, sign in zip(renders, (1, -1), strict=True):
        expected = [52, 50 + sign * rise, 68, 50 - sign * rise]
        assert eyes(255 * render.movedim(0, -1).numpy()) == expected


@pytest.mark.parametrize("command", ["edit {} empty.png", "swap {} one.png empty.png"])
def test_a_picture_without_a_head_is_named(command, capsys):
    write_png(Path("empty.png"), scene())
    assert run(f"{command.format(make('spline'))} --out out.png") != 0
    assert "no cat is found in 'empty.png'." in capsys.readouterr().err


def test_a_clip_is_followed_without_jitter_and_held_where_its_head_is_lost():
    model, larger = zoo.load(make("warped")), (150, 60, 28)
    clip = [scene((40, 60, 20))] * 2 + [scene((40, 62, 20), larger), scene(larger), scene()]
    drive = model.driver(tensor(scene((60, 50, 20))), tensor(clip[0]), False)
    with pytest.warns(KeypointZooWarning, match="the head is not found") as caught:
        xy = drive(tensor(*clip)).xy
    assert len(caught) == 1
    assert torch.equal(xy[0], xy[1])
    assert (60 * (xy[:, 0, 1] + 1)).tolist() == pytest.approx([50, 50, 52, 52, 52], abs=0.3)


def test_a_head_is_found_again_after_a_cut_though_another_was_seen():
    other = (160, 30, 16)
    clip = [scene((30, 90, 20), other), scene(other), scene(), scene(other, (100, 30, 20))]
    poses = zoo.load(make("spline")).follower()(tensor(*clip))
    assert [pose and round(float(100 * (pose.xy[0, 0, 0] + 1))) for pose in poses] == [
        *(22, None, None, 92)
    ]


def test_a_head_that_leaves_the_frame_is_not_read():
    follow = zoo.load(make("spline")).follower()
    whole, cut_off = follow(tensor(scene((60, 90, 20)), scene((60, 125, 20))))
    assert (whole is None, cut_off is None) == (False, True)


@pytest.mark.slow
def test_the_reference_frame_has_the_head_that_was_followed_there():
    # The two change places, and the other one becomes the larger.
    for t, x in enumerate(range(30, 171, 35)):
        write_png(Path(f"clip/{t}.png"), scene((x, 30, 20 - t), (200 - x, 90, 16 + t), apart=6))
    assert run(f"animate {make('spline')} one.png clip --out out.gif --reference-frame 4") == 0
    *_, last = iter_frames("out.gif")
    assert eyes(last) == [52, 50, 68, 50]


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("predict {} one.png --crop", "finds the heads by itself"),
        ("predict {} one.png --masks", "factorized-faces draws those"),
        ("distill {} one.png", "learns to follow one head in a video"),
    ],
)
def test_nothing_else_cuts_its_crops(line, advice, capsys):
    assert run(f"{line.format(make('spline'))} --out out") != 0
    assert advice in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize(
    ("flags", "heights"),
    [
        ("", [50, 52]),
        ("--absolute", [50, 52]),
        ("--best-frame", [48, 50]),
        ("--driving-box 130 40 40 40", [50, 48]),
    ],
)
def test_an_animation_has_the_size_of_the_picture(flags, heights, searched):
    for t in range(2):
        frame = scene((40, 60 + 2 * t, 20), (150, 60 - 2 * t, 18))
        if flags == "--best-frame" and not t:  # only the second frame has level eyes
            frame[63, 30:34, 0] = 255
        write_png(Path(f"clip/{t}.png"), frame)
    assert run(f"animate {make('spline')} one.png clip --out out.gif {flags}") == 0
    frames = list(iter_frames("out.gif"))
    assert np.shape(frames) == (2, 120, 200, 3)
    for frame, y in zip(frames, heights):
        assert eyes(frame) == [52, y, 68, y]
    assert sum(np.array_equal(frame, read_image("one.png")) for frame in searched) == 1


def heights_of_eyes(frames):
    """Return the heights (T, 2) of the red and the green eye."""
    return [[np.argwhere(f[..., c] > 150)[:, 0].mean() + 0.5 for c in (0, 1)] for f in frames]


def tilted(image, x, y):
    return cv2.warpAffine(image, cv2.getRotationMatrix2D((x - 0.5, y - 0.5), 12, 1), (200, 120))


def test_a_clip_that_begins_in_another_pose_is_relative_to_a_frame_like_the_picture():
    level = scene((40, 60, 20))
    clip = [tilted(level, 40, 60), level, level]
    result = zoo.animate(make("spline"), "one.png", clip)
    rise = 8 * np.sin(np.radians(12))
    assert result.about["reference_frame"] in (1, 2)
    expected = [[50 + rise, 50 - rise], [50, 50], [50, 50]]
    np.testing.assert_allclose(heights_of_eyes(result), expected, atol=0.6)


@pytest.mark.parametrize("options", [{}, {"reference_frame": 2}, {"absolute": True}])
def test_the_motion_of_each_shot_counts_from_its_own_beginning(options):
    def in_room(seed, head):
        tiles = np.random.default_rng(seed).integers(
            0, (40, 40, 190), (12, 20, 3)
        ) + 30 * seed * np.array((1, 1, 0))
        image = scene(head)
        return np.where(image[..., 2:] > 200, image, tiles.repeat(10, axis=0).repeat(10, axis=1))

    heads = [(0, (40, 30, 20)), (0, (40, 32, 20)), (1, (150, 80, 24)), (1, (150, 80, 24))]
    clip = [in_room(*each).astype(np.uint8) for each in heads]
    result = zoo.animate(make("spline"), "one.png", clip, **options)
    np.testing.assert_allclose(np.mean(heights_of_eyes(result), 1), [50, 52, 50, 50], atol=0.6)


def test_one_picture_is_forecast_at_its_size(monkeypatch, capsys):
    def sink(self, states, steps):
        return states + torch.arange(1, steps + 1)[:, None, None] * torch.tensor((0, 2 / 30))

    monkeypatch.setattr(Gru, "forward", sink)
    monkeypatch.setattr("zoo.drawing.parts.pipelines.head_forecast.MAX_TRAVEL", 0.15)
    line = f"forecast {make('warped')} one.png --frames 3 --no-border --out out.gif"
    assert run(line) == 0
    for frame, y in zip(iter_frames("out.gif"), (50, 52, 54, 54), strict=True):
        assert eyes(frame) == [52, y, 68, y]
    assert run(f"{line} --box 150 0 40 40") != 0
    assert "no cat is found in the box of 'one.png'." in capsys.readouterr().err


def test_only_a_model_of_a_forecaster_forecasts():
    assert not isinstance(build(NODES["spline"] | HEADS, "model"), Forecasts)
    with pytest.raises((ValueError, ConfigError), match="use pipelines/head_forecast"):
        build(NODES["warped"] | HEADS | {"type": "pipelines/heads"}, "model")


@pytest.mark.slow
def test_a_decoded_head_has_its_own_layers_and_a_close_up():
    editor, picture = Editor(make("decoded"), ["one.png"]), read_image("one.png")
    model, render, mask = editor.model, editor.draw(0), editor.draw(0, layer="mask")
    crop = cv2.resize(picture[21:81, 31:91] / 255, (32, 32), interpolation=cv2.INTER_AREA)
    crop = 255 * tensor(crop).float()
    own = model.image_pipeline.renderer(crop)(model.predict(crop).landmarks)
    for drawn, expected in ((render, own.render), (mask, own.layers.mask)):
        expected = cv2.resize(expected[0, 0].numpy(), (60, 60)).clip(0, 1)
        np.testing.assert_allclose(drawn[41:61, 51:71, 0], 255 * expected[20:40, 20:40], atol=2)
    np.testing.assert_array_equal(render[:, 91:], picture[:, 91:])
    assert not mask[:, 91:].any()
    row = editor.draw(0, layer="all")
    assert row.shape[1] == 7 * 324 - 4
    assert (row[-320:, :320, 2] > 200).mean() == pytest.approx((40 / 78) ** 2, abs=0.02)


def test_each_part_has_the_colour_of_its_landmark():
    maps = torch.zeros(2, 4, 4)
    maps[0, :, :2], maps[1, :2, 2:] = 1, 0.01
    drawn = draw_parts(np.zeros((40, 60, 3), np.uint8), maps, (20, 0, 40, 40)) > 128
    colours = drawn[(5, 5, 35, 5), (25, 55, 55, 5)]
    np.testing.assert_array_equal(colours, [(1, 0, 0), (0, 1, 1), (0, 0, 0), (0, 0, 0)])


@pytest.mark.slow
@pytest.mark.parametrize("kind", NODES)
def test_a_package_verifies_and_draws_as_its_run(kind, monkeypatch):
    stand_in = CenterNet.find_instances
    folder = Path.cwd()
    monkeypatch.undo()
    monkeypatch.chdir(folder)
    monkeypatch.setattr(CenterNet, "find_instances", stand_in)
    zoo.save(model := zoo.load(make(kind)), "package", name="heads", license="mit")
    assert zoo.verify("package", deep=True).problems == []
    pose = model.find_subject(picture := tensor(read_image("one.png")))
    renders = [each.renderer(picture, pose)(pose).render for each in (model, zoo.load("package"))]
    torch.testing.assert_close(*renders)
