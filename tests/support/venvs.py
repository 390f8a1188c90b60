"""Virtual environments that borrow the running interpreter's packages: nothing is downloaded."""

import os
import subprocess
import sys
import venv
from importlib.util import find_spec
from pathlib import Path
from unittest.mock import patch

from tests.support import processes
from tests.support.paths import ROOT

OFFLINE = ("--no-deps", "--no-build-isolation", "--no-index")


def make_venv(folder: Path) -> Path:
    """Make an environment in which this checkout, and all it needs, can be imported.

    Returns:
        Its interpreter.
    """
    venv.create(folder, with_pip=find_spec("pip") is None, symlinks=os.name != "nt")
    python = folder / ("Scripts" if os.name == "nt" else "bin") / "python"
    borrowed = [str(ROOT), *(path for path in sys.path if Path(path).is_dir())]
    Path(site_packages(python), "borrowed.pth").write_text("\n".join(borrowed))
    return python


def site_packages(python: Path) -> str:
    """Return the folder into which pip installs."""
    return run(python, "-c", "import sysconfig; print(sysconfig.get_path('purelib'))").strip()


def pip(python: Path, command: str, *words: str | Path) -> None:
    """Run a command of pip."""
    # uv installs pip and the build backends without bytecode, so every call would compile them.
    with patch.dict(os.environ, PYTHONDONTWRITEBYTECODE=""):
        run(python, "-m", "pip", command, "--quiet", "--disable-pip-version-check", *words)


def run(python: Path, *words: str | Path, cwd: Path | None = None) -> str:
    """Run the interpreter, which has to succeed, and return what it prints."""
    result = subprocess.run([python, *words], cwd=cwd, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def run_forked(python: Path, *words: str | Path, cwd: Path) -> str:
    """Like ``run``, in a process that has imported torch and sees what pip has installed."""
    env = {**os.environ, "PYTHONPATH": site_packages(python)}
    result = processes.run([sys.executable, *words], env=env, cwd=cwd)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout
