"""Python processes that start without the seconds that importing torch takes.

They are forks of multiprocessing's server, which has imported the libraries and nothing of ours.
Use ``subprocess`` to test what is fixed when an interpreter starts: its options, locale, installed
packages and imports, or a variable that a library reads when it is imported.
"""

import atexit
import ctypes
import multiprocessing
import os
import runpy
import signal
import subprocess
import sys
import types
import weakref
from concurrent.futures import ThreadPoolExecutor
from multiprocessing import forkserver
from multiprocessing.connection import Connection
from subprocess import PIPE
from unittest.mock import patch

from tests.support.paths import ROOT


def _hub_variables(env):
    return {name: value for name, value in env.items() if name.startswith(("HF_", "HUGGING"))}


HUB_VARIABLES = _hub_variables(os.environ)
# A process has only one server, and any test may start it, for example with a plain DataLoader.
multiprocessing.set_forkserver_preload(["tests.support.processes.preload"])


def start(words, *, env=None, cwd=None, stdout=PIPE, stderr=PIPE):
    """Start ``[sys.executable, ...]`` with a script, ``-m`` or ``-c``, like ``Popen`` with text."""
    words = list(map(str, words))
    assert words[0] == sys.executable
    # should a library import the Hub's client after all, a fork would ask the real Hub
    for variables in (os.environ, os.environ if env is None else env):
        assert _hub_variables(variables) == HUB_VARIABLES, "use subprocess for another Hub"
    if sys.platform != "linux":  # forking is missing or unsafe there
        return subprocess.Popen(words, env=env, cwd=cwd, stdout=stdout, stderr=stderr, text=True)
    return Fork(words, dict(os.environ if env is None else env), cwd, stdout, stderr)


def run(words, *, env=None, cwd=None) -> subprocess.CompletedProcess[str]:
    """Like ``subprocess.run`` with captured text."""
    process = start(words, env=env, cwd=cwd)
    try:
        out, err = process.communicate()
    finally:
        process.kill()
    return subprocess.CompletedProcess(words, process.returncode, out, err)


class Fork:
    """The part of ``Popen`` that the tests use; a stream is ``PIPE`` or a file descriptor."""

    def __init__(self, words, env, cwd, stdout, stderr):
        self.args = words
        (self.stdout, out), (self.stderr, err) = _ends(stdout), _ends(stderr)
        context = multiprocessing.get_context("forkserver")
        with patch.dict(os.environ, PYTHONPATH=str(ROOT)):  # the server ignores our sys.path
            forkserver.ensure_running()
        self._process = context.Process(target=_interpret, args=(words[1:], env, cwd, out, err))
        with out, err:
            self._process.start()
        self.pid = self._process.pid

    @property
    def returncode(self):
        return self._process.exitcode

    def poll(self):
        return self.returncode

    def wait(self):
        self._process.join()
        return self.returncode

    def send_signal(self, number):
        if self.returncode is None:
            os.kill(self.pid, number)

    def kill(self):
        self.send_signal(signal.SIGKILL)

    def communicate(self, timeout=None):
        """Return both streams once all their writers have ended; kill it after ``timeout`` s."""
        with ThreadPoolExecutor(2) as pool:
            texts = pool.map(_read, (self.stdout, self.stderr))
            try:
                self._process.join(timeout)
                if self.returncode is None:
                    raise subprocess.TimeoutExpired(self.args, timeout)
            finally:
                self.kill()
            return tuple(texts)


def _ends(stream):
    """Return our end of a stream, if it has one, and the end that can be sent to a process."""
    if stream != PIPE:
        return None, Connection(os.dup(stream))
    ours, theirs = os.pipe()
    return os.fdopen(ours, encoding="utf-8"), Connection(theirs)


def _read(stream):
    if stream is None:
        return None
    with stream:
        return stream.read()


def _interpret(words, env, cwd, out, err):
    """Do in the fork what ``python WORDS`` does."""
    assert "huggingface_hub" not in sys.modules, "a fork would ignore HF_ENDPOINT; see preload.py"
    for number, end in enumerate((out, err), 1):
        with end:
            os.dup2(end.fileno(), number)
    os.environ.clear()
    os.environ.update(env)
    os.chdir(cwd or ".")
    multiprocessing.set_start_method(None, force=True)  # loaders start as they do for users
    sys.path[:0] = [os.getcwd(), *filter(None, env.get("PYTHONPATH", "").split(os.pathsep))]
    atexit.register(weakref.finalize._exitfunc)  # which recent Pythons drop in a fork
    main = sys.modules["__main__"] = types.ModuleType("__main__")
    code = 0
    try:
        if words[0] == "-c":
            sys.argv = ["-c", *words[2:]]
            exec(words[1], vars(main))
        elif words[0] == "-m":
            sys.argv = words[1:]
            runpy.run_module(words[1], run_name="__main__", alter_sys=True)
        else:
            sys.argv, sys.path[0] = words, os.path.dirname(words[0])
            runpy.run_path(words[0], run_name="__main__")
    except SystemExit as stop:
        if not isinstance(stop.code, int | None):
            raise
        code = int(stop.code or 0)
    # multiprocessing would skip the interpreter's shutdown, which can print, hang or crash
    ctypes.pythonapi.Py_Exit(code)
