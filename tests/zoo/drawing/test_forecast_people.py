"""The bundled forecast-people and keypointgan-upper-body, on generated people."""

import runpy
from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from components.datasets.rodents import Rodents
from tests.support.cases import sweep
from tests.support.paths import ROOT
from tests.support.shared_models import share_models
from zoo.cli import main
from zoo.drawing.parts.pipelines.pose_forecast import PoseForecast
from zoo.tracking.people.anatomy import ANKLES, KNEES

SIZE = (192, 128)
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def clips():
    return runpy.run_path(str(ROOT / "tools/zoo/preview_clips.py"))


@pytest.fixture(autouse=True, scope="module")
def load():
    with share_models("forecast-people", "factorized-people") as load:
        yield load


@pytest.fixture(autouse=True)
def coarse_patterns(monkeypatch):
    monkeypatch.setattr("zoo.drawing.patterns.SEARCH_SIDE", 40)  # enough to continue a plain wall


def locate_shirt(frame):
    red, green = np.moveaxis(frame[..., :2].astype(int), -1, 0)
    return np.nonzero(red > 2 * green)[1].mean()


def measure_stride(frame):
    return np.ptp(np.nonzero(frame[100:].max(axis=-1) < 100)[1])


@pytest.mark.parametrize("fps", sweep([12, 60], slow=[12]))
def test_a_walker_goes_on_at_the_pace_of_any_frame_rate(clips, fps, tmp_path):
    seen, steps = round(0.35 * fps), round(0.6 * fps)
    clip = clips["draw_walker"](0, SIZE, seen + steps, fps)
    write_video(tmp_path / "clip.mp4", clip[:seen], fps)
    words = ["forecast", "forecast-people", tmp_path / "clip.mp4", "--frames", steps, "--no-border"]
    assert main([*map(str, words), "--out", str(tmp_path / "next.mp4")]) == 0
    reader = VideoReader(tmp_path / "next.mp4")
    frames = np.stack(list(reader))
    assert (frames.shape, reader.fps) == (clip.shape, fps)
    start, true, found = map(locate_shirt, (clip[seen - 1], clip[-1], frames[-1]))
    assert found - start == pytest.approx(true - start, rel=0.25)
    strides = [[measure_stride(frame) for frame in each[seen:]] for each in (frames, clip)]
    assert np.ptp(strides[0]) > 0.4 * np.ptp(strides[1])


@pytest.mark.parametrize("source", sweep(["clip.mp4", "frames"], slow=["clip.mp4"]))
def test_a_walker_keeps_the_pace_of_the_last_frames(clips, source, tmp_path, monkeypatch):
    """A camera halves its rate twice, or a folder has the rate that the user gives."""
    monkeypatch.chdir(tmp_path)
    walk = clips["draw_walker"](0, SIZE, 33, 32)
    if source == "frames":
        options, rate = ["--fps", "8"], 8
        (tmp_path / source).mkdir()
        for t in range(0, 17, 4):
            cv2.imwrite(f"frames/{t}.png", walk[t][..., ::-1])
    else:
        taken = np.array([0, 1, 2, 4, 8, 12, 16])
        options, rate = [], 12
        write_video(source, walk[taken], 32, times=taken / 32)
    words = ["forecast", "forecast-people", source, "--frames", str(rate // 2), "--no-border"]
    assert main([*words, *options, "--out", "next.mp4"]) == 0
    reader = VideoReader("next.mp4")
    start, true, found = map(locate_shirt, (walk[16], walk[32], list(reader)[-1]))
    assert found - start == pytest.approx(true - start, rel=0.25)
    assert reader.timestamps()[-1] == pytest.approx(1, abs=0.01)


def test_what_lies_before_a_cut_is_not_continued(clips):
    other = np.random.default_rng(0).integers(0, 256, (8, 12, 3), np.uint8)
    clip = [*clips["draw_walker"](0, SIZE, 8, 25), cv2.resize(other, SIZE)]
    with pytest.raises(ValueError, match="has 1 frame after its last cut"):
        zoo.forecast("forecast-people", clip, fps=25)


def test_a_zoom_goes_on_and_a_person_who_enters_walks_in(clips, load):
    model, texture = load("forecast-people"), np.random.default_rng(0).normal(0, 40, (48, 48))
    picture = clips["draw_person"](0, 192, 1)[0] + cv2.resize(texture, (192, 192))[..., None]
    zooms = [cv2.getRotationMatrix2D((95.5, 95.5), 0, 1.01**t) for t in range(10)]
    clip = np.stack([cv2.warpAffine(picture, zoom, (192, 192)) for zoom in zooms]).clip(0, 255)
    clip = torch.tensor(clip / 255).float().movedim(-1, 1)
    last = model.forecast(clip[None, 2:6], 4)[0, -1]
    assert (last - clip[-1]).abs().mean() < 0.5 * (clip[5] - clip[-1]).abs().mean()

    walk = clips["draw_walker"](0, SIZE, 19, 25)
    walk = walk[:, :, round(locate_shirt(walk[4])) :].copy()  # the border cuts the first frames
    frames = model.forecast(torch.tensor(walk[None, :9] / 255).float().movedim(-1, 2), 10)
    last = (255 * frames[0, -1]).movedim(0, -1).numpy()
    start, true, found = map(locate_shirt, (walk[8], walk[-1], last))
    assert found - start == pytest.approx(true - start, rel=0.3)


def test_it_has_the_weights_of_factorized_people_and_refuses_an_empty_clip(load):
    model, drawing = load("forecast-people"), load("factorized-people").state_dict()
    weights = model.state_dict()
    assert all(torch.equal(weights[key], value) for key, value in drawing.items())
    wall = torch.full((1, 3, 3, 64, 80), 0.7)
    with pytest.raises(ValueError, match="no person is found in the last frames"):
        next(model.iter_forecast(wall, 3, wall[:, -1]))


def test_a_last_frame_with_misread_legs_is_not_the_one_that_is_drawn(clips, load, monkeypatch):
    model = load("forecast-people")
    walk = torch.tensor(clips["draw_walker"](0, SIZE, 12, 25)[-4:] / 255).float().movedim(-1, 1)
    *earlier, last = model._follow(walk)
    monkeypatch.setattr(PoseForecast, "_follow", lambda *_: earlier)
    from_earlier_frame = model.forecast(walk[None, :-1], 4)[:, 1:]
    xy = last.xy.clone()
    xy[:, [*ANKLES, *KNEES], 0] += 0.4
    monkeypatch.setattr(PoseForecast, "_follow", lambda *_: [*earlier, replace(last, xy=xy)])
    torch.testing.assert_close(model.forecast(walk[None], 3), from_earlier_frame)


def test_frames_that_cannot_show_a_motion_are_refused(clips, load, tmp_path, capsys):
    write_video(tmp_path / "clip.mp4", clips["draw_walker"](0, SIZE, 4, 60), 60)
    words = ["forecast", "forecast-people", tmp_path / "clip.mp4", "--out", tmp_path / "next.mp4"]
    assert main([str(word) for word in words])
    assert "has 4 frames, but forecast-people must see 5" in capsys.readouterr().err
    assert main(["evaluate", "forecast-people", "--data", str(tmp_path / "clip.mp4")])
    assert "scored on recorded motion" in capsys.readouterr().err
    model, frames = load("forecast-people"), torch.zeros(1, 2, 3, 64, 80)
    with pytest.raises(ValueError, match="Give at least 3 frames, not 2"):
        model.forecast(frames, 3, fps=30)
    for wrong in (frames[0], frames.long(), frames.movedim(2, -1)):
        with pytest.raises(ValueError, match=r"Give floats in \[0, 1\] of the shape"):
            model.forecast(wrong, 3)


def test_keypointgan_finds_an_upper_body_in_a_wide_picture_and_none_in_a_mouse(clips):
    model = zoo.load("keypointgan-upper-body")
    image = np.pad(clips["draw_person"](0, 192, 1, True)[0], ((0, 0), (70, 70), (0, 0)), "edge")
    found, reference = (zoo.predict(each, image) for each in (model, "factorized-people"))
    true = reference.xy[0, 0, [reference.names.index(name) for name in found.names]]
    assert np.linalg.norm(found.xy[0, 0] - true, axis=-1).mean() < 10
    mouse = Rodents(image_size=192).image(0)
    assert np.isnan(zoo.predict(model, mouse).xy).all()
