"""Run Python in a fresh process on the code of a checkout, and measure what it costs."""

import math
import os
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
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
    """A version of the project, which runs with this interpreter, or another program.

    Attributes:
        root: the absolute path of the folder that holds ``zoo``; None for another program.
        threads: the cores that it may use; None for all. Outside Linux, only torch is limited.
        program: what is started.
    """

    root: Path | None
    threads: int | None = None
    program: str = sys.executable

    def run(self, *words: str | Path, stdin: str = "") -> Finished:
        """Run ``PROGRAM WORDS`` in an empty folder, which is then deleted with all results.

        Raises:
            ZooError: the process failed.
        """
        paths = filter(None, [str(self.root or ""), os.environ.get("PYTHONPATH")])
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
                [self.program, *words], stdin=source, stdout=out, stderr=err, cwd=folder, env=env
            ) as process:
                try:
                    _limit_cores(process.pid, self.threads)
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
            what = f"`python {command}` failed with the code in {self.root}"
            what = what if self.root else f"`{self.program} {command}` failed"
            raise ZooError(f"{what}: {reason.removeprefix('error: ')}")
        return Finished(stdout, seconds, processor, mib)


def _limit_cores(pid: int, count: int | None) -> None:
    """Bind a process that has just begun to some cores, since FFmpeg has threads of its own."""
    if count is not None and hasattr(os, "sched_setaffinity"):
        with suppress(ProcessLookupError):
            os.sched_setaffinity(pid, sorted(os.sched_getaffinity(0))[:count])


def _wait(process: subprocess.Popen[bytes]) -> tuple[float, float]:
    """Wait for a process; return its CPU seconds and peak MiB."""
    if not hasattr(os, "wait4"):
        process.wait()
        return math.nan, math.nan
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    unit = 1 if sys.platform == "darwin" else 1024
    return usage.ru_utime + usage.ru_stime, unit * usage.ru_maxrss / 2**20
