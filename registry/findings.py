"""What a check has found, as data.

A check returns findings. Code decides by their ``code`` and ``values``, never by their words.
"""

import inspect
import json
import sys
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Literal, cast

from registry.advice import reword

Severity = Literal["info", "note", "warning", "error"]

# the library, and those whose decorators stand between its functions
INNER_PACKAGES = frozenset({"registry", "components", "zoo", "torch", "contextlib"})

_collected: ContextVar[list[Finding] | None] = ContextVar("collected", default=None)


class Finding(str):
    """The result of a check. As a string, it is its message, so it fits any list of notes.

    JSON stores only the message, and `to_dict` gives it the rest. For YAML, or for a checkpoint
    that ``torch.load`` must read without this class, store ``str(finding)``.

    Args:
        code: names the kind of finding in ``snake_case``, and stays the same across releases.
        template: the message, with fields for ``str.format``. Users' text belongs in the values.
        severity: how much it matters. ``info`` is printed without that word.
        values: what was measured, and where.

    Example:
        >>> finding = Finding("cut", "a new shot begins at frame {frame}", frame=11)
        >>> finding.values["frame"], finding.line
        (11, 'warning: a new shot begins at frame 11')
    """

    code: str
    template: str
    severity: Severity
    values: dict[str, Any]

    def __new__(
        cls, code: str, template: str, /, severity: Severity = "warning", **values: Any
    ) -> Finding:
        finding = super().__new__(cls, format_message(template, values))
        vars(finding).update(code=code, template=template, severity=severity, values=values)
        return finding

    def __reduce__(self) -> tuple[Any, ...]:
        literal = self.replace("{", "{{").replace("}", "}}")
        return Finding, (self.code, literal), vars(self)

    @property
    def line(self) -> str:
        """The message after its severity, for a terminal or a log."""
        return str(self) if self.severity == "info" else f"{self.severity}: {self}"

    def to_dict(self) -> dict[str, Any]:
        """Return ``code``, ``severity``, ``message`` and ``values`` as plain data, for JSON."""
        values = json.loads(json.dumps(self.values, default=_to_plain), parse_constant=str)
        return {
            "code": self.code,
            "severity": self.severity,
            "message": str(self),
            "values": values,
        }


class KeypointZooWarning(UserWarning):
    """The class of the library's warnings, for ``warnings.filterwarnings``."""

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self._message = reword(super().__str__())

    def __str__(self) -> str:
        return self._message

    @property
    def finding(self) -> Finding:
        """What was found."""
        return cast(Finding, self.args[0])


class OutOfDistributionWarning(KeypointZooWarning):
    """Images look unlike those that a model was trained on."""


def format_message(template: str, values: dict[str, Any]) -> str:
    """Return the words of a finding."""
    return template.format(**values)


def as_finding(note: str, code: str, severity: Severity = "warning") -> Finding:
    """Return a finding as it is, and plain text, such as a plugin's, as one with this code."""
    return note if isinstance(note, Finding) else Finding(code, "{text}", severity, text=note)


def with_origin(note: str, origin: object, code: str, severity: Severity = "warning") -> Finding:
    """Return `as_finding` of a note, which begins with the file or part that it is about."""
    finding = as_finding(note, code, severity)
    values = {**finding.values, "origin": origin}
    return Finding(finding.code, "{origin}: " + finding.template, finding.severity, **values)


def format_line(note: str) -> str:
    """Return the line that shows a finding or plain text, and tell `collect_findings` of it."""
    if not isinstance(note, Finding):
        return reword(note)
    if (collected := _collected.get()) is not None:
        collected.append(note)
    return reword(note.line)


@contextmanager
def collect_findings() -> Iterator[list[Finding]]:
    """Yield a list that gains each finding that this thread shows within the block."""
    findings: list[Finding] = []
    with _collected.set(findings):
        yield findings
    if (outer := _collected.get()) is not None:  # an enclosing block has shown them too
        outer += findings


def show(finding: Finding) -> None:
    """Write a finding to stderr, which unlike a Python warning stops no program under -W error."""
    sys.stderr.write(f"{format_line(finding)}\n")


def warn(
    finding: Finding, stacklevel: int = 1, category: type[Warning] = KeypointZooWarning
) -> None:
    """Issue a finding as a Python warning; ``stacklevel`` counts from the caller."""
    warnings.warn(category(finding), stacklevel=stacklevel + 1)


def find_user_stacklevel() -> int:
    """Return the ``stacklevel`` by which the caller's warning names the user's line."""
    level, frame = 0, inspect.currentframe()
    while frame and frame.f_globals.get("__name__", "").partition(".")[0] in INNER_PACKAGES:
        level, frame = level + 1, frame.f_back
    return level


def _to_plain(value: Any) -> Any:
    return value.tolist() if hasattr(value, "tolist") else str(value)
