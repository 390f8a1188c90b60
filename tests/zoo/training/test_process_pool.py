"""Jobs on several GPUs: one process on each, and this process on its own."""

import os
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest
import torch

from registry.runtime import device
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


def test_a_full_gpu_is_left_out_and_the_others_divide_its_share(monkeypatch, capsys):
    done = []

    class Process:  # runs the real worker, in this process
        def __init__(self, target, args):
            self.run, self.exitcode = lambda: target(*args), 0

        def start(self):
            try:
                self.run()
            except SystemExit as stop:
                self.exitcode = stop.code

        join = terminate = lambda self: None

    def work(jobs):
        done.append((os.environ["CUDA_VISIBLE_DEVICES"], "".join(jobs)))

    def free_bytes(_):
        return 2**27 if os.environ["CUDA_VISIBLE_DEVICES"] == "7" else 2**33

    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "4,7,5")
    context = SimpleNamespace(get_context=lambda _: SimpleNamespace(Process=Process))
    monkeypatch.setattr(process_pool, "multiprocessing", context)
    monkeypatch.setattr(process_pool, "_left_out", set())
    monkeypatch.setattr(process_pool, "select_device", lambda: torch.device("cuda"))
    monkeypatch.setattr(process_pool, "use_device", nullcontext)
    monkeypatch.setattr(process_pool, "exit_with_parent", lambda: None)
    monkeypatch.setattr(os, "setsid", lambda: None, raising=False)
    monkeypatch.setattr(device, "_probe_gpu", free_bytes)
    monkeypatch.setattr(device, "_working_gpus", MagicMock())  # each worker has its own
    monkeypatch.setattr(torch.cuda, "device_count", lambda: 3)
    monkeypatch.setattr(torch.cuda, "current_device", lambda: 0)
    run_in_processes(work, "abcdef")
    run_in_processes(work, "gh")
    here = "4,7,5"
    assert done == [("5", "cf"), (here, "ad"), ("5", "e"), (here, "b"), ("5", "h"), (here, "g")]
    [line] = capsys.readouterr().err.splitlines()
    assert line.startswith("leaving out a GPU, because the GPU (CUDA_VISIBLE_DEVICES=7) is full")
