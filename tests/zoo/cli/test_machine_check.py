"""`doctor` on this machine, with a Hub on the loopback."""

import json
import os
import re

import numpy as np
import pytest
import torch
from safetensors.numpy import save

from registry.io.downloads import hub_file
from registry.io.hub_models import COMMITS, download_command, split_revision
from tests.support.cases import for_each
from tests.support.hub_client import use_hub
from tests.support.hub_server import serve, unreachable
from tests.support.hub_state import ALICE
from tests.support.paths import ROOT
from zoo.cli import machine_check
from zoo.cli.app import main
from zoo.cli.machine_check import check_machine, redact
from zoo.tracking.parts.detectors.tracked import DETR, SAM2_TINY

REPO, FILE = "acme/backbone", "model.safetensors"


@pytest.fixture
def hub(tmp_path, monkeypatch):
    """A Hub with one backbone, and a user whose cache is in her home folder."""
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(tmp_path / "carol"))
    monkeypatch.setenv("LOGNAME", "carol")
    with serve(tmp_path / "server", xet=False) as hub:
        use_hub(monkeypatch, hub.url, tmp_path / "carol" / "cache")
        hub.commit(REPO, {FILE: save({"weight": np.ones(100)})})
        monkeypatch.setattr(machine_check, "COMMITS", {REPO: None})
        yield hub


@pytest.fixture
def without_models(monkeypatch):
    for name in ("_check_training", "_check_prediction"):
        monkeypatch.setattr(machine_check, name, lambda device: ("ok", ""))


def outcomes(device="cpu"):
    return {check.name: (check.status, check.text) for check in check_machine(device)}


@pytest.mark.slow
def test_the_report_of_a_healthy_machine(hub, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("HF_TOKEN", ALICE)
    hub_file(REPO, None, FILE)
    assert main(["doctor", "--device", "cpu", "--json"]) == 0
    text = capsys.readouterr().out
    document = json.loads(text)
    names = ["system", "packages", "device", "training", "prediction", "video", "Hub", REPO]
    statuses = {row["name"]: row["status"] for row in document["machine"]}
    for library in ("OpenCV", "ONNX Runtime"):  # the packages of the tests bring several builds
        assert statuses.pop(library) in ("ok", "note")
    assert list(statuses.items()) == [(name, "ok") for name in names]
    assert document["findings"] == document["left"] == []
    assert f"torch {torch.__version__.partition('+')[0]}" in text
    assert "a token is set" in text
    assert "cached in ~" in text
    assert not [secret for secret in (ALICE, "carol", str(tmp_path)) if secret in text]


@pytest.mark.slow
@pytest.mark.usefixtures("without_models")
def test_a_machine_without_a_network_is_not_broken(hub, tmp_path, monkeypatch, capsys):
    with unreachable() as url:
        use_hub(monkeypatch, url, tmp_path / "cache")
        assert main(["doctor", "--device", "cpu"]) == 0
    text = capsys.readouterr().out
    assert re.search(rf"^note +Hub +{url} does not serve .*; no token is set$", text, re.M)
    assert re.search(rf"^note +{REPO} +not in ", text, re.M)


@pytest.mark.usefixtures("without_models")
def test_a_token_that_the_server_repeats_is_not_shown(hub, monkeypatch):
    monkeypatch.setenv("HF_TOKEN", ALICE)
    hub.fault("/resolve/", status=400, message=f"bad token {ALICE}")
    status, text = outcomes()["Hub"]
    assert (status, "bad token ***" in text) == ("note", True)


@pytest.mark.slow
@pytest.mark.usefixtures("without_models")
def test_failed_checks_do_not_stop_the_others(hub, monkeypatch, capsys):
    file = hub_file(REPO, None, FILE)
    file.resolve().chmod(0o644)
    file.write_bytes(file.read_bytes()[:-8] if not file.is_symlink() else save({"w": np.ones(1)}))
    monkeypatch.setattr("components.data.media.video.VideoReader", lambda path: 1 / 0)
    assert main(["doctor", "--device", "cuda:99"]) == 1
    failed = re.findall(r"^failed +(\S+)", capsys.readouterr().out, re.M)
    assert failed == ["device", "video", REPO]


def test_with_a_folder_or_fix_only_files_are_looked_at(hub, tmp_path, capsys):
    assert main(["doctor", str(tmp_path)]) == 0
    assert capsys.readouterr().out == "nothing is broken or left over\n"
    assert main(["doctor", "--fix", "--device", "cpu"]) == 2
    assert hub.requests() == []


@for_each(
    ("loss", "gradient", "status"),
    [(2.0001, [3, 4.01], "ok"), (2.1, [3, 4], "failed"), (2, [4, 3], "failed"),
     (2, [3, np.nan], "failed")],
)  # fmt: skip
def test_a_device_that_computes_otherwise_fails(loss, gradient, status, monkeypatch):
    steps = {"cpu": (2.0, torch.tensor([3.0, 4.0])), "cuda": (loss, torch.tensor(gradient))}
    monkeypatch.setattr("registry.runtime.device.select_device", torch.device)
    monkeypatch.setattr(machine_check, "_take_step", steps.get)
    assert machine_check._check_training("cuda")[0] == status


@for_each(
    ("text", "expected"),
    [
        ("'/scratch/carol/hub', /tmp/torch_carol", "'/scratch/USER/hub', /tmp/torch_USER"),
        (r"D:\data\carol\a.mp4", r"D:\data\USER\a.mp4"),
        ("https://carol:secret@hub.example/a", "https://***@hub.example/a"),
        ("/data/caroline, carol/model", "/data/caroline, carol/model"),
    ],
)  # fmt: skip
def test_what_is_private_is_left_out(text, expected, monkeypatch):
    monkeypatch.setenv("LOGNAME", "carol")
    assert redact(text) == expected


def test_the_backbones_are_those_of_the_shipped_configs():
    texts = [file.read_text("utf-8") for file in (ROOT / "configs").glob("*.py")]
    used = {name for text in texts for name in re.findall(r'"hf:(.+?)"', text)}
    used |= {DETR.removeprefix("hf:"), SAM2_TINY.removeprefix("hf:")}
    assert set(map(split_revision, used)) == set(COMMITS.items())
    guide = (ROOT / "docs/guides/troubleshooting.md").read_text("utf-8").splitlines()
    assert {download_command(*item) for item in COMMITS.items()} <= set(guide)


@pytest.mark.parametrize(
    ("library", "ours", "own"),
    [
        ("OpenCV", "opencv-python", "opencv-contrib-python-headless"),
        ("ONNX Runtime", "onnxruntime", "onnxruntime-gpu"),
    ],
)
def test_an_overwritten_build_gets_the_line_that_restores_it(
    library, ours, own, tmp_path, monkeypatch
):
    def check_with(name, version):
        folder = tmp_path / f"{name.replace('-', '_')}-{version}.dist-info"
        folder.mkdir()
        (folder / "METADATA").write_text(f"Name: {name}\nVersion: {version}\n")
        os.utime(tmp_path, (0, len(list(tmp_path.iterdir()))))  # listings are cached by this time
        with monkeypatch.context() as patch:
            patch.setattr("sys.path", [str(tmp_path)])
            return machine_check._check_builds(library)

    assert check_with(own, "4.1") == ("ok", f"{own} 4.1")
    status, text = check_with(ours, "5.0")
    assert status == "note"
    assert text.endswith(f"`pip install --force-reinstall --no-deps {own}==4.1`")
