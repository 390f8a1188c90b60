"""A killed and resumed run ends with the weights of an uninterrupted one, to the last bit."""

import json
import random
import signal
import time
from pathlib import Path

import pytest
import torch

from registry import load_config
from registry.io import checkpoint
from registry.training.runner import train
from tests.support import processes
from tests.support.cases import sweep
from tests.support.platforms import posix_only
from tests.support.runs import CONFIG, PLAIN, environment, train_command, write_config
from tests.support.tiny.compare_checkpoints import assert_same

ITERATIONS = 9  # the second pass over the frames begins with the seventh
SHORTER = CONFIG.replace("iterations=16,", f"iterations={ITERATIONS}, measure_images=False,")


def write_shorter(folder):
    return write_config(folder, text=SHORTER)


@pytest.fixture(scope="module", autouse=True)
def one_thread():
    before = torch.get_num_threads()
    torch.set_num_threads(1)
    yield
    torch.set_num_threads(before)


@pytest.fixture(scope="module")
def uninterrupted(tmp_path_factory):
    folder = tmp_path_factory.mktemp("uninterrupted")
    train(load_config(write_shorter(folder)), folder / "work")
    return checkpoint.load(folder / "work/last.pth")


def compare(state: dict, reference: dict) -> None:
    for key in ("iteration", "model", "ema", "ema_count", "optimizer", "ranks"):
        assert_same(state[key], reference[key], key)


def wait_for_iteration(process, scalars: Path, iteration: int) -> None:
    """Return once the run has recorded ``iteration``."""
    for _ in range(6000):
        if scalars.is_file() and any(
            json.loads(line)["iteration"] >= iteration for line in scalars.read_text().splitlines()
        ):
            return
        assert process.poll() is None, process.communicate()
        time.sleep(0.02)
    raise AssertionError("the run never got there")


@posix_only
@pytest.mark.parametrize("workers", sweep([0, 2], slow=[2], promise="Resuming is exact on a CPU"))
def test_resume_after_sigkill_is_exact(tmp_path, uninterrupted, workers):
    config, work = write_shorter(tmp_path), tmp_path / "work"
    at = random.Random(workers).randrange(4, 7)
    options = ["--cfg-options", f"data.workers={workers}"]
    command = train_command(config, work, *options)
    process = processes.start(command, env=environment())
    wait_for_iteration(process, work / "scalars.jsonl", at)
    process.send_signal(signal.SIGKILL)
    process.communicate()
    # the last whole checkpoint; no partly written one is left under its name
    assert checkpoint.load(work / "last.pth")["iteration"] % 3 == 0
    train(load_config(config, {"data.workers": workers}), work, resume="auto")
    compare(checkpoint.load(work / "last.pth"), uninterrupted)
    assert not list(work.rglob(".*"))  # neither its claim nor its temporary files
    iterations = [
        json.loads(line)["iteration"] for line in (work / "scalars.jsonl").read_text().splitlines()
    ]
    assert iterations == list(range(1, ITERATIONS + 1))


@pytest.mark.promise("Resuming is exact on a CPU")
@pytest.mark.slow
@posix_only
def test_interrupt_writes_a_checkpoint_that_resumes_exactly(tmp_path, uninterrupted):
    config, work = write_shorter(tmp_path), tmp_path / "work"
    process = processes.start(train_command(config, work), env=environment())
    wait_for_iteration(process, work / "scalars.jsonl", 2)
    process.send_signal(signal.SIGINT)
    output, _ = process.communicate()
    assert process.returncode == 130
    assert f"keypoint-zoo train {config} --work-dir {work} --resume" in output
    reached = checkpoint.load(work / "last.pth")["iteration"]
    assert 2 <= reached < ITERATIONS
    train(load_config(config), work, resume="auto")
    compare(checkpoint.load(work / "last.pth"), uninterrupted)


@pytest.mark.promise("Resuming is exact on a CPU")
@pytest.mark.slow
def test_results_do_not_depend_on_workers(tmp_path, uninterrupted):
    config = write_shorter(tmp_path)
    train(load_config(config, {"data.workers": 2}), tmp_path / "work")
    compare(checkpoint.load(tmp_path / "work/last.pth"), uninterrupted)


@pytest.mark.slow
def test_augmentation_differs_between_passes(tmp_path):
    """mmengine repeats its random numbers in every epoch; here no sample sees one twice."""
    from registry.config.sections import parse_section
    from registry.data.loader import LazyDatasets, train_loader

    cfg = load_config(write_config(tmp_path), {"data.workers": 2})
    loader = train_loader(
        LazyDatasets(parse_section(cfg, "data")),
        iterations=18,
        batch_size=4,
        seed=0,
        rank=0,
        ranks=1,
    )
    seeds = [int(s) for batch in loader for s in batch["seed"]]
    assert len(seeds) == 72  # three passes over 24 frames
    assert len(set(seeds)) == 72


@pytest.mark.slow
def test_checkpoint_is_plain_data(uninterrupted):
    """Everything in a checkpoint loads without running code (``weights_only=True``, by load)."""
    assert set(uninterrupted) == {
        "start", "record",
        "iteration", "config", "model", "ema", "ema_count", "optimizer", "ranks", "batch",
        "hooks", "stopped_early", "precision", "preprocess", "threads",
    }  # fmt: skip
    assert json.loads(uninterrupted["config"])["image_size"] == 32


@pytest.mark.slow
def test_resume_from_weights_alone_is_refused(tmp_path, uninterrupted):
    state = {key: uninterrupted[key] for key in ("iteration", "config", "model")}
    checkpoint.save(state, tmp_path / "best.pth")
    with pytest.raises(Exception, match=r"holds weights only\. Resume from last\.pth"):
        train(load_config(write_shorter(tmp_path)), tmp_path, resume=tmp_path / "best.pth")


@pytest.mark.promise("Resuming is exact on a CPU")
@pytest.mark.slow
def test_best_checkpoint_survives_a_resume(tmp_path):
    """A resumed run does not take a worse score for the best one."""
    val = {"type": "datasets/puppets", "split": "test", "image_size": 32, "clips": 1}
    options = {"data.val": val, "train.evaluate_every": 2, "train.iterations": 8}
    config = write_config(tmp_path, text=PLAIN)
    train(load_config(config, {**options, "train.iterations": 4}), tmp_path / "work")
    lines = (tmp_path / "work/scalars.jsonl").read_text().splitlines()
    scores = [json.loads(line)["val_direct"] for line in lines if "val_direct" in line]
    assert len(scores) == 2
    before = (tmp_path / "work/best.pth").read_bytes()
    # as if the first part had been perfect: nothing later may replace its checkpoint
    perfect = [line.replace(str(scores[0]), "0.0") for line in lines]
    (tmp_path / "work/scalars.jsonl").write_text("\n".join(perfect) + "\n")
    train(load_config(config, options), tmp_path / "work", resume="auto")
    assert (tmp_path / "work/best.pth").read_bytes() == before
