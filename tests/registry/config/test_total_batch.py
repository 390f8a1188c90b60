"""Papers' configs state their total batch, and a user's ``train.batch_size`` holds against it."""

import json

import pytest
from mmengine.config import Config

from registry import ConfigError, load_config
from registry.composition.inferences import get_notes
from registry.config.files import read_config
from registry.config.locations import SHIPPED_CONFIG_DIR
from registry.config.total_batch import get_batch_sizes
from tests.support.paths import ROOT

PAPER = "factorized_bbc"  # 8 GPUs with 16 items each
SIZE, TOTAL = "train.batch_size", "train.total_batch_size"


@pytest.mark.slow
def test_published_recipes_state_total_and_benchmark_and_no_other_config_inherits_them():
    entries = json.loads((ROOT / "zoo/index.json").read_text("utf-8"))["entries"]
    configs = {file.stem: read_config(file, {}) for file in SHIPPED_CONFIG_DIR.glob("*.py")}
    rows = [name for name, row in entries.items() if row["kind"] in ("paper", "ablation")]
    published = {name.replace("-", "_") for name in rows if "puppets" not in name} & configs.keys()
    for _ in range(2):  # first stages may have their own
        inits = [configs[name]["train"].get("init", {}) for name in published]
        published |= {name.partition(":")[0] for init in inits for name in init.values()}
    sizes = {name: get_batch_sizes(cfg) for name, cfg in configs.items()}
    assert {name for name, (_, total) in sizes.items() if total} == published
    for name in published:
        size, total = sizes[name]
        is_on_two = name.startswith(("fomm_vox", "fomm_taichi", "fomm_nemo"))
        gpus = 8 if name.startswith("factorized") else 2 if is_on_two else 1
        assert total == gpus * size, name
    # the official code of these methods turns it on
    timed = ("bkind", "factorized", "hourglass", "keypointgan")
    benchmarked = {name for name, cfg in configs.items() if cfg["train"].get("cudnn_benchmark")}
    assert benchmarked == {name for name in published if name.startswith(timed)}
    papers = {"keypointgan_h36m": 16, PAPER: 128, "fomm_vox": 40, "fomm_taichi": 30, "imm_bbc": 50}
    assert {name: sizes[name][1] for name in papers} == papers


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, (16, 128)),
        ({SIZE: 2}, (2, None)),
        ({SIZE: 16}, (16, None)),
        ({TOTAL: 64}, (16, 64)),
        ({TOTAL: None}, (16, None)),
        ({TOTAL: 128, SIZE: 32}, (32, 128)),
    ],
)
def test_an_option_for_the_batch_of_a_process_drops_the_total_and_says_so(options, expected):
    for cfg in (load_config(PAPER, options), load_config(load_config(PAPER), options)):
        assert get_batch_sizes(cfg) == expected
        is_said = any(f"{TOTAL}=128 is dropped" in note for note in get_notes(cfg))
        assert is_said == (options.keys() == {SIZE})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "options", "expected"),
    [
        ("train = dict(seed=1)", {}, (16, 128)),
        ("train = dict(_base_.train, seed=1)", {}, (16, 128)),
        ("train = dict(batch_size=16)", {}, (16, None)),
        ("train = dict(_base_.train, batch_size=4)", {}, (4, None)),
        ("_base_.train.batch_size = 4", {}, (4, None)),
        ("train = dict(batch_size=4, total_batch_size=128)", {}, (4, 128)),
        ("train = dict(batch_size=4)", {TOTAL: 32}, (4, 32)),
        ("train = dict(total_batch_size=32)", {SIZE: 4}, (4, None)),
    ],
)
def test_a_child_and_its_own_child_keep_the_meaning_of_batch_size(
    text, options, expected, tmp_path
):
    (tmp_path / "child.py").write_text(f"_base_ = '{PAPER}'\n{text}\n")
    (tmp_path / "grandchild.yaml").write_text("_base_: child.py\n")
    for name in ("child.py", "grandchild.yaml"):
        assert get_batch_sizes(load_config(tmp_path / name, options)) == expected


def test_a_program_that_edits_the_batch_size_gets_that_batch():
    loaded, config = load_config(PAPER), Config.fromfile(SHIPPED_CONFIG_DIR / f"{PAPER}.py")
    loaded["train"]["batch_size"] = 2
    config.train.batch_size = 2
    for edited in (loaded, config):
        assert get_batch_sizes(load_config(edited)) == (2, None)


@pytest.mark.parametrize("total", [0, 2.5, 10**6])
def test_an_impossible_total_is_refused(total):
    with pytest.raises(ConfigError, match=TOTAL):
        load_config(PAPER, {TOTAL: total})
