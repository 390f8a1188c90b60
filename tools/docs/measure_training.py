"""Time a whole training command in turns with that of another checkout, or on a busy machine.

Usage: python tools/docs/measure_training.py [--baseline DIR] [--one-thread] [--busy N]
           [--warm] [--rounds N] CONFIG [OPTION ...]

The options are those of `keypoint-zoo train`; paths in them must be absolute. The threads and the
memory of the feature cache follow the environment. Bytecode is compiled first.
"""

from __future__ import annotations

import argparse
import compileall
import json
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from unittest.mock import patch

from zoo.benchmark.processes import Checkout
from zoo.benchmark.whole_commands import ROOT, Figures, run_in_turns

PACKAGES = ("registry", "components", "zoo")


def time_training(
    root: Path, words: Sequence[str], variables: Mapping[str, str], cache: str | None
) -> Figures:
    """Return the time, CPU time and memory of one run, its median step, and its first loss."""
    with tempfile.TemporaryDirectory() as folder:
        work_dir = Path(folder, "run")
        variables = {"KEYPOINT_ZOO_FEATURE_CACHE": cache or f"{folder}/features", **variables}
        with patch.dict(os.environ, variables):
            finished = Checkout(root).run("-m", "zoo", "train", *words, "--work-dir", work_dir)
        lines = (work_dir / "scalars.jsonl").read_text(encoding="utf-8").splitlines()
    records = [record for record in map(json.loads, lines) if "loss" in record]
    return {
        "seconds": finished.seconds,
        "processor": finished.processor,
        "mib": finished.mib,
        "seconds_per_step": statistics.median(each["seconds_per_iteration"] for each in records),
        "first_logged_loss": records[0]["loss"],
    }


@contextmanager
def keep_busy(count: int) -> Iterator[None]:
    """Run so many endless loops within a block."""
    processes = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(count)]
    try:
        yield
    finally:
        for process in processes:
            process.kill()
            process.wait()


def main() -> None:
    """Print the medians of each variant as JSON."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", type=Path, help="another checkout")
    parser.add_argument("--one-thread", action="store_true", help="also time OMP_NUM_THREADS=1")
    parser.add_argument("--busy", type=int, default=0, help="other processes that compute")
    parser.add_argument("--warm", metavar="DIR", help="a filled feature cache; default: empty")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("words", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    variants: dict[str, tuple[Path, dict[str, str]]] = {"current": (ROOT, {})}
    if args.baseline:
        variants["baseline"] = args.baseline.resolve(), {}
    if args.one_thread:
        variants["one thread"] = ROOT, {"OMP_NUM_THREADS": "1"}
    row = {}
    for name, (root, variables) in variants.items():
        for package in PACKAGES:
            compileall.compile_dir(root / package, quiet=1)
        row[name] = partial(time_training, root, args.words, variables, args.warm)
    with keep_busy(args.busy):
        results = run_in_turns({args.words[0]: row}, args.rounds, partial(print, file=sys.stderr))
    print(json.dumps(results, indent=2))


if __name__ == "__main__":
    main()
