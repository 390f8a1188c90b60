"""Exception classes, and helpers that format error messages."""

from __future__ import annotations

import difflib
import os
import re
from collections.abc import Iterable

from registry._compat.import_paths import keep_old_names


class ConfigError(ValueError):
    """A config, a name or an argument is wrong; the text says what, where and what to do."""


class RunError(RuntimeError):
    """A run with a valid config failed: memory ran out, or a process died or hangs."""


OUT_OF_MEMORY_MESSAGES = (
    "out of memory",  # CUDA
    "can't allocate memory",  # torch on the CPU
    "not enough memory",  # the same on other systems
    "Insufficient memory",  # OpenCV
    "Cannot allocate memory",  # the kernel, when a loader process is started
    "insufficient shared memory",  # a container's /dev/shm
)


def as_run_error(error: BaseException) -> RunError | None:
    """Translate an out-of-memory error or a dead loader worker; return None for other errors.

    Args:
        error: caught in a training step or in a command.
    """
    text = str(error)
    if isinstance(error, RunError):
        return error
    if isinstance(error, RuntimeError) and (match := re.search(r"DataLoader worker \(pid.*", text)):
        return RunError(
            f"a loader process ended unexpectedly, as when memory runs out ({match[0].strip()}) "
            "Lower data.workers or batch_size, or set data.workers=0."
        )
    if isinstance(error, MemoryError) or any(message in text for message in OUT_OF_MEMORY_MESSAGES):
        last_line = next((line for line in reversed(text.strip().splitlines()) if line.strip()), "")
        if isinstance(error, (MemoryError, RuntimeError, OSError)) or "cv2" in repr(type(error)):
            reason = f" ({last_line.strip()[:200]})" if last_line else ""
            return RunError(
                f"memory ran out{reason}. Compute batches in parts (train.micro_batches=4), or "
                "lower evaluate.batch_size, data.workers or the size of the images."
            )
    return None


def did_you_mean(word: str, options: Iterable[str]) -> str:
    """Return `` Did you mean 'x'?``, a short list of the options, or '' if there are no options.

    Example:
        >>> did_you_mean("widht", ["width", "depth"])
        " Did you mean 'width'?"
    """
    known = sorted(set(options))
    # a shared role or folder does not make two names similar
    prefix_length = os.path.commonprefix([word, *known]).rfind("/") + 1  # noqa: RUF071
    suffixes = [name[prefix_length:] for name in known]
    matches = difflib.get_close_matches(word[prefix_length:], suffixes, n=1, cutoff=0.6)
    if matches:
        return f" Did you mean '{word[:prefix_length]}{matches[0]}'?"
    return f" Known: {', '.join(known[:12])}{', ...' if len(known) > 12 else ''}." if known else ""


def format_error(error: BaseException) -> str:
    r"""Return an error's class and text in one line; of a ConfigError, the text alone.

    Example:
        >>> format_error(KeyError("a\nb"))
        "KeyError: 'a\\nb'"
    """
    class_name = type(error).__name__
    try:
        text = str(error)
    except Exception:  # a third-party exception with a broken __str__
        text = ""
    text = " ".join("".join(c if c.isprintable() else " " for c in text).split())[:2000]
    return (
        text
        if isinstance(error, ConfigError) and text
        else f"{class_name}: {text}".removesuffix(": ")
    )


keep_old_names(__name__)
