"""Find the videos that a label file names, although they have been moved or converted."""

import operator
import os
import unicodedata
from collections import defaultdict
from collections.abc import Sequence
from itertools import takewhile
from pathlib import Path

from registry.errors import prefix_errors

SEARCH_DEPTH = 4  # levels of subfolders that are searched for a moved file
ADVICE = "Point to the right folder with --set videos=PATH."


def path_parts(path: str) -> tuple[str, ...]:
    """Split a path of any operating system."""
    return tuple(part for part in path.replace("\\", "/").split("/") if part not in ("", "."))


def fold_name(name: str) -> str:
    """Return a name as Windows and macOS compare it: without case or Unicode composition."""
    return unicodedata.normalize("NFC", name).casefold()


def _match_paths(stored: Sequence[str], local: Sequence[str]) -> dict[int, int]:
    """Pair stored paths with local ones by their longest common tail; returns indices.

    The last parts must agree; their suffixes only break ties. A local path goes to the stored
    path that fits it best, so a missing video never takes its namesake's place.

    Raises:
        ValueError: two candidates fit equally well.
    """
    by_stem = defaultdict(list)
    for index, path in enumerate(local):
        *folders, name = path_parts(path) or ("",)
        by_stem[fold_name(Path(name).stem)].append((index, name, [*map(fold_name, folders[::-1])]))
    pairs: dict[tuple[int, bool], list[tuple[int, int]]] = defaultdict(list)
    for source, path in enumerate(stored):
        *folders, name = path_parts(path) or ("",)
        key = fold_name(Path(name).stem)
        for index, local_name, parents in by_stem[key] if name else ():
            shared = sum(takewhile(bool, map(operator.eq, map(fold_name, folders[::-1]), parents)))
            pairs[shared, name == local_name].append((source, index))
    matches: dict[int, int] = {}
    for score in sorted(pairs, reverse=True):
        taken = set(matches.values())
        best = [(s, i) for s, i in pairs[score] if s not in matches and i not in taken]
        owners: dict[int, int] = {}
        for source, index in best:
            if matches.setdefault(source, index) != index:
                raise ValueError(
                    f"'{stored[source]}' could be '{local[matches[source]]}' or '{local[index]}'"
                )
            if owners.setdefault(index, source) != source:
                raise ValueError(
                    f"'{local[index]}' could be '{stored[owners[index]]}' or '{stored[source]}'"
                )
    return matches


def locate_files(
    stored: Sequence[str], base: Path, search: Path | None, suffixes: Sequence[str], reader: str
) -> dict[int, Path]:
    """Find the files that a label file names; returns those found, by index.

    Args:
        stored: distinct paths as they were saved, possibly on another computer.
        base: folder of the label file. Relative paths start here, and moved files are looked for
            below it and in the folders beside it.
        search: a file or folder that the user pointed to; it takes precedence.
        suffixes: that a file may have instead of its stored one, after a conversion.
        reader: its registered name, for the error message.

    Raises:
        ValueError: a file could be one of several.
    """
    stems = {fold_name(Path(path).stem) for path in stored}
    allowed = {*suffixes, *(Path(path).suffix.lower() for path in stored)}

    def candidates(root: Path) -> list[Path]:
        files = [root]
        for folder, subfolders, names in os.walk(root, followlinks=True):
            descend = len(Path(folder).relative_to(root).parts) < SEARCH_DEPTH
            subfolders[:] = [name for name in subfolders if descend and not name.startswith(".")]
            files += [Path(folder, name) for name in names if fold_name(Path(name).stem) in stems]
        return sorted(f.absolute() for f in files if f.suffix.lower() in allowed and f.is_file())

    located: dict[int, Path] = {}

    def add(files: list[Path]) -> None:
        used = {path.resolve() for path in located.values()}
        files = [file for file in dict.fromkeys(files) if file.resolve() not in used]
        # videos that were found compete too, or a copy of one would pass for its missing namesake
        with prefix_errors(reader, ValueError, advice=ADVICE, raises=ValueError):
            matches = _match_paths(stored, [file.as_posix() for file in files])
        for source, index in matches.items():
            located.setdefault(source, files[index])

    if search is not None:
        add(candidates(search))
    for index, path in enumerate(stored):
        for file in (base / path, Path(path)):
            if os.path.isfile(file):
                located.setdefault(index, file.absolute())
    if len(located) < len(stored):
        parent = base.absolute().parent
        beside = [parent.joinpath(*path_parts(path)[-2:]) for path in stored]
        add([*candidates(base), *filter(os.path.isfile, beside)])
    return located
