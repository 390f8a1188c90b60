"""A config with a total batch trains the same recipe on any number of processes."""

import json
import sys

import numpy as np
import pytest
from torch import nn

from components.diagnostics.batch_notes import check_batch
from components.layers.image_pool import ImagePool
from registry import ConfigError, load_config
from registry.config.sections import Train, parse_section
from registry.io import checkpoint
from registry.training.batch_division import choose_total, divide_batch
from registry.training.resume_checks import config_difference
from registry.training.resume_settings import with_run_settings
from registry.training.runner import train
from tests.support.runs import await_success, read_losses, start_ranks

PUPPETS = {"type": "datasets/puppets", "image_size": 32, "clips": 2, "frames_per_clip": 8}
QUIET = {"train.log_every": 1, "train.panels_every": 0, "train.measure_images": False}
QUIET |= {"evaluate": {}, "data.val": None}
NARROW_BBC = {"image_size": 32, "width": 4, "num_landmarks": 3, **QUIET}
NARROW_BBC |= {"data.train": PUPPETS, "data.fit": None, "data.test": None, "data.workers": 0}
NARROW_BBC |= {"losses.perceptual.weights": "random", "losses.perceptual.tap_weights": (0.03, 1.0)}
NARROW_BBC |= {"losses.perceptual.taps": ("conv1_1", "input")}
NARROW_BBC |= {"losses.perceptual.width": 2}
NARROW_BBC |= {"model.encoder.stem_width": 2, "model.appearance_encoder.features": 8}
NARROW_BBC |= {"model.appearance_encoder.out_channels": 4, "model.decoder.appearance_channels": 4}
SMALL = {"image_size": 32, "width": 4, "data.train.clips": 2, "train.amp": False, **QUIET}
SMALL |= {"train.lr_factors": (), "data.transforms": []}
SMALL |= {"model.encoder.stacks": 1, "model.encoder.depth": 1}
LOG_ROUNDING = 1.5e-6  # losses are logged with six decimals
# Training amplifies rounding errors, so those of float32 would hide a small fault.
TRAIN_IN_FLOAT64 = """
import sys, torch
from registry.training.runner import train
torch.set_default_dtype(torch.float64)
train(sys.argv[1], sys.argv[2], launcher="pytorch", resume=True, trial_step=False)
"""


def divide(stated, num_processes):
    return divide_batch(stated, choose_total(stated, num_processes), num_processes)


@pytest.mark.parametrize(
    ("name", "options", "num_processes", "passes", "size", "is_synchronized", "notes"),
    [
        ("factorized_bbc", {}, 1, 8, 16, False, []),
        ("factorized_bbc", {}, 8, 1, 16, False, []),
        ("factorized_bbc", {}, 3, 3, 14, False, ["126 items, and not the 128", "sees 14 items"]),
        ("factorized_bbc", {}, 16, 1, 8, False, ["sees 8 items", "history"]),
        ("factorized_bbc", {"train.micro_batches": 4}, 2, 16, 4, False, ["sees 4 items"]),
        ("factorized_bbc", {"train.batch_size": 2}, 4, 1, 2, False, []),
        ("keypointgan_h36m", {}, 1, 1, 16, True, []),
        ("keypointgan_h36m", {}, 8, 1, 2, True, ["history"]),
        ("keypointgan_h36m", {}, 32, 1, 1, True, ["32 items, and not the 16", "history"]),
        ("keypointgan_h36m", {"train.fsdp": True}, 2, 1, 8, False, ["sees 8 items", "history"]),
        ("fomm_vox", {}, 1, 2, 20, True, ["set train.batch_size=40 and"]),
        ("fomm_vox", {"train.batch_size": 40, "train.total_batch_size": 40}, 1, 1, 40, True, []),
        ("fomm_vox", {}, 2, 1, 20, True, []),
        ("fomm_taichi", {"train.micro_batches": 2}, 1, 5, 6, True, ["sees 6 items"]),
    ],
)
@pytest.mark.slow
def test_a_papers_batch_is_divided_and_what_is_lost_is_said(
    name, options, num_processes, passes, size, is_synchronized, notes
):
    stated = parse_section(load_config(name, options), "train")
    own = divide(stated, num_processes)
    assert (own.micro_batches, own.pass_size) == (passes, size)
    assert own.sync_batch_norm == is_synchronized
    model = nn.Sequential(nn.BatchNorm2d(1), ImagePool(size=50, shape=(1, 1, 1)))
    said = list(check_batch(stated, own, num_processes, model))
    assert len(said) == len(notes)
    assert all(words in line for words, line in zip(notes, said))


def test_the_total_is_kept_whenever_it_can_be_and_no_pass_is_too_large():
    for total, size in ((5, 5), (27, 27), (30, 15), (50, 50), (128, 16), (8, 16)):
        stated = Train(iterations=1, lr=1.0, batch_size=size, total_batch_size=total)
        for count in range(1, 33):
            own = divide(stated, count)
            assert own.batch_size == own.micro_batches * own.pass_size
            assert 1 <= own.pass_size <= size
            allowed = count * own.micro_batches if total % count else 1
            assert abs(own.batch_size * count - total) < allowed


def train_in_processes(cfg, folder, count):
    file = folder.with_suffix(".json")
    file.write_text(json.dumps(cfg))
    await_success(start_ranks([sys.executable, "-c", TRAIN_IN_FLOAT64, file, folder], count))
    return np.array(read_losses(folder))


@pytest.mark.exhaustive
def test_one_two_and_four_processes_have_the_same_first_20_losses(tmp_path):
    batch = {"train.iterations": 20, "train.batch_size": 2, "train.total_batch_size": 4}
    # At the paper's rate, so small a model multiplies any rounding error by about ten in each step.
    cfg = load_config("factorized_bbc", NARROW_BBC | batch | {"train.lr": 3e-6})
    one, *others = (train_in_processes(cfg, tmp_path / f"on{n}", n) for n in (1, 2, 4))
    assert len(one) == 20
    for losses in others:
        np.testing.assert_allclose(losses, one, rtol=0, atol=LOG_ROUNDING)
    for count, words in ((1, "2 passes x 2"), (2, "2 processes x 2"), (4, "4 processes x 1")):
        assert f"4 items each ({words})" in (tmp_path / f"on{count}/log.txt").read_text()


@pytest.mark.slow
def test_a_run_with_batch_norm_resumes_on_other_processes_as_if_it_were_alone(tmp_path):
    def run(name, iterations, count):
        batch = {"train.iterations": iterations, "train.batch_size": 4, "train.total_batch_size": 4}
        cfg = load_config("hourglass_puppets", SMALL | batch | {"train.panels_every": 1})
        return train_in_processes(cfg, tmp_path / name, count)

    run("moved", 2, 2)
    np.testing.assert_allclose(run("moved", 4, 1), run("alone", 4, 1), atol=LOG_ROUNDING)
    moved, alone = (checkpoint.load(tmp_path / n / "last.pth")["model"] for n in ("moved", "alone"))
    variances = [key for key in alone if key.endswith("running_var")]
    assert variances
    for key in variances:
        np.testing.assert_allclose(moved[key], alone[key], rtol=1e-6)


@pytest.mark.slow
def test_a_run_from_before_its_config_had_a_total_keeps_its_batch(tmp_path, capsys):
    def config(iterations, size, total=None):
        batch = {"train.batch_size": size, "train.total_batch_size": total}
        return load_config("hourglass_puppets", SMALL | batch | {"train.iterations": iterations})

    train(config(1, 4), tmp_path)
    with pytest.raises(ConfigError, match=r"different train\.total_batch_size"):
        train(config(2, 3, 6), tmp_path, resume=True)
    for iterations, size, total in ((2, 4, 32), (3, 2, 4)):  # as factorized_bbc, and as fomm_vox
        job = train(config(iterations, size, total), tmp_path, resume=True)
        assert (job.settings.batch_size, job.settings.micro_batches) == (4, 1)
        assert "keeps its train.batch_size=4" in capsys.readouterr().err
        assert "total_batch_size" not in json.loads((tmp_path / "config.json").read_text())["train"]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "size"), [("factorized_bbc", 16), ("fomm_vox", 40)])
def test_the_command_resumes_a_papers_earlier_run_with_its_own_batch(name, size, tmp_path):
    stored = json.loads(json.dumps(load_config(name)))
    del stored["train"]["total_batch_size"]
    stored["train"]["batch_size"] = size
    (tmp_path / "config.json").write_text(json.dumps(stored))
    (tmp_path / "last.pth").touch()
    assert with_run_settings(load_config(name), tmp_path, "auto")["train"] == stored["train"]


def test_a_first_stage_that_was_trained_without_a_total_is_still_used():
    cfg = load_config("keypointgan_h36m_regressor")
    earlier = load_config(cfg, {"train.batch_size": 16})
    assert config_difference(earlier, cfg, whole_run=True) is None
