"""Configs as users of mmengine write them: ``_base_``, YAML, ``Config`` objects and imports."""

import json
import sys

import pytest
import yaml
from mmengine import Config

from registry import ConfigError, load_config
from registry.config.files import find_configs_with
from tests.support.paths import ROOT

IMM = ROOT / "configs/imm_puppets.py"
VARIANTS = [path for path in sorted(IMM.parent.glob("*.py")) if "\n_base_ =" in path.read_text()]
PIXEL = {"type": "losses/pixel"}


def write(folder, text, name="child.py"):
    (folder / name).write_text(text)
    return folder / name


def as_mmengine_reads(path):
    return json.loads(json.dumps(Config.fromfile(path).to_dict()))


@pytest.mark.parametrize(
    "base", [str(IMM), "imm_puppets", "imm_puppets.py", "keypoint_zoo::imm_puppets.py"]
)
def test_a_child_changes_only_what_it_names(base, tmp_path):
    expected = as_mmengine_reads(IMM)
    expected["train"]["batch_size"] = 3
    child = write(tmp_path, f"_base_ = [{base!r}]\ntrain = dict(batch_size=3)\n")
    assert load_config(child) == expected


def test_a_variant_is_one_level_deep_and_reads_alike_in_mmengine():
    assert VARIANTS
    for path in VARIANTS:
        cfg = {key: value for key, value in load_config(path).items() if key != "origins"}
        assert cfg == as_mmengine_reads(path), path
        assert not any(f'_base_ = "{other.name}"' in path.read_text() for other in VARIANTS)


def test_a_variant_is_found_by_what_it_inherits_and_not_by_what_it_replaces():
    names = find_configs_with("compositors/add")
    assert "factorized_bbc_no_mask" in names
    assert "factorized_bbc_no_mask" in find_configs_with("data/bbc_pose")
    assert "fomm_taichi" not in find_configs_with("data/vox")


def test_a_variable_of_a_child_reaches_its_uses_in_the_base(tmp_path):
    cfg = load_config(write(tmp_path, "_base_ = 'imm_puppets'\nimage_size = 32\n"))
    assert cfg["data"]["train"]["image_size"] == cfg["model"]["rasterizer"]["image_size"] == 32


def test_losses_are_replaced_added_and_removed(tmp_path):
    child = write(tmp_path, f"_base_ = 'imm_puppets'\nlosses = dict(_delete_=True, a={PIXEL})")
    assert load_config(child)["losses"] == {"a": PIXEL}
    assert load_config(child, {"losses.b": PIXEL, "losses.a": None})["losses"] == {"b": PIXEL}


def test_yaml_is_a_config_and_a_child(tmp_path):
    plain = as_mmengine_reads(IMM)
    assert load_config(write(tmp_path, yaml.safe_dump(plain), "whole.yaml")) == plain
    child = write(tmp_path, "_base_: whole.yaml\ntrain:\n  lr: 1e-5\n", "child.yml")
    assert load_config(child)["train"] == {**plain["train"], "lr": 1e-5}


def test_the_changes_of_a_config_object_are_options():
    config = Config.fromfile(IMM)
    config.image_size, config.train.batch_size = 32, 3
    assert load_config(config) == load_config(IMM, {"image_size": 32, "train.batch_size": 3})
    config.train.bach_size = 3
    with pytest.raises(ConfigError, match=r"Did you mean '(train.)?batch_size'"):
        load_config(config)


def test_a_saved_config_needs_neither_its_base_nor_its_file(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    write(tmp_path, "", "imported_by_a_child.py")
    text = "_base_ = 'imm_puppets'\ncustom_imports = dict(imports=['imported_by_a_child'])\n"
    cfg = load_config(write(tmp_path, text))
    assert sys.modules.pop("imported_by_a_child")
    (tmp_path / "run").mkdir()
    assert load_config(write(tmp_path / "run", json.dumps(cfg), "config.json")) == cfg
    assert sys.modules.pop("imported_by_a_child")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("_base_ = 'imm_pupets'", "no base config 'imm_pupets'. Did you mean 'imm_puppets.py'"),
        ("image_sise = 32", "nothing reads the variable 'image_sise'. Did you mean 'image_size'"),
        ("train = dict(iteration=3)", "Did you mean 'iterations'"),
        ("custom_hook = [dict(type='EmptyCacheHook')]", "Did you mean 'custom_hooks'"),
        ("train_cfg = dict(max_iters=3)", "Set train.iterations"),
        ("load_from = 'a.pth'", "Set train.init"),
        ("model = dict(encoder=dict(type='encoders/pretrained'))", "_delete_=True"),
        ("param_scheduler = [dict(type='StepLR', step_size=2)]", "by_epoch"),
        ("optim_wrapper = dict(accumulative_counts=2)", "train.micro_batches=2"),
        (
            "train = dict(lr=0.1)\noptim_wrapper = dict(optimizer=dict(type='SGD', lr=0.2))",
            "train.lr and optim_wrapper.optimizer.lr set the same thing",
        ),
    ],
)
def test_no_setting_is_accepted_and_ignored(text, message, tmp_path):
    text = text if text.startswith("_base_") else f"_base_ = 'imm_puppets'\n{text}"
    with pytest.raises(ConfigError) as caught:
        load_config(write(tmp_path, text))
    assert message in str(caught.value)


def test_saved_and_yaml_configs_run_no_code(tmp_path):
    write(tmp_path, f"open({str(tmp_path / 'ran')!r}, 'w').close()", "base.py")
    for text, name in (
        ('{"_base_": "base.py"}', "config.json"),
        (f"x: !!python/object/apply:os.mkdir [{tmp_path / 'ran'}]", "config.yaml"),
    ):
        with pytest.raises(ConfigError):
            load_config(write(tmp_path, text, name))
    assert not (tmp_path / "ran").exists()
