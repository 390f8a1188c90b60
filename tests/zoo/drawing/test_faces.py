"""``animate`` on drawn faces, which a plugin's face finder locates by their blue shirts."""

from functools import cache

import cv2
import numpy as np
import pytest
import torch
from PIL import Image
from torch import nn
from torch.nn import functional as F

import registry
import zoo
from components.data.media.video import VideoReader
from components.data.synthetic.face_drawing import FACE_POINTS, draw_face
from registry.contract import Landmarks
from zoo.catalog.entry import Entry
from zoo.cli import main
from zoo.drawing.portrait.head_warping import inner_box
from zoo.models.preprocess import Preprocess

SIDE = 128
SHIRT = (0, 0, 255)
MOUTH = np.s_[78:94, 54:74]


class ByShirt(nn.Module):
    """Each drawing is as high as its image, and has its shirt in the middle of the lowest rows."""

    def start(self, encoder, min_score):
        return self.iter_faces

    def iter_faces(self, image):
        height, width = image.shape[-2:]
        is_shirt = (image[0, 2, -5] - image[0, 0, -5] > 0.5).int()
        for ends in F.pad(is_shirt, (1, 1)).diff().nonzero().view(-1, 2):
            xy = torch.tensor([[*FACE_POINTS.values()]])
            xy[..., 0] = (xy[..., 0] * height + ends.sum()) / width - 1
            yield Landmarks(xy=xy)


class Patches(nn.Module):
    """Features that are the brightness of the rows of each patch, and so ignore mirroring."""

    def __init__(self):
        super().__init__()
        self.grey = nn.Parameter(torch.tensor(0.5))

    def forward(self, images):
        rows = F.avg_pool2d(images.mean(dim=1), (7, 28))
        return rows.unflatten(1, (-1, 4)).transpose(1, 2) - self.grey


@cache
def face(**state):
    return draw_face(SIDE, shirt=SHIRT, **state)


def moved(image, x=0, y=0):
    matrix = np.float32([[1, 0, x], [0, 1, y]])
    return cv2.warpAffine(image, matrix, image.shape[1::-1], borderMode=cv2.BORDER_REPLICATE)


def is_open(frames):
    opened, closed = (
        np.abs(frames - each)[(slice(None), *MOUTH)].mean(axis=(1, 2, 3))
        for each in (face(mouth=0.8), face())
    )
    return (opened < closed).tolist()


@pytest.fixture
def model(monkeypatch):
    monkeypatch.setitem(registry.DETECTORS.module_dict, "detectors/test/shirt", ByShirt)
    monkeypatch.setitem(registry.ENCODERS.module_dict, "encoders/test/patches", Patches)
    node = dict(registry.load_config("flow_portraits")["model"])
    node["face_finder"] = {"type": "detectors/test/shirt"}
    node["head_finder"] = None  # only the default face finder asks it
    node["encoder"] = {"type": "encoders/test/patches"}
    node["max_turn"] = 10.0  # these features say nothing about a turn
    return zoo.Model.from_pipeline(
        registry.build(node, "model", "pipelines").eval(),
        entry=Entry("mine", "", "", "", ""),
        keypoints={},
        preprocess=Preprocess(SIDE),
    )


@pytest.fixture
def run(model, tmp_path, monkeypatch, capsys):
    """Return a function that runs the command, and returns its frames and what it has said."""

    load_package = zoo.load

    def load(ref, device):
        if ref == "flow-portraits":
            return model
        other = load_package(ref)
        other.entry = other.entry._replace(dataset="voxceleb1")
        return other

    def run(picture, frames, *options, ref="flow-portraits", status=0):
        Image.fromarray(picture).save("picture.png")
        for t, frame in enumerate(frames):
            Image.fromarray(frame.astype(np.uint8)).save(f"clip/{t}.png")
        words = ["animate", ref, "picture.png", "clip", "--out", "out.mp4", *map(str, options)]
        assert main(words) == status
        said = "".join(capsys.readouterr())
        return None if status else np.array(list(VideoReader("out.mp4")), int), said

    monkeypatch.setattr("zoo.models.load.load", load)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "clip").mkdir()
    return run


pytestmark = pytest.mark.filterwarnings("always::UserWarning")


def test_the_reference_is_the_frame_that_is_like_the_picture(run):
    frames, said = run(face(), [0 * face(), face(mouth=0.8), face(), face(mouth=0.8)])
    assert "relative to frame 2" in said
    assert "1 of 4 frames could not be followed" in said
    assert is_open(frames[[0, 2, 3]]) == [False, False, True]


@pytest.mark.slow
def test_after_a_cut_the_face_is_found_anew(run):
    def shot(seed, **state):
        room = np.random.default_rng(seed).integers(0, 90, (8, 24, 1)) + 120 * seed
        frame = room.repeat(16, axis=0).repeat(16, axis=1).repeat(3, axis=2)
        side = SIDE * 2 * seed
        frame[:, side : side + SIDE] = face(**state) if seed else face(**state) // (2, 1, 1)
        return frame

    clip = [shot(0), shot(0, mouth=0.8), shot(1, mouth=0.8), shot(1), shot(1)]
    frames, said = run(face(), clip)
    assert "0 of 5 frames could not be followed" in said
    assert is_open(frames) == [False, True, True, False, False]


@pytest.mark.slow
def test_a_named_reference_frame_gives_the_picture_itself(run):
    frames, _ = run(face(), [face(), face(mouth=0.8)], "--reference-frame", 1)
    assert np.abs(frames[1] - face())[MOUTH].mean() < 4


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (("--reference-frame", 2), "has 2 frames"),
        (("--reference-frame", -1), "counts from 0"),
        (("--reference-frame", 0), "no face was found in frame 0"),
        (("--driving-box", 0, 0, 500, 50), "--driving-box"),
        (("--box", 0, 0, 0, 50), "must be left, top, width and height"),
        (("--face-model", "other"), "has its own face finder"),
    ],
)
def test_an_impossible_choice_is_refused(run, options, message):
    assert message in run(face(), [0 * face(), face()], *options, status=2)[1]


@pytest.mark.slow
def test_a_single_picture_is_said_to_hold_no_motion(run):
    assert "holds no motion" in run(face(), [face(mouth=0.8)])[1]


@pytest.mark.slow
def test_the_speaker_drives_unless_a_box_chooses_the_listener(run):
    clip = [np.hstack((face(), each)) for each in (face(), face(mouth=0.8))]
    frames, said = run(face(), clip)
    assert is_open(frames) == [False, True]
    assert "number 2 of 2 from the left" in said
    frames, said = run(face(), clip, "--driving-box", 0, 0, SIDE, SIDE)
    assert is_open(frames) == [False, False]
    assert "several faces" not in said


@pytest.mark.slow
def test_a_box_chooses_a_face_whose_whole_head_moves(run):
    picture = np.hstack((face(), face()))
    frames, _ = run(picture, [face(), moved(face(), 6)], "--box", SIDE + 44, 0, 40, SIDE)
    expected = np.hstack((face(), moved(face(), 6)))
    assert np.abs(frames[1] - expected)[:90].mean() < np.abs(frames[0] - expected)[:90].mean() / 2


@pytest.mark.slow
def test_a_change_of_exposure_or_white_balance_changes_nothing(run):
    frames, said = run(face(), [face(), 0.7 * face(), face() * (1.05, 0.9, 0.7)])
    assert np.abs(frames - frames[0]).mean(axis=-1).max() < 15
    assert "0 of 3 frames" in said


@pytest.mark.slow
def test_a_grey_picture_stays_grey(run):
    picture = face().copy()
    picture[:110] = picture[:110].mean(axis=-1, keepdims=True)
    frames, _ = run(picture, [face(), face(mouth=0.8, eyes=0.0)], "--reference-frame", 0)
    assert np.abs(frames[1] - frames[0])[MOUTH].max() > 50
    assert np.ptp(frames[1, :100], axis=-1).max() < 8


@pytest.mark.slow
def test_the_border_of_a_scan_stays_where_it_is(run):
    picture = face().copy()
    picture[:20] = 255
    frames, _ = run(picture, [face(), moved(face(), 0, 8)], "--reference-frame", 0)
    assert frames[1, :19].min() > 240
    assert frames[1, 22:40].min(axis=-1).max() < 220


def test_a_plain_backdrop_is_no_border():
    image = torch.from_numpy(face()).movedim(-1, 0) / 255
    assert inner_box(image) == (0, 0, SIDE, SIDE)
    assert inner_box(F.pad(image, (5, 0, 0, 9))) == (7, 0, SIDE - 2, SIDE - 2)


@pytest.mark.slow
def test_the_head_eases_back_when_the_face_returns(run):
    aside = moved(face(), 10)
    clip = [face(), aside, *[0 * aside] * 6, *[aside] * 5]
    frames, _ = run(face(), clip, "--reference-frame", 0)
    places = [np.nonzero(frame[:40, :, 0] < 100)[1].mean() for frame in frames]  # of the hair
    assert np.abs(np.diff(places[1:])).max() < 4
    assert places[-1] - places[0] == pytest.approx(10, abs=1)


@pytest.mark.slow
def test_the_lips_go_on_while_a_turn_is_held_back(run, model):
    y, x = np.indices((SIDE, SIDE), np.float32)
    bulge = 4 * np.exp(-(((x - SIDE / 2) / 14) ** 2))  # the nose moves further than the ears
    turned = cv2.remap(face(mouth=0.8), x - bulge, y, cv2.INTER_LINEAR)
    model.max_distortion = 0.025
    frames, said = run(face(), [face(), turned], "--reference-frame", 0)
    assert "0 of 2 frames could not be followed, and the head was held back in 1" in said
    assert is_open(frames) == [False, True]


@pytest.mark.slow
def test_a_model_of_voxceleb_gets_both_faces_in_the_same_framing(run):
    picture = np.pad(face(), ((0, 0), (150, 0), (0, 0)), "edge")
    clip = [np.pad(face(), ((0, 0), (0, 90), (0, 0)), "edge").repeat(2, 0).repeat(2, 1)] * 2
    frames, _ = run(picture, clip, "--side-by-side", ref="fomm-puppets")
    side = frames.shape[1]
    head = cv2.resize(face()[20:107, 20:107], (side, side), interpolation=cv2.INTER_AREA)
    assert np.abs(frames[0, :, : 2 * side] - np.hstack((head, head))).mean() < 7


def test_the_finder_of_a_plugin_can_be_checked(model):
    assert "start" in registry.check("detectors/test/shirt").checks
