"""Accept the command lines of earlier releases; their old names appear in no help text."""

from __future__ import annotations

import argparse
from collections.abc import Callable, Sequence
from typing import Any

from zoo._compat import tables
from zoo._compat.checkpoint_flag import as_run


def translate_words(words: Sequence[str]) -> list[str]:
    """Return a command line with the current names of its command and flags."""
    if not words:
        return []
    command, args = tables.COMMANDS.get(words[0], words[0]), list(words[1:])
    with_subcommand = " ".join([command, *args[:1]])
    renamed = {**tables.FLAGS.get(command, {}), **tables.FLAGS.get(with_subcommand, {})}
    end = args.index("--") if "--" in args else len(args)  # no flags follow it
    translated = []
    for arg in args[:end]:
        flag, equals, value = arg.partition("=")
        translated.append(renamed.get(flag, flag) + equals + value)
    if command == "animate" and "--best-frame" in translated:  # which implies --relative
        translated = [arg for arg in translated if arg != "--relative"]
    return [command, *translated, *args[end:]]


def former_document(typed_command: str, document: Any) -> Any:
    """Return a command's JSON document in the shape that it had under the name that was typed."""
    if typed_command == "check" and isinstance(document.get("parts"), dict):
        return {**document, "parts": {split: [*row] for split, row in document["parts"].items()}}
    return document


def add_retired_flags(
    command: str, parser: argparse.ArgumentParser, run: Callable[..., Any]
) -> Callable[..., Any]:
    """Declare a command's flags that have no successor; return a ``run`` that handles them."""
    if command not in tables.CHECKPOINT_COMMANDS:
        return run
    parser.add_argument("--checkpoint", help=argparse.SUPPRESS)

    def run_with_checkpoint(ref: str, checkpoint: str | None, **options: Any) -> Any:
        if checkpoint is None:
            return run(ref=ref, **options)
        with as_run(ref, checkpoint) as folder:
            return run(ref=folder, **options)

    return run_with_checkpoint
