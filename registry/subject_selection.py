"""What ``--subject`` says: which subjects to take, and where they are."""

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from itertools import count
from numbers import Real
from pathlib import Path
from typing import Any

from registry.subjects import PROMPT_FORMS, Prompt

SubjectLike = str | int | Sequence[float] | Sequence[str | Sequence[float]]
SEPARATOR = ";"  # between the values of a repeated option
ALL = "all"
CLASS_NAME = re.compile(r"[^\W\d][\w -]*")
LEARNED = "?"  # ends a value that a model remembers of its training, and that no user has given


@dataclass(frozen=True)
class Selection:
    """The user's word on the subjects of one recording; false if there is none.

    Attributes:
        prompts: by the number of a subject, its points and boxes.
        numbers: those to take among the subjects that the finder has numbered.
        takes_all: take all of these.
        labels: classes, such as "dog". The most prominent subject of each is taken.
        learned_labels: the classes that a model has learned. Where the user has not chosen, one of
            these is preferred, and any other subject gets a warning.
        learned_choice: the numbers or places that chose the subject of that model's training.
    """

    prompts: dict[int, list[Prompt]] = field(default_factory=dict)
    numbers: tuple[int, ...] = ()
    takes_all: bool = False
    labels: tuple[str, ...] = ()
    learned_labels: tuple[str, ...] = ()
    learned_choice: str = ""

    def __bool__(self) -> bool:
        return bool(self.prompts or self.numbers or self.takes_all or self.labels)

    @property
    def all_prompts(self) -> list[Prompt]:
        """The prompts of all subjects."""
        return [prompt for prompts in self.prompts.values() for prompt in prompts]

    @property
    def choice(self) -> str:
        """The numbers or the first place as text; empty if they take the default subject too."""
        if self.prompts:
            prompt = self.all_prompts[0]
            values = prompt.center if prompt.is_point else prompt.box
            return f"{','.join(f'{value:g}' for value in values)}@{prompt.frame}"
        if self.takes_all or 1 in self.numbers:
            return ""
        return SEPARATOR.join(map(str, self.numbers))

    def check_numbers(self, present: Collection[int]) -> None:
        """Raise ValueError if a chosen number is not among those that were found."""
        for number in set(self.numbers).difference(present):
            found = ", ".join(map(str, sorted(set(present)))) or "none"
            raise ValueError(
                f"there is no subject {number}; found: {found}. Choose among these, or let a "
                "finder follow a box, with --subject LEFT,TOP,WIDTH,HEIGHT@FRAME."
            )


@dataclass(frozen=True, kw_only=True)
class SearchOptions:
    """What a subject finder is told about one recording.

    Attributes:
        crop_scale: side of a crop, relative to the length of its subject.
        selection: the subjects that the user has chosen.
        work_dir: a folder, perhaps not yet made, in which a finder may keep the state from which an
            interrupted search resumes; None if there is none.
    """

    crop_scale: float
    selection: Selection = field(default_factory=Selection)
    work_dir: Path | None = None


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
    """Read numbers, ``all``, classes, or prompts, between semicolons.

    A prompt is ``[NUMBER=]X,Y[,WIDTH,HEIGHT][@FRAME]``. Without a number, the first prompt of each
    frame is of subject 1, the second of subject 2. The values of `add_learned` may follow.

    Raises:
        ValueError: a value has another form, or numbers, classes and prompts are mixed.

    Example:
        >>> selection = parse_selection("10,20; 90,20; 12,25@40")
        >>> {number: len(prompts) for number, prompts in selection.prompts.items()}
        {1: 2, 2: 1}
    """
    words = [] if text is None else [word.strip() for word in str(text).split(SEPARATOR)]
    learned = [word.removesuffix(LEARNED) for word in words if word.endswith(LEARNED)]
    return replace(
        _parse_words([word for word in words if not word.endswith(LEARNED)]),
        learned_labels=tuple(filter(_is_class, learned)),
        learned_choice=SEPARATOR.join(word for word in learned if not _is_class(word)),
    )


def add_learned(text: str | None, labels: Sequence[str], choice: str) -> str | None:
    """Return the text of a user's selection together with what a model has learned.

    As text, it reaches the finder and the record of stored crops in the way that the user's does.

    Example:
        >>> parse_selection(add_learned(None, ["dog"], "2")).learned_labels
        ('dog',)
    """
    learned = [word + LEARNED for word in (*labels, *choice.split(SEPARATOR)) if word]
    words = learned if text is None else [str(text), *learned]
    return SEPARATOR.join(words) if learned else text


def names_class(text: object) -> bool:
    """Return whether a selection chooses by class in any recording."""
    words = [] if text is None else str(text).split(SEPARATOR)
    return any(_is_class(word.rpartition(":")[2].strip()) for word in words)


def _is_class(word: str) -> bool:
    return word.lower() != ALL and CLASS_NAME.fullmatch(word) is not None


def _parse_words(words: Sequence[str]) -> Selection:
    labels = list(filter(_is_class, words))
    choices = [word.lower() for word in words if word.isdecimal() or word.lower() == ALL]
    others = [word for word in words if word not in labels and word.lower() not in choices]
    if names := [word for word in others if "," not in word]:
        raise ValueError(
            f"the subject {names[0]!r} is no number, no point and no box. Give its number, "
            f"{ALL}, a class such as dog, or {PROMPT_FORMS}."
        )
    if labels and len(labels) < len(words):
        raise ValueError("give the subjects either by their classes or in another way, not both.")
    if labels:
        return Selection(labels=tuple(dict.fromkeys(labels)))
    if choices and len(choices) < len(words):
        raise ValueError("give the subjects either by their numbers or by their places, not both.")
    if choices:
        numbers = {_parse_number(word) for word in choices if word != ALL}
        return Selection(numbers=tuple(sorted(numbers)), takes_all=ALL in choices)
    prompts: dict[int, list[Prompt]] = {}
    for word in sorted(dict.fromkeys(words), key=lambda word: "=" not in word):
        number, equals, place = word.rpartition("=")
        prompt = Prompt.parse(place)
        if max(prompt.box) <= 1 and any(value % 1 for value in prompt.box):
            raise ValueError(
                f"the subject {place!r} is in fractions of the frame, but pixels are meant. "
                "Multiply x by the frame's width, and y by its height."
            )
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
