"""What ``--subject`` says: which subjects to take, and where they are."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import count
from numbers import Real
from pathlib import Path
from typing import Any

from registry.subjects import PROMPT_FORMS, Prompt

SubjectLike = str | int | Sequence[float] | Sequence[str | Sequence[float]]
SEPARATOR = ";"  # between the values of a repeated option
ALL = "all"


@dataclass(frozen=True)
class Selection:
    """The user's word on the subjects of one recording; false if there is none.

    Attributes:
        prompts: by the number of a subject, its points and boxes.
        numbers: those to take among the subjects that the finder has numbered.
        takes_all: take all of these.
    """

    prompts: dict[int, list[Prompt]] = field(default_factory=dict)
    numbers: tuple[int, ...] = ()
    takes_all: bool = False

    def __bool__(self) -> bool:
        return bool(self.prompts or self.numbers or self.takes_all)

    @property
    def all_prompts(self) -> list[Prompt]:
        """The prompts of all subjects."""
        return [prompt for prompts in self.prompts.values() for prompt in prompts]

    def check_numbers(self, present: Collection[int]) -> None:
        """Raise ValueError if a chosen number is not among those that were found."""
        for number in set(self.numbers).difference(present):
            found = ", ".join(map(str, sorted(set(present)))) or "none"
            raise ValueError(
                f"there is no subject {number}; found: {found}. Choose among these, or let a "
                "finder follow a box, with --subject LEFT,TOP,WIDTH,HEIGHT@FRAME."
            )


def format_selection(subject: Any) -> str:
    """Return a `SubjectLike` as the text of `parse_selection`.

    Example:
        >>> format_selection([(10, 20), "12,25@40"])
        '10,20;12,25@40'
    """
    if isinstance(subject, str) or not isinstance(subject, Iterable):
        return str(subject)
    is_place = all(isinstance(value, Real) for value in subject)
    return ("," if is_place else SEPARATOR).join(map(format_selection, subject))


def parse_selection(text: str | int | None) -> Selection:
    """Read numbers, ``all``, or prompts ``[NUMBER=]X,Y[,WIDTH,HEIGHT][@FRAME]`` between semicolons.

    Without a number, the first prompt of each frame is of subject 1, the second of subject 2.

    Raises:
        ValueError: a value has another form, or numbers are mixed with prompts.

    Example:
        >>> selection = parse_selection("10,20; 90,20; 12,25@40")
        >>> {number: len(prompts) for number, prompts in selection.prompts.items()}
        {1: 2, 2: 1}
    """
    words = [] if text is None else [word.strip() for word in str(text).split(SEPARATOR)]
    choices = [word.lower() for word in words if word.isdecimal() or word.lower() == ALL]
    if names := [word for word in words if "," not in word and word.lower() not in choices]:
        raise ValueError(
            f"the subject {names[0]!r} is no number, no point and no box. Give its number, "
            f"{ALL}, or {PROMPT_FORMS}."
        )
    if choices and len(choices) < len(words):
        raise ValueError("give the subjects either by their numbers or by their places, not both.")
    if choices:
        numbers = {_parse_number(word) for word in choices if word != ALL}
        return Selection(numbers=tuple(sorted(numbers)), takes_all=ALL in choices)
    prompts: dict[int, list[Prompt]] = {}
    for word in sorted(dict.fromkeys(words), key=lambda word: "=" not in word):
        number, equals, place = word.rpartition("=")
        prompt = Prompt.parse(place)
        taken = {n for n, own in prompts.items() if any(p.frame == prompt.frame for p in own)}
        subject = _parse_number(number) if equals else next(n for n in count(1) if n not in taken)
        prompts.setdefault(subject, []).append(prompt)
    return Selection(dict(sorted(prompts.items())))


def divide_selection(text: str | int | None, recordings: Sequence[Path]) -> list[Selection]:
    """Return the selection of each recording; a value may begin with ``RECORDING:``.

    Raises:
        ValueError: a value cannot be read, or it is unclear which recording a place is in.
    """
    shared = []
    own: dict[Path, list[str]] = {}
    for word in [] if text is None else str(text).split(SEPARATOR):
        name, _, value = word.strip().rpartition(":")
        if name:
            own.setdefault(_find_recording(name, recordings), []).append(value)
        elif len(recordings) == 1:
            own.setdefault(recordings[0], []).append(value)
        elif parse_selection(value).prompts:
            raise ValueError(
                f"a subject is a place in one recording, but there are {len(recordings)}. Name "
                f"it, as in --subject {recordings[0].name}:{value}."
            )
        else:
            shared.append(value)
    values = (own.get(path, shared) for path in recordings)
    return [parse_selection(SEPARATOR.join(each) if each else None) for each in values]


def _find_recording(name: str, recordings: Sequence[Path]) -> Path:
    matches = [path for path in recordings if path.resolve() == Path(name).resolve()]
    matches = matches or [path for path in recordings if name in (path.name, path.stem)]
    if len(matches) != 1:
        raise ValueError(
            f"--subject: {len(matches) or 'no'} recordings are called '{name}'. Give the path of "
            f"one, as in --subject {recordings[0]}:X,Y."
        )
    return matches[0]


def _parse_number(word: str) -> int:
    if not word.strip().isdecimal() or not int(word):
        raise ValueError(f"subjects are numbered from 1, so there is no subject {word!r}.")
    return int(word)
