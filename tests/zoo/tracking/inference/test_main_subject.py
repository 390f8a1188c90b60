"""Calling a model gives the points of ``zoo.predict``, with gradients, and refuses what it does."""

import runpy
from dataclasses import replace
from functools import partial

import cv2
import numpy as np
import pytest
import torch
from PIL import Image
from torch.nn.functional import interpolate

import zoo
from components.datasets.puppets import Puppets
from tests.support.cases import for_each, sweep
from tests.support.paths import ROOT

pytestmark = pytest.mark.filterwarnings("ignore::registry.findings.KeypointZooWarning")

PUPPET = Puppets(split="test", image_size=96).image(0)[4:-4]
TOLERANCE = 0.01  # a share of the picture's side; a tensor is not rounded after it is resized


def to_tensor(picture):
    return torch.tensor(picture).movedim(-1, 0)[None] / 255


def assert_same_points(points, expected, picture, tolerance=TOLERANCE):
    """Compare points (1, K, 2) in [-1, 1] with pixels (K, 2); the same ones must be missing."""
    size = np.array(picture.shape[1::-1])
    found = (points[0].detach().numpy() + 1) / 2
    np.testing.assert_allclose(found, (expected + 0.5) / size, atol=tolerance)


def spoil(images, value):
    images = images.clone()
    images[0, 1, 2, 3] = value
    return images


def assert_both_refuse(model, images):
    sources = [
        255 * images,
        spoil(255 * images, -3),  # as after bicubic resizing
        2 * images - 1,
        images - 0.5,
        (images - 0.45) / 0.225,
        *(spoil(images, value) for value in (torch.nan, torch.inf, -torch.inf)),
        images[:, :2],
        images.repeat(1, 2, 1, 1),
        images[:0],
        images[:, :, :0],
        images > 0.5,
    ]
    for source in (*sources, *(each.movedim(1, -1).numpy() for each in sources), []):
        for call in (model, partial(zoo.predict, model)):
            with pytest.raises(ValueError, match=r"image"):
                call(source)


@pytest.mark.parametrize(
    "name",
    sweep(zoo.names(pretrained=True), slow=["factorized-puppets", "named-rodent-v2"]),
)
def test_a_call_gives_the_points_of_predict_and_refuses_the_same(name, monkeypatch):
    monkeypatch.syspath_prepend(str(ROOT / "tools/zoo"))
    gallery, model = runpy.run_path(str(ROOT / "tools/zoo/make_gallery.py")), zoo.load(name)
    frame = gallery["generate_clip"](gallery["choose_source"](model), 0, 200, model)[0]
    wide = np.pad(frame, ((0, 20), (120, 0), (0, 0)), "edge")
    tall = np.pad(frame, ((0, 130), (0, 0), (0, 0)), "edge")

    expected = zoo.predict(model, wide).xy[0, 0]
    assert np.isfinite(expected).any()
    has_gradient = name != "flow-portraits"  # which picks its points by a search
    picture = to_tensor(wide).requires_grad_(has_gradient)
    assert_same_points(points := model(picture), expected, wide)
    if has_gradient:
        points.nansum().backward()
        assert picture.grad.isfinite().all()
        assert picture.grad.any()

    with torch.no_grad():
        for other in (tall, np.full((60, 50, 3), 128, np.uint8)):
            assert_same_points(model(other), zoo.predict(model, other).xy[0, 0], other)
    assert_both_refuse(model, to_tensor(PUPPET))
    assert_both_refuse(model, model.preprocess(PUPPET).images)


@pytest.mark.slow
def test_every_kind_of_picture_gets_the_points_of_predict():
    model, floats = zoo.load("factorized-puppets"), to_tensor(PUPPET)
    sources = [
        *(PUPPET, PUPPET / 255, PUPPET[..., 0], PUPPET.astype(np.uint16) * 257, (PUPPET,)),
        *(floats, floats.double(), floats[0], floats[:, :1], floats.movedim(1, -1), [floats[0]]),
        *((255 * floats).round().to(dtype) for dtype in (torch.uint8, torch.int64)),
        torch.cat((floats, torch.ones_like(floats[:, :1])), dim=1),
        Image.fromarray(PUPPET),
    ]
    for source in sources:
        assert_same_points(model(source), zoo.predict(model, source).xy[0, 0], PUPPET)
    gradients = []
    for arrange in (lambda x: x, lambda x: x[0], lambda x: x.movedim(1, -1), lambda x: [x[0]]):
        model(arrange(leaf := floats.clone().requires_grad_())).sum().backward()
        gradients.append(leaf.grad)
    torch.testing.assert_close(gradients, gradients[:1] * len(gradients), atol=1e-4, rtol=1e-3)


@for_each(
    "framing",
    [{"fit": "crop"}, {"fit": "pad"}, {"fit": "pad", "padding": "edge"}, {"crop": (9, 2, 70, 80)}],
)
def test_a_picture_is_framed_as_the_training_frames_were(framing):
    model = zoo.load("factorized-puppets")
    model.preprocess = replace(model.preprocess, **framing)
    picture = np.pad(PUPPET, ((0, 0), (0, 23), (0, 0)), "edge")
    assert_same_points(model(to_tensor(picture)), zoo.predict(model, picture).xy[0, 0], picture)


def test_overshoot_stays_usable():
    model, generator = zoo.load("factorized-puppets"), torch.Generator().manual_seed(0)
    hard = (to_tensor(PUPPET) > 0.5).float()
    sources = [
        interpolate(hard, (200, 230), mode="bicubic"),
        torch.tensor(cv2.resize(hard[0, 0].numpy(), (64, 64), interpolation=cv2.INTER_LANCZOS4)),
        hard + 0.05 * torch.randn(hard.shape, generator=generator),
    ]
    for source in sources:
        assert source.max() > 1.1
        np.testing.assert_array_equal(
            expected := zoo.predict(model, source).xy, zoo.predict(model, source.clamp(0, 1)).xy
        )
        assert_same_points(model(source), expected[0, 0], np.empty(source.shape[-2:]))


@for_each(
    ("change", "advice"),
    [
        (lambda images: 255 * images - 9, "Divide by 255"),
        (lambda images: 2 * images - 1, r"\(images \+ 1\) / 2"),
        (lambda images: (images - 0.45) / 0.225, "mean and std"),
        (lambda images: images * torch.nan, "NaN"),
        (lambda images: torch.cat((images.expand(99, -1, -1, -1), images - 0.5)), "normalisation"),
    ],
)
def test_a_refusal_says_what_to_do(change, advice):
    model = zoo.load("factorized-puppets")
    images = change(torch.linspace(0, 1, 64).expand(1, 3, 64, 64))
    for call in (model, model.predict, partial(zoo.predict, model)):
        with pytest.raises(ValueError, match=advice):
            call(images)


@pytest.mark.filterwarnings("ignore:::torch")
@pytest.mark.parametrize("name", sweep(["factorized-puppets", "named-rodent-v2"]))
def test_a_compiled_model_gives_the_same_points_in_a_whole_picture(name, monkeypatch):
    monkeypatch.syspath_prepend(str(ROOT / "tools/zoo"))
    gallery, model = runpy.run_path(str(ROOT / "tools/zoo/make_gallery.py")), zoo.load(name)
    picture = gallery["generate_clip"](gallery["choose_source"](model), 0, 200, model)[0][10:]
    expected, images = zoo.predict(model, picture).xy[0, 0], to_tensor(picture)
    compiled = torch.compile(model, backend="eager", fullgraph=not model.takes_crops)
    assert_same_points(compiled(images), expected, picture)
    if not model.takes_crops:
        exported = torch.export.export(model, (images,)).module()
        assert_same_points(exported(images), expected, picture)


@pytest.mark.slow
def test_a_picture_without_a_subject_gets_no_points():
    points = zoo.load("named-rodent-v2")(torch.full((1, 3, 150, 200), 0.5))
    assert points.isnan().all()
