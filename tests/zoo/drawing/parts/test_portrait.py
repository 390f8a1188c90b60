"""A drawn portrait is animated by a drawn clip, so the true result can be drawn too."""

from functools import cache

import cv2
import numpy as np
import pytest
import torch
from scipy.ndimage import gaussian_filter

import zoo
from components.compositors.inpaint import Inpaint
from components.data.media.video import VideoReader
from components.data.synthetic.face_drawing import FACE_POINTS, draw_face
from components.motions.dis_flow import DisFlow
from components.ops.image import windows
from registry import load_config
from tests.support.pretrained import DINOV2_SMALL, hub_file_or_skip
from tests.support.shared_models import load_remembering
from tests.support.tiny.component_arguments import BACKBONE
from zoo.cli import main
from zoo.drawing.animate import animate
from zoo.drawing.parts.pipelines.portrait import Portrait
from zoo.drawing.portrait.face_finding import Face, drawn_points

LOOKS = {"skin": (150, 100, 70), "hair": (20, 18, 18), "shirt": (160, 60, 50)}
SIDE, LEFT, TOP = 200, 330, 160  # of the portrait, in a picture of 560 x 360
STATES = [  # of the frames: the drawing's arguments, and a shift in pixels of the clip
    ({}, 0),
    ({"mouth": 0.8}, 0),
    ({"eyes": 0.0}, 0),
    ({}, 10),
    (None, 0),  # the lens is covered
    ({}, 70),
    ({}, 0),
]


def texture(seed, height, width):
    noise = gaussian_filter(np.random.default_rng(seed).normal(size=(height, width, 3)), (3, 3, 0))
    return (170 + 250 * noise).clip(0, 255).astype(np.uint8)


@cache
def draw_on_black_and_white(side, **arguments):
    return [draw_face(side, backdrop=(v,) * 3, **arguments).astype(float) for v in (0, 255)]


def paste(ground, left, top, side, **arguments):
    black, white = draw_on_black_and_white(side, **arguments)
    box = ground[top : top + side, left : left + side]
    box[:] = (black + (white - black) / 255 * box).round().clip(0, 255)
    return ground


def portrait(shift=0, **state):
    return paste(texture(0, 360, 560), LEFT + shift, TOP, SIDE, **LOOKS, **state)


def driving_frame(state, shift):
    if state is None:
        return np.zeros((250, 340, 3), np.uint8)
    frame = paste(texture(1, 250, 340), 10 + shift, 0, 250, **state)
    for x in (115, 155):  # green glasses
        cv2.ellipse(frame, (x + shift, 119), (18, 13), 0, 0, 360, (0, 200, 0), 2)
    return frame


def tensor(images):
    return torch.from_numpy(np.stack(images)).movedim(-1, 1) / 255


def region(x, y, across, down):
    """Return the pixels of the picture around a point of the drawing."""
    column, row = round(LEFT + (x + 1) * SIDE / 2), round(TOP + (y + 1) * SIDE / 2)
    return np.s_[row - down : row + down, column - across : column + across]


@pytest.fixture(scope="module")
def model():
    hub_file_or_skip(DINOV2_SMALL)
    return load_remembering("flow-portraits")


@pytest.fixture(scope="module")
def result(model):
    """The rendered frames, and the warnings."""
    frames = tensor([driving_frame(*each) for each in STATES])
    with pytest.warns(UserWarning, match="of the clip") as caught:
        renders = model.transfer(tensor([portrait()])[0], frames)
    return 255 * renders.movedim(1, -1).numpy(), [str(each.message) for each in caught]


@pytest.mark.slow
def test_lips_eyelids_and_head_follow_the_clip(result):
    cases = {
        1: (portrait(mouth=0.8), region(0, 0.33, 16, 11)),
        2: (portrait(eyes=0.0), region(0.16, -0.05, 9, 5)),
        3: (portrait(shift=8), region(0, -0.1, 50, 45)),  # the face is 0.8 times as large
    }
    for t, (truth, part) in cases.items():
        error, still = (np.abs(x - truth)[part].mean() for x in (result[0][t], 1.0 * portrait()))
        assert error < 0.55 * still, t
    assert result[0][1][region(0, 0.31, 5, 3)].min(axis=-1).max() > 140  # teeth, unlike any skin


@pytest.mark.slow
def test_nothing_else_moves_and_nothing_else_comes_from_the_clip(result):
    renders, picture = result[0], portrait()
    np.testing.assert_allclose(renders[0], picture, atol=0.5)
    person = (picture != texture(0, 360, 560)).any(axis=-1).astype(np.uint8)
    far = cv2.dilate(person, np.ones((37, 37), np.uint8)) == 0  # the shift of 8, and a margin
    assert np.abs(renders[:4] - picture)[:, far].max() < 0.5
    face = renders[(slice(None), *region(0, 0, 28, 25))][:3]
    assert (face[..., 1] - face[..., 0]).max() < 15  # no green of the glasses
    assert np.abs(renders[-1] - picture).mean() < 0.1  # it has not drifted


@pytest.mark.slow
def test_it_says_when_it_cannot_follow(result):
    renders, (lost, far) = result
    assert "in frame 4 of the clip" in lost
    assert "returns to rest" in lost
    head = region(0, -0.1, 50, 45)
    errors = [np.abs(renders[4] - portrait(shift))[head].mean() for shift in (0, 6, 8)]
    assert np.argmin(errors) == 1
    assert "its motion is limited" in far


@pytest.mark.exhaustive
def test_the_command_takes_a_clip_at_its_own_size_and_asks_for_a_face(model, tmp_path, capsys):
    (clip := tmp_path / "clip").mkdir()
    for t, mouth in enumerate((0, 0.8)):  # at the model's size, this face would be squeezed
        frame = paste(texture(1, 200, 640), 400, 0, 200, mouth=mouth)
        cv2.imwrite(str(clip / f"{t}.png"), frame[..., ::-1])
    picture, empty, out = (tmp_path / name for name in ("face.png", "empty.png", "out.mp4"))
    cv2.imwrite(str(picture), draw_face(160, **LOOKS)[..., ::-1])
    animate("flow-portraits", picture, clip, out)
    mouths = [draw_face(160, mouth=m, **LOOKS)[98:116, 68:92].astype(int) for m in (0, 0.8)]
    errors = [[np.abs(f[98:116, 68:92] - m).mean() for m in mouths] for f in VideoReader(out)]
    assert np.argmin(errors, axis=1).tolist() == [0, 1]

    cv2.imwrite(str(empty), np.full((90, 90, 3), 99, np.uint8))
    assert main(["animate", "flow-portraits", str(empty), str(clip), "--out", str(out)]) == 2
    assert "no face was found in the picture" in capsys.readouterr().err
    assert len(VideoReader(out)) == 2


@pytest.mark.slow
def test_its_landmarks_are_those_of_the_drawing_and_can_be_moved(model):
    picture = tensor([paste(texture(2, 256, 256), 64, 96, 160, **LOOKS)])
    pose = model.predict(picture).landmarks
    expected = ((np.array([*FACE_POINTS.values()]) + 1) * 80 + (64, 96)) / 128 - 1
    assert np.abs(pose.xy[0].numpy() - expected).max() * 128 < 3
    pose.xy[0, 3:6, 1] += 5 / 128  # the mouth goes down by five pixels
    rows = [
        image[0, 0, 194:212, 140:148].mean(dim=1).argmin()
        for image in (picture, model.edit(picture, pose))
    ]
    assert abs(rows[1] - rows[0] - 5) <= 1


@pytest.mark.slow
def test_a_config_without_training_becomes_a_run_unless_a_part_needs_it(
    tmp_path, capsys, monkeypatch
):
    monkeypatch.setattr("zoo.drawing.portrait.feature_matching.NUM_STEPS", 2)  # random features
    encoder = {"type": "encoders/pretrained", **BACKBONE}
    config, run = tmp_path / "mine.py", tmp_path / "run"
    text = "_base_ = 'flow_portraits.py'\nmodel = dict(encoder={}, flow=dict(patch_size=6), {})"
    config.write_text(text.format(encoder | {"frozen": False}, "head_finder=None"))
    assert main(["train", str(config), "--work-dir", str(run)]) == 2
    assert "would stay as it was initialised" in capsys.readouterr().err
    config.write_text(text.format(encoder, ""))
    assert main(["train", str(config), "--work-dir", str(run)]) == 0
    model = zoo.load(run)
    assert model.flow.patch_size == 6
    assert main(["publish", str(run), "--license", "mit", "--out", str(tmp_path / "package")]) == 0
    assert zoo.load(tmp_path / "package").flow.patch_size == 6
    assert main(["export", str(run), "--format", "onnx", "--out", str(tmp_path / "a.onnx")])
    assert "an exported graph cannot hold" in capsys.readouterr().err
    with pytest.raises(ValueError, match="Leave out --absolute"):
        model.animator(torch.rand(3, 32, 32))


def test_the_bundled_model_is_its_config():
    arguments = zoo.info("flow-portraits").config["architecture"]["args"]
    cfg = load_config("flow_portraits")
    assert list(FACE_POINTS) == list(cfg["keypoint_names"])
    for part in ("encoder", "flow", "compositor"):
        assert arguments[part]["type"] == cfg["model"][part]["type"]


@pytest.mark.parametrize("size", [40, 12])
def test_a_window_is_cut_as_opencv_cuts_it(size):
    image = gaussian_filter(np.random.default_rng(0).random((90, 150), np.float32), 4)
    cos, sin = 20 * np.cos(0.4), 20 * np.sin(0.4)  # half a side of 20 pixels, around (100, 40)
    window = torch.tensor(
        [[cos / 75, -sin / 75, 100.5 / 75 - 1], [sin / 45, cos / 45, 40.5 / 45 - 1]]
    )
    linear = np.array([[cos, -sin], [sin, cos]]) * 2 / size
    to_image = np.c_[linear, (100, 40) - linear.sum(axis=1) * (size - 1) / 2]
    expected = cv2.warpAffine(
        image, to_image, (size, size), flags=cv2.INTER_LINEAR | cv2.WARP_INVERSE_MAP
    )
    found = windows.cut(torch.from_numpy(image)[None, None], window.float(), size)
    np.testing.assert_allclose(found[0, 0], expected, atol=0.006)  # ours also averages


def test_the_flow_of_a_shifted_image_is_its_shift():
    source = texture(3, 48, 80)
    flow = DisFlow()(tensor([np.roll(source, (2, -3), (0, 1))]), tensor([source]))
    np.testing.assert_allclose(
        flow[0].flatten(1).median(dim=1).values, [6 / 80, -4 / 48], atol=2e-3
    )


def test_what_the_subject_uncovers_gets_the_colours_around_it():
    source, hole = torch.full((1, 3, 32, 48), 0.25), torch.zeros(1, 1, 32, 48)
    source[..., 8:20, 10:30], hole[..., 6:22, 8:32] = 1, 1
    foreground = torch.zeros(2, 4, 32, 48)
    foreground[1, :, :4] = 1
    image, _ = Inpaint()(foreground, foreground[:, 3:], source, hole)
    expected = torch.full((2, 3, 32, 48), 0.25)
    expected[1, :, :4] = 1
    torch.testing.assert_close(image, expected)


@pytest.mark.slow
def test_the_default_finder_finds_both_of_two_faces(model):
    image = tensor([paste(paste(texture(5, 200, 420), 0, 0, 200), 240, 30, 170, **LOOKS)])
    with torch.no_grad():
        boxes = sorted(face.box(image) for face in model.make_face_search()(image))
    np.testing.assert_allclose(
        [left + width / 2 for left, _, width, _ in boxes], [100, 325], atol=5
    )


def test_faces_that_look_in_different_directions_get_a_warning():
    image = tensor([draw_face(64)])
    points = drawn_points(image)
    halves = torch.eye(2).repeat_interleave(4, dim=1)[None, :, None].expand(1, 2, 8, 8)
    turned = Face(windows.whole(image), points, halves, 1.0)
    ahead = Face(windows.whole(image), points, torch.full_like(halves, 0.5**0.5), 1.0)
    pipeline = Portrait(encoder=torch.nn.Identity(), flow=DisFlow(), compositor=Inpaint())
    with pytest.warns(UserWarning, match="different directions"):
        pipeline.make_face_driver(image, turned, image, ahead)
    pipeline.make_face_driver(image, turned, image, turned)


@pytest.mark.exhaustive
def test_predict_says_if_a_picture_shows_further_faces(model, capsys):
    pair = paste(paste(texture(0, 400, 400), 0, 100, SIDE), 200, 100, SIDE, **LOOKS)
    for picture, is_group in ((pair, True), (portrait(), False)):
        zoo.predict(model, picture)
        assert ("several faces" in capsys.readouterr().err) == is_group
    search, image = model.make_face_search(), tensor([pair])
    assert search.has_face_outside(image, search.first(image, "the pair").window)
