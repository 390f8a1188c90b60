"""zoo.Model: a loaded model is both its pipeline and a typed object with metadata."""

import copy
import json
import pickle

import numpy as np
import pytest
import torch
from torch import nn

import zoo
from registry.build import build_model
from registry.config.loader import load_config
from registry.roles import PIPELINES
from tests.support.tiny.timm_backbone import timm_config
from tests.support.zoo_packages import loadable_package
from zoo.errors import UnknownEntryError
from zoo.models.architecture import build_architecture, get_architecture
from zoo.models.metadata import nested_backbones

IMAGE = np.random.default_rng(0).integers(0, 256, (40, 50, 3), np.uint8)


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    return loadable_package(tmp_path_factory.mktemp("model") / "tiny")


@pytest.fixture
def model(package):
    return zoo.load(package)


def test_it_is_an_instance_of_its_pipeline_with_the_same_state_dict(model):
    pipeline = build_architecture(model.package.config["architecture"], "tiny")
    assert isinstance(model, zoo.Model)
    assert isinstance(model, PIPELINES.get(model.entry.architecture))
    assert not isinstance(pipeline, zoo.Model)
    assert repr(model) == repr(pipeline)
    assert list(model.state_dict()) == list(pipeline.state_dict())
    assert "predict" not in vars(model)


@pytest.mark.parametrize("clone", [copy.deepcopy, lambda model: pickle.loads(pickle.dumps(model))])
def test_a_copy_keeps_its_type_and_metadata_and_has_its_own_weights(model, clone):
    expected = model.predict(IMAGE).landmarks.xy
    other = clone(model)
    for parameter in model.parameters():
        nn.init.zeros_(parameter)
    assert type(other) is type(model)
    assert (other.entry, other.keypoints) == (model.entry, model.keypoints)
    assert torch.equal(other.predict(IMAGE).landmarks.xy, expected)


def test_a_pipeline_without_predict_gains_none(model):
    class Drawing(nn.Module):
        pass

    drawing = zoo.Model.from_pipeline(Drawing(), entry=model.entry, keypoints={}, preprocess=None)
    assert not hasattr(drawing, "predict")


def test_build_uses_the_namespace():
    with pytest.raises(UnknownEntryError, match="has no revision 'v1'"):
        zoo.build("imm-puppets@v1", namespace="")
    assert zoo.build("imm-puppets@v1", namespace="lab").package is None


@pytest.mark.slow
def test_a_regression_inherits_the_backbone_of_its_model(tmp_path):
    options = {"model.encoder.encoder.name": "test_resnet", "model.encoder.encoder.weights": "timm"}
    options |= {"image_size": 32, "width": 4}
    inner_cfg = timm_config(options)
    pipeline = build_model(inner_cfg, to_fill=True)
    inner = zoo.load(zoo.save(pipeline, tmp_path / "a", name="a", license="mit", cfg=inner_cfg))
    name = "timm/test_resnet.r160_in1k"  # timm's model card states Apache 2.0
    part = "image_pipeline.encoder.encoder"
    expected = [{"part": part, "name": name, "license": "apache-2.0", "hub_id": name}]
    assert nested_backbones("image_pipeline", None, inner_cfg) == expected

    architecture = get_architecture(inner_cfg)
    cfg = load_config(
        {
            "pretrained_backbones": nested_backbones("image_pipeline", inner.package, {}),
            "model": {
                "type": "pipelines/regression",
                "image_pipeline": {"type": architecture["type"], **architecture["args"]},
                "num_landmarks": inner.keypoints["count"],
                "num_keypoints": 2,
            },
            "data": {"train": inner_cfg["data"]["train"]},
            "train": {"iterations": 1, "batch_size": 1, "lr": 1.0},
        }
    )
    folder = zoo.save(build_model(cfg), tmp_path / "b", name="b", license="mit", cfg=cfg)
    assert json.loads((folder / "config.json").read_text())["training"]["pretrained"] == expected
    assert f"- `{part}`: `{name}`, licence: apache-2.0" in (folder / "README.md").read_text("utf-8")
