"""A recipe with data through ``keypoint-zoo train``: from the script's sets to ``predict``."""

import importlib
import json
import shutil

import pytest
import torch

import zoo
from components.datasets.rodents import write_clip
from registry import load_config
from registry.io import checkpoint
from tests.support.paths import ROOT
from zoo.cli import main

PARTS = ("rodent_keypoints_v2", "rodent_detector_v2")
# The options of a recipe reach its parts, and those of the stages before them are named.
STAGES = [
    "",
    *(
        f"origins.rodent_{part}_v2.origins.rodent_{part}_mixed.{first}"
        for part in ("keypoints", "detector")
        for first in ("", f"origins.rodent_{part}_generated.")
    ),
]
SHORT = [
    "--cfg-options",
    *(f"{s}train.{key}=2" for s in STAGES for key in ("iterations", "batch_size")),
]


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_options_of_the_training_reach_every_part():
    options = {f"origins.{PARTS[1]}.train.iterations": 3, "train.iterations": 5}
    cfg = load_config("named_rodent_v2", options)
    assert [cfg["origins"][name]["train"]["iterations"] for name in PARTS] == [5, 3]
    assert list(cfg["train"]) == ["init"]


@pytest.mark.slow
def test_without_its_data_it_names_the_script(capsys):
    assert main(["train", "named_rodent_v2"])
    assert "are written by: python tools/zoo/rodent_data.py" in capsys.readouterr().err
    assert (ROOT / "tools/zoo/rodent_data.py").is_file()


@pytest.mark.promise("Join networks with a recipe")
@pytest.mark.slow
def test_named_rodent_v2_cut_short_trains_to_a_model_that_predicts(tmp_path, monkeypatch, capsys):
    monkeypatch.syspath_prepend(str(ROOT / "tools/zoo"))
    importlib.import_module("rodent_data").write_rodent_data(limit=2)
    assert main(["train", "named_rodent_v2", *SHORT]) == 0
    run = tmp_path / "work_dirs/named_rodent_v2"
    model, shipped = zoo.load(run), zoo.load("named-rodent-v2")
    for name, part, source in zip(PARTS, ("encoder", "instance_detector"), ("encoder", "detector")):
        trained = checkpoint.load(run.with_name(name) / "last.pth")["model"]
        for key, value in getattr(model, part).state_dict().items():
            assert torch.equal(value, trained[f"pipeline.{source}.{key}"])
    assert model.calibrated
    assert model.keypoints == shipped.keypoints
    saved = json.loads((run / "config.json").read_bytes())["model"]["predict_thresholds"]
    assert 0.15 <= saved.pop("min_presence") <= 0.5
    assert all(getattr(shipped.predict_thresholds, key) == value for key, value in saved.items())

    write_clip(tmp_path / "clip.mp4", frames=3, size=(192, 160), body_length=60, seed=0)
    assert main(["predict", str(run), "clip.mp4", "--out", "results", "--individuals", "1"]) == 0
    assert zoo.Tracks.load("results/clip_landmarks.csv").xy.shape == (3, 1, 10, 2)

    for folder in ("data", *map(run.with_name, PARTS)):  # a finished run needs neither
        shutil.rmtree(folder)
    before = (run / "last.pth").read_bytes()
    assert main(["train", "named_rodent_v2", *SHORT])
    assert "already holds a run" in capsys.readouterr().err
    assert main(["train", "named_rodent_v2", "--resume", *SHORT]) == 0
    assert (run / "last.pth").read_bytes() == before
    assert main(["publish", str(run), "--out", "package", "--license", "mit"]) == 0
    training = json.loads((tmp_path / "package/config.json").read_bytes())["training"]
    assert (training["config"], training["steps"]) == ("named_rodent_v2.py", 2)
    assert not training.get("pretrained")  # every stage was trained from its config
    rebuilt = load_config("named_rodent_v2", training["overrides"])  # as `evaluate` does
    assert rebuilt["model"] == load_config(run / "config.json")["model"]
