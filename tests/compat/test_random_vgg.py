"""The CPU configs had a random VGG in their perceptual loss: its options and its runs work on."""

import gzip
import json

import pytest

from registry import ConfigError, load_config
from registry.io import checkpoint
from registry.training.resume_checks import config_difference, untrained_init_configs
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
    with pytest.raises(ConfigError, match="trained with a different losses"):
        untrained()
