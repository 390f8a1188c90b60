"""Classes that were written for 0.5.0 or 0.6.0 are called as those releases called them."""

import pickle
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pytest
import torch
from PIL import Image
from torch import nn

import registry
import zoo
from components.data.media.video import iter_frames
from components.pipelines.forecast import Forecast
from components.pipelines.motion_transfer import MotionTransfer
from components.pipelines.reconstruction import Reconstruction
from registry.build import build_model
from registry.contract import Batch, Layers, Outputs
from registry.training.precompute import prepare_training_data
from tests.compat import user_program as own
from tests.support.cases import for_each
from tests.support.tiny.component_arguments import EXAMPLES
from tests.support.tiny.warping import write_run
from zoo.cli import main

GREY = 100  # of the input
FORECAST = EXAMPLES["pipelines/forecast"]
LAYERED = {
    **FORECAST["image_pipeline"],
    "compositor": {"type": "compositors/mask_blend", **EXAMPLES["compositors/mask_blend"]},
}
WARPING = {**EXAMPLES["pipelines/motion_transfer"], "image_critic": None}
ANIMATE = "animate run in.png in.png --out out.gif"
EDIT = "edit run in.png --move 0:1,1 --out out.png"


@pytest.fixture
def register(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    torch.manual_seed(0)
    Image.new("RGB", (32, 32), (GREY,) * 3).save("in.png")

    def register(cls, role="pipelines"):
        name = f"{role}/acme/{cls.__name__.lower()}"
        monkeypatch.setitem(registry.ROLES[role].module_dict, name, None)  # removed afterwards
        registry.ROLES[role].register_module(name, force=True, module=cls)
        return {"type": name}

    return register


def save(node):
    write_run(Path("run"), node, registry.build(node))


def drawn_levels(line):
    """Run a command, and return the grey levels of the last frame that it writes."""
    words = line.split()
    assert main(words) == 0
    *_, frame = iter_frames(words[words.index("--out") + 1])
    return np.unique(frame).tolist()


def test_an_animator_may_have_a_helper_called_renderer(register):
    class Helped(own.Pipeline):
        def renderer(self, level):
            return torch.full((1, 3, 32, 32), level)

        def animator(self, source, initial=None, adapt_scale=False):
            return lambda frames: self.renderer(0.2)

    save(register(Helped))
    assert drawn_levels(ANIMATE) == [51]


def test_a_compositor_at_any_size_has_all_layers(register):
    class Layered(own.Pipeline):
        working_size = 32
        compositor = Mock(fills=("mask",))

        def renderer(self, source):
            mask = torch.ones_like(source[:, :1])
            layers = Layers(foreground=source / 2, background=source / 4, mask=mask)
            return lambda pose: Outputs(render=source, layers=layers)

    save(register(Layered))
    for layer, level in dict(foreground=GREY / 2, background=GREY / 4, mask=255).items():
        for line in (ANIMATE, EDIT):
            assert drawn_levels(f"{line} --layer {layer}") == [level]


@pytest.mark.parametrize("base", [MotionTransfer, Reconstruction])
def test_an_own_edit_serves_only_to_edit(register, base):
    class Edited(base):
        def edit(self, image, landmarks):
            return image / 2

    save((LAYERED if base is Reconstruction else WARPING) | register(Edited))
    assert len(drawn_levels(ANIMATE)) > 1
    assert drawn_levels(EDIT) == [GREY / 2]


def test_a_subclass_keeps_its_submodules_and_its_compose(register):
    class Composed(Reconstruction):
        layer_names = ("conv1",)

        def __init__(self, **parts):
            super().__init__(**parts)
            self.renderer = nn.Hardtanh(0, 0.2)
            self.driver = nn.Identity()

        def compose(self, source, drawn):
            assert self.layer_names == ("conv1",)
            outputs = super().compose(source, drawn)
            mask = self.driver(self.renderer(source[:, :1]))
            return replace(outputs, layers=replace(outputs.layers, mask=mask))

    save(LAYERED | register(Composed))
    assert drawn_levels(f"{EDIT} --layer mask") == [51]
    assert len(drawn_levels(ANIMATE)) > 1


def test_a_forecast_draws_through_an_own_render_and_an_own_animate(register):
    class Fading(Reconstruction):
        def animate(self, image, path):
            return [image / (step + 1) for step in range(len(path))]

    class Inverted(Forecast):
        def render(self, last, states):
            return 1 - super().render(last, states)

    node = FORECAST | register(Inverted) | {"image_pipeline": LAYERED | register(Fading)}
    pipeline = registry.build(node).eval()
    clip = torch.full((1, 4, 3, 32, 32), 0.8)
    for frames in (pipeline.forecast(clip[:, :2], 2), pipeline.infer(Batch(frames=clip)).frames):
        assert frames[0, :, 0, 0, 0].tolist() == pytest.approx([0.2, 0.6])


def test_a_forecast_at_any_size_needs_no_iter_forecast(register):
    save(register(own.Forecaster))
    line = "forecast run in.png --frames 2 --no-border --out out.gif"
    assert drawn_levels(line) == [round(GREY * GREY / 255)]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:Plain is shown without an animation")
def test_a_pipeline_that_draws_nothing_may_have_a_renderer_and_is_exported(register):
    class Plain(own.Pipeline):
        animator = edit = property()  # unreadable
        differentiable = False

        def renderer(self, maps):
            return maps

    cfg = {
        "image_size": own.SIZE,
        "model": register(Plain),
        "data": dict(train=register(own.Dataset, "datasets") | {"image_size": own.SIZE}, workers=0),
        "losses": dict(own=register(own.Loss, "losses")),
        "train": dict(iterations=1, batch_size=2, lr=0.1, amp=False, measure_images=False),
    }
    registry.train(registry.load_config(cfg), "run")
    assert Path("run/training_frames.gif").is_file()
    assert main(["export", "run", "--format", "torch_export", "--out", "plain.pt2"]) == 0


def prepare(source):
    """Return a dataset with these methods, after a run has prepared it."""
    scope = {}
    exec(f"class Own:\n calls = ()\n {source}", scope)
    dataset = scope["Own"]()
    job = Mock(state=None, cfg={"model": {}}, data=Mock(train={}), work_dir=Path("run"))
    job.datasets.return_value = dataset
    prepare_training_data(job, 0, 1)
    return dataset


@for_each(
    ("parameters", "is_called"),
    [
        *((text, True) for text in ("cache", "run", "cache=None", "run: 'RunCache'", "*args")),
        *((text, False) for text in ("", "a, b", "root: str", "cache=True", "split=None")),
    ],
)
def test_prepare_is_called_if_it_takes_a_cache(parameters, is_called):
    assert len(prepare(f"def prepare(self, {parameters}): self.calls += (1,)").calls) == is_called


def test_a_prepare_that_its_class_calls_is_left_to_it(capsys):
    source = "def __init__(self): self.prepare(7)\n def prepare(self, n): self.calls += (n,)"
    assert prepare(source).calls == (7,)
    assert "Own.prepare(n) is not called" in capsys.readouterr().err


def test_a_hook_is_called_although_its_class_calls_it_too():
    source = "def again(self): self.prepare(0)\n def prepare(self, cache): self.calls += (1,)"
    assert prepare(source).calls == (1,)


def test_a_prepare_that_fails_is_an_error_only_if_it_asks_for_the_cache(capsys):
    prepare("def prepare(self, run): return run / 255")
    assert "Own.prepare(run) was called" in capsys.readouterr().err
    with pytest.raises(TypeError):
        prepare("def prepare(self, cache): return cache / 255")


@pytest.mark.filterwarnings("ignore:.*init_cfg is not applied")
@for_each("init_cfg", [{"std": 1}, "ones", 0.5, [1], {"type": "ones"}, {"type": "Constant"}])
@for_each("has_method", [False, True])
def test_a_plain_module_may_have_an_init_cfg_of_any_form(register, init_cfg, has_method):
    class Initialised(own.Pipeline):
        is_init = True

        def __init__(self):
            super().__init__()
            self.init_cfg = init_cfg
            nn.init.ones_(self.conv.weight)

    if has_method:
        Initialised.init_weights = lambda self: self.conv.weight.detach().add_(1)
    pipeline = build_model({"model": register(Initialised)})
    assert pipeline.conv.weight.unique().tolist() == [1 + has_method]


def test_a_pickle_without_the_later_attributes_forecasts_the_same():
    model = zoo.load("forecast-puppets")
    clip = torch.rand(1, model.frames, 3, 64, 64, generator=torch.Generator().manual_seed(0))
    expected = model.forecast(clip, 1)
    for module in (model, model.image_pipeline):
        for name in ("context_background", "cuts_foreground", "feature_decoder", "overrides"):
            vars(module).pop(name, None)
    loaded = pickle.loads(pickle.dumps(model))
    assert torch.equal(loaded.forecast(clip, 1), expected)
    assert loaded.overrides is loaded.image_pipeline.feature_decoder is None
