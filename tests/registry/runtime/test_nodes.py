"""Two nodes as network namespaces, each of which knows its own name as a loopback address."""

import json
import os
import shutil
import socket
import subprocess
import sys
from contextlib import ExitStack
from datetime import timedelta
from threading import Thread

import pytest
from torch import distributed as dist

from registry.errors import RunError
from registry.runtime import distributed, heartbeat
from tests.support.paths import ROOT
from tests.support.runs import CONFIG, environment, write_config
from zoo.evaluation.evaluate import score

ADDRESSES = ("192.0.2.1", "192.0.2.2")  # exist only on the link between the two namespaces
BECOME_NODE = 'hostname "$0" && mount --bind "$0.hosts" /etc/hosts && exec "$@"'
TRAIN = ["-m", "zoo", "train", "tiny.py", "--work-dir", "run", "--launcher", "pytorch"]
TRAIN += ["--cfg-options", "train.iterations=3", "train.ema=None", "evaluate.batch_size=2"]


def ip(line):
    subprocess.run(["ip", *line.split()], check=True, capture_output=True)


@pytest.fixture
def start_on_node(tmp_path):
    """Return a function that starts Python on node 0 or 1."""
    if not (shutil.which("ip") and shutil.which("unshare")):
        pytest.skip("needs ip and unshare")
    names = [f"keypoint-zoo-{os.getpid()}-{node}" for node in range(2)]
    write_config(tmp_path, text=CONFIG)

    def start(node, words, **variables):
        inside = ["ip", "netns", "exec", names[node], "unshare", "--uts", "--mount"]
        command = [*inside, "sh", "-c", BECOME_NODE, f"node{node}", sys.executable, *words]
        env = {**environment(), "PYTHONPATH": str(ROOT), "RANK": str(node), "LOCAL_RANK": "0"}
        env |= {"WORLD_SIZE": "2", "MASTER_ADDR": "node0", "MASTER_PORT": "29500", **variables}
        process = subprocess.Popen(
            command, cwd=tmp_path, env=env, stderr=subprocess.PIPE, text=True
        )
        stack.enter_context(process)
        stack.callback(process.terminate)
        return process

    with ExitStack() as stack:
        try:
            for name in names:
                ip(f"netns add {name}")
                stack.callback(ip, f"netns delete {name}")
            ip(f"-n {names[0]} link add link0 type veth peer name link1 netns {names[1]}")
        except subprocess.CalledProcessError:
            pytest.skip("needs the right to make network namespaces")
        for node, name in enumerate(names):
            ip(f"-n {name} address add {ADDRESSES[node]}/30 dev link{node}")
            ip(f"-n {name} link set link{node} up")
            ip(f"-n {name} link set lo up")
            other = f"{ADDRESSES[1 - node]} node{1 - node}"
            hosts = f"127.0.0.1 localhost\n127.0.1.1 node{node}\n{other}\n"
            (tmp_path / f"node{node}.hosts").write_text(hosts)
        yield start


def finish(process, status=0):
    _, said = process.communicate(timeout=400)
    assert process.returncode == status, said
    assert "Traceback" not in said
    return said


@pytest.mark.exhaustive
def test_they_train_score_and_leave_together(start_on_node, tmp_path):
    first, second = (start_on_node(node, TRAIN) for node in range(2))
    finish(second)
    assert (tmp_path / "run/held_out.gif").is_file()  # the last work of the first
    finish(first)
    [shared] = json.loads((tmp_path / "run/metrics.json").read_text())
    [alone] = score(tmp_path / "run")
    assert shared["value"] == pytest.approx(alone["value"], rel=1e-7)
    assert shared["baselines"] == pytest.approx(alone["baselines"])


@pytest.mark.exhaustive
def test_torchrun_with_its_endpoint_on_the_second_node(start_on_node, tmp_path):
    torchrun = ["-m", "torch.distributed.run", "--nnodes=2", "--rdzv_backend=c10d"]
    torchrun += ["--rdzv_endpoint=node1:29400", "--rdzv_id=test"]
    for process in [start_on_node(node, [*torchrun, *TRAIN]) for node in range(2)]:
        finish(process)
    assert json.loads((tmp_path / "run/metrics.json").read_text())[0]["n"] == 8
    predict = ["-m", "zoo", "predict", "run", "run/held_out.gif", "--out", "results"]
    for process in [start_on_node(node, [*torchrun, *predict]) for node in range(2)]:
        finish(process)
    assert list((tmp_path / "results").glob("held_out*.csv"))


@pytest.mark.exhaustive
def test_a_wrong_interface_ends_both_with_advice(start_on_node):
    for process in [start_on_node(node, TRAIN, GLOO_SOCKET_IFNAME="lo") for node in range(2)]:
        assert "Set GLOO_SOCKET_IFNAME" in finish(process, status=1).splitlines()[-1]


@pytest.fixture
def launcher_store(monkeypatch):
    """The store of torchrun, and the variables of its first process of two."""
    store = dist.TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False)
    variables = {"MASTER_ADDR": "127.0.0.1", "MASTER_PORT": str(store.port), "WORLD_SIZE": "2"}
    variables |= {"RANK": "0", "LOCAL_RANK": "0", "TORCHELASTIC_USE_AGENT_STORE": "True"}
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(distributed, "RENDEZVOUS_TIMEOUT", timedelta(seconds=1))
    return store


@pytest.mark.slow
def test_a_node_that_never_comes_is_named(launcher_store):
    with pytest.raises(RunError, match=r"within 0:00:01 .*process 1 of 2 is missing"):
        distributed.init_distributed("pytorch")


@pytest.mark.slow
def test_without_torchrun_the_first_node_gives_up_too(launcher_store, monkeypatch):
    monkeypatch.delenv("TORCHELASTIC_USE_AGENT_STORE")
    monkeypatch.setenv("MASTER_PORT", "0")  # any free one
    with pytest.raises(RunError, match="did not find each other within 0:00:01"):
        distributed.init_distributed("pytorch")


@pytest.mark.slow
def test_a_first_node_that_never_comes_is_named(launcher_store, monkeypatch):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        monkeypatch.setenv("MASTER_PORT", str(closed.getsockname()[1]))
        monkeypatch.setenv("RANK", "1")
        with pytest.raises(RunError, match=r"within 0:00:01 at 127\.0\.0\.1:"):
            distributed.init_distributed("pytorch")


@pytest.mark.slow
def test_independent_processes_wait_for_each_other(launcher_store, monkeypatch):
    monkeypatch.setattr(heartbeat, "HEARTBEAT_INTERVAL_S", 0.02)
    beats = [heartbeat.Heartbeat(rank, 2, "test") for rank in range(2)]
    for each in beats:
        each.end()
    waiting = Thread(target=beats[0].wait_for_peers, daemon=True)
    waiting.start()
    waiting.join(0.3)
    assert waiting.is_alive()
    beats[1].wait_for_peers()
    waiting.join(30)
    assert not waiting.is_alive()
