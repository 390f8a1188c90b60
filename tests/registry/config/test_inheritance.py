"""Configs as users of mmengine write them: ``_base_``, YAML, ``Config`` objects and imports."""

import json
import sys

import pytest
import yaml
from mmengine import Config

from registry import ConfigError, load_config
from registry.config.files import read_config
from registry.config.options import parse_options
from registry.config.sections import parse_section
from tests.support.paths import ROOT
from zoo.catalog.config_search import find_configs_with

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


@pytest.mark.exhaustive
def test_a_variant_is_one_level_deep_and_reads_alike_in_mmengine():
    # A file in _base_/ holds shared settings and no method, so it does not count as a level.
    children = [path for path in VARIANTS if '_base_ = "_base_/' not in path.read_text()]
    assert children
    for path in VARIANTS:
        cfg = {key: value for key, value in load_config(path).items() if key != "origins"}
        if cfg.get("train", {}).get("teacher"):
            del cfg["train"]["init"]  # which names the guided start
        if "worked_out" in cfg:  # from the poses of a package, which mmengine does not read
            cfg = read_config(path, {})
        assert cfg == as_mmengine_reads(path), path
        # These wrap their base's model, or go on training it, and so leave it unchanged.
        if "image_pipeline=_base_.model" not in path.read_text() and "_tuning" not in path.name:
            assert not any(f'_base_ = "{other.name}"' in path.read_text() for other in children)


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
        ("_base_ = ['imm_puppets', 'lorenz_puppets']", "imm_puppets.py and lorenz_puppets.py both"),
        ("train_cfg = dict(max_iters=3)", "Set train.iterations"),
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


@pytest.mark.parametrize(
    ("text", "message"),
    [("load_from = 'a.pth'", "Set train.init"), ("_base_ = 'middle.py'", "variable 'image_sise'")],
)
def test_a_variable_without_effect_warns(text, message, tmp_path):
    write(tmp_path, "_base_ = 'imm_puppets'\nimage_sise = 32", "middle.py")
    text = text if text.startswith("_base_") else f"_base_ = 'imm_puppets'\n{text}"
    with pytest.warns(UserWarning, match=message):
        assert load_config(write(tmp_path, text))["model"] == load_config(IMM)["model"]


def test_a_child_keeps_a_derived_variable_at_the_value_that_it_writes(tmp_path):
    text = "a = 1\nb = 2 * a\nmodel = dict(type='pipelines/reconstruction')\n"
    write(tmp_path, f"{text}train = dict(iterations=a, batch_size=b, lr=1.0)", "base.py")
    for text, batch_size in (("a = 3", 6), ("a = 3\nb = 2", 2)):
        train = load_config(write(tmp_path, f"_base_ = 'base.py'\n{text}"))["train"]
        assert (train["iterations"], train["batch_size"]) == (3, batch_size)


SCHEDULE = """
optim_wrapper = dict(
    type="AmpOptimWrapper", dtype="bfloat16", clip_grad=dict(max_norm=2.0),
    optimizer=dict(type="AdamW", lr=0.5, weight_decay=0.1))
param_scheduler = [dict(type="CosineAnnealingLR", by_epoch=False)]
custom_hooks = [dict(type="EMAHook", momentum=0.25)]
"""


@pytest.mark.parametrize("bases", [["imm_puppets", "schedule.py"], ["schedule.py", "imm_puppets"]])
def test_a_second_base_gives_its_optimizer_and_schedule(bases, tmp_path):
    write(tmp_path, SCHEDULE, "schedule.py")
    train = parse_section(load_config(write(tmp_path, f"_base_ = {bases}")), "train")
    assert (train.lr, train.lr_factors, train.ema) == (0.5, (), 0.75)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("key", "value", "replaced"),
    [
        ("lr", 0.125, "'lr': 0.5"),
        ("weight_decay", 0.0, "'weight_decay': 0.1"),
        ("amp", False, "AmpOptimWrapper"),
        ("clip", None, "max_norm"),
        ("lr_factors", [], "Cosine"),
        ("lr_factors", [[0, 1.0], [9, 0.5]], "Cosine"),
        ("ema", None, "EMAHook"),
    ],
)
def test_a_later_key_of_train_replaces_an_earlier_one_of_mmengine(key, value, replaced, tmp_path):
    base = write(tmp_path, f"_base_ = 'imm_puppets'\n{SCHEDULE}", "base.py")
    assert replaced in str(load_config(base))
    child = write(tmp_path, f"_base_ = 'base.py'\ntrain = dict({key}={value})")
    for cfg in (load_config(child), load_config(base, {f"train.{key}": value})):
        assert getattr(parse_section(cfg, "train"), key) == value
        assert replaced not in str(cfg)


def test_of_two_options_for_the_same_thing_the_later_one_holds():
    short, long = "train.lr=1.0", "optim_wrapper.optimizer=dict(type='SGD',lr=2.0)"
    for words, lr in (([short, long], 2), ([long, short], 1), ([short, long, short], 1)):
        cfg = load_config(IMM, parse_options(["train.weight_decay=0.5", *words]))
        assert cfg["optim_wrapper"]["optimizer"] == {"type": "SGD", "lr": lr, "weight_decay": 0.5}
    whole = "train=dict(iterations=1,batch_size=1,lr=3.0)"
    assert load_config(IMM, parse_options([short, whole]))["train"]["lr"] == 3


def test_saved_and_yaml_configs_run_no_code(tmp_path):
    write(tmp_path, f"open({str(tmp_path / 'ran')!r}, 'w').close()", "base.py")
    for text, name in (
        ('{"_base_": "base.py"}', "config.json"),
        (f"x: !!python/object/apply:os.mkdir [{tmp_path / 'ran'}]", "config.yaml"),
    ):
        with pytest.raises(ConfigError):
            load_config(write(tmp_path, text, name))
    assert not (tmp_path / "ran").exists()
