"""Word advice for its reader: with flags in a command, and with arguments in Python.

Messages are written once, with flags. While a `public_function` runs, those that it has an argument
for are reworded. Whole commands and quoted names stay as they are.
"""

import inspect
import os
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from contextvars import ContextVar
from functools import partial, wraps
from pathlib import Path
from typing import Any, cast

import numpy as np

from registry.signatures import read_signature

Parameters = Mapping[str, inspect.Parameter]

RENAMED_FLAGS = {
    "individuals": "num_individuals",
    "cfg-options": "options",
    "set": "options",
    "switch": "switches",
}
CHOICES = "all|auto|features|motion|tracked|cpu|cuda|mps|pad|crop|stretch"
COMMAND = r"(?:keypoint-zoo|python|torchrun|pip|hf) .*?(?:\. |\n|$)"
QUOTED = r"`[^`]*`|(?<!\w)'[^']*'"
# The word after a flag is its value if it is no ordinary word of the sentence.
VALUE = rf"(?=[A-Z\d]|-\d|\S*[=/:]\S|(?:{CHOICES})\b)[^\s']*[^\s'.,:;)]"
FLAG = re.compile(rf"{COMMAND}|{QUOTED}|(?<![^\s(])--(?P<flag>[a-z-]+)(?: (?P<value>{VALUE}))?")

_parameters: ContextVar[Parameters | None] = ContextVar("parameters", default=None)


def reword(message: str) -> str:
    """Return a message for the caller of the outermost `public_function`, if one is running."""
    parameters = _parameters.get()
    return FLAG.sub(partial(_to_argument, parameters), message) if parameters else message


def _to_argument(parameters: Parameters, match: re.Match[str]) -> str:
    if (flag := match["flag"]) is None:
        return match[0]
    name = RENAMED_FLAGS.get(flag, flag.removeprefix("no-").replace("-", "_"))
    if name not in parameters:
        return match[0]
    if (value := match["value"]) is None:
        is_switch = "bool" in str(parameters[name].annotation)
        return f"{name}={not flag.startswith('no-')}" if is_switch else f"`{name}`"
    if name == "options":
        key, _, value = value.partition("=")
        return f"options={{{key!r}: {_to_literal(value)}}}"
    return f"{name}={_to_literal(value)}"


def _to_literal(value: str) -> str:
    if value in ("true", "false"):
        return value.title()
    if re.fullmatch(r"-?\d*(:-?\d*){1,2}", value):
        return f"slice({', '.join(part or 'None' for part in value.split(':'))})"
    return value if re.fullmatch(r"-?[\d.]+|[A-Z]+", value) else repr(value)


@contextmanager
def advise_for(parameters: Parameters) -> Iterator[None]:
    """Reword the lines and errors of the block for these arguments; a command gives none."""
    if _parameters.get() is not None:  # the user has called an outer function
        yield
        return
    with _parameters.set(parameters):
        try:
            yield
        except Exception as error:
            if len(error.args) == 1 and type(error.args[0]) is str:
                error.args = (reword(error.args[0]),)
            raise


def public_function[Function: Callable[..., Any]](function: Function) -> Function:
    """Let a function take NumPy numbers and any path-like object, and advise with its arguments."""
    parameters = read_signature(function).parameters

    @wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        kwargs = {name: _to_plain(value) for name, value in kwargs.items()}
        with advise_for(parameters):
            result = function(*map(_to_plain, args), **kwargs)
        return _iter_advised(result, parameters) if inspect.isgenerator(result) else result

    return cast(Function, call)


def _iter_advised(generator: Any, parameters: Parameters) -> Iterator[Any]:
    with closing(generator):
        while True:
            try:
                with advise_for(parameters):  # but not while the caller's own code runs
                    item = next(generator)
            except StopIteration:
                return
            yield item


def _to_plain(value: Any) -> Any:
    if isinstance(value, np.floating):
        return float(str(value))  # the number that was written, without float32's rounding error
    if isinstance(value, np.generic):
        return value.item()
    return Path(value) if isinstance(value, os.PathLike) else value
