"""`benchmark serve`: a config that trains on request."""

import json
import subprocess
import sys

import pytest
import torch

from registry.config.loader import load_config
from tests.support.runs import CONFIG, ROOT, environment, write_config
from tools.benchmarks.step_server import StepServer, handle_requests
from tools.benchmarks.timing import time_variants


def test_what_is_asked_is_answered(tmp_path):
    file = write_config(tmp_path, text=CONFIG)
    steps = StepServer(load_config(file))
    weight = steps.module.pipeline.encoder.neck.weight
    before = weight.detach().clone()
    lines = ["info\n", "time 2\n", "\n", "time soon\n", "peak\n", "quit\n", "info\n"]
    info, time, *wrong, peak = handle_requests(steps, lines)
    assert info["parameters"] == sum(p.numel() for p in steps.module.pipeline.parameters())
    assert (info["batch_size"], info["dtype"]) == (4, "float32")
    assert len(time["seconds"]) == len(time["processor_seconds"]) == 2
    assert not weight.equal(before)
    assert [sorted(reply) for reply in wrong] == [["error"]] * 2
    assert peak["bytes"] >= 0


@pytest.mark.slow
def test_operations_grow_with_the_batch(tmp_path):
    file = write_config(tmp_path, text=CONFIG)
    small, large = (
        StepServer(load_config(file, {"train.batch_size": size})).flops()["flops"]
        for size in (2, 6)
    )
    assert large == 3 * small > 0


@pytest.mark.exhaustive
def test_the_command_talks_in_lines(tmp_path):
    file = write_config(tmp_path, text=CONFIG)
    words = [sys.executable, ROOT / "tools/benchmark.py", "serve", str(file), "--threads", "1"]
    done = subprocess.run(
        words, input="info\nquit\n", env=environment(), cwd=ROOT, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["threads"] == 1


def test_memory_and_operations_of_a_variant_are_counted():
    given = torch.ones(512, 512)  # 1 MiB

    def run():
        x = given
        for _ in range(3):  # two results live at a time; views and changes in place take nothing
            x = (x @ given).T.zero_()

    cost = time_variants({"": run}, 1, "cpu")[""]
    assert (cost.mib, cost.gflop) == (2, 3 * 2 * 512**3 / 1e9)
