"""Take a release from git, and call functions in a process that has imported it."""

import io
import os
import pickle
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from tests.support.paths import ROOT

COMMITS = {  # a clone or a fork may lack the tags
    "0.7.0": "eeee1dbcec6f568e380630a0e9f9bb3c5ea8dc6e",
    "0.8.0": "ba4ca00546f5b511b8a95acc20516b4aa2f0152e",
    "0.9.0": "46659239a454085dcd0c2c4b72f21d267f2395e3",
}
THIS_TREE = str(ROOT)
LATER_RELEASE = os.environ.get("LATER_RELEASE", THIS_TREE)
REFUSALS = ("ConfigError", "MisfitError")
SOURCE_FOLDERS = ("registry", "components", "zoo", "configs")


class ReleaseError(Exception):
    """A call has raised an error. The first line states it, and its traceback follows."""

    @property
    def is_refusal(self):
        return str(self).startswith(REFUSALS)


class Release:
    """A process that stays for many calls, since importing torch takes longer than a tiny run.

    Args:
        name: a version of ``COMMITS``, a commit, or the folder of a checkout.
        home: an empty folder for its source, caches and log.
    """

    def __init__(self, name, home):
        self.log = home / "log.txt"
        source = ROOT / name
        if not source.is_dir():
            source = extract(COMMITS.get(name, name), home / "source")
        environment = os.environ | {
            "CUDA_VISIBLE_DEVICES": "",
            "HF_HUB_CACHE": str(home / "hub"),
            "HF_HUB_OFFLINE": "1",
            "KEYPOINT_ZOO_FEATURE_CACHE": str(home / "features"),
            "KEYPOINT_ZOO_HOME": str(home / "zoo"),
            "OMP_NUM_THREADS": "1",
            "PYTHONDONTWRITEBYTECODE": "",  # or each process would compile its libraries again
        }
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "tests.support.releases.worker", source.resolve()],
                cwd=ROOT,
                env=environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
            )

    def call(self, function, *arguments):
        """Return what a module's function gives in this release, in the current folder."""
        pickle.dump((Path.cwd(), pickle.dumps((function, arguments))), self.process.stdin)
        self.process.stdin.flush()
        try:
            result, error = pickle.load(self.process.stdout)
        except EOFError:
            pytest.fail(f"the process of a release has ended; see {self.log}")
        if error:
            raise ReleaseError(error)
        return result

    def close(self):
        self.process.kill()
        self.process.communicate()


def extract(commit, folder):
    """Write the source of a commit into a folder and return that, or skip the calling test."""
    command = ["git", "archive", "--format=zip", "-0", commit, *SOURCE_FOLDERS]
    try:
        archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=True).stdout
    except (FileNotFoundError, subprocess.CalledProcessError):
        pytest.skip(f"needs git and the commit {commit}; try `git fetch --unshallow`")
    with zipfile.ZipFile(io.BytesIO(archive)) as files:
        files.extractall(folder)
    return folder
