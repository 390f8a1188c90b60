"""Training and benchmarks leave the process of their caller as they found it."""

import multiprocessing
import os
import random

import cv2
import numpy as np
import pytest
import torch
from mmengine.logging import MessageHub, MMLogger
from mmengine.registry import DefaultScope

from registry import load_config
from registry.runtime.process_state import allow_open_files
from registry.training.runner import train
from tests.support.runs import write_config
from tools.benchmark import main
from zoo.cli.output import CommandResult

resource = pytest.importorskip("resource", reason="Windows has no limit on open files")


@pytest.fixture
def callers_settings():
    """Settings that differ from all that mmengine and training choose."""
    method, threads = multiprocessing.get_start_method(allow_none=True), cv2.getNumThreads()
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    multiprocessing.set_start_method("spawn", force=True)
    cv2.setNumThreads(3)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1000, limits[1]))
    yield
    multiprocessing.set_start_method(method, force=True)
    cv2.setNumThreads(threads)
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def read_settings():
    return {
        "start method": multiprocessing.get_start_method(allow_none=True),
        "threads": (cv2.getNumThreads(), torch.get_num_threads()),
        # torch's compiler, which its optimizers import, notes its cache folder there
        "variables": {k: v for k, v in os.environ.items() if not k.startswith("TORCHINDUCTOR")},
        "open files": resource.getrlimit(resource.RLIMIT_NOFILE),
        "python": random.getstate(),
        "numpy": np.random.get_state()[1].tolist(),  # noqa: NPY002
        "torch": torch.get_rng_state().tolist(),
        "mmengine": [kind.get_current_instance() for kind in (MMLogger, MessageHub, DefaultScope)],
    }


@pytest.mark.slow
@pytest.mark.usefixtures("callers_settings", "short_summaries")
@pytest.mark.promise("Effects on your process")
def test_training_changes_no_setting_of_its_caller(tmp_path):
    options = {"train.iterations": 1, "train.panels_every": 0, "data.workers": 1}
    cfg = load_config(write_config(tmp_path), options)
    before = read_settings()
    train(cfg, tmp_path / "run")
    assert read_settings() == before


@pytest.mark.usefixtures("callers_settings")
@pytest.mark.parametrize(("asked", "expected"), [(1020, 1020), (500, 1000)])
def test_the_limit_on_open_files_is_only_raised(asked, expected):
    with allow_open_files(asked):
        assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] == expected
    assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] == 1000


def test_a_benchmark_has_its_threads_only_while_it_runs(monkeypatch):
    before, during = torch.get_num_threads(), []

    def measure(*_):
        during.append(torch.get_num_threads())
        return CommandResult(None, [])

    monkeypatch.setattr("tools.benchmark._measure", measure)
    assert main(["ops", "--threads", str(before + 2)]) == 0
    assert (during, torch.get_num_threads()) == ([before + 2], before)
