"""``train.init`` with a model of the zoo: which weights a run starts from, and whom it credits."""

import json
import shutil

import pytest
import torch
from safetensors.torch import load_file

import registry
import zoo
from registry import ConfigError, load_config
from registry.io import checkpoint
from registry.training.initial_weights import load_initial_weights
from registry.training.runner import train
from tests.support.paths import ROOT
from zoo.models.publishing.package_run import package_run
from zoo.training.initial_weights import initial_weights

BUNDLED = ROOT / "zoo/bundled"
RODENT = {"name": "named-rodent-v2", "license": "apache-2.0"}
FROM_DETECTOR = {"detector": "named-rodent-v2:instance_detector"}


def config(source, **train):
    """A network like that of named-rodent-v2, which a rate of 0 leaves as it starts."""
    data = {"type": "datasets/rodents", "image_size": 32, "clips": 2}
    train = {"iterations": 1, "batch_size": 2, "lr": 0.0, "measure_images": False, **train}
    options = {"data": {"train": data, "annotated": True}, "train": train}
    return load_config("rodent_keypoints_generated", {**options, "train.init.encoder": source})


def assert_has_weights(module, entry, prefix=""):
    stored = load_file(BUNDLED / entry / "model.safetensors")
    parameters = dict(module.named_parameters())
    assert parameters
    for name, value in parameters.items():
        assert torch.equal(value, stored[prefix + name].float()), name


def start(cfg, init, root):
    model = registry.build(cfg["model"], "model")
    cfg = {**cfg, "train": {"init": init}}
    return model, *load_initial_weights(model, cfg, root, initial_weights)


def test_a_part_starts_from_a_part_of_an_entry(tmp_path):
    cfg = load_config("rodent_detector_generated")
    model, cfg, notes = start(cfg, FROM_DETECTOR, tmp_path)
    assert_has_weights(model.detector, "named-rodent-v2", "instance_detector.")
    assert (cfg["pretrained_backbones"], notes) == ([{"part": "detector", **RODENT}], [])


def test_a_run_beside_the_work_dir_keeps_its_name(tmp_path):
    cfg = load_config("rodent_detector_generated")
    own = registry.build(cfg["model"], "model")
    (tmp_path / "named-rodent-v2").mkdir()
    state = {"model": own.state_dict(prefix="pipeline.")}
    checkpoint.save(state, tmp_path / "named-rodent-v2/last.pth")
    model, cfg, _ = start(cfg, {"detector": "named-rodent-v2"}, tmp_path)
    assert all(map(torch.equal, model.parameters(), own.parameters()))
    assert "pretrained_backbones" not in cfg


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "text"),
    [
        ("named-rodent-v2", "for encoder, instance_detector, but none for 'detector'. Choose one"),
        ("named-rodent-v2:encoder", "train.init.detector: named-rodent-v2: the weights do not fit"),
        (
            "named-rodnet",
            "'named-rodnet' is no config or run. .* Did you mean: named-rodent",
        ),
        ("named-rodent:encoder", "'named-rodent' was bundled up to 0.10.0. Instead, use"),
        ("./no/folder", "'./no/folder' is no config or run. .*the path of a package"),
    ],
)
def test_a_mistake_is_named(source, text, tmp_path):
    with pytest.raises(ConfigError, match=text):
        start(load_config("rodent_detector_generated"), {"detector": source}, tmp_path)


@pytest.mark.slow
def test_parts_that_only_serve_training_start_anew_and_are_named(tmp_path):
    cfg = load_config("keypointgan_puppets")
    model, _, notes = start(cfg, {"pipeline": "keypointgan-puppets"}, tmp_path)
    assert_has_weights(model.encoder, "keypointgan-puppets", "encoder.")
    assert notes == [
        "train.init.pipeline: keypointgan-puppets lacks prior, which only serves training and "
        "starts anew"
    ]


@pytest.mark.slow
def test_a_run_outlives_its_package_and_passes_on_the_credits(tmp_path):
    package = shutil.copytree(BUNDLED / "named-rodent-v2", tmp_path / "else: where/package")
    first, second = tmp_path / "a/first", tmp_path / "b/second"
    job = registry.train(config(str(package)), first, find_weights=zoo.initial_weights)
    assert_has_weights(job.evaluated().encoder, "named-rodent-v2", "encoder.")
    shutil.rmtree(package)
    train(config(str(package), iterations=2), first, resume="auto")
    job = train(config(str(first)), second)  # the folder of a run needs no zoo
    assert_has_weights(job.evaluated().encoder, "named-rodent-v2", "encoder.")
    published = package_run(second, tmp_path / "mine", license="mit")
    training = json.loads((published / "config.json").read_bytes())["training"]
    assert training["pretrained"] == [{"part": "encoder", **RODENT}]
    card = (published / "README.md").read_text()
    assert "`encoder`: `named-rodent-v2`, licence: apache-2.0" in card


def test_the_backbones_of_an_entry_follow_their_part(tmp_path, monkeypatch):
    model = zoo.load("named-rodent-v2")
    rows = [{"part": f"{part}.stem", "name": part} for part in ("encoder", "instance_detector")]
    model.package.config["training"]["pretrained"] = rows
    monkeypatch.setitem(initial_weights.__globals__, "load", lambda ref: model)
    cfg = load_config("rodent_detector_generated")
    assert start(cfg, FROM_DETECTOR, tmp_path)[1]["pretrained_backbones"] == [
        {"part": "detector.stem", "name": "instance_detector"},
        {"part": "detector", **RODENT},
    ]
