"""The gallery's pictures follow the subject, and show no frame of a recording."""

import runpy

import numpy as np
import pytest

import zoo
from components.data.media.video_writer import write_video
from components.datasets.puppets import Puppets
from tests.support.paths import ROOT


@pytest.fixture
def gallery(monkeypatch):
    monkeypatch.syspath_prepend(str(ROOT / "tools/zoo"))
    return runpy.run_path(str(ROOT / "tools/zoo/make_gallery.py"))


def test_guessed_lines_follow_a_chain_and_leave_out_a_loose_point(gallery):
    rng = np.random.default_rng(0)
    chain = 10 * np.exp(1j * rng.normal(0, 0.5, (50, 4)).cumsum(axis=1)).cumsum(axis=1)
    loose = rng.uniform(0, 200, (50, 1)) * np.exp(2j * np.pi * rng.random((50, 1)))
    points = np.hstack([chain[:, [2, 0, 3, 1]], loose])
    poses = np.stack([points.real, points.imag], axis=-1)
    poses[0, 0] = np.nan
    assert gallery["guess_edges"](poses) == [(0, 2), (0, 3), (1, 3)]


@pytest.mark.slow
def test_a_model_of_an_unknown_dataset_is_shown_on_the_generator_with_its_keypoints(gallery):
    def choose(name):
        model = zoo.load(name)
        model.entry = model.entry._replace(name="new", dataset="elsewhere")
        return gallery["choose_source"](model, None).name

    assert choose("named-rodent") == "rodents"
    assert choose("named-people") == "figures"
    with pytest.raises(ValueError, match="give --source"):
        choose("named-worm")


@pytest.mark.slow
def test_no_frame_of_a_recording_is_drawn(gallery, tmp_path):
    puppets = Puppets(split="test")
    write_video(tmp_path / "clip.mp4", map(puppets.image, range(24)), 25)
    source = gallery["Source"](str(tmp_path / "clip.mp4"))
    frames = gallery["draw_picture"](zoo.load("factorized-puppets"), source).frames
    is_ground = (np.stack(frames)[:, :, : frames[0].height] == gallery["GROUND"]).all(axis=-1)
    assert 0.85 < is_ground.mean() < 1
    assert (is_ground[0] != is_ground[-1]).any()


@pytest.mark.slow
def test_a_card_has_the_skeleton_on_a_blank_ground(gallery):
    previews = runpy.run_path(str(ROOT / "tools/zoo/previews.py"))
    image = previews["draw_preview"](zoo.load("keypointgan-puppets"), Puppets(split="test"))
    panel = np.asarray(image)[:, : image.height]
    assert 0.85 < (panel == gallery["GROUND"]).all(axis=-1).mean() < 1
    assert (panel.min(axis=-1) > 200).sum() > 50  # only limbs are white

    items = [Puppets().sample(index, np.random.default_rng(0)) for index in (0, 99)]
    poses = np.stack([item["keypoints"] for item in items])
    assert previews["has_keypoints"](poses + 0.05, items)
    assert not previews["has_keypoints"](poses[:, ::-1], items)
    assert not previews["has_keypoints"](poses[:, 1:], items)
