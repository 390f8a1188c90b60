"""Divide the recordings of a reader among processes, each of which searches and encodes one."""

import contextlib
import shutil
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, Future
from copy import deepcopy
from dataclasses import dataclass, field
from functools import cache, partial
from pathlib import Path
from typing import Any

from components.data.media.recording import Recording
from components.data.store.encode import EncodedClip
from components.data.store.network_use import ANNOUNCING_FINDERS, until_network
from registry.findings import Finding, collect_findings, format_line
from registry.raw import RawClip
from registry.runtime.progress import write_line
from registry.runtime.workers import count_fitting_workers, map_ahead, open_pool
from registry.subjects import STUDENT_FINDER
from registry.type_aliases import Array

# of a worker, with and without networks
NETWORK_BYTES, SEARCH_BYTES = 1536 * 2**20, 512 * 2**20
MAX_GPU_WORKERS = 2  # one decodes while the other computes; more would only fill the GPU
JOBS_PER_WORKER = 4  # started ahead, so that a long recording leaves no worker idle

Encoder = Callable[[RawClip], EncodedClip]

_kept: Recordings | None = None  # by a worker from its first job, so that it loads networks once


@dataclass
class Outcome:
    """What has come of one recording.

    Attributes:
        notes: for the user.
        error: why it is left out, if it is.
        clips: those that are encoded, and wait to be written.
        shown: the findings that a worker has printed.
    """

    notes: list[str] = field(default_factory=list)
    error: Exception | None = None
    clips: list[tuple[RawClip, EncodedClip]] = field(default_factory=list)
    shown: Sequence[str] = ()


class Recordings(ABC):
    """A reader whose recordings can be searched in any order and in any process.

    Attributes:
        default_finder: the finder for recordings that the set does not hold yet.
        earlier_finders: by file, the finder with which the set already holds a recording.
        earlier_crops: by file, the first frame's name and the crops (T, 4) of each of its clips.
        work_dir: in the set; a finder keeps its unfinished work below it.
    """

    default_finder = STUDENT_FINDER
    earlier_finders: Mapping[str, str] = {}
    earlier_crops: Mapping[str, list[tuple[str, Array]]] = {}
    work_dir: Path | None = None
    recordings: list[Recording]

    def clips(self) -> Iterator[RawClip]:
        """Yield the clips of one recording after the other."""
        outcomes = [Outcome() for _ in self.recordings]
        for number, outcome in enumerate(outcomes):
            yield from self.search(number, outcome)
        self.report(outcomes)

    @abstractmethod
    def describe_finder(self) -> tuple[str, bool]:
        """Return the finder's name, and whether it may load networks."""

    @abstractmethod
    def iter_labels(self) -> Iterator[RawClip]:
        """Yield each recording's name, file and labels as a clip, with their individuals' names."""

    @abstractmethod
    def search(self, number: int, outcome: Outcome) -> Iterator[RawClip]:
        """Yield the clips of a recording, and then fill in the notes and the error."""

    @abstractmethod
    def report(self, outcomes: Sequence[Outcome]) -> None:
        """Take the outcomes of all recordings; raise an error if all have one."""


def search_and_encode(recordings: Recordings, encode: Encoder, number: int) -> Outcome:
    """Return the outcome of a recording, with its clips in a form that is cheap to send."""
    outcome = Outcome()
    for clip in recordings.search(number, outcome):
        encoded = encode(clip)
        encoded.rows.flush()  # a recording may have thousands of short clips
        header = RawClip(
            clip.name, None, clip.split, clip.identity, clip.file, finding=clip.finding
        )
        outcome.clips.append((header, encoded))
    return outcome


@contextlib.contextmanager
def search_in_workers(
    recordings: Recordings, encode: Encoder, numbers: Sequence[int], workers: int
) -> Iterator[Iterator[tuple[int, Outcome]] | None]:
    """Provide the numbers with their outcomes, in order; None if workers are of no use.

    With a GPU, all workers try the recordings, and a few others take those that need a network.
    """
    workers = min(workers, len(numbers))
    finder, has_networks = recordings.describe_finder()
    device = _get_device() if has_networks and workers > 1 else None
    may_use_gpu = device != "cpu" if device else shutil.which("nvidia-smi") is not None
    workers = min(workers, count_fitting_workers(NETWORK_BYTES if has_networks else SEARCH_BYTES))
    spares_gpu = has_networks and may_use_gpu and workers > MAX_GPU_WORKERS
    if workers > 1:
        with contextlib.ExitStack() as stack:
            pool = stack.enter_context(open_pool(workers))
            is_rebuilt = False
            with contextlib.suppress(Exception):  # a user's class may fail in any way
                unused = deepcopy(recordings)  # without the networks that this process may load
                is_rebuilt = pool.submit(unused.describe_finder).result()[0] == finder
            if is_rebuilt:
                ahead = JOBS_PER_WORKER * workers
                if not spares_gpu:
                    work = partial(_work, unused, encode, device)
                    yield _collect_shown(_map_in(pool, work, numbers, ahead))
                    return
                tried: Iterable[tuple[int, Outcome | None]] = ((each, None) for each in numbers)
                if finder in ANNOUNCING_FINDERS:
                    attempt = partial(_work_without_networks, unused, encode)
                    tried = _map_in(pool, attempt, numbers, ahead)
                choose_pool = cache(partial(_choose_network_pool, stack, pool, workers))
                yield _collect_shown(_finish(tried, choose_pool, unused, encode, ahead))
                return
        message = "workers cannot rebuild the reader or its finder, so one process searches."
        write_line(Finding("undivided_search", message, "note"))
    yield None


def _map_in(
    pool: Executor, work: Callable[[int], Any], numbers: Sequence[int], ahead: int
) -> Iterator[tuple[int, Any]]:
    return map_ahead(lambda number: pool.submit(work, number), numbers, ahead)


def _finish(
    tried: Iterable[tuple[int, Outcome | None]],
    choose_pool: Callable[[], tuple[Executor, str]],
    recordings: Recordings,
    encode: Encoder,
    ahead: int,
) -> Iterator[tuple[int, Outcome]]:
    """Yield the numbers with their outcomes, after searching with networks where there is none."""

    def submit(attempt: tuple[int, Outcome | None]) -> Future[Outcome]:
        number, outcome = attempt
        if outcome is None:
            pool, device = choose_pool()
            return pool.submit(_work, recordings, encode, device, number)
        done: Future[Outcome] = Future()
        done.set_result(outcome)
        return done

    for (number, _), outcome in map_ahead(submit, tried, ahead):
        yield number, outcome


def _choose_network_pool(
    stack: contextlib.ExitStack, pool: Executor, workers: int
) -> tuple[Executor, str]:
    """Return the workers that may load networks, and their device: all on a CPU, few on a GPU."""
    from registry.runtime.device import select_device  # this imports torch

    device = str(select_device())  # a job may have nvidia-smi, but no GPU
    if device == "cpu":
        return pool, device
    return stack.enter_context(open_pool(min(workers, MAX_GPU_WORKERS))), device


def _get_device() -> str | None:
    """Return the device of this process; None if none was chosen and asking would import torch."""
    module = sys.modules.get("registry.runtime.device")
    return None if module is None else str(module.select_device())


def _collect_shown(results: Iterator[tuple[int, Outcome]]) -> Iterator[tuple[int, Outcome]]:
    for number, outcome in results:
        for finding in outcome.shown:
            format_line(finding)  # for --json
        yield number, outcome


def _work(recordings: Recordings, encode: Encoder, device: str | None, number: int) -> Outcome:
    global _kept
    _kept = _kept or recordings
    with use_named_device(device), collect_findings() as shown:
        outcome = search_and_encode(_kept, encode, number)
    outcome.shown = shown
    return outcome


def _work_without_networks(recordings: Recordings, encode: Encoder, number: int) -> Outcome | None:
    """Return the outcome of a recording, or None as soon as its search needs a network."""
    with until_network():
        return _work(recordings, encode, None, number)
    return None


def use_named_device(name: str | None) -> contextlib.AbstractContextManager[object]:
    """Return `use_device` of a name; for None, a context that does not import torch."""
    if name is None:
        return contextlib.nullcontext()
    from registry.runtime.device import use_device

    return use_device(name)
