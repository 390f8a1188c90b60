"""A loaded model behaves like any module, and predicting leaves it as it was."""

import copy
import io
import runpy
from dataclasses import replace
from functools import partial

import numpy as np
import pytest
import torch
from torch import nn
from torch.testing import assert_close

import zoo
from components.base_pipeline import BasePipeline
from components.data.synthetic.face_drawing import draw_face
from components.datasets.puppets import Puppets
from registry.contract import Batch, Landmarks, Outputs
from tests.support.cases import sweep
from tests.support.paths import ROOT
from zoo.drawing.parts.pipelines.heads import Heads
from zoo.errors import HubUnreachableError, NotCachedError

pytestmark = pytest.mark.filterwarnings("ignore::zoo.KeypointZooWarning")

BUNDLED = [entry.name for entry in zoo.list() if entry.weights == "bundled"]
MAIN = ("factorized-puppets", "fomm-puppets", "forecast-puppets", "named-rodent-v2")
PUPPET = Puppets(split="test", image_size=64).image(0)
HALF_TOLERANCE = 0.02  # a hundredth of the image's side, or five grey levels


def draw_cat():
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(str(ROOT / "tools/zoo"))
        return runpy.run_path(str(ROOT / "tools/zoo/drawn_cat.py"))["draw_cat"](0, 200, 0.0)


def load(name):
    try:
        model = zoo.load(name)
    except (HubUnreachableError, NotCachedError) as error:
        pytest.skip(str(error))
    picture = PUPPET
    if isinstance(model, Heads):  # it draws only a head that it finds
        picture = draw_cat() if name == "keypointgan-cats" else draw_face(200)
    return model, model.preprocess([picture]).images


@pytest.mark.parametrize("name", sweep(BUNDLED, slow=MAIN))
def test_every_bundled_model_is_called_differentiated_copied_and_halved(name):
    model, images = load(name)
    expected = model.predict(images).landmarks.xy
    assert_close(model(images), expected, atol=1e-4, rtol=0)
    half = copy.deepcopy(model).bfloat16()
    leaf = images.clone().requires_grad_()
    if name == "flow-portraits":
        with pytest.raises(RuntimeError, match="step by step, so its points have no gradient"):
            model(leaf)
        with pytest.raises(ValueError, match="half precision cannot"):
            half(images)
        return
    model(leaf).sum().backward()
    assert 0 < leaf.grad.abs().max() < torch.inf
    assert (half(images) - expected).abs().median() < HALF_TOLERANCE
    zoo.predict(half, PUPPET)
    if hasattr(model, "transfer"):
        render = half.transfer(images[0].bfloat16(), images.bfloat16())
        assert (render - model.transfer(images[0], images)).abs().mean() < HALF_TOLERANCE


@pytest.mark.slow
def test_it_draws_in_float16():
    model, images = load("fomm-puppets")
    expected = model.reconstruct(images, images)
    assert_close(model.half().reconstruct(images, images).float(), expected, atol=0.02, rtol=0)


@pytest.mark.filterwarnings("ignore:::torch")
@pytest.mark.parametrize("strict", sweep([False, True], slow=[True]))
def test_it_compiles_and_exports_as_one_graph(strict):
    torch.manual_seed(0)
    # One level has all kinds of operations, and the time of tracing grows with their number.
    encoder = {"type": "encoders/light_unet", "num_landmarks": 16, "levels": 1}
    model = zoo.build("factorized-puppets", overrides={"encoder.encoder": encoder})
    for weights in model.parameters():
        nn.init.normal_(weights, std=0.2)
    images = model.preprocess([PUPPET]).images
    model.to(memory_format=torch.contiguous_format)
    file = io.BytesIO()
    torch.export.save(torch.export.export(model, (images.flip(-1),), strict=strict), file)
    file.seek(0)
    expected = model.predict(images).landmarks.xy
    assert (model(images.flip(-1)) - expected).abs().max() > 0.01  # the image matters
    assert_close(torch.export.load(file).module()(images), expected)
    assert_close(torch.compile(model, backend="aot_eager", fullgraph=True)(images), expected)
    encoder = torch.export.export(model.encoder, (images,), strict=strict).module()
    assert_close(encoder(images).maps, model.encoder(images).maps)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["fomm-puppets", "forecast-puppets"])
def test_predicting_in_training_mode_changes_nothing(name, tmp_path):
    model, images = load(name)
    compiled = torch.compile(model, backend="eager")
    clip = images[None].repeat(1, model.frames, 1, 1, 1)
    uses = [
        lambda: model.predict(PUPPET).landmarks.xy,
        lambda: zoo.predict(compiled, PUPPET).xy,
        partial(model.animator(images[0]), images),
        lambda live=zoo.LivePredictor(compiled): live(PUPPET).xy,  # noqa: B008
    ]
    if hasattr(model, "forecast"):
        uses.append(lambda: list(model.iter_forecast(clip, 2, images)))
    expected = [use() for use in uses]
    state = copy.deepcopy(model.state_dict())
    model.train()
    list(model.modules())[-1].eval()
    modes = [module.training for module in model.modules()]
    assert_close([use() for use in uses], expected, atol=1e-4, rtol=1e-4)
    zoo.save(compiled, tmp_path / "package", name="mine", license="mit")
    assert [module.training for module in model.modules()] == modes
    assert_close(model.state_dict(), state, atol=0, rtol=0)


def test_a_part_that_alone_is_in_training_mode_draws_in_it_but_never_predicts_in_it():
    model, images = load("factorized-puppets")
    modes = []

    def record_mode(module, *_):
        modes.append(module.training)

    model.decoder.train().register_forward_hook(record_mode)
    model.reconstruct(images, images)
    assert set(modes) == {True}
    modes.clear()
    model.encoder.train().register_forward_hook(record_mode)
    model.reconstruct(images, images)  # it finds the pose through predict
    assert set(modes) == {True}
    modes.clear()
    model.predict(images)
    assert set(modes) == {False}


class MeanColour(BasePipeline):
    """A user's pipeline without annotations, whose point is twice the mean red and green."""

    def __init__(self):
        super().__init__()
        self.scale = nn.Parameter(torch.tensor(2.0))

    def find_landmarks(self, images):
        return Landmarks(xy=self.scale * images[:, None, :2].mean(dim=(3, 4)))

    def forward(self, batch):
        return Outputs(landmarks=self.find_landmarks(batch.driving))


def as_model(pipeline):
    [entry] = zoo.list("fomm-puppets")
    return zoo.Model.from_pipeline(pipeline, entry=entry, keypoints={"count": 1}, preprocess=None)


def test_a_users_pipeline_takes_images_and_batches():
    model, images = as_model(MeanColour()), torch.full((1, 3, 4, 4), 0.25)
    assert model(images).tolist() == [[[0.5, 0.5]]]
    assert model(batch=Batch(driving=images)).landmarks.xy.tolist() == [[[0.5, 0.5]]]
    model(images).sum().backward()
    assert model.scale.grad == 0.5
    assert model(np.full((4, 4, 3), 51, np.uint8))[0, 0].tolist() == pytest.approx([0.4, 0.4])


@pytest.mark.slow
def test_a_users_pipeline_compiles():
    compiled = torch.compile(as_model(MeanColour()), backend="eager", fullgraph=True)
    assert compiled(torch.ones(1, 3, 4, 4)).tolist() == [[[2, 2]]]


def test_a_users_own_meanings_stay():
    class Own(MeanColour):
        def forward(self, inputs):
            return "mine" if torch.is_tensor(inputs) else self.predict(inputs.driving)

        def predict(self, images):
            return replace(super().predict(images), extra={"training": self.training})

    model, images = as_model(Own()).train(), torch.ones(1, 3, 4, 4)
    assert model(images) == "mine"
    assert model(inputs=Batch(driving=images)).extra["training"]
    assert not model.predict(images).extra["training"]
