"""Commands other than train under torchrun and Slurm: the results are those of one process."""

import json
import sqlite3
import sys
from contextlib import closing

import pytest

from components.data.media.video_writer import write_video
from components.data.store.reader import STORE_FILE
from tests.support import processes
from tests.support.cases import sweep
from tests.support.runs import (
    ROOT,
    SHORTEST,
    await_success,
    environment,
    start_two_ranks,
    write_config,
)
from tests.support.tiny.recordings import animal, floor, walk
from tests.support.zoo_packages import loadable_package
from zoo.cli import main

pytestmark = pytest.mark.slow


def torchrun(*words):
    start = [sys.executable, "-m", "torch.distributed.run", "--standalone", "--nproc_per_node=2"]
    words = [*start, "-m", "zoo", *map(str, words)]
    done = processes.run(words, env=environment(), cwd=ROOT)
    assert done.returncode == 0, done.stderr


def as_under_torchrun(*words):
    """Set torchrun's variables without starting it, whose processes would each import torch."""
    await_success(
        start_two_ranks([sys.executable, "-m", "zoo", *words], TORCHELASTIC_RUN_ID="test")
    )


@pytest.fixture
def videos(tmp_path):
    """Three recordings of the same name."""
    files = [tmp_path / f"day{day}" / "cam.mp4" for day in range(3)]
    for day, file in enumerate(files):
        write_video(file, [animal(floor(), *walk(2 * t + day)) for t in range(20 + day)], 25)
    return list(map(str, files))


@pytest.mark.promise("On CPUs")
def test_evaluate(tmp_path):
    words = ["evaluate", "factorized-puppets", "--cfg-options", "evaluate.max_items=10"]
    words += ["evaluate.fit_items=50", "evaluate.batch_size=4", "--json"]
    as_under_torchrun(*words, tmp_path / "two.json")
    assert main([*words, str(tmp_path / "one.json")]) == 0
    one, two = (json.loads((tmp_path / f"{n}.json").read_text()) for n in ("one", "two"))
    for alone, shared in zip(one, two, strict=True):
        for row in (alone, shared):
            row["baselines"] = {k: v for k, v in row["baselines"].items() if v is not None}
        for key in ("value", "interval", "n", "baselines"):  # this process may have more threads
            assert shared[key] == pytest.approx(alone[key], rel=1e-3)


@pytest.mark.parametrize(
    "launch", sweep([as_under_torchrun, torchrun], slow=[as_under_torchrun], promise="On CPUs")
)
def test_prepare(videos, tmp_path, launch):
    def content(name):
        with closing(sqlite3.connect(tmp_path / name / STORE_FILE)) as database:
            return list(database.iterdump())

    words = ["prepare", "video", *videos, "--finder=auto"]  # forked ranks have no transformers
    launch(*words, "--out", tmp_path / "two")
    assert main([*words, "--out", str(tmp_path / "one"), "--workers=0"]) == 0
    assert content("two") == content("one")


@pytest.fixture
def as_task(monkeypatch):
    """Run a command as one of two tasks of Slurm, which do not wait for each other."""

    def run(rank, *words):
        for name in ("SLURM_PROCID", "SLURM_LOCALID", "RANK", "LOCAL_RANK"):
            monkeypatch.setenv(name, str(rank))
        for name in ("SLURM_NTASKS", "WORLD_SIZE"):
            monkeypatch.setenv(name, "2")
        assert main([*map(str, words), "--launcher", "slurm"]) == 0

    return run


@pytest.mark.parametrize(
    "options", sweep([[], ["--crop"]], slow=[""], promise="On CPUs", name=" ".join)
)
def test_predict(videos, tmp_path, as_task, options):
    def tables(name):
        return {file.name: file.read_text() for file in (tmp_path / name).glob("*.csv")}

    words = ["predict", str(loadable_package(tmp_path / "tiny")), *videos, "--no-video", *options]
    assert main([*words, "--out", str(tmp_path / "one")]) == 0
    as_task(1, *words, "--out", tmp_path / "two")
    assert list(tables("two")) == ["day1_cam_landmarks.csv"]
    as_task(0, *words, "--out", tmp_path / "two")
    assert tables("two") == tables("one")


@pytest.mark.promise("On CPUs")
def test_compare(tmp_path):
    out = tmp_path / "out"
    config = write_config(tmp_path, text=SHORTEST)
    as_under_torchrun("compare", config, "--seeds=2", "--minutes=0.005", "--out", out)
    runs = json.loads((out / "compare.json").read_text())["runs"]
    assert [run["name"] for run in runs if run["scores"]] == ["tiny_seed=0", "tiny_seed=1"]
