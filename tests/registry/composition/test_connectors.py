"""``connect_parts`` offers each part what ``forward`` does, and says why it could not."""

import pytest
import torch
from torch import nn

import registry
from registry import ConfigError, load_config
from registry.build import build_to_fill
from registry.composition.completion import make_draft, without_trace
from registry.composition.misfit import find_parts
from registry.composition.wiring import Wiring
from registry.config.swaps import get_probe_size
from registry.contract import Batch, map_tensors
from registry.image_size import as_pair
from registry.training.trial.dry_run import dry_run
from tests.support.cases import sweep

CONFIGS = ("imm_puppets", "factorized_puppets", "keypointgan_puppets", "fomm_puppets")
CONFIGS += ("thewlis_puppets", "monkeynet_puppets", "lorenz_puppets", "zhang_puppets")
CONFIGS += ("fomm_video_warp", "factorized_video", "discovery_frames", "keypointgan_frames")
SMALL = {"width": 4, "data.train.clips": 2, "data.val": None, "evaluate": {}, "train.init": {}}


def record_shapes(model, paths, action):
    """Return, for each part, the shapes of one item of the inputs of each of its calls."""
    calls = {}

    def note(path, inputs):
        shapes = []
        for value in inputs:
            map_tensors(value, lambda tensor: shapes.append(tuple(tensor.shape[1:])) or tensor)
        calls.setdefault(path, set()).add(tuple(shapes))

    hooks = [
        model.get_submodule(path).register_forward_pre_hook(lambda _, x, path=path: note(path, x))
        for path in paths
    ]
    action()
    for hook in hooks:
        hook.remove()
    return calls


@pytest.mark.parametrize("name", sweep(CONFIGS, slow=CONFIGS[1:]))
def test_a_connector_gives_each_part_the_shapes_that_forward_does(name):
    cfg = load_config(name)
    size = get_probe_size(cfg)
    paths = [key.removeprefix("model.") for key in find_parts(cfg["model"])][1:]
    images = torch.rand(1, 3, *as_pair(size))
    with without_trace():
        model = build_to_fill(cfg["model"], "model").eval()
        poses = model.predict(images).landmarks.xy
        batch = Batch(source=images, driving=images, target=images, poses=poses)
        wiring = Wiring(make_draft(cfg, size, model=model))
        connected = record_shapes(model, paths, wiring.connect)
        trained = record_shapes(model, paths, lambda: model(batch))
    # a prior only calls its critic, and the reference serves predict
    assert trained.keys() - connected.keys() <= {"prior"}
    for path in trained.keys() & connected.keys():
        assert connected[path] <= trained[path], path


def test_an_error_names_what_kept_the_sizes_from_being_worked_out(register):
    class Faulty(nn.Conv2d):
        def __init__(self, *, in_channels: int):
            super().__init__(in_channels, 3, 1)

        @staticmethod
        def derive_arguments(sizes):
            return {"in_channels": sizes.inputs["drawing"][1]}

        def forward(self, drawn, appearance):
            return super().forward(drawn)

    cfg = load_config("imm_puppets", SMALL | {"model.decoder": register("decoders", Faulty)})
    with pytest.raises(ConfigError, match=r"in_channels.* worked out: KeyError: 'drawing'"):
        dry_run(cfg)


@pytest.mark.slow
def test_a_transformer_gets_the_size_of_the_images():
    node = dict(type="encoders/timm_features", name="test_vit", weights="random")
    cfg = load_config("thewlis_puppets", {"model.encoder": node})
    assert cfg["model"]["encoder"]["image_size"] == 64
    found = registry.build(cfg["model"]).predict(torch.zeros(1, 3, 64, 64))
    assert found.landmarks.xy.shape == (1, 16, 2)


@pytest.mark.slow
def test_anchors_act_on_the_heatmaps_of_a_head_and_not_on_the_channels_of_a_backbone():
    node = dict(type="encoders/pretrained", name="resnet10t", layers=(2,), input_size=64)
    cfg = load_config("factorized_puppets", SMALL | {"model.encoder.encoder": node})
    anchored = cfg["model"]["encoder"]
    assert anchored["type"] == "encoders/anchored"
    head = dict(type="encoders/head", map_channels=128, out_channels=16, num_heatmaps=0)
    assert anchored["encoder"].items() >= head.items()
