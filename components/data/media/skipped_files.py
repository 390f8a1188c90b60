"""Name what is not read of a folder that the user has given."""

import os
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from components.data.media.files import is_video, natural_sort_key
from components.data.media.own_results import is_own_result
from registry.runtime.progress import write_line
from registry.wording import list_some

MAX_LISTED_FILES = 20  # in one note
MEDIA = "an image or a video"
# Taking these from a folder would change the frames of existing runs, results and labels.
OTHER_PHOTO_SUFFIXES = (".avif", ".heic", ".heif", ".jfif", ".jpe", ".jp2")
RENAME_HINT = " To use them, add .jpg to their names; the content decides the format."


def report_skipped(folder: Path, read: Iterable[Path], expected: str = MEDIA) -> list[str]:
    """Write on stderr which files and subfolders of a folder are not read, except hidden ones.

    Args:
        folder: as it was given. Nothing is written if it is a file.
        read: the files in it or below it that are read, with paths that begin like the folder's.
        expected: what a file should be, for the note on those that are not.

    Returns:
        The lines that were written.
    """
    if not folder.is_dir():
        return []
    used = set(read)
    parents = {path.parent for path in used}
    used_folders = parents | {above for parent in parents for above in parent.parents}
    subfolders, videos, others = list[Path](), list[Path](), list[Path]()
    for path in _iter_unused(folder, used, used_folders):
        if is_own_result(path):
            others.append(path)
        elif path.is_dir():
            subfolders += [path] * _has_files(path)
        else:
            (videos if expected == MEDIA and is_video(path) else others).append(path)
    notes = [
        f"Skipped these {kind}: {_list(paths, 'of them')}. Give each by itself."
        for kind, paths in (("subfolders", subfolders), ("videos", videos))
        if paths
    ]
    notes += describe_skipped(others, expected)
    for note in notes:
        write_line(note)
    return notes


def describe_skipped(paths: Sequence[Path], expected: str = MEDIA) -> list[str]:
    """Return a note on the library's own results, and one for each suffix of the other files."""
    results: list[Path] = []
    by_suffix: dict[str, list[Path]] = defaultdict(list)
    for path in sorted(paths, key=natural_sort_key):
        (results if is_own_result(path) else by_suffix[path.suffix.lower()]).append(path)
    notes = [
        f"Skipped, as not recognized as {expected}: {_list(files, (suffix or 'such') + ' files')}."
        + (RENAME_HINT if expected == MEDIA and suffix in OTHER_PHOTO_SUFFIXES else "")
        for suffix, files in by_suffix.items()
    ]
    if results:
        listing = _list(results, "of them")
        notes.append(f"Skipped, as results of keypoint-zoo: {listing}. To use one, name it itself.")
    return notes


def _iter_unused(folder: Path, used: set[Path], used_folders: set[Path]) -> Iterator[Path]:
    for path in folder.iterdir():
        if path in used or path.name.startswith("."):
            continue
        if path in used_folders:
            yield from _iter_unused(path, used, used_folders)
        else:
            yield path


def _has_files(folder: Path) -> bool:
    """Return whether a folder holds anything but folders and hidden files, or cannot be read."""
    errors: list[OSError] = []
    for parent, subfolders, files in os.walk(folder, onerror=errors.append):
        subfolders[:] = [name for name in subfolders if not name.startswith(".")]
        has_links = any(Path(parent, name).is_symlink() for name in subfolders)
        if has_links or any(not name.startswith(".") for name in files):
            return True
    return bool(errors)


def _list(paths: Sequence[Path], kind: str) -> str:
    quoted = (f"'{path}'" for path in sorted(paths, key=natural_sort_key))
    return list_some(quoted, MAX_LISTED_FILES, kind)
