"""Packages and exports name no file of their author, and nothing becomes public unasked."""

import json
import re
from pathlib import Path

import pytest
import torch
from PIL import Image, PngImagePlugin

import zoo
from registry import load_config
from registry.build import build_model
from registry.io import checkpoint
from registry.io.run_record import RunRecord
from tests.support.hub_endpoint import serve_to_alice
from tests.support.paths import ROOT
from zoo.cli import main
from zoo.errors import PublishRefusedError
from zoo.models import privacy

pytestmark = [
    pytest.mark.filterwarnings("ignore:the subject finder needs"),
    pytest.mark.filterwarnings("ignore::DeprecationWarning"),  # of the Hub's client
]

FRAMES = {"type": "datasets/frames", "image_size": 32, "fit": "pad"}
SCORE = {
    **{"protocol": "john_roe.py:error", "metric": "keypoint_error", "unit": "px", "value": 1.0},
    **{"interval": [0.5, 1.5], "n": 3, "higher_is_better": False, "baselines": {}, "crop": "none"},
    "of": {
        "metric": {"type": "metrics/keypoint_distance", "judge": "john_roe"},
        "data": {"type": "datasets/frames", "split": "john_roe"},
    },
}


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    """The checkpoint of a run in which all that can have a name is called john_roe."""
    folder = tmp_path_factory.mktemp("runs") / "john_roe"
    small = {"width": 2, "image_size": 32, "model.encoder.encoder.levels": 1}
    cfg = load_config("factorized_puppets", {**small, "train.iterations": 1})
    cfg["data"] |= {
        "train": {**FRAMES, "root": "john_roe.mp4", "include": ["john_roe"], "split": "john_roe"},
        "fit": {**FRAMES, "root": r"C:\john_roe", "annotations": "../john_roe/labels.csv"},
        "test": {**FRAMES, "root": "john_roe"},
    }
    cfg["train"]["init"] = {"encoder": "john_roe.pth", "decoder": "factorized-puppets:decoder"}
    cfg["pretrained_backbones"] = [
        {"part": "encoder", "name": "john_roe"},
        {"part": "decoder", "name": "timm/resnet18", "file": "john_roe.pth"},
    ]
    inferred = [{"code": "init_dropped", "key": "train.init.encoder", "config": "john_roe"}]
    torch.manual_seed(0)
    weights = build_model(cfg, to_fill=True).state_dict()
    state = {
        "iteration": 1,
        "config": json.dumps(cfg),
        "model": {f"pipeline.{key}": value for key, value in weights.items()},
        "record": RunRecord(config="factorized_puppets", inferred=inferred).to_json(),
        "framing": {"finder": {"type": "detectors/features", "weights": "john_roe"}},
    }
    checkpoint.save(state, folder / "last.pth")
    own = {"record": RunRecord(config="john_roe").to_json()}
    checkpoint.save(state | own, folder / "john_roe.pth")
    (folder / "config.json").write_text(json.dumps(cfg))
    (folder / "metrics.json").write_text(json.dumps([SCORE]))
    (text := PngImagePlugin.PngInfo()).add_text("Title", "john_roe")
    Image.new("RGB", (8, 8)).save(folder / "john_roe.png", pnginfo=text, icc_profile=b"john_roe")
    return folder


@pytest.fixture(scope="module")
def package(run):
    image = run / "john_roe.png"
    assert main(["publish", run, "--license", "mit", "--image", image]) == 0
    return run / "package"


def assert_private(path):
    private = re.compile(rb"john.roe|iCCP|" + re.escape(bytes(ROOT)), re.IGNORECASE)
    files = [file for file in (path, *path.rglob("*")) if file.is_file()]
    assert files
    assert [file.name for file in files if private.search(file.read_bytes())] == []


def test_publish_keeps_only_what_names_no_file(run, package):
    assert_private(package)
    training = json.loads((package / "config.json").read_text())["training"]
    overrides = training["overrides"]
    assert (overrides["data.test.root"], overrides["data.test.fit"]) == ("PATH", "pad")
    assert training["base"] == "a run of its author, factorized-puppets"
    images = torch.rand(2, 3, 32, 32)
    torch.testing.assert_close(zoo.load(package)(images), zoo.load(run)(images))


@pytest.mark.parametrize("is_changed", [False, True])
def test_a_saved_model_names_no_file(run, tmp_path, is_changed):
    model = zoo.load(run / "john_roe.pth")
    next(model.parameters()).data += is_changed
    assert_private(zoo.save(model, tmp_path / "john_roe", name="mine", license="mit"))


@pytest.mark.parametrize(
    ("format", "name"),
    [
        pytest.param("torch_export", "a.pt2", marks=pytest.mark.slow),
        pytest.param("onnx", "a.onnx", marks=pytest.mark.exhaustive),
    ],
)
def test_an_export_names_no_file_and_is_written_again(run, tmp_path, format, name):
    pytest.importorskip("onnxscript" if format == "onnx" else "torch")
    zoo.export(run, tmp_path / name, format)
    assert_private(tmp_path / name)
    with pytest.raises(zoo.ZooError, match="there is no part"):  # so the file is no obstacle
        zoo.export(run, tmp_path / name, format, part="none")


def test_the_keys_of_a_table_and_a_needed_path_are_private(tmp_path):
    node = {"type": "datasets/mine", "offsets": {"john_roe": 3}}
    assert privacy.redact(node, ()) == {"type": "datasets/mine", "offsets": "PATH"}
    encoder = {"type": "encoders/pretrained", "name": f"transformers:{tmp_path}"}
    assert privacy.find_local_path(encoder) == str(tmp_path)


@pytest.fixture(scope="module")
def hub(tmp_path_factory):
    with serve_to_alice(tmp_path_factory.mktemp("hub")) as hub:
        hub.create("alice/open", private=False)
        yield hub


@pytest.mark.parametrize(
    "words",
    [
        "publish {run} alice/open --license mit --out {out}",
        "push {package} alice/open",
        "push {package} alice/open --pr",
        "push {package} alice/open --branch trial",
        "zoo.push",
        "push_to_hub",
    ],
)
def test_a_public_repository_gets_nothing_unasked(words, hub, run, package, tmp_path, capsys):
    hub.log.clear()
    if " " in words:
        paths = {"run": run, "package": package, "out": tmp_path / "out"}
        assert main([word.format(**paths) for word in words.split()]) != 0
        assert "give --public" in capsys.readouterr().err
    else:
        with pytest.raises(PublishRefusedError, match="private=False"):  # noqa: PT012
            if words == "zoo.push":
                zoo.push(package, "alice/open")
            else:
                zoo.load(package).push_to_hub("alice/open")
    assert {method for method, *_ in hub.log} == {"GET"}


@pytest.mark.parametrize("license", ["MIT", "other"])
def test_an_error_on_the_licence_names_the_flag(license, run, tmp_path, capsys):
    assert main(["publish", run, "--license", license, "--out", Path(tmp_path, "out")]) != 0
    assert "Give --license" in capsys.readouterr().err
