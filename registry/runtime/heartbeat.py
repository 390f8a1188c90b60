"""Detect that another process of a distributed run has died or hangs."""

import contextlib
import json
import multiprocessing
import os
import re
import sys
import threading
import time
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import NamedTuple

import torch
from torch import distributed as dist

from registry.errors import RunError

HEARTBEAT_INTERVAL_S = 1.0
GRACE_PERIOD_S = 5.0  # how long to wait for heartbeats after a connection error
CONNECTION_ERROR = re.compile(
    "gloo|nccl|connection|broken pipe|socket|store|timed out|peer", re.IGNORECASE
)
# what a process does before, in and after an iteration, in this order
STAGES = (
    "connecting",
    "preparing",
    "loading data",
    "forward pass",
    "backward pass",
    "hooks",
    "end of the iteration",
    "checkpoint",
    "scoring",
    "leaving",
)
FIRST_PROCESS_STAGES = ("hooks", "checkpoint")  # which may take that process any time


class _Status(NamedTuple):
    """What a process writes to the store with each heartbeat."""

    beats: int = 0
    iteration: int = 0
    stage: int = 0  # index into STAGES
    finished: bool = False
    failure: str = ""
    waits_for_gpu: bool = False

    @property
    def position(self) -> tuple[int, int]:
        return self.iteration, self.stage


class _Peer(NamedTuple):
    """The last status read from a process; times are those of ``time.monotonic``."""

    status: _Status
    last_beat: float
    last_progress: float


class Heartbeat(threading.Thread):
    """A thread in each process that writes heartbeats to the store and reads those of the others.

    A process has failed if it has sent no heartbeat for the timeout (it died or was stopped), or
    if no process has advanced for as long and it is the one behind (it hangs). As long as they send
    heartbeats, the first process may take any time for its hooks, such as validation, and every
    process to prepare and score. A process that cannot raise an error, because it waits for the
    failed one, prints one line and exits with status 1.

    Waiting for the GPU is timed in every stage. A collective on a GPU returns at once, so if it
    hangs, the host stops only where it next reads a result, such as in a hook that logs.

    Args:
        rank, world_size: of this process.
        prefix: of the keys in the store; the same in all processes.

    Attributes:
        timeout: seconds; ``train.timeout``.
        resume_hint: returns the end of that line, such as which checkpoint is the last.
        failure: which process failed and how; empty while all are running.
    """

    _has_left = False

    def __init__(self, rank: int, world_size: int, prefix: str) -> None:
        super().__init__(name="heartbeat", daemon=True)
        self.rank, self.world_size = rank, world_size
        self.timeout = 600.0
        self.resume_hint: Callable[[], str] = str
        self.failure = ""
        self.position = (0, 0)  # iteration, index of the stage
        self.finished = False
        self.beats = 0
        self._is_waiting = False  # within `waiting_for_gpu`
        self._step_end: torch.cuda.Event | None = None
        self.keys = [f"{prefix}/heartbeat/{peer}" for peer in range(world_size)]
        # a separate connection: the process group's is locked while it waits
        self.store = dist.TCPStore(  # type: ignore[attr-defined]
            os.environ["MASTER_ADDR"],
            int(os.environ["MASTER_PORT"]),
            is_master=False,
            timeout=timedelta(seconds=30),
        )
        self.peers: dict[int, _Peer] = {}  # by rank, including this process
        with contextlib.suppress(RuntimeError, ValueError):
            self._beat()  # or a process that ends at once would never have been seen
        self.start()

    def set_stage(self, iteration: int, stage: str) -> None:
        """Record what this process is doing; ``stage`` is one of ``STAGES``."""
        self.position, self.finished = (iteration, STAGES.index(stage)), False

    @contextlib.contextmanager
    def waiting_for_gpu(self) -> Iterator[None]:
        """Time a block in which the host waits for the GPU, whatever the stage."""
        was_finished = self.finished  # as between two trainings
        self._is_waiting = True
        self.finished = False
        try:
            yield
        finally:
            self.finished = was_finished
            self._is_waiting = False

    def mark_step_end(self) -> None:
        """Time the hooks and the checkpoint until the GPU has done what is queued now.

        Any hook may read a result of the step. Waiting for it here instead would idle the GPU.
        """
        event = torch.cuda.Event()  # type: ignore[no-untyped-call]
        event.record()
        self._step_end = event

    def _waits_for_gpu(self) -> bool:
        if self._is_waiting:
            return True
        # Not within a step: a CUDA graph may be captured there, which a query would disturb.
        event = self._step_end
        if event is None or self.finished or STAGES[self.position[1]] not in FIRST_PROCESS_STAGES:
            return False
        try:
            with torch.cuda.device(event.device):  # or this thread would take memory on cuda:0
                return not event.query()  # type: ignore[no-untyped-call]
        except RuntimeError:  # a kernel has failed, which the main thread will report
            return False

    def end(self, error: BaseException | None = None) -> None:
        """Announce that this process no longer depends on the others, and its error if any."""
        self.finished = True
        if error is not None and not self.failure:
            message = f"{type(error).__name__}: {shorten_error(error)}"
            self.failure = (
                f"process {self.rank} of {self.world_size} ended with an error ({message})"
            )
        with contextlib.suppress(RuntimeError, ValueError):
            self._beat()

    def wait_for_peers(self) -> None:
        """End the thread once every process has called this, or is silent for the timeout."""
        self.position = (0, STAGES.index("leaving"))
        start = time.monotonic()
        unseen = _Peer(_Status(), start, start)
        while not self.failure:
            peers = [self.peers.get(rank, unseen) for rank in range(self.world_size)]
            working = [peer for peer in peers if peer.status.position != self.position]
            if all(time.monotonic() - peer.last_beat > self.timeout for peer in working):
                break
            time.sleep(HEARTBEAT_INTERVAL_S / 10)
        # A thread that is within torch's store when Python exits would abort the process.
        self._has_left = True
        self.join()

    def run(self) -> None:
        """Exchange heartbeats until a process fails; then exit unless the main thread reacts."""
        while not self.failure:
            if self._has_left:
                return
            time.sleep(HEARTBEAT_INTERVAL_S)
            try:
                self._beat()
            except (RuntimeError, ValueError) as error:  # the process that holds the store ended
                self.failure = f"the first process, or its launcher, ended ({shorten_error(error)})"
            else:
                self.failure = self.failure or self._check_timeout(self.timeout)
        if not self.finished:
            with contextlib.suppress(RuntimeError, ValueError):
                self._beat()  # so that the others report the same failure
        time.sleep(GRACE_PERIOD_S)  # the main thread may still get a connection error
        if not self.finished:
            sys.stderr.write(f"error: {self.failure}. {self.resume_hint()}\n")
            sys.stderr.flush()
            stop_workers()
            os._exit(1)

    def diagnose(self, error: BaseException) -> str:
        """Return which process failed if ``error`` is a connection error, else an empty string."""
        from_torch = isinstance(error, RuntimeError) and not isinstance(error, RunError)
        if not from_torch or not CONNECTION_ERROR.search(str(error)):
            return ""
        started, max_silence = time.monotonic(), 3 * HEARTBEAT_INTERVAL_S
        while not self.failure and time.monotonic() - started < GRACE_PERIOD_S:
            time.sleep(HEARTBEAT_INTERVAL_S / 10)
            now, peers = time.monotonic(), list(self.peers.items())
            silent = [rank for rank, peer in peers if now - peer.last_beat > max_silence]
            if silent and now - started > max_silence:
                self.failure = self._describe_death(min(silent))
        return (
            self.failure or f"another process ended or cannot be reached ({shorten_error(error)})"
        )

    def _beat(self) -> None:
        """Write the status of this process and read that of all."""
        self.beats += 1
        waits = self._waits_for_gpu()
        status = _Status(self.beats, *self.position, self.finished, self.failure, waits)
        self.store.set(self.keys[self.rank], json.dumps(status))
        for rank, key in enumerate(self.keys):
            if rank not in self.peers and not self.store.check([key]):
                continue  # it has only just started
            status, now = _Status(*json.loads(self.store.get(key))), time.monotonic()
            previous, last_beat, last_progress = self.peers.get(rank, _Peer(_Status(), now, now))
            if status.beats != previous.beats:
                last_beat = now
            if status._replace(beats=previous.beats) != previous:
                last_progress = now
            self.peers[rank] = _Peer(status, last_beat, last_progress)
            if rank != self.rank and status.failure and not self.failure:
                self.failure = status.failure

    def _check_timeout(self, timeout: float) -> str:
        """Return which process is dead or hangs; an empty string if none."""
        now = time.monotonic()
        active = {rank: peer for rank, peer in self.peers.items() if not peer.status.finished}
        for rank, peer in active.items():
            if rank != self.rank and now - peer.last_beat > timeout:
                return self._describe_death(rank)
        if not active:
            return ""
        slowest = min(peer.status.position for peer in active.values())
        behind = [rank for rank, peer in active.items() if peer.status.position == slowest]
        iteration, stage = slowest
        last_progress = max(peer.last_progress for peer in active.values())
        if now - last_progress <= timeout:
            return ""  # while any process advances, the status of the others may be a second old
        # The GPU of a process that is ahead may wait for those behind.
        if waiting := [rank for rank in behind if active[rank].status.waits_for_gpu]:
            if not iteration:
                return f"process {waiting[0]} has waited {timeout:g} s for its GPU before training"
            return (
                f"process {waiting[0]} has been at iteration {iteration}, waiting for its GPU, for "
                f"{timeout:g} s (train.timeout)"
            )
        untimed_stages = ["preparing", "scoring"]
        if behind[0] == 0:
            untimed_stages += FIRST_PROCESS_STAGES
        if STAGES[stage] in untimed_stages:
            return ""
        if STAGES[stage] == "connecting":
            return f"the processes could not connect to each other within {timeout:g} s"
        who = f"process {behind[0]} has" if len(behind) < self.world_size else "all processes have"
        return (
            f"{who} been at iteration {iteration}, {STAGES[stage]}, for {timeout:g} s "
            "(train.timeout)"
        )

    def _describe_death(self, rank: int) -> str:
        status, last_beat, _ = self.peers[rank]
        position = "its preparation"
        if status.iteration:
            position = f"iteration {status.iteration}, {STAGES[status.stage]}"
        return (
            f"process {rank} of {self.world_size} died or was stopped: no heartbeat for "
            f"{time.monotonic() - last_beat:.0f} s, the last was from {position}"
        )


def shorten_error(error: BaseException) -> str:
    """Return the start of an error message, on one line."""
    return " ".join(str(error).split())[:120]


def stop_workers() -> None:
    """Terminate the data loader workers, before exiting without Python's clean-up."""
    for child in multiprocessing.active_children():
        child.terminate()
