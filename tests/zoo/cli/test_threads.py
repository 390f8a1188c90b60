"""The threads of a command follow the load, unless the user has chosen them."""

import os
import sys

import psutil
import pytest
import torch

from registry.io import checkpoint
from registry.runtime import threads as stored
from zoo.cli import threads


@pytest.fixture
def configure(monkeypatch, tmp_path):
    """Return the variables that a fresh command ends up with, on cores with these loads in %."""

    def run(loads, allowed=None, physical=None, **variables):
        with monkeypatch.context() as patch:
            patch.delitem(sys.modules, "torch")
            patch.setattr(os, "environ", variables)
            patch.setattr(psutil, "cpu_percent", lambda *_, **__: loads)
            patch.setattr(threads, "_count_physical_cores", lambda: physical or len(loads))
            patch.setattr(threads, "CGROUP_ROOT", tmp_path)
            cores = allowed or set(range(len(loads)))
            patch.setattr(os, "sched_getaffinity", lambda _: cores, raising=False)
            before = dict(variables)
            with threads.configure_threads():
                during = dict(variables)
        assert variables == before
        return during

    return run


@pytest.mark.parametrize(
    ("loads", "count"),
    [
        ([3, 5], None),
        ([60, 5], None),
        ([100, 4], "1"),
        ([100, 100], "1"),
        ([100, 100, *[5] * 6], None),
        ([*[100] * 5, 0, 0, 0], "3"),
    ],
)
def test_a_command_takes_the_idle_cores_of_a_busy_machine(configure, loads, count):
    assert configure(loads).get("OMP_NUM_THREADS") == count


def test_only_the_cores_count_that_the_command_may_use(configure):
    assert configure([100] * 6 + [0, 0], allowed={6, 7})["OMP_NUM_THREADS"] == "2"


def test_hyperthreads_and_slow_cores_are_not_idle_cores(configure):
    assert configure([100] * 5 + [0] * 11, physical=8)["OMP_NUM_THREADS"] == "3"
    assert configure([100] * 4 + [10] * 6, physical=4)["OMP_NUM_THREADS"] == "1"


@pytest.mark.parametrize("load", [0, 50])
@pytest.mark.parametrize(
    "files",
    [{"cpu.max": "400 100"}, {"cpu/cpu.cfs_quota_us": "400", "cpu/cpu.cfs_period_us": "100"}],
)
def test_a_container_keeps_to_its_quota(configure, tmp_path, files, load):
    (tmp_path / "cpu").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert configure([load] * 128)["OMP_NUM_THREADS"] == "4"


@pytest.mark.parametrize("tasks", ["1", "2"])
def test_a_job_of_one_task_chooses_its_threads(configure, tasks):
    variables = configure([0, 0], SLURM_PROCID="0", SLURM_STEP_NUM_TASKS=tasks)
    assert (stored.AUTOMATIC_VARIABLE in variables) == (tasks == "1")


@pytest.mark.parametrize("name", ["OMP_NUM_THREADS", "MKL_NUM_THREADS", "WORLD_SIZE"])
def test_the_settings_of_the_user_and_of_a_launcher_win(configure, name):
    given = {name: "2", "OMP_WAIT_POLICY": "ACTIVE"}
    assert configure([100, 100], **given) == given


def test_a_program_that_has_imported_torch_keeps_its_environment(monkeypatch):
    monkeypatch.setattr(os, "environ", {})
    with threads.configure_threads():
        assert os.environ == {}


@pytest.mark.promise("Threads")
def test_a_resumed_run_keeps_its_threads_unless_the_user_gives_others(
    configure, tiny_run, monkeypatch
):
    state = checkpoint.load(tiny_run / "last.pth")
    assert state[stored.THREADS_KEY] == 1
    state[stored.THREADS_KEY] = 2
    for given, expected in (({}, 2), ({"OMP_NUM_THREADS": "1"}, 1)):
        variables = configure([100, 100], **given)
        with monkeypatch.context() as patch:
            patch.setattr(os, "environ", variables)
            patch.setattr(os, "sched_getaffinity", lambda _: {0, 1}, raising=False)
            with stored.use_stored_threads(state, torch.device("cpu")):
                assert torch.get_num_threads() == expected
        assert torch.get_num_threads() == 1
