"""A collective that hangs on a GPU stops the host later, where the first process is not timed."""

import re
import time

import pytest
from torch import distributed as dist

from registry.runtime import heartbeat
from tests.support.runs import start_two_ranks, train_command
from tests.support.tiny.interruptible_run import CONFIG

pytestmark = pytest.mark.slow

# The processes compute on the CPU, and sleep where a hung GPU would make them wait.
PLUGIN = """
import os, time
from contextlib import nullcontext
from types import SimpleNamespace
import torch
from mmengine.hooks import Hook
from registry import HOOKS
from registry.runtime import heartbeat
from registry.runtime.distributed import get_heartbeat
from registry.training import loop, step
from registry.training.engine import mmengine_runner

heartbeat.HEARTBEAT_INTERVAL_S, heartbeat.GRACE_PERIOD_S = 0.05, 0.5


def hang(*_, **__):
    get_heartbeat().timeout = 1
    time.sleep(600)


@HOOKS.register_module("hooks/test/mishap")
class HungGpu(Hook):
    def __init__(self, *, what):
        self.what = what
        if what == "broadcast":
            mmengine_runner.MMDistributedDataParallel = hang
        if what == "read":
            step.FiniteCheck.read = hang
        if what == "gather":
            torch.distributed.tensor.DTensor.full_tensor = hang
        if what == "hook":
            event = SimpleNamespace(record=lambda: None, query=lambda: False, device=None)
            loop.select_device = lambda: torch.device("cuda")
            torch.cuda.Event, torch.cuda.device = lambda: event, nullcontext

    def after_train_iter(self, runner, batch_idx, data_batch=None, outputs=None):
        if self.what == "hook" and runner.rank == 0:  # as when it prints the losses
            hang()
"""
IN_ITERATION = r"has been at iteration 1, waiting for its GPU, for 1 s \(train.timeout\)"


@pytest.mark.promise("A distributed run does not hang")
@pytest.mark.parametrize(
    ("what", "expected"),
    [
        # Where both processes hang, the one that notices first ends the run.
        ("broadcast", "process [01] has waited 1 s for its GPU before training"),
        ("read", f"process [01] {IN_ITERATION}"),
        ("hook", f"process 0 {IN_ITERATION}"),
        ("gather", f"process [01] {IN_ITERATION}"),
    ],
    ids=["broadcast", "read", "hook", "gather"],
)
def test_a_wait_for_the_gpu_ends_the_run(what, expected, tmp_path):
    (tmp_path / "mishap_plugin.py").write_text(f"import torch.distributed.tensor\n{PLUGIN}")
    (tmp_path / "tiny.py").write_text(f'"""Tiny."""\n{CONFIG}')
    options = [f"train.hooks=[{{'type': 'hooks/test/mishap', 'what': '{what}'}}]"]
    options += ["train.timeout=600", f"train.fsdp={what == 'gather'}"]
    words = train_command(tmp_path / "tiny.py", tmp_path / "work", "--launcher", "pytorch")
    first, second = start_two_ranks([*words, "--cfg-options", *options], PYTHONPATH=str(tmp_path))
    try:
        _, said = first.communicate(timeout=90)
    finally:
        second.kill()
        second.communicate()
    assert first.returncode == 1
    assert re.search(expected, said.splitlines()[-1]), said


def test_a_gpu_may_wait_for_a_process_that_is_not_timed(monkeypatch):
    store = dist.TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False)
    monkeypatch.setenv("MASTER_ADDR", "127.0.0.1")
    monkeypatch.setenv("MASTER_PORT", str(store.port))
    monkeypatch.setattr(heartbeat.Heartbeat, "start", lambda _: None)  # it would end pytest
    first, second = (heartbeat.Heartbeat(rank, 2, "test") for rank in range(2))
    first.set_stage(0, "preparing")  # in a long hook before training
    second.set_stage(1, "hooks")
    with second.waiting_for_gpu():
        for _ in range(2):
            time.sleep(0.2)
            for each in second, first:
                each._beat()
        assert first._check_timeout(0.1) == ""
