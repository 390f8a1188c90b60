"""A run says how it was made, and nothing depends on the words of its messages."""

import json
from pathlib import Path

import pytest
import torch

import zoo
from components.hooks import summary
from registry import ConfigError, findings
from registry.io import checkpoint
from registry.io.provenance import RELEASE
from registry.io.run_record import RECORD_KEY, read_run_record
from zoo.cli import main
from zoo.package.schema import LIBRARY_VERSION

SMALL = "image_size=32 width=4 train.batch_size=2 train.amp=false train.panels_every=0 evaluate={}"
SWAPS = "model.decoder.type=decoders/imm model.rasterizer.type=rasterizers/shares"


def train(config, folder, options, iterations):
    options = f"{SMALL} {options} train.iterations={iterations}"
    return main(f"train {config} --work-dir {folder} --resume --cfg-options {options}".split())


def resume_and_publish(folder):
    for iterations in (1, 2):
        assert train("factorized_puppets", folder, SWAPS, iterations) == 0
    assert main(f"publish {folder} --license mit --dry-run --out {folder}_package".split()) == 0
    training = zoo.info(f"dir:{folder}_package").config["training"]
    training.pop("seconds", None)
    return training, checkpoint.load(f"{folder}/last.pth")["model"]


def test_runs_and_packages_name_the_same_release():
    assert RELEASE == LIBRARY_VERSION


@pytest.mark.exhaustive
@pytest.mark.usefixtures("short_summaries")
def test_a_run_resumes_and_publishes_alike_with_other_words(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    training, weights = resume_and_publish("plain")
    record = json.loads(Path("plain/record.json").read_text())
    assert (record["release"], record["config"]) == (RELEASE, "factorized_puppets")
    assert {"code": "value", "key": "model.decoder.white_level", "value": 1} in record["inferred"]
    assert training["inferred"] == record["inferred"]
    assert (training["release"], training["config"]) == (RELEASE, "factorized_puppets.py")
    assert training["hardware"].startswith("CPU (")

    monkeypatch.setattr(findings, "format_message", lambda *_: "autre chose")
    monkeypatch.setattr(summary, "describe_setup", lambda *_: ["autre chose"])
    other_training, other_weights = resume_and_publish("other")
    assert set(json.loads(Path("other/config.json").read_text())["worked_out"]) == {"autre chose"}
    assert other_training == training
    torch.testing.assert_close(other_weights, weights, rtol=0, atol=0)


@pytest.mark.parametrize("text", ["{", "7", '{"hardware": 3}', '{"inferred": [1]}', None])
def test_a_damaged_record_is_named(text, tmp_path):
    with pytest.raises(ConfigError, match="damaged record"):
        read_run_record({RECORD_KEY: text}, tmp_path)


def test_the_further_facts_of_a_later_release_are_ignored(tmp_path):
    record = read_run_record({RECORD_KEY: '{"release": "7.0.0", "moon": 1}'}, tmp_path)
    assert record.release == "7.0.0"
