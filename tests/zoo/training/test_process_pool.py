"""Jobs on several GPUs: one process on each, and this process on its own."""

import os
from types import SimpleNamespace

import pytest
import torch

from zoo.training import process_pool
from zoo.training.process_pool import run_in_processes


@pytest.mark.parametrize(
    ("visible", "current", "expected"),
    [
        (None, 0, {"here": "ad", "1": "be", "2": "c"}),
        ("4,7,5", 0, {"here": "ad", "7": "be", "5": "c"}),
        ("4,7,5", 1, {"here": "ad", "4": "be", "5": "c"}),
    ],
)
def test_no_worker_starts_on_the_gpu_of_this_process(visible, current, expected, monkeypatch):
    shares, events = {}, []

    class Process:
        exitcode = 0

        def __init__(self, target, args):
            self.jobs = args[1]

        def start(self):
            shares[os.environ["CUDA_VISIBLE_DEVICES"]] = self.jobs
            events.append("start")

        def join(self):
            events.append("join")

        def terminate(self):
            pass

    def work(jobs):
        shares["here"] = jobs
        events.append(os.environ.get("CUDA_VISIBLE_DEVICES"))

    monkeypatch.delenv("CUDA_VISIBLE_DEVICES", raising=False)
    if visible:
        monkeypatch.setenv("CUDA_VISIBLE_DEVICES", visible)
    context = SimpleNamespace(get_context=lambda _: SimpleNamespace(Process=Process))
    monkeypatch.setattr(process_pool, "multiprocessing", context)
    monkeypatch.setattr(process_pool, "select_device", lambda: torch.device("cuda"))
    monkeypatch.setattr(torch.cuda, "device_count", lambda: 3)
    monkeypatch.setattr(torch.cuda, "current_device", lambda: current)
    run_in_processes(work, "abcde")
    assert shares == expected
    assert events[:4] == ["start", "start", visible, "join"]  # all three work at the same time
