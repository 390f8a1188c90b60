"""Real launchers on the loopback interface: torchrun, Open MPI and Slurm."""

import os
import shutil
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from torch import distributed as dist

from registry.errors import ConfigError
from registry.io import checkpoint
from registry.runtime import distributed
from tests.support import processes, slurm
from tests.support.runs import ROOT, environment, free_port, train_command
from tests.support.tiny.interruptible_run import CONFIG

# In the first attempt, the second process dies. In the next it is late, so that the first one would
# find its old address. All attempts have the same count, as on a node that restarts for another.
RESTARTED = """
import os, sys, time
from pathlib import Path
import torch
from torch import distributed as dist
from registry.runtime.distributed import init_distributed

folder, rank = Path(sys.argv[1]), os.environ["RANK"]
attempt = os.environ.pop("TORCHELASTIC_RESTART_COUNT")
if (attempt, rank) == ("1", "1"):
    time.sleep(1)
init_distributed("none")
dist.all_reduce(total := torch.ones(1))
(folder / f"attempt{attempt}_rank{rank}").write_text(str(int(total)))
dist.barrier()
if (attempt, rank) == ("0", "1"):
    os._exit(1)
"""


@pytest.mark.slow
def test_torchrun_restarts_the_processes(tmp_path):
    (tmp_path / "restarted.py").write_text(RESTARTED)
    words = [sys.executable, "-m", "torch.distributed.run", "--nproc_per_node=2"]
    words += ["--rdzv_backend=c10d", "--rdzv_endpoint=127.0.0.1:0", "--local_addr=127.0.0.1"]
    # Forks need not import torch again.
    words += ["--max-restarts=1", "--start_method=fork", "--run_path", tmp_path / "restarted.py"]
    torchrun = processes.start([*words, tmp_path], env=environment(), cwd=ROOT)
    _, said = torchrun.communicate(timeout=60)
    assert torchrun.returncode == 0, said
    assert [file.read_text() for file in tmp_path.glob("attempt*")] == ["2"] * 4


def test_attempts_are_told_apart_whoever_has_died_and_whenever():
    store, deadline = dist.HashStore(), time.monotonic() + 30

    def meet(*ranks):
        with ThreadPoolExecutor(len(ranks)) as pool:
            futures = []
            for rank in ranks:
                arguments = (store, rank, len(ranks), deadline)
                futures.append(pool.submit(distributed._agree_on_attempt, *arguments))
                time.sleep(0.03)
            return {future.result() for future in futures}

    prefixes = [meet(1, 0)]
    for alone in range(3):  # the others die before they come
        with pytest.raises(TimeoutError):
            distributed._agree_on_attempt(store, alone, 3, deadline=0)
    prefixes += [meet(0, 1, 2), meet(2, 1, 0)]
    assert [len(each) for each in prefixes] == [1, 1, 1]
    assert len(set.union(*prefixes)) == 3


@pytest.mark.slow
@pytest.mark.promise("A preempted run saves its state")
def test_mpirun_passes_on_sigusr1_and_the_run_saves(tmp_path):
    if not shutil.which("ompi_info") or not shutil.which("mpirun"):
        pytest.skip("needs Open MPI's mpirun, from the package openmpi-bin")
    (tmp_path / "tiny.py").write_text(f'"""Tiny."""\n{CONFIG.partition("    hooks=")[0]})\n')
    options = ["train.iterations=1000000", "train.checkpoint_every=0", "train.timeout=600"]
    words = train_command(tmp_path / "tiny.py", tmp_path / "work", "--launcher", "mpi")
    words += ["--cfg-options", *options, "data.workers=1"]  # a loader process gets the signal too
    mpirun = ["mpirun", "-n", "2", "--allow-run-as-root", "--oversubscribe", "--bind-to", "none"]
    env = {**environment(), "MASTER_ADDR": "127.0.0.1", "MASTER_PORT": free_port()}
    env["OMPI_MCA_oob_tcp_if_include"] = "127.0.0.0/8"
    scalars, log = tmp_path / "work/scalars.jsonl", tmp_path / "output"
    with (
        log.open("w") as output,
        subprocess.Popen([*mpirun, *words], env=env, cwd=ROOT, stdout=output, stderr=output) as job,
    ):
        try:
            while job.poll() is None and not (scalars.is_file() and scalars.read_text()):
                time.sleep(0.05)
            job.send_signal(signal.SIGUSR1)
            job.wait(120)
        finally:
            job.terminate()
    assert job.returncode == 128 + signal.SIGUSR1, log.read_text()
    assert "Traceback" not in log.read_text()
    state = checkpoint.load(tmp_path / "work/last.pth")
    assert state["iteration"] == len(scalars.read_text().splitlines())
    assert len(state["ranks"]) == 2


@pytest.fixture(scope="module")
def cluster():
    with slurm.start_cluster() as env:
        yield env


TASK = """
import os
import torch
from registry.runtime.distributed import init_distributed

os.environ["PATH"] = ""  # no scontrol, as in a container
init_distributed("slurm")
torch.distributed.all_reduce(total := torch.ones(1))
os.write(1, f"{os.environ['MASTER_ADDR']} {int(total)}\\n".encode())
os._exit(0)
"""


@pytest.mark.slow
def test_a_step_on_the_second_node_of_a_job_meets_there(cluster):
    node = slurm.NODES[1]
    words = ["salloc", "--nodes=2", "--ntasks=4", "srun", "--nodes=1", "--ntasks=2", "-w", node]
    done = subprocess.run(
        [*words, sys.executable, "-c", TASK],
        env=cluster | {"MASTER_PORT": free_port()},
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert done.stdout.splitlines() == [f"{node} 2"] * 2, done.stderr


@pytest.mark.slow
def test_the_first_node_is_that_of_scontrol(cluster, monkeypatch):
    for nodes in "a", "a1,b2", "gpu[07-09,12],cpu1", "n[9,11-12]", "a,b[1-2]", "r[1-2]n[03-04]":
        words = ["scontrol", "show", "hostnames", nodes]
        expected = subprocess.check_output(words, env=cluster, text=True).split()[0]
        monkeypatch.setenv("SLURM_STEP_NODELIST", nodes)
        assert distributed._find_first_node("slurm", 2) == expected


def test_a_batch_script_without_srun_is_told_what_to_do(monkeypatch):
    variables = {"SLURM_PROCID": "0", "SLURM_LOCALID": "0", "SLURM_NTASKS": "2"}
    monkeypatch.setattr(os, "environ", {**variables, "SLURM_NODELIST": "localhost", "PATH": ""})
    with pytest.raises(ConfigError, match="with srun, or set MASTER_ADDR"):
        distributed.init_distributed("slurm")
