"""``tools/benchmark.py jobs``: from a clip to scores with default options, at two lengths."""

import json
import shutil
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from tools.benchmarks.processes import Checkout
from tools.benchmarks.whole_commands import Figures, Measurement, list_checkouts, run_in_turns

LENGTHS = (150, 1500)  # frames: five seconds, and ten times as many
NUM_LABELLED = 10
MAKE_CLIP = """
import sys
from components.datasets.rodents import write_clip
folder, frames, every = sys.argv[1], *map(int, sys.argv[2:])
write_clip(f"{folder}/clip.mp4", f"{folder}/labels.csv", frames=frames, label_every=every)
"""
# A program has imported torch before it calls a function, so that time does not count.
TIME_CALL = """
import json, os, sys, time, torch, zoo
wall, processor = time.perf_counter(), sum(os.times()[:4])
exec(sys.argv[1])
print(json.dumps([time.perf_counter() - wall, sum(os.times()[:4]) - processor]))
"""


class Job(NamedTuple):
    """One step, which may use the results of those before it.

    In its texts, CLIP, LABELS and any word in capitals stand for paths.

    Attributes:
        writes: the path that is deleted before it runs.
        command, call: the job as arguments of ``keypoint-zoo``, and in Python.
    """

    writes: str
    command: str
    call: str


JOBS = {
    "prepare": Job("SET", "prepare video CLIP --out SET", "zoo.prepare(CLIP, SET)"),
    "train": Job(
        "RUN",
        "train discovery_student --data SET --work-dir RUN",
        "zoo.train('discovery_student', SET, work_dir=RUN)",
    ),
    "fit": Job("FIT", "fit SET --labels LABELS --out FIT", "zoo.fit(SET, FIT, labels=LABELS)"),
    "predict": Job(
        "POINTS", "predict FIT CLIP --no-video --out POINTS", "zoo.predict(FIT, CLIP).save(TABLE)"
    ),
    "evaluate": Job(
        "SCORES", "evaluate TABLE --labels LABELS", "zoo.evaluate(TABLE, labels=LABELS)"
    ),
}


def measure_jobs(
    rounds: int,
    threads: int | None = None,
    baseline: str | None = None,
    progress: Callable[[str], None] = lambda _: None,
) -> dict[str, Any]:
    """Time each job as a command and from Python, in turns with those of a baseline.

    The clips are generated, and show a mouse in 640 x 480 pixels. Ten of their frames are labelled.

    Args:
        rounds, threads, baseline, progress: as for `measure_commands`.

    Returns:
        ``rounds``, and as ``jobs`` the results of `run_in_turns`, with ``seconds`` of wall time,
        ``processor`` seconds and ``mib``.

    Raises:
        FileNotFoundError: the baseline is no checkout.
        ZooError: a job failed.
    """
    checkouts = list_checkouts(threads, baseline)
    rows: dict[str, dict[str, Measurement]] = {}
    with tempfile.TemporaryDirectory() as temporary:
        for length in LENGTHS:
            (inputs := Path(temporary, str(length))).mkdir()
            counts = str(length), str(length // NUM_LABELLED)
            checkouts["current"].run("-c", MAKE_CLIP, inputs, *counts)
            for way, measure in {"command": _time_command, "Python": _time_call}.items():
                for name, job in JOBS.items():
                    rows[f"{name}, {length} frames, {way}"] = {
                        variant: partial(measure, checkout, job, _list_paths(inputs, variant))
                        for variant, checkout in checkouts.items()
                    }
        return {"rounds": rounds, "jobs": run_in_turns(rows, rounds, progress)}


def _list_paths(inputs: Path, variant: str) -> dict[str, str]:
    paths = {job.writes: inputs / variant / job.writes.lower() for job in JOBS.values()}
    paths["TABLE"] = paths["POINTS"] / "clip_landmarks.csv"
    paths |= {"CLIP": inputs / "clip.mp4", "LABELS": inputs / "labels.csv"}
    return {word: str(path) for word, path in paths.items()}


def _time_command(checkout: Checkout, job: Job, paths: dict[str, str]) -> Figures:
    shutil.rmtree(paths[job.writes], ignore_errors=True)
    finished = checkout.run("-m", "zoo", *(paths.get(word, word) for word in job.command.split()))
    return {"seconds": finished.seconds, "processor": finished.processor, "mib": finished.mib}


def _time_call(checkout: Checkout, job: Job, paths: dict[str, str]) -> Figures:
    shutil.rmtree(paths[job.writes], ignore_errors=True)
    names = "".join(f"{word} = {path!r}\n" for word, path in paths.items())
    finished = checkout.run("-c", TIME_CALL, names + job.call)
    seconds, processor = json.loads(finished.stdout.splitlines()[-1])
    return {"seconds": seconds, "processor": processor, "mib": finished.mib}
