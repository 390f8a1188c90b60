"""Backbones of torchvision and transformers give the features of those libraries."""

import json

import pytest
import torch
import torchvision
import transformers

import registry
from components.layers.pretrained.backbone import load_backbone

IMAGES = torch.rand(2, 3, 64, 96, generator=torch.Generator().manual_seed(0))
BLOCKS = {"hidden_size": 16, "num_hidden_layers": 3, "num_attention_heads": 2, "patch_size": 16}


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


@pytest.mark.parametrize(
    ("model_type", "arguments", "call"),
    [
        ("resnet", {"embedding_size": 4, "hidden_sizes": [8, 16], "depths": [1, 1]}, {}),
        ("dinov2", BLOCKS, {}),
        ("vit", {**BLOCKS, "intermediate_size": 8}, {"interpolate_pos_encoding": True}),
    ],
)
def test_transformers_classifiers_without_their_head(model_type, arguments, call, tmp_path):
    config = transformers.AutoConfig.for_model(model_type, **arguments)
    model = transformers.AutoModelForImageClassification.from_config(config).eval()
    model.save_pretrained(tmp_path)
    expected = model.base_model(IMAGES, **call).last_hidden_state
    if expected.ndim == 3:
        expected = expected[:, 1:].mT.unflatten(2, (4, 6))
    backbone = load_backbone(f"transformers:{tmp_path}", "transformers").eval()
    torch.testing.assert_close(backbone(IMAGES)[-1], expected)
    node = {"type": "encoders/timm_features", "name": f"transformers:{tmp_path}"}
    encoder = registry.build({**node, "weights": "random", "num_landmarks": 5})
    assert encoder(IMAGES).maps.shape == (2, 5, 32, 48)


def test_a_model_with_code_of_its_own_is_refused(tmp_path):
    config = {"model_type": "mine", "auto_map": {"AutoModel": "code.Mine"}}
    (tmp_path / "config.json").write_text(json.dumps(config))
    with pytest.raises(registry.ConfigError, match="'mine', which is no backbone"):
        load_backbone(f"transformers:{tmp_path}", "random")
