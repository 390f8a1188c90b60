"""The main commands on an SMB share and on NFS without locks, simulated by a preloaded library."""

import shutil
import subprocess
import sys

import pytest

from tests.support.paths import ROOT
from tests.support.runs import environment

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux" or not shutil.which("g++"), reason="needs g++"),
]

COMMANDS = """
import fcntl, os, sqlite3
from pathlib import Path
import pytest
from registry.io.locks import exclusive_lock
from tests.support.tiny.walking_animal import annotated, prepare_walk
from zoo.cli import main

with pytest.raises(OSError), open("probe", "w") as file:  # the simulation is at work
    fcntl.flock(file, fcntl.LOCK_EX)
    Path("probe").write_text("through another descriptor")
with pytest.raises(sqlite3.OperationalError):
    sqlite3.connect("probe.sqlite", timeout=0).execute("CREATE TABLE a (b)")

annotated(prepare_walk(Path.cwd()), frames=8)
tiny = "--cfg-options image_size=32 train.iterations=2 train.amp=False"
train = f"train factorized_video --work-dir run {tiny} data.train.root=set train.batch_size=2"
with exclusive_lock(Path("run/.claim")):
    assert main(train.split()) == 2
for command in (
    f"{train} train.panels_every=0 train.measure_images=False data.workers=0",
    f"fit set --out fitted {tiny} width=4 model.encoder.levels=2 model.feature_encoder=none "
    "model.instance_detector=none num_unlabelled=4 min_labels_for_split=8",
    "predict fitted set --out results --format sleap-h5",
):
    assert main(command.split()) == 0, command
import zoo
print(zoo.Tracks.load(next(Path("results").glob("*.h5"))).xy.shape)
"""


@pytest.fixture(scope="module")
def library(tmp_path_factory):
    file = tmp_path_factory.mktemp("share") / "share.so"
    source = ROOT / "tests/support/network_share.cpp"
    subprocess.run(["g++", "-shared", "-fPIC", "-o", file, source, "-ldl"], check=True)
    return file


@pytest.mark.exhaustive
@pytest.mark.parametrize("locks", ["mandatory", "none"])
def test_prepare_train_fit_and_predict_finish(library, tmp_path, locks):
    share = {"LD_PRELOAD": str(library), "SHARE_ROOT": str(tmp_path), "SHARE_LOCKS": locks}
    env = {**environment(), **share, "PYTHONPATH": str(ROOT)}
    words = [sys.executable, "-c", COMMANDS]
    done = subprocess.run(words, cwd=tmp_path, env=env, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert done.stdout.endswith("(60, 1, 2, 2)\n")
    assert "Wait for it" in done.stderr
    assert ("has no locks" in done.stderr) == (locks == "none")
    assert not list(tmp_path.rglob(".*"))
