"""NCCL and torchrun. One GPU is enough; with more, two of them exchange gradients."""

import json
import os
import subprocess
import sys

import pytest
import torch

from registry.io import checkpoint
from tests.support.paths import ROOT
from tests.support.runs import SHORTEST, free_port, write_config

pytestmark = [pytest.mark.gpu, pytest.mark.usefixtures("real_gpu")]

# Each process gets the same batches, so that their mean gradient is that of one process.
STEPS_UNDER_DDP = """
import json, sys
import torch
from registry import load_config
from registry.runtime.distributed import init_distributed
from registry.runtime.precision import use_precision
from registry.training.engine.mmengine_runner import wrap_distributed
from registry.training.step import run_train_step
from tools.benchmarks.step_server import StepServer

def train(is_distributed):
    torch.manual_seed(0)
    options = {"width": 4, "train.batch_size": 4, "train.micro_batches": 2, "data.workers": 0}
    options |= {"train.amp": False, "train.compile": is_distributed}
    server = StepServer(load_config("fomm_puppets", options))
    model = server.module
    if is_distributed:
        model = wrap_distributed(model, sync_batch_norm=True)
    logs = [run_train_step(model, next(server.batches), server.optim_wrapper) for _ in range(4)]
    return [log["loss"].item() for log in logs]

init_distributed("pytorch")
with use_precision("float32"):
    result = {"alone": train(False), "ddp": train(True)}
result["backend"] = torch.distributed.get_backend()
if torch.distributed.get_rank() == 0:
    with open(sys.argv[1], "w") as file:
        json.dump(result, file)
torch.distributed.destroy_process_group()
"""
WAITING_HOOK = """
import torch
from registry.runtime.heartbeat import Heartbeat

heartbeat = Heartbeat(0, 1, "test")
torch.cuda._sleep(4 * 10**9)  # cycles; about two seconds
heartbeat.mark_step_end()
heartbeat.set_stage(1, "hooks")
assert heartbeat._waits_for_gpu()
torch.cuda.synchronize()
assert not heartbeat._waits_for_gpu()
heartbeat.end()
"""


def torchrun(count, *words, **variables):
    launcher = [sys.executable, "-m", "torch.distributed.run", f"--nproc_per_node={count}"]
    launcher += ["--master_addr=127.0.0.1", f"--master_port={free_port()}"]
    paths = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH")]))
    env = {**os.environ, "PYTHONPATH": paths, **variables}
    command = [*launcher, *map(str, words)]
    return subprocess.run(command, env=env, capture_output=True, text=True, timeout=400)


def first_gpu_only():
    return {"CUDA_VISIBLE_DEVICES": os.environ.get("CUDA_VISIBLE_DEVICES", "0").split(",")[0]}


def test_a_compiled_step_under_ddp_and_nccl_equals_a_plain_one(tmp_path, record_property):
    (tmp_path / "steps.py").write_text(STEPS_UNDER_DDP)
    count = min(torch.cuda.device_count(), 2)
    finished = torchrun(count, tmp_path / "steps.py", tmp_path / "result.json")
    assert finished.returncode == 0, finished.stderr
    result = json.loads((tmp_path / "result.json").read_text())
    record_property("losses", result)
    assert "nccl" in result["backend"]
    assert result["ddp"][0] == pytest.approx(result["alone"][0], rel=1e-3)
    assert result["ddp"] == pytest.approx(result["alone"], rel=0.02)


def test_the_heartbeat_sees_that_a_hook_waits_for_the_gpu(tmp_path):
    (tmp_path / "wait.py").write_text(WAITING_HOOK)
    finished = torchrun(1, tmp_path / "wait.py")
    assert finished.returncode == 0, finished.stderr


def test_torchrun_trains_with_a_process_for_each_gpu(tmp_path):
    words = ["train", write_config(tmp_path, text=SHORTEST), "--work-dir", tmp_path / "run"]
    finished = torchrun(min(torch.cuda.device_count(), 2), "-m", "zoo", *words)
    assert finished.returncode == 0, finished.stderr
    assert checkpoint.load(tmp_path / "run/last.pth")["iteration"] == 2


def test_two_processes_cannot_train_on_one_gpu(tmp_path):
    words = ["train", write_config(tmp_path, text=SHORTEST), "--work-dir", tmp_path / "run"]
    finished = torchrun(2, "-m", "zoo", *words, **first_gpu_only())
    assert finished.returncode != 0
    assert "share 1 GPU, but training needs one for each" in finished.stderr


def test_two_processes_can_evaluate_on_one_gpu():
    options = ["--cfg-options", "evaluate.max_items=8", "evaluate.fit_items=16"]
    words = ["evaluate", "keypointgan-puppets", *options, "evaluate.batch_size=4"]
    finished = torchrun(2, "-m", "zoo", *words, **first_gpu_only())
    assert finished.returncode == 0, finished.stderr
    assert "% of" in finished.stdout
