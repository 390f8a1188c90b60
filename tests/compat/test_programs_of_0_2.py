"""What programs for 0.2.0 relied on: the shape of `check --json`, and training offline."""

import json

import pytest

from components.data.store.writer import prepare
from components.readers.video import Video
from registry import ConfigError, load_config, train
from registry.training.trial import preflight
from tests.support.readers.walking_mouse import write_frames
from tests.support.runs import check_inputs
from zoo.cli import main


@pytest.fixture
def data(tmp_path):
    reader = Video(raw=str(write_frames(tmp_path / "frames")), autocrop=False)
    prepare(reader, tmp_path / "set", origin={"reader": "video"}, image_size=64)
    return str(tmp_path / "set")


@pytest.fixture
def offline(tmp_path, monkeypatch):
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "hub"))
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)


@pytest.mark.slow
def test_each_name_of_check_keeps_its_counts(data, capsys):
    counts = {"clips": 1, "frames": 8, "labelled": 0, "expected": [0, 0]}
    for command, expected in (("check", [1, 8, 0, [0, 0]]), ("check-data", counts)):
        assert main([command, data, "--json"]) == 0
        assert json.loads(capsys.readouterr().out)["parts"] == {"train": expected}


@pytest.mark.slow
def test_a_config_trains_offline_and_says_how(data, offline, tmp_path, capsys):
    options = {"data.train.root": data, "train.iterations": 1, "train.batch_size": 2}
    cfg = load_config("imm_video", options)
    train(cfg, tmp_path / "run")
    assert "".join(capsys.readouterr()).count("the loss uses random filters") == 1
    stored = json.loads((tmp_path / "run/config.json").read_text())["losses"]
    [key] = [key for key, node in cfg["losses"].items() if "name" in node]
    assert (stored[key]["weights"], "name" in stored[key]) == ("random", False)
    with pytest.raises(ConfigError, match="cannot be downloaded"):  # it began with ResNet-18
        check_inputs(cfg, tmp_path / "other", resuming=True)


def test_other_weights_are_never_replaced(offline, monkeypatch):
    cfg = load_config("autolink_video", {"losses.perceptual.weights": "hf:me/resnet18"})
    assert preflight.config_to_start(cfg) is cfg
    monkeypatch.setattr(preflight, "hub_file", lambda *_: "a cached file")
    cfg = load_config("autolink_video")
    assert preflight.config_to_start(cfg) is cfg
