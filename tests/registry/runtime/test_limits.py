"""The limits of containers and jobs: cgroups and shared memory."""

import shutil

import numpy as np
import pytest

from registry.data import shared_memory
from registry.data.loader import iter_batches
from registry.errors import as_run_error
from registry.runtime import workers
from zoo.cli import threads

MEGABYTE = 2**20
VERSION_1 = {
    "own": "5:cpuset:/other\n4:memory:/slurm/job/step\n3:cpu,cpuacct:/slurm/job/step\n0::/\n",
    "memory/memory.limit_in_bytes": "9223372036854771712\n",  # the kernel's way to say none
    "memory/slurm/job/memory.limit_in_bytes": "4000\n",
    "cpu/cpu.cfs_quota_us": "-1\n",
    "cpu/cpu.cfs_period_us": "100000\n",
    "cpu/slurm/job/cpu.cfs_quota_us": "250000\n",
    "cpu/slurm/job/cpu.cfs_period_us": "100000\n",
}
VERSION_2 = {
    "own": "0::/slurm/job/step\n",
    "slurm/cpu.max": "800000 100000\n",
    "slurm/job/cpu.max": "250000 100000\n",
    "slurm/job/memory.max": "4000\n",
    "slurm/job/step/cpu.max": "max 100000\n",
}


@pytest.mark.parametrize("files", [VERSION_1, VERSION_2], ids=["1", "2"])
def test_the_limits_of_a_nested_group_are_found(files, tmp_path, monkeypatch):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    for module in (workers, threads):
        monkeypatch.setattr(module, "CGROUP_ROOT", tmp_path)
        monkeypatch.setattr(module, "OWN_CGROUP", tmp_path / "own")
    monkeypatch.setattr(workers, "count_usable_cores", lambda: 64)
    assert workers.count_fitting_workers(1500) == 2
    assert workers.count_granted_cores() == threads._read_quota() == 3


class Pairs:
    """A batch of 64 has 6 MB."""

    def sample(self, index, rng):
        return dict.fromkeys(("source", "target"), np.zeros((128, 128, 3), np.uint8))


@pytest.mark.filterwarnings("ignore:This DataLoader will create")
@pytest.mark.parametrize(("megabytes", "expected"), [(8, 0), (64, 3), (1024, 8)])
def test_the_workers_of_scoring_fit_the_shared_memory(megabytes, expected, tmp_path, monkeypatch):
    monkeypatch.setattr(shared_memory, "SHARED_MEMORY", tmp_path)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: (2**30, 0, megabytes * MEGABYTE))
    loader = iter_batches(Pairs(), range(6400), 64, workers=8)
    assert loader.num_workers == expected
    assert expected == 0 or (expected * loader.prefetch_factor + 2) * 6 < megabytes


@pytest.mark.parametrize(
    "text",
    [
        "unable to allocate shared memory(shm) for file </torch_9_1_0>: No space left on device",
    ],
)
def test_a_lack_of_shared_memory_is_named(text):
    error = RuntimeError(f"Caught RuntimeError in DataLoader worker process 0.\n{text}")
    assert "--shm-size" in str(as_run_error(error))
