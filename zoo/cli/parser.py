"""The parser of all command lines, which suggests the right word for a mistyped one."""

import argparse
import sys
from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import Any, NoReturn

from zoo.cli.output import UsageError


class ParserExit(SystemExit):
    """--help or --version has printed its text; any other SystemExit is an error."""


class Parser(argparse.ArgumentParser):
    """An ArgumentParser that raises :class:`zoo.cli.output.UsageError`, with a suggestion if any.

    Options cannot be abbreviated: an option added later must not change what a script does.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **{"allow_abbrev": False, **kwargs})

    def add(self, usage: str, text: str, *, group: Any = None, **settings: Any) -> None:
        """Add an argument, written as in the reference of the commands, with the text of its help.

        ``--amp`` is a switch, unless it has ``choices``, and ``--out DIR`` takes a value. ``DATA``
        is positional, and is passed as ``data``. A value in brackets may be left out. One before
        ``...`` may be repeated, as may its option. Settings of ``add_argument`` override all this.
        """
        flag, _, value = usage.partition(" ") if usage.startswith("--") else ("", "", usage)
        implied: dict[str, Any] = {}
        if value.startswith("["):
            value = value[1:-1]
            implied["nargs"] = "*" if value.endswith(" ...") else "?"
        elif value.endswith(" ..."):
            implied = {"nargs": "+", "action": "extend", "default": []} if flag else {"nargs": "+"}
        if metavar := value.removesuffix(" ..."):
            implied["metavar"] = metavar
        elif "choices" not in settings:
            implied["action"] = "store_true"
        name = flag or settings.pop("dest", metavar.lower())
        (group or self).add_argument(name, help=text, **implied | settings)

    def error(self, message: str) -> NoReturn:
        end = "" if message.endswith(("?", ".")) else "."
        raise UsageError(f"{message}{end} See `{self.prog} --help`.")

    def exit(self, status: int = 0, message: str | None = None) -> NoReturn:
        raise ParserExit(status)

    def parse_known_args(  # type: ignore[override]
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[Any, list[str]]:
        """Parse the arguments like argparse, but check the options first.

        argparse would first complain about the word after a mistyped option, or leave the option
        to the parent parser, which does not know the right one.

        Raises:
            UsageError: an option is unknown, or there is another mistake.
        """
        return super().parse_known_args(self._check_options(args), namespace)

    def parse_known_intermixed_args(  # type: ignore[override]
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[Any, list[str]]:
        """Check the options here too, since recent Pythons bypass ``parse_known_args``."""
        return super().parse_known_intermixed_args(self._check_options(args), namespace)

    def _check_options(self, args: Sequence[str] | None) -> list[str]:
        tokens = sys.argv[1:] if args is None else list(args)
        actions = self._option_string_actions
        for token in tokens:
            if token == "--" or (self._subparsers is not None and not token.startswith("-")):
                break  # the rest is for the subparser
            name = token.partition("=")[0]
            is_option = name.startswith("--") or (name[:1] == "-" and name[1:3].isalpha())
            short = name[:2] in actions and not name.startswith("--")  # -j4
            if is_option and not short and name not in actions and " " not in name:
                self.error(f"there is no option {name}.{suggest(name, actions)}")
        return [part for pair in pairwise(["", *tokens]) for part in self._split_box(*pair)]

    def _split_box(self, previous: str, token: str) -> list[str]:
        """Let an option of four numbers take them with commas too, as --subject does."""
        boxes = [flag for flag, each in self._option_string_actions.items() if each.nargs == 4]
        flag, has_value, value = token.partition("=")
        if has_value and flag in boxes:
            return [flag, *self._split_box(flag, value)]
        return token.split(",") if previous in boxes and token.count(",") == 3 else [token]

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        # argparse's own message differs between versions of Python
        if action.choices is None or value in action.choices:
            return
        choices = [str(choice) for choice in action.choices]
        hint = suggest(str(value), choices)
        if action.option_strings:
            self.error(f"{'/'.join(action.option_strings)} cannot be '{value}'.{hint}")
        label = action.metavar or action.dest
        noun = "command" if label == argparse.SUPPRESS else str(label).lower()
        if noun == "command" and value == "test":  # as mmpose calls it
            hint = " To score a checkpoint, use `evaluate CONFIG CHECKPOINT`."
        self.error(f"there is no {noun} '{value}'.{hint}")


def suggest(word: str, known: Iterable[str]) -> str:
    """Return `` Did you mean '--work-dir'?`` for a mistyped or shortened name, or all options."""
    from registry.errors import did_you_mean  # lazy: it imports mmengine

    known = sorted(name for name in known if not name.startswith("-") or name.startswith("--"))
    stem = word.strip("-")
    completions = [name for name in known if stem and name.strip("-").startswith(stem)]
    if len(completions) == 1:
        return f" Did you mean '{completions[0]}'?"
    return did_you_mean(f"--{stem}" if word.startswith("-") else word, known)
