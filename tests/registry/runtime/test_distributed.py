"""Two gloo processes, then one alone, equal one with the doubled batch, at once or in parts."""

import json
import sys

import pytest
import torch

from registry import load_config
from registry.evaluation.evaluator import evaluate
from registry.io import checkpoint
from registry.training.work_dir import load_pipeline
from tests.support import processes
from tests.support.runs import (
    CONFIG,
    ROOT,
    await_success,
    environment,
    read_losses,
    start_two_ranks,
    train_command,
    write_config,
)
from tests.support.tiny import discovery

pytestmark = pytest.mark.slow

TORCHRUN = ("-m", "torch.distributed.run", "--standalone", "--nproc_per_node=2")
WEIGHTS_ONLY = ("evaluate={}", "train.panels_every=0")
# local code named in the config: float64, and batch norm with fixed statistics, since those
# of half a batch are not those of a whole one
PLUGIN = """
import torch
from registry import HOOKS
from registry.training.runner import Hook

torch.set_default_dtype(torch.float64)


@HOOKS.register_module("hooks/test/fixed_statistics")
class FixedStatistics(Hook):
    def before_train_iter(self, runner, batch_idx, data_batch=None):
        for module in runner.model.modules():
            if isinstance(module, torch.nn.BatchNorm2d):
                module.eval()

    def after_train(self, runner):
        moments = [own["exp_avg"] for own in runner.optim_wrapper.optimizer.state.values()]
        held = sum(getattr(each, "_local_tensor", each).numel() for each in moments)
        share = held / sum(each.numel() for each in moments)
        (runner.job.work_dir / f"held_{runner.rank}").write_text(str(share))
"""


def config_text() -> str:
    text = CONFIG.replace("history=6", "history=0").replace(
        'taps=("input", "conv1_2")', 'taps=("input", "conv1_2"), tap_weights=(1.0, 1.0)'
    )
    text = text.replace("clips=2)", "clips=2, frames_per_clip=4)")  # as many as are scored
    head, _, tail = text.partition("    transforms=[")
    text = head + tail.partition("    ],\n")[2]
    text = text.replace(
        "log_every=1,",
        'log_every=1, measure_images=False, hooks=[dict(type="hooks/test/fixed_statistics")],',
    )
    return text + '\nplugins = ["two_ranks_plugin"]\n'


def run_two_ranks(words, **variables):
    await_success(start_two_ranks([*words, "--launcher", "pytorch"], **variables))


def trainer(tmp_path, text):
    """Return a function that trains a config in one process or two, and returns what they did."""
    config = write_config(tmp_path, text=text)
    (tmp_path / "two_ranks_plugin.py").write_text(PLUGIN)
    env = {**environment(), "PYTHONPATH": str(tmp_path)}

    def run(name, iterations, batch_size, *options, start=(), two_ranks=False):
        options += (f"train.iterations={iterations}", f"train.batch_size={batch_size}")
        options += ("train.lr_factors=()",)  # they would follow the number of iterations
        words = train_command(config, tmp_path / name, "--resume", "--cfg-options", *options)
        words = [sys.executable, *start, *words[1:]]
        if two_ranks:  # without torchrun, whose processes would each import torch
            return run_two_ranks(words, PYTHONPATH=str(tmp_path))
        done = processes.run(words, env=env, cwd=ROOT)
        assert done.returncode == 0, done.stdout + done.stderr
        return done

    return run


def assert_same_weights(*folders):
    a, b = (checkpoint.load(folder / "last.pth")["model"] for folder in folders)
    assert a.keys() == b.keys()
    for name, value in a.items():
        if value.is_floating_point():
            assert value.dtype == torch.float64
            # a bias in front of instance norm has no effect: its gradient is rounding noise, which
            # Adam divides by its own size
            idle = name.endswith("bias") and (
                "bottleneck.encoder.levels" in name or "critic.scales" in name
            )
            assert (value - b[name]).abs().max() < (1e-6 if idle else 1e-9), name


@pytest.mark.promise("On CPUs")
def test_two_ranks_and_then_one_equal_one_process(tmp_path):
    run = trainer(tmp_path, config_text())
    two = run("two", 2, 2, "train.sync_batch_norm=true", start=TORCHRUN)
    assert len(checkpoint.load(tmp_path / "two/last.pth")["ranks"]) == 2
    alone = run("two", 4, 2, *WEIGHTS_ONLY)
    assert "1 instead of 2, with 4 items each, so that a step still has 4" in alone.stderr
    run("one", 4, 4, "train.micro_batches=2", *WEIGHTS_ONLY)
    assert_same_weights(tmp_path / "two", tmp_path / "one")
    # the scores are printed once, by the first process
    assert two.stdout.count("95 % interval") == 1
    said = two.stderr.splitlines()
    assert len([line for line in said if line.endswith(" for 2 iterations on 2 x cpu")]) == 1
    assert said.count("  steps: 4 items each (2 processes x 2)") == 1


@pytest.mark.promise("On CPUs")
def test_one_process_then_two_with_shares_then_one_equal_one(tmp_path):
    run = trainer(tmp_path, config_text().replace("ema=0.9,", ""))
    run("shared", 1, 4, *WEIGHTS_ONLY)
    options = ("train.fsdp=true", "train.checkpointing=true", "train.micro_batches=2")
    run("shared", 3, 4, *options, two_ranks=True)
    for rank in range(2):  # half of the numbers each, but for odd sizes
        assert 0.4 < float((tmp_path / "shared" / f"held_{rank}").read_text()) < 0.6
    # the first process has scored the weights that both have learned
    [row] = json.loads((tmp_path / "shared/metrics.json").read_text())
    cfg = json.loads((tmp_path / "shared/config.json").read_text())
    [alone] = evaluate(load_pipeline(cfg, tmp_path / "shared/last.pth"), cfg, "last")
    assert row["value"] == pytest.approx(alone["value"], rel=1e-5)
    run("shared", 4, 4, "train.fsdp=true", *WEIGHTS_ONLY)  # nothing to share alone
    run("one", 4, 4, *WEIGHTS_ONLY)
    assert_same_weights(tmp_path / "shared", tmp_path / "one")


@pytest.mark.exhaustive
def test_a_frozen_backbone_is_sharded_whatever_the_feature_cache_holds(tmp_path):
    options = discovery.options(discovery.write_photographs(tmp_path / "photos", range(8)))
    options |= {"train.iterations": 3, "train.batch_size": 2, "train.log_every": 1}
    options["train.measure_images"] = False
    cfg = load_config("discovery_frames", options)
    del cfg["evaluate"]
    (config := tmp_path / "config.json").write_text(json.dumps(cfg))
    for name, fsdp in ("plain", False), ("sharded", True):
        words = train_command(config, tmp_path / name, "--cfg-options", f"train.fsdp={fsdp}")
        run_two_ranks(words, KEYPOINT_ZOO_FEATURE_CACHE=str(tmp_path / "cache"))
        for file in sorted(tmp_path.glob("cache/**/*.npy"))[::2]:
            file.unlink()
    plain, sharded = (read_losses(tmp_path / name) for name in ("plain", "sharded"))
    assert len(plain) == 3
    assert sharded == pytest.approx(plain, rel=1e-4)
    assert "parameters on 2 x cpu, " in (tmp_path / "sharded/log.txt").read_text()


IDLE_CONFIG = """
model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/light_unet", num_landmarks=2, width=2, levels=1),
    bottleneck=dict(type="bottlenecks/gaussian"),
    rasterizer=dict(type="rasterizers/gaussian"),
    decoder=dict(type="decoders/conditional", width=2),
)
losses = dict(apart=dict(type="losses/separation"))
data = dict(train=dict(type="datasets/puppets", clips=2, frames_per_clip=4, image_size=32))
train = dict(iterations=3, batch_size=2, lr=1e-3, measure_images=False, panels_every=0)
"""


def test_two_ranks_train_a_model_whose_decoder_no_loss_reaches(tmp_path):
    trainer(tmp_path, IDLE_CONFIG)("two", 3, 2, two_ranks=True)
    assert checkpoint.load(tmp_path / "two/last.pth")["iteration"] == 3
    assert "no gradient reaches decoder" in (tmp_path / "two/log.txt").read_text()
