"""Running a command in this process, and checking how it refuses input."""

import runpy
import subprocess
import sys

import pytest

from tests.support.runs import ROOT


def inside(tool, *words, monkeypatch, capsys):
    """Run a tool in this process, without the seconds that importing torch takes."""
    monkeypatch.setattr(sys, "argv", [tool, *map(str, words)])
    with pytest.raises(SystemExit) as caught:
        runpy.run_path(str(ROOT / "tools" / f"{tool}.py"), run_name="__main__")
    captured = capsys.readouterr()
    return subprocess.CompletedProcess(words, caught.value.code, captured.out, captured.err)


def assert_refused(done, *texts):
    """One line that says everything, and no traceback."""
    assert done.returncode == 2, done.stderr
    assert "Traceback" not in done.stdout + done.stderr
    lines = done.stderr.splitlines()
    (error,) = [line for line in lines if line.startswith("error: ")]
    assert lines[-1] == error
    for text in texts:
        assert str(text) in error
    return error
