"""Which precision some work gets, and that a run and its cache keep theirs."""

import copy
import json
import pickle
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from timm.models.vision_transformer import VisionTransformer
from torchvision import models

from components.layers.pretrained.low_precision import convert_backbone
from registry.build import build
from registry.config.loader import load_config
from registry.data import feature_cache
from registry.data.feature_cache import FeatureCache, use_feature_cache
from registry.io import checkpoint
from registry.runtime import precision
from registry.runtime.int8 import has_int8_kernels
from registry.runtime.precision import (
    choose_precision,
    convert_network,
    select_precision,
    use_precision,
)
from registry.training.runner import train
from tests.support.tiny import discovery
from zoo.tracking.fewshot import settings

needs_kernels = pytest.mark.skipif(not has_int8_kernels(), reason="this CPU has no int8 kernels")

CPU = torch.device("cpu")
WIDE_BACKBONE = dict(discovery.BACKBONE, name="torchvision:resnet18", layers=(1,), input_size=32)


@pytest.fixture(scope="module", autouse=True)
def short_resnet():
    """Let `WIDE_BACKBONE` be copies of one ResNet-18, without the stages that it does not read."""
    torch.manual_seed(0)
    model = models.resnet18()
    model.layer2 = model.layer3 = model.layer4 = model.fc = torch.nn.Identity()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(models, "get_model", lambda name, weights: copy.deepcopy(model))
        yield


class Tokens(torch.nn.Module):
    def __init__(self, model):
        super().__init__()
        self.model = model

    def forward(self, images):
        return [self.model.forward_features(images)]


def pretend(monkeypatch, int8=False, bfloat16=False, amx=False):
    monkeypatch.setattr(precision, "has_int8_kernels", lambda: int8)
    monkeypatch.setattr(precision, "fast_bfloat16", lambda device, backward: bfloat16)
    monkeypatch.setattr(torch.cpu, "_is_amx_tile_supported", lambda: amx)


@pytest.mark.parametrize(
    ("device", "abilities", "expected"),
    [
        ("cpu", {}, "float32"),
        ("cpu", {"int8": True}, "int8"),
        ("cpu", {"int8": True, "bfloat16": True}, "int8"),
        ("cpu", {"int8": True, "bfloat16": True, "amx": True}, "bfloat16"),
        ("cuda", {"int8": True, "bfloat16": True}, "bfloat16"),
        ("mps", {"int8": True}, "float32"),
    ],
)
def test_the_default_follows_the_device(device, abilities, expected, monkeypatch, capsys):
    pretend(monkeypatch, **abilities)
    assert select_precision(torch.device(device)) == expected
    with use_precision("float32"):
        assert select_precision(torch.device(device)) == "float32"
    assert not capsys.readouterr().err


def test_a_request_that_cannot_be_followed_is_reported(monkeypatch, capsys):
    pretend(monkeypatch, int8=True)
    with use_precision("bfloat16"):
        assert select_precision(CPU) == "float32"
    assert "cannot compute in bfloat16" in capsys.readouterr().err
    with use_precision("float32"):
        assert select_precision(CPU, begun="int8") == "int8"
    assert "began in int8" in capsys.readouterr().err
    with pytest.raises(ValueError, match=r"'half'.*float32, int8"), use_precision("half"):
        pass


@pytest.mark.parametrize("name", [pytest.param("int8", marks=needs_kernels), "bfloat16"])
def test_a_converted_backbone_is_close_and_leaves_its_original_exact(name):
    torch.manual_seed(0)
    encoder = build(WIDE_BACKBONE).eval()
    images = torch.rand(2, 3, 32, 32)
    exact = encoder(images).maps
    found = convert_network(encoder, name)(images).maps
    assert found.dtype == torch.float32
    assert 0 < (found - exact).norm() / exact.norm() < 0.05
    assert torch.equal(encoder(images).maps, exact)
    assert convert_network(encoder, "float32") is None


def test_a_conversion_is_kept_until_the_weights_change_but_is_not_pickled():
    torch.manual_seed(0)
    encoder = build(WIDE_BACKBONE).eval()
    first = encoder.in_precision("bfloat16").backbone
    assert encoder.in_precision("bfloat16").backbone is first
    assert pickle.loads(pickle.dumps(encoder)).in_precision("bfloat16").backbone is not first
    next(encoder.parameters()).mul_(2)
    assert encoder.in_precision("bfloat16").backbone is not first


@needs_kernels
@pytest.mark.parametrize("layer_scale", [None, 0.5])
def test_a_transformer_stays_close_although_one_channel_is_far_larger(layer_scale):
    torch.manual_seed(0)
    model = VisionTransformer(32, 8, embed_dim=256, depth=1, num_heads=4, init_values=layer_scale)
    [block] = model.blocks
    with torch.no_grad():
        for norm, layer in (block.norm1, block.attn.qkv), (block.norm2, block.mlp.fc1):
            norm.weight[0] *= 100
            layer.weight[:, 0] /= 100
        backbone = Tokens(model).eval()
        images = torch.randn(2, 3, 32, 32)
        [exact] = backbone(images)
        [found] = convert_backbone(backbone, "int8", (32, 32))(images)
        assert 0 < (found - exact).norm() / exact.norm() < 0.02
        assert torch.equal(backbone(images)[0], exact)


@needs_kernels
def test_features_of_one_precision_never_pass_for_those_of_another(tmp_path, monkeypatch):
    monkeypatch.setenv("KEYPOINT_ZOO_FEATURE_CACHE", str(tmp_path))
    torch.manual_seed(0)
    encoder = build(WIDE_BACKBONE).eval()
    images = torch.rand(2, 3, 32, 32)
    features = {}
    for name in "int8", "float32":
        with use_feature_cache(FeatureCache(precision=name)):
            features[name] = encoder(images).maps
    torch.testing.assert_close(features["float32"], encoder(images).maps, atol=1e-3, rtol=1e-3)
    assert not torch.equal(features["int8"], features["float32"])
    exact, lowered = sorted(folder.name for folder in tmp_path.iterdir())
    assert lowered.startswith(f"{exact}-int8-")

    monkeypatch.setattr(torch, "__version__", "another")
    monkeypatch.setattr(feature_cache, "installation_tag", precision.installation_tag.__wrapped__)
    for name in "int8", "float32":
        with use_feature_cache(FeatureCache(precision=name)):
            encoder(images)
    assert len(list(tmp_path.iterdir())) == 3  # only float32 is shared between installations


def make_images(count):
    return list(torch.rand(count, 3, 40, 40, generator=torch.Generator().manual_seed(0)))


@needs_kernels
@pytest.mark.parametrize(
    ("requested", "options", "expected", "reason"),
    [
        ("auto", {}, "int8", "the fastest on this device"),
        ("auto", {"is_training": True}, "int8", "the fastest on this device"),
        ("auto", {"num_frames": 11}, "float32", "fewer than 12 frames"),
        ("auto", {"is_sharded": True}, "float32", "sharded"),
        ("auto", {"begun": "float32"}, "float32", "as this work began"),
        ("float32", {}, "float32", "as requested"),
        ("bfloat16", {}, "float32", "this device lacks bfloat16"),
    ],
)
def test_each_choice_has_its_reason(requested, options, expected, reason, monkeypatch):
    pretend(monkeypatch, int8=True)
    torch.manual_seed(0)
    model = torch.nn.ModuleDict({"encoder": build(WIDE_BACKBONE), "head": torch.nn.ReLU()}).eval()
    with use_precision(requested):
        plan = choose_precision(model, CPU, sample=make_images, **options)
    [network] = plan.networks
    assert (network.network, network.precision, plan.precision) == ("encoder", expected, expected)
    assert reason in network.reason
    images = torch.stack(make_images(1))
    is_exact = torch.equal(plan.model.encoder(images).maps, model.encoder(images).maps)
    assert is_exact == (expected == "float32" or "is_training" in options)


@needs_kernels
def test_images_that_int8_changes_too_much_stay_exact_unless_it_is_wanted(monkeypatch):
    pretend(monkeypatch, int8=True)
    torch.manual_seed(0)
    encoder = build(WIDE_BACKBONE).eval()
    images = torch.stack(make_images(3))
    exact = encoder(images).maps
    error = float((encoder.in_precision("int8")(images).maps - exact).std() / exact.std())
    for limit, expected in (1.5 * error, "int8"), (error / 1.5, "float32"):
        monkeypatch.setattr(precision, "MAX_FEATURE_ERROR", limit)
        plan = choose_precision(encoder, CPU, sample=make_images)
        assert plan.precision == expected
    assert plan.model is encoder
    assert "int8 would change the features of these images by" in plan.networks[0].reason
    assert choose_precision(encoder, CPU, sample=make_images, begun="int8").precision == "int8"
    assert choose_precision(encoder, CPU, sample=make_images, num_frames=99).precision == "int8"
    with use_precision("int8"):
        assert choose_precision(encoder, CPU, sample=make_images).precision == "int8"


@needs_kernels
@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries")
def test_a_run_checks_its_images_and_logs_the_reason(tmp_path, monkeypatch):
    pretend(monkeypatch, int8=True)
    monkeypatch.setattr(precision, "MAX_FEATURE_ERROR", 0)
    root = discovery.write_photographs(tmp_path / "photos", range(8))
    more = {"model.encoder.encoder": WIDE_BACKBONE, "train.iterations": 1}
    train(load_config("discovery_frames", discovery.options(root, **more)), tmp_path / "run")
    assert checkpoint.load(tmp_path / "run/last.pth")["precision"] == "float32"
    log = (tmp_path / "run/log.txt").read_text()
    assert log.count("encoder.encoder in float32 (int8 would change the features") == 1


@needs_kernels
@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries")
def test_a_run_ends_in_the_precision_in_which_it_began(tmp_path):
    root = discovery.write_photographs(tmp_path / "photos", range(8))

    def run(name, iterations, requested):
        more = {"model.encoder.encoder": WIDE_BACKBONE, "train.lr_factors": ()}
        more |= {"train.batch_size": 2, "train.panels_every": 0, "train.measure_images": False}
        options = discovery.options(root, **more, **{"train.iterations": iterations})
        with use_precision(requested):
            job = train(load_config("discovery_frames", options), tmp_path / name, resume="auto")
        return job.module.state_dict()

    run("stopped", 2, "int8")
    resumed = run("stopped", 4, "float32")
    torch.testing.assert_close(resumed, run("whole", 4, "int8"), atol=0, rtol=0)
    assert checkpoint.load(tmp_path / "stopped/last.pth")["precision"] == "int8"
    key = "pipeline.encoder.linear.weight"
    assert not torch.equal(resumed[key], run("exact", 4, "float32")[key])


def test_fit_keeps_the_precision_of_a_folder_that_has_begun(tmp_path, monkeypatch):
    pretend(monkeypatch, int8=True)
    recipe = SimpleNamespace(model={})
    assert settings.settle_precision(tmp_path, recipe, None) == "int8"
    monkeypatch.setattr(settings, "has_begun", lambda out: True)
    assert settings.settle_precision(tmp_path, recipe, None) == "float32"  # as all folders of 0.6.0
    file = tmp_path / settings.SETTINGS_FILE
    file.parent.mkdir()
    file.write_text(json.dumps({"precision": "int8"}))
    with use_precision("float32"):
        assert settings.settle_precision(tmp_path, recipe, None) == "int8"


@needs_kernels
@pytest.mark.parametrize(("limit", "expected"), [(0.15, "int8"), (0, "float32")])
def test_fit_checks_int8_on_its_frames(limit, expected, tmp_path, monkeypatch, capsys):
    pretend(monkeypatch, int8=True)
    torch.manual_seed(0)
    monkeypatch.setattr(precision, "MAX_FEATURE_ERROR", limit)
    monkeypatch.setattr(settings, "build_feature_encoder", build)
    part = settings.FEATURES
    recipe = SimpleNamespace(model={part: {"backbone": {}}}, configs={part: WIDE_BACKBONE})
    frames = np.random.default_rng(0).integers(256, size=(5, 40, 40, 3), dtype=np.uint8)
    store = SimpleNamespace(lengths=np.array([5]), image=lambda clip, t: frames[t])
    assert settings.settle_precision(tmp_path, recipe, store) == expected
    assert f"in {expected} (" in capsys.readouterr().err
