"""The gallery's pictures follow the subject, and show no frame of a recording."""

import runpy

import numpy as np
import pytest

import zoo
from components.datasets.puppets import Puppets
from tests.support.paths import ROOT


@pytest.fixture
def gallery(monkeypatch):
    monkeypatch.syspath_prepend(str(ROOT / "tools/zoo"))
    return runpy.run_path(str(ROOT / "tools/zoo/make_gallery.py"))


def test_a_model_is_shown_on_the_generator_that_it_has_learned_from(gallery):
    model = zoo.load("named-rodent-v2")
    assert gallery["choose_source"](model) == "rodents"
    model.entry = model.entry._replace(dataset="elsewhere")
    with pytest.raises(ValueError, match="give --source"):
        gallery["choose_source"](model)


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
