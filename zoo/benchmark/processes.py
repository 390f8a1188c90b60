"""Run Python in a fresh process on the code of a checkout, and measure what it costs."""

from __future__ import annotations

import math
import os
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from zoo.errors import ZooError


class Finished(NamedTuple):
    """What a process printed and what it cost. Windows reports only the wall time; others are NaN.

    Attributes:
        stdout: its standard output.
        seconds: wall time.
        processor: CPU time in seconds, with that of its children, such as FFmpeg and workers.
        mib: peak resident memory of the largest of these processes. Linux reports at least that of
            the caller, which therefore should not import torch.
    """

    stdout: str
    seconds: float
    processor: float
    mib: float


@dataclass(frozen=True, slots=True)
class Checkout:
    """A version of the project, which runs with this interpreter and its libraries.

    Attributes:
        root: the absolute path of the folder that holds ``zoo``.
        threads: for torch; None for its choice.
    """

    root: Path
    threads: int | None = None

    def run(self, *words: str | Path, stdin: str = "") -> Finished:
        """Run ``python WORDS`` in an empty folder, which is then deleted with all results.

        Raises:
            ZooError: the process failed.
        """
        paths = filter(None, [str(self.root), os.environ.get("PYTHONPATH")])
        env = {**os.environ, "PYTHONPATH": os.pathsep.join(paths), "PYTHONIOENCODING": "utf-8"}
        if self.threads is not None:
            env |= dict.fromkeys(("OMP_NUM_THREADS", "MKL_NUM_THREADS"), str(self.threads))
        with (
            tempfile.TemporaryDirectory() as folder,
            tempfile.TemporaryFile() as source,
            tempfile.TemporaryFile() as out,
            tempfile.TemporaryFile() as err,
        ):
            source.write(stdin.encode())
            source.seek(0)
            start = time.perf_counter()
            with subprocess.Popen(
                [sys.executable, *words], stdin=source, stdout=out, stderr=err, cwd=folder, env=env
            ) as process:
                try:
                    processor, mib = _wait(process)
                except BaseException:
                    process.terminate()
                    process.wait()
                    raise
            seconds = time.perf_counter() - start
            out.seek(0)
            err.seek(0)
            stdout, stderr = (file.read().decode(errors="replace").strip() for file in (out, err))
        if process.returncode:
            reason = stderr.splitlines()[-1] if stderr else f"exit status {process.returncode}"
            command = " ".join(map(str, words))
            raise ZooError(
                f"`python {command}` failed with the code in {self.root}: "
                + reason.removeprefix("error: ")
            )
        return Finished(stdout, seconds, processor, mib)


def _wait(process: subprocess.Popen[bytes]) -> tuple[float, float]:
    """Wait for a process; return its CPU seconds and peak MiB."""
    if not hasattr(os, "wait4"):
        process.wait()
        return math.nan, math.nan
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    unit = 1 if sys.platform == "darwin" else 1024
    return usage.ru_utime + usage.ru_stime, unit * usage.ru_maxrss / 2**20
