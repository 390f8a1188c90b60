"""The command ``keypoint-zoo``: results as text, or with --json as one JSON document.

Each command is a module of ``zoo.commands``: its docstring is its help, ``arguments`` declares its
arguments, ``run`` returns its result. Results go to stdout; progress, notices and errors to stderr.
This is the only place that turns an exception into a message and an exit status. Heavy libraries
are imported only when a command needs them.
"""

import argparse
import atexit
import contextlib
import json
import os
import signal
import sys
import threading
import warnings
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any

from zoo.cli.output import BROKEN_PIPE, INTERRUPTED, CommandResult, UsageError, notice
from zoo.cli.parser import Parser, ParserExit
from zoo.cli.threads import configure_threads
from zoo.errors import (
    FAILED,
    OK,
    USAGE,
    NoWeightsError,
    ZooError,
    escape_control_characters,
)
from zoo.formatting import to_json

COMMANDS = {
    "main commands": ("prepare", "annotate", "fit", "predict", "train", "list"),
    "make images and videos": ("animate", "edit", "swap", "forecast"),
    "judge models": ("evaluate", "report", "compare", "leaderboard"),
    "share and deploy models": (
        *("info", "pull", "publish", "push", "card", "convert", "distill", "export"),
    ),
    "build methods": ("components", "where", "new-plugin"),
    "find problems": ("doctor", "check-data", "verify"),
}
INTRODUCTION = """\
Learn keypoints from video, with a few labels or with none.

To track body parts that you name:  prepare, annotate, fit, predict
To discover landmarks, unlabelled:  prepare, train, predict"""
EXIT_CODES = """\
exit status:
  0  success              4    no network, or offline and not in the cache
  1  a check failed, a    5    the Hub refused this account
     process died, or     6    needs another version, a plugin or other weights
     memory ran out       7    done, but part of an input could not be read
  2  wrong arguments,     130  interrupted; 143 by SIGTERM
     files or values      138  training stopped by SIGUSR1
  3  entry not found      141  broken pipe"""


COMMAND_NAMES = tuple(name for names in COMMANDS.values() for name in names)
# Findings import mmengine, which the quick commands must not wait for.
COMMANDS_WITH_FINDINGS = (
    "animate", "annotate", "check-data", "distill", "edit", "evaluate", "fit", "predict", "prepare",
    "train",
)  # fmt: skip
# These compute next to nothing.
COMMANDS_WITHOUT_THREADS = (
    "list",
    "info",
    "components",
    "where",
    "new-plugin",
    "card",
    "push",
    "check-data",
)
# Environment that libraries read on import. OpenCV's log is silenced because our errors
# name the problem, and a small file must not decode to a huge image.
DECODER_ENV = {
    "OPENCV_LOG_LEVEL": "SILENT",
    "OPENCV_IO_MAX_IMAGE_PIXELS": str(1 << 28),
    # HDF5 would not even read a file on NFS without a lock service. We write only private files.
    "HDF5_USE_FILE_LOCKING": "FALSE",
}
PARSER_OPTIONS: dict[str, Any] = {
    "formatter_class": argparse.RawDescriptionHelpFormatter,
    "epilog": EXIT_CODES,
    "conflict_handler": "resolve",  # a command may define its own --json
}


def main(argv: Sequence[str | os.PathLike[str]] | None = None) -> int:
    """Run one command and return its exit status.

    Args:
        argv: the command and its arguments, which may be paths; None for ``sys.argv[1:]``.
    """
    given = sys.argv[1:] if argv is None else argv
    words = [os.fsdecode(w) if isinstance(w, (bytes, os.PathLike)) else str(w) for w in given]
    for name, value in DECODER_ENV.items():
        os.environ.setdefault(name, value)
    with _handle_signals() as received:
        try:
            return _run_command(words, received)
        except KeyboardInterrupt:  # while the result was being written
            return 128 + received[-1] if received else INTERRUPTED


@contextlib.contextmanager
def _handle_signals() -> Iterator[list[int]]:
    """Turn Ctrl-C and SIGTERM into a KeyboardInterrupt, so that the command cleans up.

    Yields:
        The signals received. While one is being handled, further ones are ignored.
    """
    received: list[int] = []

    def on_signal(number: int, _: Any) -> None:
        error = sys.exc_info()[1]
        while error is not None:
            if isinstance(error, KeyboardInterrupt):
                return  # already shutting down
            error = error.__context__
        received.append(number)
        raise KeyboardInterrupt

    def on_unraisable(unraisable: Any) -> None:
        if issubclass(unraisable.exc_type, KeyboardInterrupt):
            # it was swallowed in __del__ or a callback, so send the signal again
            number = received[-1] if received else signal.SIGINT
            timer = threading.Timer(0.1, signal.raise_signal, [number])
            timer.daemon = True
            timer.start()
        else:
            previous_hook(unraisable)

    default_handlers: dict[int, Any] = {
        signal.SIGINT: signal.default_int_handler,
        signal.SIGTERM: signal.SIG_DFL,
    }
    is_main_thread = threading.current_thread() is threading.main_thread()
    handled = [
        s for s in default_handlers if is_main_thread and signal.getsignal(s) is default_handlers[s]
    ]
    previous_hook, sys.unraisablehook = sys.unraisablehook, on_unraisable
    for number in handled:
        signal.signal(number, on_signal)
    try:
        yield received
    finally:
        sys.unraisablehook = previous_hook
        for number in handled:
            signal.signal(number, default_handlers[number])
        if received and handled:  # another Ctrl-C must not disturb the interpreter's shutdown
            atexit.register(signal.signal, signal.SIGINT, signal.SIG_IGN)


def _run_command(args: Sequence[str], received: Sequence[int]) -> int:
    """Run one command and return its exit status; ``received`` collects the signals."""
    json_file = None
    try:
        with warnings.catch_warnings(), contextlib.ExitStack() as stack:
            warnings.showwarning = _show_warning
            options = _parsed(args)
            if args[0] not in COMMANDS_WITHOUT_THREADS:
                stack.enter_context(configure_threads())
                from registry.advice import advise_for  # lazy: NumPy must see these threads

                stack.enter_context(advise_for({}))
            run, json_file = options.pop("run"), options.pop("json")
            if isinstance(json_file, str):
                from registry.io.folders import SCORES, check_output

                named, json_file = json_file, None  # nor may the error be written there
                values = (value for value in options.values() if isinstance(value, str))
                check_output(Path(named), SCORES, values, "--json")
                json_file = named
            if json_file:  # progress is not part of the document
                stack.enter_context(contextlib.redirect_stdout(sys.stderr))
            if precision := options.pop("precision", None):
                from registry.runtime.precision import use_precision  # lazy: this imports torch

                stack.enter_context(use_precision(precision))
            if args[0] in COMMANDS_WITH_FINDINGS:
                run = partial(_run_with_findings, run)
            result: CommandResult = run(**options)
    except BaseException if received else KeyboardInterrupt as error:  # noqa: B030
        # after a signal, a library may have wrapped the interrupt in an error of its own
        message = str(error) if isinstance(error, KeyboardInterrupt) else ""
        code = 128 + received[-1] if received else INTERRUPTED
        default_message = "interrupted" if code == INTERRUPTED else "stopped by SIGTERM"
        result = _report_error(error, message or default_message, code)
    except ParserExit:  # --help and --version
        return _write_stdout("", OK)
    except SystemExit as error:  # from a plugin or a library: the command has not finished
        result = _report_error(error, f"something called exit({error.code!r:.200})", USAGE)
    except ZooError as error:
        result = _report_error(error, str(error), error.exit_code)
    except (OSError, ValueError, FloatingPointError) as error:
        result = _report_error(error, str(error), USAGE)
    except AttributeError as error:
        from registry.contract import MissingFieldError  # lazy: this imports torch

        if not isinstance(error, MissingFieldError):
            raise
        result = _report_error(error, str(error), USAGE)
    except Exception as error:
        from registry.errors import as_library_error, as_run_error

        known = _find_peer_failure(error) or as_run_error(error) or as_library_error(error)
        if known is None:
            raise
        result = _report_error(known, str(known), FAILED)
    notice("", passing=True)  # clear the progress line
    text = "\n".join(map(escape_control_characters, result.lines))
    document = json.dumps(to_json(result.document), indent=2, allow_nan=False)
    if result.document is None:
        pass  # no JSON output
    elif isinstance(json_file, str):
        from registry.io.atomic import atomic_write
        from registry.io.folders import claim_file

        try:
            with claim_file(Path(json_file), wait=True), atomic_write(json_file) as temporary:
                temporary.write_text(f"{document}\n", encoding="utf-8")
        except OSError as error:  # the text is still printed
            result = _report_error(error, str(error), USAGE)
    elif "--json" in args:  # even if the other arguments are wrong
        text = document
    return _exit_if_distributed(_write_stdout(f"{text}\n" if text else "", result.code))


def _run_with_findings(run: Callable[..., CommandResult], /, **options: Any) -> CommandResult:
    """Run a command, and add the findings that it shows to its document, if that is an object."""
    from registry.findings import OutOfDistributionWarning, collect_findings, format_line

    warnings.simplefilter("always", OutOfDistributionWarning)  # it applies to each input
    with collect_findings() as findings:
        document, lines, code = run(**options)
        lines = list(map(format_line, lines))
    document = document if isinstance(document, dict) else to_json(document)
    if isinstance(document, dict):
        distinct = {(finding.code, finding): finding.to_dict() for finding in findings}
        document = {**document, "findings": list(distinct.values())}
    return CommandResult(document, lines, code)


def _show_warning(message: Warning | str, *_: Any, **__: Any) -> None:
    if finding := getattr(message, "finding", None):
        from registry.findings import format_line

        notice(format_line(finding))
    else:  # another library's, perhaps while `registry` is still being imported
        notice(f"warning: {message}")


def _find_peer_failure(error: Exception) -> Exception | None:
    """Return an error naming the dead process of a distributed run that caused ``error``."""
    distributed = sys.modules.get("registry.runtime.distributed")
    heartbeat = distributed.get_heartbeat() if distributed is not None else None
    reason = heartbeat.diagnose(error) if heartbeat is not None else ""
    return distributed.RunError(f"{reason}.") if distributed is not None and reason else None


def _report_error(error: BaseException, message: str, code: int) -> CommandResult:
    if message.startswith("Caught "):  # a loader process's traceback, which ends with the error
        message = message.strip().splitlines()[-1].partition(": ")[2]
    # these list the ways to get weights, or what is missing, one per line
    is_list = isinstance(error, NoWeightsError) or getattr(error, "is_list", False)
    lines = message.split("\n") if is_list else [" ".join(message.split())]
    message = "\n".join(line if len(line) <= 2000 else f"{line[:2000]} ..." for line in lines)
    for line in (message if code > 128 else f"error: {message}").split("\n"):
        notice(line)
    details = {"class": type(error).__name__, "message": message, "exit_code": code}
    return CommandResult({"error": details}, (), code)


def _write_stdout(text: str, code: int) -> int:
    """Write to stdout; return ``code``, or the status of a failed write."""
    stdout = sys.stdout
    if stdout is None:  # closed from the start
        return code
    try:
        encoding = stdout.encoding or "utf-8"
        stdout.write(text.encode(encoding, "backslashreplace").decode(encoding))
        stdout.flush()
    except OSError as error:
        # do not try to write the rest of the buffer again at exit
        os.dup2(os.open(os.devnull, os.O_WRONLY), stdout.fileno())
        if isinstance(error, BrokenPipeError):
            return BROKEN_PIPE
        notice(f"error: the answer cannot be written: {error}")
        return USAGE
    return code


def _exit_if_distributed(code: int) -> int:
    """Return ``code``; a distributed process exits here, as gloo may abort during shutdown."""
    if code < 128 and (runtime := sys.modules.get("registry.runtime.distributed")):  # no signal
        with suppress(KeyboardInterrupt):
            runtime.wait_for_independent_ranks()
    distributed = sys.modules.get("torch.distributed")
    if distributed is None or not distributed.is_available() or not distributed.is_initialized():
        return code
    from registry.runtime.heartbeat import stop_workers

    stop_workers()
    for stream in (sys.stdout, sys.stderr):
        if stream is not None:
            stream.flush()
    os._exit(code)


def _parsed(args: Sequence[str]) -> dict[str, Any]:
    """Return the options of the command named first, and its ``run``.

    Raises:
        UsageError: the command does not exist, or does not take these arguments.
    """
    if args and args[0] in COMMAND_NAMES:
        module = _module(args[0])
        parser = Parser(prog=f"keypoint-zoo {args[0]}", description=_help(module), **PARSER_OPTIONS)
        parser.add("--json", "print the result as one JSON document")
        module.arguments(parser)
        return {**vars(parser.parse_intermixed_args(args[1:])), "run": module.run}
    from zoo.package.schema import LIBRARY_VERSION

    lines = [INTRODUCTION]
    for title, names in COMMANDS.items():
        lines += ["", f"{title}:"]
        for name in names:
            lines.append(f"  {name:12}{_help(_module(name)).splitlines()[0]}")
    lines += ["", "For more see `keypoint-zoo COMMAND --help`."]
    parser = Parser(prog="keypoint-zoo", description="\n".join(lines), **PARSER_OPTIONS)
    parser.add_argument("--version", action="version", version=LIBRARY_VERSION)
    parser.add("COMMAND", "one of the commands above", choices=COMMAND_NAMES)
    parser.parse_args([arg for arg in args[:1] if arg != "--json"])
    raise UsageError("no command. See `keypoint-zoo --help`.")


def _module(name: str) -> Any:
    return import_module(f"zoo.commands.{name.replace('-', '_')}")


def _help(module: Any) -> str:
    """Return a command's docstring; under ``python -OO`` it is read from the source."""
    if module.__doc__ is None:
        from registry.docstrings import get_docstring  # lazy: it imports mmengine

        return get_docstring(module)
    return str(module.__doc__).strip()
