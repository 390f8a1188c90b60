"""Exception classes, and helpers that format error messages."""

import difflib
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager


class ConfigError(ValueError):
    """A config, a name or an argument is wrong; the text says what, where and what to do."""


class InterfaceError(ConfigError):
    """A component has other methods than the slot at ``path`` of its config calls."""

    path = ""


class OptionError(ConfigError):
    """A value that the user has typed is wrong. The text names it, so it needs no config path."""


class UnknownKeyError(ConfigError):
    """An option has a key that its config lacks."""


class MissingWeightsError(ConfigError):
    """Pretrained weights cannot be downloaded, or their file does not exist.

    It ends a command, and never selects another method. A second argument says how to do without
    them; :func:`advise_on_missing_weights` replaces it.
    """

    def __str__(self) -> str:
        return " ".join(self.args)


@contextmanager
def prefix_errors(
    prefix: object,
    *caught: type[Exception],
    advice: str = "",
    raises: type[Exception] = ConfigError,
    describe: Callable[[Exception], str] = str,
) -> Iterator[None]:
    """Raise a block's errors of the ``caught`` classes again as ``PREFIX: ERROR. ADVICE``."""
    try:
        yield
    except caught as error:
        suffix = f". {advice}" if advice else ""
        raise raises(f"{prefix}: {describe(error)}{suffix}") from error


@contextmanager
def advise_on_missing_weights(advice: str) -> Iterator[None]:
    """Let a block's `MissingWeightsError`, also from within a component, end with this advice."""
    try:
        yield
    except ConfigError as error:
        cause = error if isinstance(error, MissingWeightsError) else error.__cause__
        if not isinstance(cause, MissingWeightsError):
            raise
        raise MissingWeightsError(cause.args[0], advice) from cause


class RunError(RuntimeError):
    """A run with a valid config failed: memory ran out, a GPU failed, a process died or hangs."""


class SystemLibraryError(ImportError):
    """OpenCV needs a library that this system lacks; the text says how to do without or get it."""


OUT_OF_MEMORY_MESSAGES = (
    "out of memory",  # CUDA
    "can't allocate memory",  # torch on the CPU
    "not enough memory",  # the same on other systems
    "Insufficient memory",  # OpenCV
    "Cannot allocate memory",  # the kernel, when a loader process is started
)
SHARED_MEMORY_MESSAGES = (
    "insufficient shared memory",  # a loader process has died of it
    "unable to allocate shared memory",
)
MEMORY_ADVICE = (
    "Compute batches in parts (train.micro_batches=4), or lower evaluate.batch_size, data.workers "
    "or the size of the images."
)
GPU_MEMORY_ADVICE = "If other programs fill the GPU, use another (--device cuda:N) or --device cpu."
# Faults of the machine; CUDA's other errors, such as an illegal access, are bugs.
UNUSABLE_GPU_MESSAGES = (
    "no kernel image is available",  # torch was not built for this GPU
    "busy or unavailable",  # another process has it for itself
    "driver version is insufficient",
    "PTX was compiled with an unsupported toolchain",
    "uncorrectable ECC error",
)


def as_run_error(error: BaseException) -> RunError | None:
    """Translate lack of memory, an unusable GPU or a dead loader worker; None for other errors.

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
    if isinstance(error, RuntimeError) and any(part in text for part in SHARED_MEMORY_MESSAGES):
        return RunError(
            "shared memory ran out (/dev/shm). Lower data.workers or batch_size, or give the "
            "container more, as with `docker run --shm-size=8g`."
        )
    if isinstance(error, RuntimeError) and any(part in text for part in UNUSABLE_GPU_MESSAGES):
        return RunError(
            f"the GPU cannot be used ({first_line(error)}). Use --device cpu; `keypoint-zoo "
            "doctor` checks this machine."
        )
    if isinstance(error, MemoryError) or any(message in text for message in OUT_OF_MEMORY_MESSAGES):
        last_line = next((line for line in reversed(text.strip().splitlines()) if line.strip()), "")
        if isinstance(error, (MemoryError, RuntimeError, OSError)) or "cv2" in repr(type(error)):
            on_gpu = "CUDA" in text  # CUDA's errors end with advice on debugging
            line = first_line(error) if on_gpu else last_line.strip()[:200]
            reason, advice = f" ({line})" if line else "", f" {GPU_MEMORY_ADVICE}" if on_gpu else ""
            return RunError(f"memory ran out{reason}. {MEMORY_ADVICE}{advice}")
    return None


def as_library_error(error: BaseException) -> SystemLibraryError | None:
    """Translate OpenCV's failure to import without libGL or the like; None for other errors."""
    if isinstance(error, SystemLibraryError):
        return error
    if not isinstance(error, ImportError) or "cv2" not in (error.name or "").split("."):
        return None
    if not (missing := re.match(r"(\S+): cannot open shared object file", str(error))):
        return None
    return SystemLibraryError(
        f"OpenCV needs {missing[1]}, which this system lacks. keypoint-zoo opens no window, so run "
        "`pip uninstall -y opencv-python && pip install --force-reinstall --no-deps "
        "opencv-python-headless`. Or install the libraries: `apt-get install libgl1 libglib2.0-0`, "
        "or `dnf install mesa-libGL glib2`."
    )


@contextmanager
def explain_system_libraries() -> Iterator[None]:
    """Apply :func:`as_library_error` to a block, or a function, that may import OpenCV."""
    try:
        yield
    except ImportError as error:
        if (explained := as_library_error(error)) is None or explained is error:
            raise
        raise explained from error


def first_line(error: BaseException) -> str:
    """Return the start of an error's text, without a full stop; its class if it has no text."""
    return str(error).strip().partition("\n")[0][:200].rstrip(".") or type(error).__name__


def did_you_mean(word: str, options: Iterable[str]) -> str:
    """Return `` Did you mean 'x'?``, a short list of the options, or '' if there are no options.

    Example:
        >>> did_you_mean("widht", ["width", "depth"])
        " Did you mean 'width'?"
    """
    known = sorted(set(options))
    # a shared role, folder or pair of dashes does not make two names similar
    prefixes = [word[: slash.end()] for slash in re.finditer("/|^--", word)]
    shared = [prefix for prefix in prefixes if all(name.startswith(prefix) for name in known)]
    prefix_length = max(map(len, shared), default=0)
    suffixes = [name[prefix_length:] for name in known]
    rest = word[prefix_length:]
    matches = [name for name in suffixes if name.lower() == rest.lower()]
    matches = matches or difflib.get_close_matches(rest, suffixes, n=1, cutoff=0.6)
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
