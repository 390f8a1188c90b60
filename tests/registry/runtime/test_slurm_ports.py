"""Slurm jobs that share a node do not meet each other's processes."""

import os
import socket

import pytest
from torch import distributed as dist

from registry.errors import RunError
from registry.runtime.distributed import default_port, init_distributed


@pytest.fixture
def slurm(monkeypatch):
    variables = {"SLURM_JOB_ID": "71", "SLURM_STEP_ID": "0", "SLURM_NTASKS": "2"}
    variables |= {"SLURM_PROCID": "0", "SLURM_LOCALID": "0", "MASTER_ADDR": "127.0.0.1"}
    monkeypatch.setattr(os, "environ", {**os.environ, **variables})
    return os.environ


def test_neighbouring_jobs_and_steps_get_different_ports(slurm):
    ports = set()
    for job in range(4_000_000, 4_000_100):
        for step in range(10):
            slurm.update(SLURM_JOB_ID=str(job), SLURM_STEP_ID=str(step))
            ports.add(default_port("slurm"))
    assert len(ports) == 1000
    assert 1024 < min(ports) < max(ports) < 29500
    of_mpi = default_port("mpi")
    del slurm["SLURM_STEP_ID"]  # as on the node that has started mpirun
    assert default_port("mpi") == of_mpi
    del slurm["SLURM_JOB_ID"]
    assert default_port("mpi") == 29500


def test_the_first_process_names_a_port_that_is_in_use(slurm):
    with socket.create_server(("127.0.0.1", 0)) as other:
        slurm["MASTER_PORT"] = port = str(other.getsockname()[1])
        with pytest.raises(RunError, match=f"another program uses port {port} of 127.0.0.1"):
            init_distributed("slurm")


def test_a_process_that_reaches_another_job_ends_at_once(slurm):
    other = dist.TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False)
    other.set("slurm_job", "(70, 0)")
    slurm.update(MASTER_PORT=str(other.port), SLURM_PROCID="1")
    with pytest.raises(RunError, match="another program uses port"):
        init_distributed("slurm")
