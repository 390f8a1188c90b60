"""KeypointGAN can start from an installed regressor."""

from pathlib import Path

import pytest
import torch

import zoo
from registry import load_config
from registry.build import build_model
from registry.errors import ConfigError
from tests.support.readers import simple_h36m
from zoo.catalog import index
from zoo.cli import main
from zoo.errors import ZooError

pytestmark = pytest.mark.slow

CONFIG = "keypointgan_h36m_regressor"
ENTRY = "keypointgan-h36m-regressor"
NARROW = {"width": 2, "image_size": 32}
RUN = Path("work_dirs/keypointgan_h36m")


@pytest.fixture(autouse=True)
def workspace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KEYPOINT_ZOO_HOME", str(tmp_path / "home"))
    entry = index.find_entry(ENTRY)._replace(options=NARROW)
    monkeypatch.setitem(index._builtin_index().entries, ENTRY, entry)


@pytest.fixture
def regressor():
    cfg = load_config(CONFIG, NARROW)
    model = build_model(cfg)
    zoo.pull(zoo.save(model, "package", name=ENTRY, license="mit", cfg=cfg), install=ENTRY)
    return model


def test_a_run_starts_from_it_and_resumes_without_it(regressor, monkeypatch):
    monkeypatch.setattr("components.hooks.summary.Summary.conclude", lambda *_: "")  # no pictures
    simple_h36m.write(Path("data/simple_h36m"), last=8)
    words = ["train", RUN.name, "--resume", "--cfg-options", "width=2", "critic_width=2"]
    words += ["losses.perceptual=None", "losses.pixel={'type': 'losses/pixel'}", "data.workers=0"]
    words += ["train.batch_size=2", "train.measure_images=false", "evaluate.max_items=6"]
    words += ["image_size=32", "model.prior.critic.scales=1"]
    init = [f"train.init.bottleneck={ENTRY}", f"train.init.reference_bottleneck={ENTRY}:bottleneck"]
    assert main([*words, *init, "train.iterations=1"]) == 0
    assert main(["pull", ENTRY, "--uninstall"]) == 0
    assert main([*words, "train.iterations=2"]) == 0
    assert not (RUN.parent / CONFIG).exists()
    frozen = zoo.load(RUN).reference_bottleneck
    torch.testing.assert_close(frozen.state_dict(), regressor.bottleneck.state_dict())
    assert load_config(RUN / "config.json")["train"]["init"]["bottleneck"] == ENTRY
    assert main(["publish", str(RUN), "--license", "mit"]) == 0


@pytest.mark.parametrize("is_zip", [False, True])
def test_the_official_file_itself_is_sent_to_convert(is_zip):
    state = {"model.0.weight": torch.ones(1)}
    torch.save(state, "580000_net_regressor.pth", _use_new_zipfile_serialization=is_zip)
    with pytest.raises((ConfigError, ZooError), match="keypoint-zoo convert SOURCE FILE"):
        zoo.load("580000_net_regressor.pth")
