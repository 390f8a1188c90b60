"""Listing the entries that match some filters; nothing heavy is imported."""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import Any

from zoo.catalog.entry import Entry
from zoo.catalog.index import all_entries
from zoo.catalog.subjects import SUBJECT_OF_WORD, find_subjects, find_words, parse_subject
from zoo.errors import ZooError
from zoo.models import installed


def list_entries(
    pattern: str | Iterable[str] = "*",
    *,
    exclude: str | Iterable[str] = (),
    task: str | Iterable[str] | None = None,
    dataset: str | Iterable[str] | None = None,
    license: str | Iterable[str] | None = None,
    architecture: str | Iterable[str] | None = None,
    namespace: str | None = None,
    method: str | Iterable[str] | None = None,
    subject: str | Iterable[str] | None = None,
    pretrained: bool = False,
) -> list[Entry]:
    """Return the entries that match all filters, by name (2 before 10); uses no network.

    Args:
        pattern: the names to list. ``pattern`` and the next five arguments are globs, or lists of
            globs of which one must match; case is ignored. A word that is no entry's name matches
            the entries of that dataset, task or author, such as ``bbc``, ``forecast`` or ``jakab``,
            and the bundled models that stand in for them.
        exclude: the names to leave out.
        task, dataset, license, architecture: filters on these attributes.
        namespace: as for ``zoo.load``. The namespace's weights are listed once they are in the
            Hub's cache.
        method: a glob of the method, such as ``fomm``, or a list of them.
        subject: ``faces``, ``people``, ``animals``, ``rodents`` and so on, or a list of which one
            must match. Such a word also serves as a ``pattern``, unless an entry has that name.
        pretrained: True for only the entries that have weights, which ``zoo.load`` takes.

    Raises:
        ValueError: ``subject`` is not valid.

    Example:
        >>> [entry.name for entry in list_entries("fomm-*", dataset="voxceleb*", exclude="*flow*")]
        ['fomm-vox', 'fomm-vox-adv']
    """
    entries = installed.with_installed(all_entries().values())
    if owner := installed.hub_namespace(namespace):
        entries = [_with_namespace_weights(e, owner) if e.weights == "none" else e for e in entries]

    def matches(value: str | None, globs: Sequence[str]) -> bool:
        return value is not None and any(fnmatchcase(value.lower(), glob) for glob in globs)

    included, excluded = _to_globs(pattern), _to_globs(exclude)
    words = {w for w in included if w and not any(matches(e.name, [w]) for e in entries)}
    subjects = {SUBJECT_OF_WORD[word] for word in words if word in SUBJECT_OF_WORD}
    entries = [
        entry
        for entry in entries
        if matches(entry.name, included)
        or subjects & find_subjects(entry)
        or words & find_words(entry)
    ]
    entries = [entry for entry in entries if not matches(entry.name, excluded)]
    if subject is not None:
        wanted = set(map(parse_subject, _to_globs(subject)))
        entries = [entry for entry in entries if wanted & find_subjects(entry)]
    if pretrained:
        entries = [entry for entry in entries if entry.weights != "none"]
    filters = {"task": task, "dataset": dataset, "license": license, "architecture": architecture}
    for key, patterns in {**filters, "method": method}.items():
        if patterns is not None:
            globs = _to_globs(patterns)
            entries = [entry for entry in entries if matches(getattr(entry, key), globs)]
    return sorted(entries, key=_natural_sort_key)


def names(pattern: str | Iterable[str] = "*", **filters: Any) -> list[str]:
    """Return the names of the entries that match the filters of ``list``."""
    return [entry.name for entry in list_entries(pattern, **filters)]


def _with_namespace_weights(entry: Entry, namespace: str) -> Entry:
    """Return an entry with the weights of ``NAMESPACE/NAME`` if they are cached, else unchanged."""
    from zoo.hub import cache

    repo_id = f"{namespace}/{entry.name}"
    with suppress(OSError, ZooError):  # loading reports what is damaged
        if snapshot := cache.find_snapshot(repo_id, None, None):
            entry, commit = installed.with_package_metadata(entry, snapshot), snapshot.name
            origin = f"hf:{repo_id}@{commit[:8]}"
            return entry._replace(weights="hub", repo_id=repo_id, commit=commit, origin=origin)
    return entry


def _to_globs(patterns: str | Iterable[str]) -> list[str]:
    return [pattern.lower() for pattern in ((patterns,) if isinstance(patterns, str) else patterns)]


def _natural_sort_key(entry: Entry) -> list[Any]:
    """Return a sort key that orders numbers in names by value."""
    parts = re.split(r"(\d+)", entry.name.lower())
    return [int(part) if i % 2 else part for i, part in enumerate(parts)]
