"""The project's progress bar, and lines that do not disturb it; both on stderr.

tqdm draws the bar. By itself it would fill a job's log with carriage returns, and stand still
during a long step.
"""

import os
import sys
import threading
import warnings
import weakref
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from importlib import import_module
from pathlib import Path
from typing import Any

from tqdm import tqdm

from registry.findings import format_line

# The Hub's client imports this later. In a notebook without ipywidgets, its first import warns,
# although the plain bars that it falls back on serve as well.
with warnings.catch_warnings():
    warnings.filterwarnings("ignore", "IProgress not found")
    import_module("tqdm.auto")

REFRESH_INTERVAL_S = 1.0  # between two updates of a bar on a terminal
LOG_INTERVAL_S = 10.0  # between two plain lines elsewhere

_log_file: ContextVar[Path | None] = ContextVar("log_file", default=None)


@contextmanager
def log_to(file: Path | None) -> Iterator[None]:
    """Append the lines and bars of the block to a file, instead of showing them.

    With None, they are shown again. Other threads are not affected.
    """
    with _log_file.set(file):
        yield


def _write_plain(text: str, file: Path | None) -> None:
    if file is None:
        sys.stderr.write(f"{text}\n")
        return
    # On a full disk, the file that matters reports the error.
    with suppress(OSError), file.open("a", encoding="utf-8", errors="backslashreplace") as log:
        log.write(f"{text}\n")


class _LineWriter:
    """What a bar writes to if stderr is not a terminal: each new state becomes a line."""

    def __init__(self) -> None:
        self.last, self.file = "", _log_file.get()

    def write(self, text: str) -> None:
        text = text.replace("\x1b[A", "").strip()
        if text and text != self.last:
            _write_plain(text, self.file)
            self.last = text

    def flush(self) -> None:
        sys.stderr.flush()


class ProgressBar(tqdm):  # type: ignore[misc]
    """A tqdm bar that moves every second on a terminal and writes few lines elsewhere.

    Attributes:
        note: text shown first, such as the error of a training run.
    """

    monitor_interval = 0  # each update checks the clock, so tqdm's monitor thread is not needed
    is_hidden = False  # in a worker, whose bars would overwrite those of the others

    def __init__(self, items: Any, description: str, unit: str, *, slow: bool, start: int) -> None:
        self.note, self.slow = "", slow
        is_count = items is None or isinstance(items, int)
        total = items if is_count else None
        if hasattr(items, "__len__"):
            total = len(items)
        is_terminal = sys.stderr.isatty() and _log_file.get() is None
        has_width = is_terminal and _terminal_width() > 0
        total_format, remaining_format = (
            ("", "") if total is None else ("/{total_fmt}", ", {remaining} left")
        )
        bar_format = "|{bar}| " if is_terminal and total is not None else ""
        super().__init__(
            None if is_count else items,
            description,
            total,
            initial=start,
            unit=unit,
            leave=None,  # a bar inside another one disappears when done
            file=sys.stderr if is_terminal else _LineWriter(),
            mininterval=REFRESH_INTERVAL_S / 2 if is_terminal else LOG_INTERVAL_S,
            miniters=1,
            dynamic_ncols=has_width,
            ncols=79
            if is_terminal and not has_width
            else None,  # otherwise tqdm would draw nothing
            nrows=24,
            **({"disable": True} if self.is_hidden else {}),  # False would override TQDM_DISABLE
            delay=0 if is_terminal else 1,  # no line for work that finishes at once
            bar_format=f"{{desc}}: {{note}}{bar_format}{{n_fmt}}{total_format} {{unit}}, "
            f"{{pace}}, {{elapsed}}{remaining_format}",
        )
        self.stop = threading.Event()
        if is_terminal and not self.disable:
            threading.Thread(
                target=_refresh_periodically, args=(weakref.ref(self), self.stop), daemon=True
            ).start()

    @property
    def format_dict(self) -> dict[str, Any]:
        """The fields of ``bar_format``: those of tqdm, the note and the pace."""
        fields = super().format_dict
        seconds = fields["elapsed"] / max(self.n - self.initial, 1)
        rate = fields["rate"] or (1 / seconds if self.n > self.initial and seconds else None)
        if rate is None:
            pace = f"? s/{self.unit}" if self.slow else f"? {self.unit}/s"
        else:
            pace = f"{1 / rate:.3g} s/{self.unit}" if self.slow else f"{rate:.3g} {self.unit}/s"
        return {**fields, "pace": pace, "note": f"{self.note} " if self.note else ""}

    def close(self) -> None:
        """Show the last state and close the bar."""
        if hasattr(self, "stop"):
            self.stop.set()
        super().close()


def _terminal_width() -> int:
    """Return the width of the terminal on stderr, or 0 if it is unknown."""
    try:
        return os.get_terminal_size(sys.stderr.fileno()).columns
    except OSError, ValueError:  # on Windows, NUL passes for a terminal
        return 0


def _refresh_periodically(bar_ref: weakref.ref[ProgressBar], stop: threading.Event) -> None:
    """Redraw a bar every second, even if no step ends in it, until it is closed or collected."""
    while not stop.wait(REFRESH_INTERVAL_S) and (bar := bar_ref()) is not None:
        with bar.get_lock():
            if not stop.is_set():
                bar.refresh()
        del bar


def progress_bar[T](
    items: Iterable[T] | int | None,
    description: str,
    unit: str = "frames",
    *,
    slow: bool = False,
    start: int = 0,
) -> ProgressBar:
    """Return a progress bar on stderr: in place on a terminal, at most a line per 10 s elsewhere.

    It shows how much is done, the rate, the elapsed time and, if the total is known, the time left.
    If stderr is not a terminal, nothing is written for work that takes less than 10 s.

    Args:
        items: what to iterate over; or a number of steps, or None if unknown: then use the bar as a
            context manager and call ``update(steps)``.
        description: what is being done, such as ``reading``.
        unit: what is counted, in the plural.
        slow: show the rate in seconds per unit.
        start: number of steps done before.

    Example:
        >>> for image in progress_bar(images, "drawing", "images"):  # doctest: +SKIP
        ...     draw(image)
        >>> with progress_bar(None, "reading", "frames") as progress:  # doctest: +SKIP
        ...     progress.update(16)
    """
    return ProgressBar(items, description, unit, slow=slow, start=start)


def track_progress[T](
    items: Iterable[T], total: int | None, description: str, unit: str = "frames"
) -> Iterator[T]:
    """Yield the items while a progress bar counts them.

    Args:
        items: any iterable.
        total: how many there will be; None or 0 if that is not known.
        description: as for :func:`progress_bar`.
        unit: as for :func:`progress_bar`.
    """
    with progress_bar(total or None, description, unit) as progress:
        for item in items:
            yield item
            progress.update()


def write_status(text: str) -> None:
    """Show what is being done, on a terminal only, until the next line or bar replaces it."""
    if sys.stderr.isatty() and _log_file.get() is None:
        sys.stderr.write(f"\r\x1b[K{text}")
        sys.stderr.flush()


def write_line(text: str) -> None:
    """Write a line or a finding to stderr, above the bars; or to the file of :func:`log_to`."""
    text = format_line(text)
    if sys.stderr.isatty() and _log_file.get() is None:
        tqdm.write(f"\r\x1b[K{text}", file=sys.stderr)  # clears a temporary line, if any
    else:
        _write_plain(text, _log_file.get())
    sys.stderr.flush()
