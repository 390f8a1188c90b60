"""Backbones of torchvision and transformers give the features of those libraries."""

import json
import re

import pytest
import timm
import torch
import torchvision
from safetensors.torch import load_file

import registry
from components.layers.pretrained.backbone import load_backbone
from registry.errors import ConfigError
from registry.io.checkpoint import load_submodule

IMAGES = torch.rand(2, 3, 64, 96, generator=torch.Generator().manual_seed(0))
BLOCKS = {"hidden_size": 16, "num_hidden_layers": 3, "num_attention_heads": 2, "patch_size": 16}


@pytest.mark.slow
def test_torchvision_resnet_from_a_file(tmp_path):
    model = torchvision.models.resnet18().eval()
    torch.save(model.state_dict(), tmp_path / "resnet.pth")
    node = {"type": "encoders/pretrained", "name": "torchvision:resnet18", "input_size": 64}
    encoder = registry.build({**node, "weights": str(tmp_path / "resnet.pth"), "layers": [2]})
    expected, images = [], IMAGES[..., :64]
    model.layer2.register_forward_hook(lambda module, inputs, output: expected.append(output))
    model(torchvision.transforms.Normalize((0.485, 0.456, 0.406), (0.229, 0.224, 0.225))(images))
    torch.testing.assert_close(encoder(images).maps, expected[0])
    with pytest.raises(registry.ConfigError, match="not the weights of torchvision's 'resnet34'"):
        load_backbone("torchvision:resnet34", str(tmp_path / "resnet.pth"))


def test_exactly_the_parameters_that_get_a_gradient_are_trained():
    backbone = load_backbone("torchvision:mobilenet_v3_small", "random", layers=[1])
    backbone.requires_grad_(True)(IMAGES)[0].sum().backward()
    assert all(p.requires_grad == (p.grad is not None) for p in backbone.parameters())
    assert not all(p.requires_grad for p in backbone.parameters())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("model_type", "arguments", "call"),
    [
        ("resnet", {"embedding_size": 4, "hidden_sizes": [8, 16], "depths": [1, 1]}, {}),
        ("dinov2", BLOCKS, {}),
        ("vit", {**BLOCKS, "intermediate_size": 8}, {"interpolate_pos_encoding": True}),
    ],
)
def test_transformers_classifiers_without_their_head(model_type, arguments, call, tmp_path):
    import transformers

    config = transformers.AutoConfig.for_model(model_type, **arguments)
    model = transformers.AutoModelForImageClassification.from_config(config).eval()
    model.save_pretrained(tmp_path)
    transformers.ViTImageProcessor().save_pretrained(tmp_path)
    expected = model.base_model(IMAGES, **call).last_hidden_state
    if expected.ndim == 3:
        expected = expected[:, 1:].mT.unflatten(2, (4, 6))
    backbone = load_backbone(f"transformers:{tmp_path}", "transformers").eval()
    torch.testing.assert_close(backbone(IMAGES)[-1], expected)
    node = {"type": "encoders/timm_features", "name": f"transformers:{tmp_path}"}
    encoder = registry.build({**node, "weights": "random", "num_landmarks": 5})
    assert encoder(IMAGES).maps.shape == (2, 5, 32, 48)


@pytest.mark.slow
def test_a_model_with_code_of_its_own_is_refused(tmp_path):
    config = {"model_type": "mine", "auto_map": {"AutoModel": "code.Mine"}}
    (tmp_path / "config.json").write_text(json.dumps(config))
    with pytest.raises(registry.ConfigError, match="'mine', which is no backbone"):
        load_backbone(f"transformers:{tmp_path}", "random")


def save_alone(folder, model_type, **arguments):
    """Save a model without its image processor, and load it as a backbone."""
    import transformers

    model = transformers.AutoModel.from_config(
        transformers.AutoConfig.for_model(model_type, **arguments)
    )
    model.save_pretrained(folder)
    with pytest.warns(UserWarning, match="has no preprocessor_config.json"):
        return load_backbone(f"transformers:{folder}", "transformers").eval()


def stored(state):
    return {"model": {f"pipeline.{key}": value for key, value in state.items()}}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("model_type", "arguments"),
    [("vit", BLOCKS), ("dinov2", BLOCKS), ("dinov2", {**BLOCKS, "use_swiglu_ffn": True})],
)
def test_transformers_is_stored_under_the_names_of_save_pretrained(model_type, arguments, tmp_path):
    import transformers

    backbone = save_alone(tmp_path, model_type, **arguments)
    published = load_file(tmp_path / "model.safetensors")
    state = backbone.state_dict()
    for key, value in state.items():
        assert key == "normalization" or value.equal(published[key.removeprefix("network.")]), key
    own = {**dict(backbone.named_parameters()), **dict(backbone.named_buffers())}  # as in 0.5.0
    for tensors in (state, own):
        other = load_backbone(f"transformers:{tmp_path}", "random").eval()
        load_submodule(other, stored(tensors), "pipeline", "last.pth")
        torch.testing.assert_close(other(IMAGES), backbone(IMAGES), rtol=0, atol=0)
    renamed = {key.replace("embeddings", "inputs"): value for key, value in state.items()}
    with pytest.warns(UserWarning, match=transformers.__version__), pytest.raises(ConfigError):
        load_submodule(other, stored(renamed), "pipeline", "last.pth")


def test_a_vit_without_its_processor_gets_that_default_unless_it_learned_with_imagenets(tmp_path):
    import transformers

    backbone, default = save_alone(tmp_path, "vit", **BLOCKS), transformers.ViTImageProcessor()
    node = {"type": "encoders/pretrained", "name": f"transformers:{tmp_path}", "weights": "random"}
    encoder, images = registry.build({**node, "input_size": 64, "layers": [2]}), IMAGES[..., :64]
    without_normalization = {k: v for k, v in backbone.state_dict().items() if "." in k}
    for state, mean, std in (
        (backbone.state_dict(), default.image_mean, default.image_std),
        (without_normalization, (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)),
    ):
        encoder.backbone.load_state_dict(state)
        expected = backbone.stages(torchvision.transforms.Normalize(mean, std)(images))[-1]
        torch.testing.assert_close(encoder(images).maps, expected)


def test_hiera_is_probed_at_its_own_size(tmp_path):
    sizes = {"embed_dim": 8, "depths": [1] * 4, "num_heads": [1] * 4}
    assert save_alone(tmp_path, "hiera", **sizes).channels() == [8, 16, 32, 64]


@pytest.mark.slow
def test_densenet_takes_the_names_of_its_published_files(tmp_path):
    model = torchvision.models.densenet121().eval()
    dotted = {
        re.sub(r"(denselayer\d+\.\D+)(\d)", r"\1.\2", key): value
        for key, value in model.state_dict().items()
        if "num_batches" not in key
    }
    assert "features.denseblock1.denselayer1.norm.1.weight" in dotted
    torch.save(dotted, tmp_path / "densenet.pth")
    backbone = load_backbone("torchvision:densenet121", str(tmp_path / "densenet.pth")).eval()
    torch.testing.assert_close(backbone(IMAGES)[-1], model.features(IMAGES))


def test_a_stage_is_the_same_layer_for_a_tiny_image():
    maps = load_backbone("torchvision:resnet18", "random")(IMAGES[..., :16, :16])
    assert [each.shape[1] for each in maps] == [64, 64, 128, 256, 512]


def test_a_file_of_weights_runs_no_code_where_timm_would_let_it(tmp_path, monkeypatch):
    class Marker:
        def __reduce__(self):
            return (tmp_path / "ran").touch, ()

    # the default of timm before 1.0.26
    monkeypatch.setattr(timm.models.load_state_dict, "__defaults__", (True, "cpu", False))
    torch.save({"weight": Marker()}, tmp_path / "weights.pth")
    with pytest.raises(ConfigError, match="holds more than tensors"):
        load_backbone("torchvision:resnet18", str(tmp_path / "weights.pth"))
    assert not (tmp_path / "ran").exists()
