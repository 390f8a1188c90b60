"""A Slurm cluster whose two nodes are loopback addresses, with its own config, key and ports."""

import os
import platform
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.support.runs import environment, free_port

NODES = ("127.0.0.2", "127.0.0.3")
PROGRAMS = ("munged", "slurmctld", "slurmd", "salloc", "srun", "sinfo", "scontrol")
CONFIG = """
ClusterName=test
SlurmctldHost={host}(127.0.0.1)
SlurmctldPort={ports[0]}
SlurmUser=root
AuthInfo=socket={folder}/munge
StateSaveLocation={folder}
SlurmctldPidFile={folder}/controller.pid
SlurmdPidFile={folder}/%n.pid
SlurmdSpoolDir={folder}/%n
CommunicationParameters=NoCtldInAddrAny,NoInAddrAny
ProctrackType=proctrack/pgid
MpiDefault=none
MailProg=/bin/true
SlurmdParameters=config_overrides
NodeName={nodes[0]} NodeHostname={host} NodeAddr=127.0.0.1 Port={ports[1]} CPUs=2
NodeName={nodes[1]} NodeHostname={host} NodeAddr=127.0.0.1 Port={ports[2]} CPUs=2
PartitionName=all Nodes=ALL Default=YES
"""


@contextmanager
def start_cluster():
    """Yield the environment in which Slurm's commands reach it; skip the test without Slurm."""
    if sys.platform != "linux" or not all(map(shutil.which, PROGRAMS)) or os.geteuid():
        pytest.skip("needs root, and the packages slurmctld, slurmd, slurm-client and munge")
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))  # short, for sockets
        env = {name: value for name, value in environment().items() if "SLURM" not in name}
        env["SLURM_CONF"] = str(folder / "slurm.conf")
        host, ports = platform.node().partition(".")[0], [free_port() for _ in range(3)]
        config = CONFIG.format(host=host, ports=ports, folder=folder, nodes=NODES)
        (folder / "slurm.conf").write_text(config)
        (folder / "key").write_bytes(secrets.token_bytes(128))
        (folder / "key").chmod(0o600)
        log = stack.enter_context((folder / "log").open("w"))

        def start(*words):
            daemon = subprocess.Popen(words, env=env, cwd=folder, stdout=log, stderr=log)
            stack.enter_context(daemon)
            stack.callback(daemon.kill)

        def wait_until(is_ready):
            deadline = time.monotonic() + 60
            while not is_ready():
                assert time.monotonic() < deadline, (folder / "log").read_text()
                time.sleep(0.05)

        def count_idle_nodes():
            words = ["sinfo", "--noheader", "--Node", "--format=%t"]
            states = subprocess.run(words, env=env, capture_output=True, text=True).stdout
            return states.split().count("idle")

        files = {"socket": "munge", "key-file": "key", "pid-file": "pid", "seed-file": "seed"}
        options = [f"--{option}={folder / name}" for option, name in files.items()]
        start("munged", "--foreground", "--force", *options)  # forced: the folder is private
        wait_until((folder / "munge").exists)
        start("slurmctld", "-D")
        for node in NODES:
            start("slurmd", "-D", "-N", node)
        wait_until(lambda: count_idle_nodes() == len(NODES))
        yield env
