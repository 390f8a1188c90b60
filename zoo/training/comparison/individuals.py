"""Which clips show the same individual, so that it is either learned from or scored, never both."""

import os
import re
import unicodedata
from collections.abc import Collection, Sequence
from pathlib import PurePosixPath

from components.data.formats.spreadsheet import open_table, title_key
from components.data.formats.text import portable_name
from components.data.media.files import VIDEO_SUFFIXES
from registry.errors import ConfigError
from registry.findings import Finding
from registry.type_aliases import PathLike
from registry.wording import list_some

COLUMNS = ("clip", "individual")
# ann/walk and ann/run differ only in this, and so do ann_1 and ann_2.
LAST_WORD = re.compile(r"/[^/]*$|[_#][^/_#]*$")
WORD = re.compile(r"[^\W_]+")
MIN_INDIVIDUALS = 3  # with fewer, the shared part of the names means something else


def read_individuals(file: PathLike, clips: Sequence[str]) -> list[str]:
    """Return the individual of each clip, from a CSV file with the columns in `COLUMNS`.

    A row names a clip, with or without its suffix, or a folder of clips. Case does not matter.

    Raises:
        ConfigError: the file cannot be read, lacks a clip, or gives one to several individuals.
    """
    try:
        table = open_table(os.path.expanduser(file))
        titles = list(map(title_key, table.header[0][1]))
        if any(titles.count(title) != 1 for title in COLUMNS):
            raise ValueError(
                f"the first row of '{file}' must name the columns clip and individual."
            )
        columns, _ = table.read([titles.index(title) for title in COLUMNS], [])
    except (OSError, ValueError) as error:
        raise ConfigError(f"--groups: {error}") from None
    stated: dict[str, set[str]] = {}
    for clip, individual in zip(*([each.values[i] for i in each.ids] for each in columns)):
        if clip and individual:
            stated.setdefault(_normalize(clip), set()).add(_normalize(individual))

    individuals = []
    for clip in clips:
        path = PurePosixPath(_normalize(clip))
        found = {each for name in (path, *path.parents) for each in stated.get(str(name), ())}
        if not found:
            raise ConfigError(f"--groups: '{file}' names no individual for the clip '{clip}'.")
        if len(found) > 1:
            raise ConfigError(
                f"--groups: '{file}' gives the clip '{clip}' to {list_some(sorted(found))}. "
                "Give individuals who appear together one name."
            )
        individuals.append(found.pop())
    return individuals


def _normalize(name: str) -> str:
    text = unicodedata.normalize("NFC", portable_name(name))
    path = PurePosixPath(text.replace("\\", "/").casefold())
    return str(path.with_suffix("") if path.suffix in VIDEO_SUFFIXES else path)


def guess_individuals(clips: Sequence[str], labelled: Collection[int]) -> list[str]:
    """Return the individual of each clip, as its name suggests; else the clip's own name.

    Names that differ only in their last word show one individual, as ``ann_1`` and ``ann_2`` do.
    If that makes no plausible groups, names with the same last word do: ``run_ann``, ``sit_ann``.

    Args:
        clips: their names.
        labelled: the indices of those with labels.
    """
    stems = [LAST_WORD.sub("", name) or name for name in clips]
    endings = [name[len(stem) + 1 :] for name, stem in zip(clips, stems)]
    endings = [name if word.isdecimal() or not word else word for name, word in zip(clips, endings)]
    for words in stems, endings:
        groups = [word.casefold() for word in words]
        joins_clips = len(set(groups)) < len(groups)
        if joins_clips and len({groups[clip] for clip in labelled}) >= MIN_INDIVIDUALS:
            return groups
    return list(clips)


def describe_guess(clips: Sequence[str], held_out: Collection[str]) -> Finding:
    """Return a note that an individual may be on both sides of a split that was made by names."""
    words = {clip: set(WORD.findall(clip.casefold())) for clip in clips}
    scored = {word for clip in held_out for word in words[clip]}
    learned = {word for clip in words.keys() - set(held_out) for word in words[clip]}
    shared = (scored & learned) - set.intersection(*words.values())
    message = "this split follows the names of the clips, so an individual may be on both sides"
    advice = ". To rule that out, list the individual of each clip for --groups, with a new --out"
    if names := sorted(word for word in shared if not word.isdecimal()):
        message += ", as these words are: {words}"
        return Finding("words_on_both_sides", message + advice, words=list_some(names))
    return Finding("split_by_names", message + advice, "note")
