"""The CPU configs had a random VGG in their perceptual loss: its options and its runs work on."""

import gzip
import json

import numpy as np
import pytest

from components.data.media.video_writer import write_video
from registry import load_config
from registry.io import checkpoint
from registry.training.resume_checks import config_difference
from registry.training.runner import train
from registry.training.stages import untrained_init_configs
from tests.support.paths import ROOT
from tests.support.pretrained import RESNET18

RELEASED = json.loads(
    gzip.decompress((ROOT / "tests/compat/releases/0.2.0/configs.json.gz").read_bytes())
)
NAMES = [
    *(f"{name}_video" for name in ("autolink", "crossbreed", "fomm", "imm", "keypointgan", "tpsm")),
    *("keypointgan_faces", "keypointgan_people"),
]


def configs(name, **arguments):
    """Return a config as it was released and as it is, with the same options for its loss."""
    options = {f"losses.perceptual.{key}": value for key, value in arguments.items()}
    return [json.loads(json.dumps(load_config(ref, options))) for ref in (RELEASED[name], name)]


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_random_weights_give_the_released_loss(name):
    released, current = configs(name, weights="random")
    assert current["losses"] == released["losses"]
    assert load_config(name)["losses"]["perceptual"]["weights"] == RESNET18


@pytest.mark.parametrize(
    "arguments",
    [
        dict(weights="torchvision", width=64),
        dict(width=64, weights="vgg.pth"),
        dict(weights="vgg.pth", width=64),
    ],
)
def test_pretrained_weights_of_a_vgg_give_that_vgg(arguments):
    released, current = configs("fomm_video", **arguments)
    assert current["losses"] == released["losses"]


def test_a_file_alone_is_one_of_the_resnet():
    loss = configs("fomm_video", weights="resnet.safetensors")[1]["losses"]["perceptual"]
    assert (loss["name"], loss["weights"]) == ("resnet18", "resnet.safetensors")


def test_a_released_run_belongs_to_the_config_with_the_same_options_only():
    released, current = configs("fomm_video", weight=2.0, scales=[1])
    assert config_difference(released, current, whole_run=True) is None
    assert config_difference(released, load_config("fomm_video"), whole_run=True) == "losses"
    assert config_difference(current, released, whole_run=True) == "losses"


def test_a_released_run_serves_train_init(tmp_path, monkeypatch):
    released, folder = RELEASED["fomm_video"], tmp_path / "fomm_video"
    folder.mkdir()
    (folder / "config.json").write_text(json.dumps(released))

    def untrained():
        return list(untrained_init_configs(load_config("i2v_video"), tmp_path / "i2v_video"))

    ((_, _, unfinished),) = untrained()
    assert unfinished["losses"]["perceptual"]["weights"] == "random"
    (folder / "last.pth").touch()
    monkeypatch.setattr(checkpoint, "load", lambda _: {"iteration": 1200})
    assert untrained() == []
    (folder / "config.json").write_text(
        json.dumps(load_config(released, {"losses.perceptual.weight": 2}))
    )
    ((_, own_folder, _),) = untrained()
    assert own_folder.name.startswith(f"{folder.name}-")


def test_bkind_with_random_weights_has_the_released_loss():
    released = load_config(RELEASED["bkind_video"])
    current = load_config("bkind_video", {"losses.features.weights": "random"})
    assert json.loads(json.dumps(current["losses"])) == released["losses"]


@pytest.mark.slow
def test_a_run_resumes_with_its_random_vgg(tmp_path, capsys):
    frames = np.random.default_rng(0).integers(0, 255, (6, 32, 32, 3), np.uint8)
    write_video(tmp_path / "clip.mp4", frames, fps=10)
    options = {"image_size": 32, "width": 4, "data.train.root": str(tmp_path / "clip.mp4")}
    options |= {"train.batch_size": 2, "train.iterations": 1, "data.workers": 0}
    first = load_config("imm_video", options | {"losses.perceptual.weights": "random"})
    train(first, tmp_path / "run")
    current = load_config("imm_video", options | {"train.iterations": 2})
    job = train(current, tmp_path / "run", resume="auto")
    assert job.cfg["losses"] == first["losses"]
    assert checkpoint.load(tmp_path / "run/last.pth")["iteration"] == 2
    assert "began with a random VGG, and keeps it" in capsys.readouterr().err
