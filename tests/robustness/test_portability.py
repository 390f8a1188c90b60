"""Windows: its missing modules and its rules for open files, simulated where they do not apply."""

import ast
import errno
import os
import re
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

from components.data.media.video_writer import write_video
from components.data.sources import native_datasets
from components.visualization.images import write_png
from registry import ConfigError
from registry.io import atomic, locks
from registry.runtime import progress, shell
from tests.support.frames import iter_frames
from tests.support.platforms import posix_only
from tests.support.runs import ROOT, environment

POSIX_MODULES = {"fcntl", "grp", "pty", "pwd", "resource", "termios", "tty"}
POSIX_NAMES = {
    *(f"os.{name}" for name in ("fork", "geteuid", "getuid", "killpg", "mkfifo", "sysconf")),
    *(f"signal.SIG{name}" for name in ("ALRM", "HUP", "KILL", "PIPE", "STOP", "USR1", "XFSZ")),
}


def posix_uses(node):
    """Yield the POSIX-only modules and names that importing a file evaluates unconditionally."""
    if isinstance(node, ast.Import):
        yield from POSIX_MODULES & {alias.name for alias in node.names}
    elif isinstance(node, ast.ImportFrom):
        yield from POSIX_MODULES & {node.module}
    elif isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
        yield from POSIX_NAMES & {f"{node.value.id}.{node.attr}"}
    elif isinstance(node, (ast.FunctionDef, ast.Lambda)):
        for child in (*getattr(node, "decorator_list", ()), node.args):
            yield from posix_uses(child)
    elif not isinstance(node, (ast.If, ast.Try)):
        for child in ast.iter_child_nodes(node):
            yield from posix_uses(child)


def test_no_module_or_test_needs_posix_to_be_imported():
    sample = "import pty\ndef f(a=signal.SIGKILL):\n    import resource"
    assert list(posix_uses(ast.parse(sample))) == ["pty", "signal.SIGKILL"]
    files = [*ROOT.glob("tests/*.py")]  # tests/attacks holds scripts for Linux, not tests
    for package in ("registry", "components", "zoo", "tools"):
        files += (ROOT / package).rglob("*.py")
    suspects = re.compile(rf"\b({'|'.join(POSIX_MODULES | POSIX_NAMES)})\b")
    sources = {file: file.read_text(encoding="utf-8") for file in files}
    found = [
        f"{file.relative_to(ROOT)}: {name}"
        for file, source in sources.items()
        if suspects.search(source)
        for name in posix_uses(ast.parse(source))
    ]
    assert found == []


WITHOUT_POSIX = """
import builtins, sys

def without_posix(name, scope=None, *args, original=builtins.__import__, **kwargs):
    # torch and the standard library tell the system by its name, and do need these modules here
    importer = (scope or {}).get("__name__", "").partition(".")[0]
    if name in ("fcntl", "resource") and importer in ("registry", "components", "zoo", "filelock"):
        raise ModuleNotFoundError(f"No module named {name!r}")
    return original(name, scope, *args, **kwargs)

builtins.__import__ = without_posix
from registry.io import locks
from zoo.cli import main

locks.WINDOWS = True
for command in sys.argv[1:]:
    assert main(command.split()) == 0, command
"""


@pytest.mark.exhaustive
def test_commands_work_without_fcntl_and_resource(tmp_path):
    frames = np.full((12, 64, 96, 3), 200, np.uint8)
    for index, frame in enumerate(frames):
        frame[24:40, 8 + 5 * index : 24 + 5 * index] = 20
    write_video(tmp_path / "clip.mp4", frames, 25)
    commands = [
        "prepare video clip.mp4 --workers 0",
        "train factorized_video --cfg-options image_size=32 train.iterations=2 train.batch_size=2 "
        "train.amp=False train.panels_every=0 data.workers=0",
        "predict work_dirs/factorized_video clip.mp4 --crop --out results",
        "pull factorized-puppets --dest a/b",
    ]
    result = subprocess.run(
        [sys.executable, "-c", WITHOUT_POSIX, *commands],
        cwd=tmp_path,
        env={**environment(), "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
    )
    assert result.returncode == 0, result.stderr
    (log,) = tmp_path.rglob("log.txt")
    assert "memory unknown" in log.read_text()
    # filelock locks without fcntl on Windows only
    assert ("has no locks" in result.stderr) == (os.name == "posix")
    assert len(list(iter_frames(tmp_path / "results/clip_landmarks.mp4"))) == len(frames)
    assert (tmp_path / "a/b/manifest.json").is_file()
    assert not list(tmp_path.rglob(".*"))


@pytest.fixture
def windows(monkeypatch):
    """Take the paths for Windows, and refuse, as it does, to move or delete what a claim opened."""

    def refusing(function):
        def call(*paths, **kwargs):
            if any(locks.is_same_file(held, path) for held in locks._held for path in paths):
                raise PermissionError(errno.EACCES, "used by another process")
            return function(*paths, **kwargs)

        return call

    if not locks.WINDOWS:
        monkeypatch.setattr(locks, "WINDOWS", True)
        for name in ("unlink", "replace"):
            monkeypatch.setattr(os, name, refusing(getattr(os, name)))


def test_a_second_writer_is_told_who_holds_the_claim(tmp_path, windows):
    file = tmp_path / "new" / ".claim"
    with locks.exclusive_lock(file, "held by {}") as held:
        assert held
        refused = pytest.raises(ConfigError, match=f"held by process {os.getpid()} on host ")
        with refused, locks.exclusive_lock(file, "held by {}"):
            pass
    assert list(tmp_path.iterdir()) == []


WRITER = """
import sys
from registry.io import atomic, locks
locks.WINDOWS = True
with atomic.atomic_write(sys.argv[1]) as temporary:
    temporary.write_text("half")
    print("writing", flush=True)
    sys.stdin.read()
"""


@pytest.mark.slow
def test_files_of_a_writer_become_leftovers_when_it_is_killed(tmp_path, windows):
    # the launcher of a virtual environment on Windows would be killed instead of the writer
    python = sys._base_executable if os.name == "nt" else sys.executable
    env = {**os.environ, "PYTHONPATH": os.pathsep.join([str(ROOT), *sys.path])}
    words = [python, "-c", WRITER, str(tmp_path / "last.pth")]
    with subprocess.Popen(words, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as writer:
        assert writer.stdout.readline().strip() == b"writing"
        files = sorted(tmp_path.iterdir())
        assert [file.suffix for file in files] == [".pth", ".claim"]
        assert atomic.find_stale_files(tmp_path, remove=True) == []
        writer.kill()
        writer.wait()
    assert atomic.find_stale_files(tmp_path) == files
    assert atomic.find_stale_files(tmp_path, remove=True) == files
    assert list(tmp_path.iterdir()) == []


def test_a_file_in_use_is_waited_for_and_then_named(tmp_path, windows, monkeypatch):
    file = tmp_path / "scores.csv"
    file.write_text("old")
    reader = locks.open_lock_file(file, os.O_RDONLY)
    monkeypatch.setattr(atomic.time, "sleep", lambda _: None)
    refused = pytest.raises(PermissionError, match=r"scores\.csv': it is open in another program")
    with refused, atomic.atomic_write(file) as temporary:
        temporary.write_text("new")
    assert [path.read_text() for path in tmp_path.iterdir()] == ["old"]
    monkeypatch.setattr(atomic.time, "sleep", lambda _: locks.release(reader))
    with atomic.atomic_write(file) as outer, atomic.atomic_write(outer) as inner:
        inner.write_text("new")
    assert [path.read_text() for path in tmp_path.iterdir()] == ["new"]


@pytest.mark.parametrize(
    ("word", "quoted"),
    [
        (r"work_dirs\mouse", r"work_dirs\mouse"),
        (r"C:\my runs\1", r'"C:\my runs\1"'),
        ("my runs\\", '"my runs\\\\"'),
        ("train.betas=(0.5,0.9)", '"train.betas=(0.5,0.9)"'),
        ("a&b", '"a&b"'),
        ("", '""'),
    ],
)
def test_commands_are_quoted_for_cmd_on_windows(word, quoted, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(sys, "platform", "win32")
        found = shell.join(["train", word])
    assert found == f"train {quoted}"


@posix_only
def test_a_file_system_without_links_is_one_error(tmp_path, monkeypatch):
    def refuse(*_, **__):
        raise OSError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(native_datasets, "check_native_dataset", lambda *_: [])
    monkeypatch.setattr(Path, "symlink_to", refuse)
    with pytest.raises(ConfigError, match=r"cannot link .* not permitted\. Move the data to "):
        native_datasets.link_native_dataset("celeba", tmp_path / "raw", tmp_path / "celeba")


def test_a_bar_works_on_a_device_that_only_claims_to_be_a_terminal(monkeypatch):
    with open(os.devnull, "w") as null, monkeypatch.context() as patch:
        patch.setattr(null, "isatty", lambda: True)  # as NUL does on Windows
        patch.setattr(sys, "stderr", null)
        assert list(progress.progress_bar(range(3), "counting")) == [0, 1, 2]


def test_names_outside_ascii(tmp_path):
    image = np.random.default_rng(0).integers(0, 255, (16, 16, 3), np.uint8)
    write_png(tmp_path / "Mäuse 鼠.png", image)
    write_video(tmp_path / "Mäuse 鼠.mp4", [image] * 3, 25)
    assert np.array_equal(list(iter_frames(tmp_path / "Mäuse 鼠.png")), [image])
    assert len(list(iter_frames(tmp_path / "Mäuse 鼠.mp4"))) == 3
