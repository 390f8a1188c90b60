"""The one progress bar of a ``fit``, which counts time because its work is of many kinds."""

from __future__ import annotations

import sys
import threading
import time
from typing import Any

from tqdm import tqdm

from registry.runtime.progress import REFRESH_INTERVAL_S, progress_bar

LINE_INTERVAL_S = 60.0  # if stderr is not a terminal
STEPS = 1000


class Status:
    """Shows what ``fit`` is doing, and how much time is left; use it as a context manager."""

    def __init__(self) -> None:
        self._start = time.monotonic()
        self._activity, self._end = "starting", self._start
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Status:
        self._bar = progress_bar(STEPS, "fit")
        self._bar.bar_format = "{desc}: {note}|{bar}|" if sys.stderr.isatty() else "{desc}: {note}"
        self._bar.leave = False
        self._thread.start()
        return self

    def __exit__(self, *_: Any) -> None:
        self._stop.set()
        self._thread.join()
        self._bar.close()

    def show(self, activity: str, seconds_left: float) -> None:
        """Set the present activity, and the time that the whole ``fit`` still needs."""
        self._activity, self._end = activity, time.monotonic() + seconds_left

    def _run(self) -> None:
        while not self._stop.wait(REFRESH_INTERVAL_S if sys.stderr.isatty() else LINE_INTERVAL_S):
            now = time.monotonic()
            spent, left = now - self._start, self._end - now
            rest = f"about {tqdm.format_interval(left)} left" if left > 0 else "nearly done"
            self._bar.note = f"{self._activity}, {tqdm.format_interval(spent)}, {rest}"
            self._bar.n = min(int(STEPS * spent / (spent + max(left, 0))), STEPS - 1)
            self._bar.refresh()
