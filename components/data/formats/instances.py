"""Annotations that record their source video and individual, and matching sources to files."""

from __future__ import annotations

import operator
import os
import re
import unicodedata
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, fields, replace
from importlib import import_module
from itertools import takewhile
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import unquote

import numpy as np

from components.data.formats.annotations import MISSING, Annotations

SEARCH_DEPTH = 4  # levels of subfolders that are searched for a moved file


class Source(NamedTuple):
    """A video or a folder of images, as a label file describes it.

    Attributes:
        path: of the original video or folder, with forward slashes; empty if it is not stated.
        is_folder: the frames are image files.
        container: the file that holds the frames, if it is not `path` (a SLEAP package).
        dataset: of the frames in an HDF5 file.
        input_format: axis order of that dataset, in sleap-io's terms.
        size: (width, height) of the frames, if stated.
    """

    path: str
    is_folder: bool = False
    container: str = ""
    dataset: str | None = None
    input_format: str | None = None
    size: tuple[int, int] | None = None


class Instance(NamedTuple):
    """Where an instance was labelled, and who it is.

    Attributes:
        source: index into `InstanceAnnotations.sources`.
        frame: the zero-padded frame index of a video, or the file name of an image.
        individual: name of the track or individual; empty if it has none.
        position: of the frame in the source's container, if it has one.
    """

    source: int
    frame: str
    individual: str = ""
    position: int = 0


@dataclass(frozen=True, eq=False, kw_only=True)
class InstanceAnnotations(Annotations):
    """`Annotations` of a multi-video, multi-animal tool; a frame can have several rows.

    Args:
        sources: all videos and image folders of the file, labelled or not.
        instances: one per row.
        notes: what the file contains that was not read.
    """

    sources: tuple[Source, ...]
    instances: tuple[Instance, ...]
    notes: tuple[str, ...] = ()


def with_instances(
    labels: Annotations,
    sources: Iterable[Source],
    instances: Iterable[Instance],
    notes: Iterable[str] = (),
) -> InstanceAnnotations:
    """Add the sources, and one `Instance` per row, to annotations."""
    values = {field.name: getattr(labels, field.name) for field in fields(Annotations)}
    return InstanceAnnotations(
        **values, sources=tuple(sources), instances=tuple(instances), notes=tuple(notes)
    )


def select_keypoints(labels: InstanceAnnotations, names: Sequence[str]) -> InstanceAnnotations:
    """Return the keypoints `names` in this order, without edges; unknown ones are missing."""
    xy = np.zeros((len(labels.files), len(names), 2), np.float32)
    visible = np.full(xy.shape[:2], MISSING, np.uint8)
    for column, name in enumerate(names):
        if name in labels.names:
            index = labels.names.index(name)
            xy[:, column], visible[:, column] = labels.xy[:, index], labels.visible[:, index]
    return replace(labels, names=tuple(names), edges=(), xy=xy, visible=visible, scores=None)


def concatenate_individuals(labels: InstanceAnnotations) -> InstanceAnnotations:
    """Return one row per frame, with keypoints named ``<individual>_<keypoint>``.

    Labels with one instance per frame, or with unidentified instances, are returned unchanged.
    """
    frames: dict[Instance, int] = {}
    rows = [frames.setdefault(i._replace(individual=""), len(frames)) for i in labels.instances]
    individuals = list(dict.fromkeys(instance.individual for instance in labels.instances))
    if len(frames) == len(rows) or "" in individuals or len(set(labels.instances)) < len(rows):
        return labels
    columns = [individuals.index(instance.individual) for instance in labels.instances]
    count = len(labels.names)
    xy = np.zeros((len(frames), len(individuals), count, 2), np.float32)
    visible = np.full(xy.shape[:3], MISSING, np.uint8)
    xy[rows, columns], visible[rows, columns] = labels.xy, labels.visible
    offsets = range(0, count * len(individuals), count)
    return replace(
        labels,
        names=tuple(f"{individual}_{name}" for individual in individuals for name in labels.names),
        edges=tuple((a + offset, b + offset) for offset in offsets for a, b in labels.edges),
        files=tuple(f"{labels.sources[i.source].path}/{i.frame}".lstrip("/") for i in frames),
        xy=xy.reshape(len(frames), -1, 2),
        visible=visible.reshape(len(frames), -1),
        sizes=np.zeros((len(frames), 2), int),
        scores=None,
        individuals=(),
        instances=tuple(frames),
    )


def import_extra(purpose: str, *modules: str) -> list[Any]:
    """Import modules of the extra ``formats``.

    Raises:
        ValueError: some are not installed; the message names all of them.
    """
    loaded, missing = [], []
    for module in modules:
        try:
            loaded.append(import_module(module))
        except ImportError:
            missing.append(module.replace("_", "-"))
    if missing:
        raise ValueError(
            f"reading {purpose} needs {' and '.join(missing)}, of the extra 'formats'. Install "
            f"with: pip install {' '.join(missing)}"
        )
    return loaded


def path_parts(path: str) -> tuple[str, ...]:
    """Split a path of any operating system."""
    return tuple(part for part in path.replace("\\", "/").split("/") if part not in ("", "."))


def original_names(files: Sequence[str]) -> Iterator[list[str]]:
    """Yield ever looser guesses at the files' names before a labelling server had them.

    URLs lose their host and query, uploads their folder, and then the hash that Label Studio puts
    before a name. The frames of a video, which CVAT calls ``frame_000012``, get their numbers.
    Each list has an entry per file; other names stay as they are.
    """

    def without_server(name: str) -> str:
        if match := re.search(r"/data/local-files/?\?d=([^&]*)|^\w+://[^/]*/([^?]*)", name):
            name = unquote(match[1] or match[2] or "")
        return re.sub(r"^(.*/)?upload/(\d+/)?(?=[^/]*$)", "", name)

    names = [without_server(name) for name in files]
    yield names
    names = [new if new == old else new.rpartition("/")[2] for old, new in zip(files, names)]
    yield names
    hashed = {name: re.fullmatch(r"(?:.*/)?([0-9a-f]{8})(?:-|__)([^/]+)", name) for name in names}
    # Eight digits may also be a date, but dates repeat.
    if len({match[1] for match in hashed.values() if match}) == len(hashed):
        plain = {name: match[2] for name, match in hashed.items() if match}
        yield [plain[name] for name in names]
    yield [re.sub(r"(^|/)frame_(\d{6,})(\.\w+)?$", r"\1\2", name) for name in names]


def _fold(name: str) -> str:
    """Return a name as Windows and macOS compare it: without case or Unicode composition."""
    return unicodedata.normalize("NFC", name).casefold()


def match_paths(
    stored: Sequence[str], local: Sequence[str], *, ignore_suffix: bool = True
) -> dict[int, int]:
    """Pair stored paths with local ones by their longest common tail; returns indices.

    The last parts must agree; with `ignore_suffix`, their suffixes only break ties. A local path
    goes to the stored path that fits it best, so a missing video never takes its namesake's place.

    Raises:
        ValueError: two candidates fit equally well.
    """
    by_stem = defaultdict(list)
    for index, path in enumerate(local):
        *folders, name = path_parts(path) or ("",)
        by_stem[_fold(Path(name).stem if ignore_suffix else name)].append(
            (index, name, [*map(_fold, folders[::-1])])
        )
    pairs: dict[tuple[int, bool], list[tuple[int, int]]] = defaultdict(list)
    for source, path in enumerate(stored):
        *folders, name = path_parts(path) or ("",)
        key = _fold(Path(name).stem if ignore_suffix else name)
        for index, local_name, parents in by_stem[key] if name else ():
            shared = sum(takewhile(bool, map(operator.eq, map(_fold, folders[::-1]), parents)))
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
    stored: Sequence[str], base: Path, search: Path | None, suffixes: Sequence[str]
) -> dict[int, Path]:
    """Find the files that a label file names; returns those found, by index.

    Args:
        stored: distinct paths as they were saved, possibly on another computer.
        base: folder of the label file. Relative paths start here, and moved files are looked for
            below it and in the folders beside it.
        search: a file or folder that the user pointed to; it takes precedence.
        suffixes: that a file may have instead of its stored one, after a conversion.

    Raises:
        ValueError: a file could be one of several.
    """
    stems = {_fold(Path(path).stem) for path in stored}
    allowed = {*suffixes, *(Path(path).suffix.lower() for path in stored)}

    def candidates(root: Path) -> list[Path]:
        files = [root]
        for folder, subfolders, names in os.walk(root, followlinks=True):
            descend = len(Path(folder).relative_to(root).parts) < SEARCH_DEPTH
            subfolders[:] = [name for name in subfolders if descend and not name.startswith(".")]
            files += [Path(folder, name) for name in names if _fold(Path(name).stem) in stems]
        return sorted(f.absolute() for f in files if f.suffix.lower() in allowed and f.is_file())

    located: dict[int, Path] = {}

    def add(files: list[Path]) -> None:
        used = {path.resolve() for path in located.values()}
        files = [file for file in dict.fromkeys(files) if file.resolve() not in used]
        # videos that were found compete too, or a copy of one would pass for its missing namesake
        for source, index in match_paths(stored, [file.as_posix() for file in files]).items():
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
