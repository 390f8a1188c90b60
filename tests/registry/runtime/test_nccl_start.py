"""When NCCL is started, by two real processes. Their GPUs are pretended, and gloo stands in."""

import sys

import pytest

from tests.support.runs import start_two_ranks

pytestmark = pytest.mark.slow

# The arguments are the UUIDs of the visible GPUs. Each group that is made prints a line.
WITH_GPUS = """
import os, sys
from types import SimpleNamespace
import torch
from torch import distributed as dist
from registry.errors import ConfigError
from registry.runtime import device
from registry.runtime.distributed import init_distributed
from registry.runtime.work_sharing import init_work_sharing

uuids, current, backends, init = sys.argv[1:], [0], [], dist.init_process_group

def init_with_gloo(backend, *, device_id=None, **options):
    print(backend, device_id)
    backends.append(backend)
    init("gloo", **options)

dist.init_process_group, dist.get_backend = init_with_gloo, lambda: backends[-1]
device.find_gpu_problem = lambda _: None
torch.cuda.is_available, torch.cuda.device_count = lambda: True, lambda: len(uuids)
torch.cuda.set_device, torch.cuda.current_device = current.append, lambda: current[-1]
torch.cuda.get_device_properties = lambda index: SimpleNamespace(uuid=uuids[index])
try:
    {calls}
    dist.all_reduce(total := torch.ones(1))
    print(int(total), "processes")
except ConfigError as error:
    print(error)
sys.stdout.flush()
os._exit(0)
"""
TRAIN = "init_distributed('pytorch'); "
SHARE = "init_work_sharing('pytorch'); "


def printed(calls, *uuids):
    ranks = start_two_ranks([sys.executable, "-c", WITH_GPUS.format(calls=calls), *uuids])
    try:
        streams = [process.communicate(timeout=120) for process in ranks]
    finally:
        for process in ranks:
            process.kill()
    assert [process.returncode for process in ranks] == [0, 0], streams
    return [out.splitlines() for out, _ in streams]


def test_a_shared_gpu_is_refused_before_any_group_is_made():
    [first], [second] = printed(TRAIN, "only")
    assert first == second
    assert first.startswith("2 processes on ")
    assert "share 1 GPU, but training needs one for each" in first
    assert "--nproc_per_node=1" in first


def test_shared_work_needs_no_nccl():
    assert printed(SHARE, "only") == [["gloo None", "2 processes"]] * 2


@pytest.mark.parametrize(("before", "groups"), [("", []), (SHARE, ["gloo None"])])
def test_training_starts_nccl_once_on_the_gpu_of_each_process(before, groups):
    assert printed(before + 2 * TRAIN + SHARE, "first", "second") == [
        [*groups, f"cpu:gloo,cuda:nccl cuda:{rank}", "2 processes"] for rank in range(2)
    ]
