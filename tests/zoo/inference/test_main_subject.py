"""Calling a model on a whole picture gives the points of ``zoo.predict``, with gradients."""

import runpy

import numpy as np
import pytest
import torch

import zoo
from tests.support.cases import sweep
from tests.support.paths import ROOT

pytestmark = pytest.mark.filterwarnings("ignore::registry.findings.KeypointZooWarning")


@pytest.mark.parametrize("name", sweep(zoo.names(pretrained=True), slow=["named-rodent-v2"]))
def test_a_call_gives_the_main_subject_of_predict(name, monkeypatch):
    monkeypatch.syspath_prepend(str(ROOT / "tools/zoo"))
    gallery, model = runpy.run_path(str(ROOT / "tools/zoo/make_gallery.py")), zoo.load(name)
    frame = gallery["generate_clip"](gallery["choose_source"](model), 0, 200, model)[0]
    if model.takes_crops:
        frame = np.pad(frame, ((0, 20), (120, 0), (0, 0)), "edge")
    expected = zoo.predict(model, frame).xy[0, 0]
    has_gradient = name != "flow-portraits"  # which picks its points by a search
    picture = (torch.tensor(frame).movedim(-1, 0)[None] / 255).requires_grad_(has_gradient)
    points = model(picture)
    pixels = (points[0].detach().numpy() + 1) * frame.shape[1::-1] / 2 - 0.5
    assert np.isfinite(expected).any()
    # A tensor is reduced with another filter than an array.
    np.testing.assert_allclose(pixels, expected, atol=0.01 if model.takes_crops else 4)
    if has_gradient:
        points.nansum().backward()
        assert picture.grad.isfinite().all()
        assert picture.grad.any()


@pytest.mark.slow
def test_a_picture_without_a_subject_gets_no_points():
    points = zoo.load("named-rodent-v2")(torch.full((1, 3, 150, 200), 0.5))
    assert points.isnan().all()
