"""A loaded config in the hands of a program."""

import copy
import json
from pathlib import Path

import numpy as np
import pytest
import torch
import yaml
from mmengine.config import Config

from registry import ENCODERS, load_config


@pytest.mark.parametrize("duplicate", [copy.copy, copy.deepcopy, load_config])
def test_a_changed_variable_reaches_its_uses_and_other_edits_stay(duplicate):
    cfg = duplicate(load_config("thewlis_photos", {"train.seed": 4}))
    cfg.update(num_landmarks=np.int64(10), width=16)
    cfg["model"]["encoder"]["width"] = 8
    del cfg["losses"]["diversity"]
    cfg = load_config(cfg, {"image_size": 32})
    assert cfg["model"]["encoder"]["num_landmarks"] == 10
    assert cfg["model"]["encoder"]["width"] == 8
    assert cfg["data"]["train"]["image_size"] == 32
    assert (cfg["train"]["seed"], list(cfg["losses"])) == (4, ["alignment"])


def test_paths_and_arrays_are_plain_values():
    plain = {"data.train.root": "a", "width": 8, "train.lr": 0.01, "train.betas": [0.5, 0.9]}
    values = Path("a"), np.int32(8), np.float32(0.01), np.array([0.5, 0.9])
    cfg = load_config("thewlis_photos", dict(zip(plain, values)))
    cfg["train"]["seed"] = torch.tensor(2)
    expected = load_config("thewlis_photos", plain | {"train.seed": 2})
    assert json.loads(json.dumps(load_config(cfg))) == expected


def test_it_is_stored_like_a_dict(tmp_path):
    cfg = load_config("thewlis_photos")
    assert yaml.safe_dump(cfg) == yaml.dump(cfg) == yaml.dump(dict(cfg))
    assert Config(cfg).to_dict() == cfg
    torch.save({"config": cfg}, tmp_path / "own.pth")
    assert torch.load(tmp_path / "own.pth", weights_only=True) == {"config": cfg}


@pytest.mark.slow
def test_a_plugin_without_ports_gets_the_channels_that_it_requires():
    @ENCODERS.register_module("encoders/own/required")
    class Encoder(torch.nn.Conv2d):
        def __init__(self, out_channels: int):
            super().__init__(3, out_channels, 4, 4)

    try:
        cfg = load_config("thewlis_photos", {"model.encoder.type": "encoders/own/required"})
    finally:
        del ENCODERS.module_dict["encoders/own/required"]
    assert cfg["model"]["encoder"] == {"type": "encoders/own/required", "out_channels": 30}


def test_frames_reach_the_dataset_that_reads_them(tmp_path):
    for name, inner in (("discovery_pose", "frame_dataset"), ("mocap_frames", "unlabelled")):
        assert load_config(name, data=tmp_path)["data"]["train"][inner]["root"] == str(tmp_path)


def test_the_folder_of_a_benchmark_serves_all_its_splits(tmp_path):
    assert "data/simple_h36m" not in str(load_config("keypointgan_h36m", data=tmp_path))
    assert load_config("imm_photos", data=tmp_path)["data"]["test"]["root"] is None
