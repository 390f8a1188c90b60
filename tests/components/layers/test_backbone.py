"""load_backbone against transformers and timm: layouts of files, layers, errors, no network."""

import pytest
import timm
import torch
from huggingface_hub import constants
from safetensors.torch import load_file, save_file

from components.layers.pretrained.backbone import load_backbone, read_backbone_weights
from registry import ConfigError
from registry.errors import MissingWeightsError
from tests.support.hub_server import unreachable
from tests.support.pretrained import DINOV2_SMALL, RESNET18, hub_file_or_skip


def noise(*shape):
    return torch.randn(*shape, generator=torch.Generator().manual_seed(0))


@pytest.mark.slow
@torch.no_grad()
def test_the_real_dinov2_gives_the_features_of_transformers():
    file = hub_file_or_skip(DINOV2_SMALL)
    hub_file_or_skip(DINOV2_SMALL, "config.json")
    transformers = pytest.importorskip("transformers")
    theirs = transformers.Dinov2Model.from_pretrained(file.parent).eval()
    ours = load_backbone("vit_small_patch14_dinov2", DINOV2_SMALL, 224, (8, 11)).eval()
    image = noise(1, 3, 224, 224)
    # timm shrinks the 37 x 37 positions with antialiasing, transformers without
    positions = theirs.embeddings.position_embeddings
    grid = positions[:, 1:].unflatten(1, (37, 37)).permute(0, 3, 1, 2)
    grid = torch.nn.functional.interpolate(grid, 16, mode="bicubic", antialias=True)
    positions.data = torch.cat([positions[:, :1], grid.flatten(2).mT], dim=1)
    states = theirs(image, output_hidden_states=True).hidden_states
    for block, found in zip((8, 11), ours(image), strict=True):
        wanted = theirs.layernorm(states[block + 1])[:, 1:].mT.unflatten(2, (16, 16))
        torch.testing.assert_close(found, wanted, atol=1e-3, rtol=1e-3)


@pytest.mark.parametrize(("name", "registers"), [("Dinov2", 0), ("Dinov2WithRegisters", 4)])
@torch.no_grad()
def test_a_file_of_transformers_gets_the_names_of_timm(name, registers, tmp_path):
    transformers = pytest.importorskip("transformers")
    sizes = dict(hidden_size=8, num_hidden_layers=2, num_attention_heads=2)
    config = getattr(transformers, f"{name}Config")(image_size=28, patch_size=14, **sizes)
    theirs = getattr(transformers, f"{name}Model")(config).eval()
    torch.manual_seed(0)
    for parameter in theirs.parameters():
        parameter.normal_(std=0.3)
    theirs.save_pretrained(tmp_path)
    assert "encoder.layer.1.attention.attention.key.bias" in load_file(
        tmp_path / "model.safetensors"
    )
    ours = timm.models.VisionTransformer(
        img_size=28,
        patch_size=14,
        embed_dim=8,
        depth=2,
        num_heads=2,
        init_values=1,
        num_classes=0,
        reg_tokens=registers,
        no_embed_class=registers > 0,
    )
    ours.load_state_dict(read_backbone_weights(tmp_path / "model.safetensors"))
    image = noise(2, 3, 28, 28)
    torch.testing.assert_close(ours.eval().forward_features(image), theirs(image).last_hidden_state)


@pytest.fixture(scope="module")
def resnet(tmp_path_factory):
    """A network of timm and its file."""
    torch.manual_seed(0)
    model = timm.create_model("resnet10t", zero_init_last=False).eval()
    file = tmp_path_factory.mktemp("resnet") / "w.safetensors"
    save_file(model.state_dict(), file)
    return model, str(file)


@torch.no_grad()
def test_layers_are_the_outputs_of_stages_and_later_ones_are_removed(resnet):
    model, file = resnet
    backbone = load_backbone("resnet10t", file, layers=(0, 2)).eval()
    image = noise(2, 3, 32, 48)
    stem = model.bn1(model.conv1(image)).relu()
    first, second = backbone(image)
    torch.testing.assert_close(first, stem)
    torch.testing.assert_close(second, model.layer2(model.layer1(model.maxpool(stem))))
    kept = {key.partition(".")[0] for key in backbone.model.state_dict()}
    assert kept == {"conv1", "bn1", "layer1", "layer2"}


def test_mistakes_are_named(resnet, tmp_path):
    model, file = resnet
    with pytest.raises(ConfigError, match=r"no layers \(1, 5\)"):
        load_backbone("resnet10t", file, layers=(1, 5))
    with pytest.raises(ConfigError, match="Set image_size for transformers only"):
        load_backbone("resnet10t", file, 64, layers=(1,))
    state = model.state_dict()
    del state["layer1.0.conv2.weight"]
    save_file(state, tmp_path / "part.safetensors")
    with pytest.raises(ConfigError, match=r"no 'layer1\.0\.conv2\.weight'"):
        load_backbone("resnet10t", str(tmp_path / "part.safetensors"), layers=(1,))


@pytest.mark.parametrize("name", ["w.safetensors", "w.pth"])
def test_a_damaged_file_is_named(name, tmp_path):
    (tmp_path / name).write_bytes(b"<html>not found</html>")
    with pytest.raises(ConfigError, match=f"cannot read .*{name}"):
        load_backbone("resnet10t", str(tmp_path / name))


@pytest.mark.parametrize("offline", [True, False], ids=["offline", "closed port"])
@pytest.mark.parametrize("weights", [RESNET18, "timm"])
def test_without_network_and_cache_there_is_one_line(weights, offline, tmp_path, monkeypatch):
    monkeypatch.setenv("NO_PROXY", "*")
    monkeypatch.setattr(constants, "HF_HUB_CACHE", str(tmp_path))
    monkeypatch.setattr(constants, "HF_HUB_OFFLINE", offline)
    with unreachable() as url:
        template = url + "/{repo_id}/resolve/{revision}/{filename}"
        monkeypatch.setattr(constants, "ENDPOINT", url)
        monkeypatch.setattr(constants, "HUGGINGFACE_CO_URL_TEMPLATE", template)
        with pytest.raises(MissingWeightsError, match=r"resnet18\.a1_in1k.*weights=") as caught:
            load_backbone("resnet18.a1_in1k", weights, layers=(1,))
    assert "\n" not in str(caught.value)
