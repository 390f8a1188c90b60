"""Listing the entries that match some filters; nothing heavy is imported."""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import Any, Literal

from zoo.catalog.entry import Entry
from zoo.catalog.index import all_entries
from zoo.catalog.subjects import SUBJECT_OF_WORD, find_subjects, find_words, parse_subject
from zoo.errors import ZooError
from zoo.models.installed import store

COMPARISONS: dict[str, Callable[[Any, Any], bool]] = {
    "<=": operator.le,
    ">=": operator.ge,
    "==": operator.eq,
    "<": operator.lt,
    ">": operator.gt,
}


def list_entries(
    pattern: str | Iterable[str] = "*",
    *,
    exclude: str | Iterable[str] = (),
    task: str | Iterable[str] | None = None,
    dataset: str | Iterable[str] | None = None,
    license: str | Iterable[str] | None = None,
    architecture: str | Iterable[str] | None = None,
    metric: str | tuple[str, str, float] | None = None,
    source: Literal["index", "hub"] = "index",
    cached: bool | None = None,
    sort: str = "name",
    namespace: str | None = None,
    method: str | Iterable[str] | None = None,
    subject: str | Iterable[str] | None = None,
    pretrained: bool = False,
) -> list[Entry]:
    """Return the entries that match all filters; uses the network only with ``source="hub"``.

    Args:
        pattern: the names to list; on the Hub, owner/name or the name alone. This and the
            next five are globs, or lists of globs of which one must match; case is ignored. A word
            that names no entry finds those of that dataset, task or author, such as ``bbc``,
            ``forecast`` or ``jakab``, and the bundled models that stand in for them.
        exclude: the names to leave out.
        task, dataset, license, architecture: filters on these attributes.
        metric: a filter on measured results: ``("regression", "<=", 5)`` or ``"regression<=5"``,
            with the name of a protocol or of a metric; entries without such a result are left out.
        source: ``index`` for the entries of the installed indices, ``hub`` to ask the Hub.
        cached: True for entries that load without network, False for the others.
        sort: ``name`` (2 before 10), or a metric, best first and entries without it last.
        namespace: as for ``zoo.load``. Its weights are listed once they are in the Hub's cache.
        method: a glob of the method, such as ``fomm``, or a list of them.
        subject: ``faces``, ``people``, ``animals``, ``rodents`` and so on, or a list of which one
            must match. Such a word also serves as a ``pattern``, unless an entry has that name.
        pretrained: True for only the entries that have weights, which ``zoo.load`` takes.

    Raises:
        ValueError: ``metric``, ``source``, ``sort`` or ``subject`` is not valid.

    Example:
        >>> [entry.name for entry in list_entries("fomm-*", dataset="voxceleb*", exclude="*flow*")]
        ['fomm-vox', 'fomm-vox-adv']
    """
    if source == "hub":
        from zoo.hub.lookup import list_hub

        entries = list_hub()
    elif source == "index":
        entries = store.with_installed(all_entries().values())
        if owner := store.hub_namespace(namespace):
            entries = [
                _with_namespace_weights(e, owner) if e.weights == "none" else e for e in entries
            ]
    else:
        raise ValueError(f"source must be 'index' or 'hub', not {source!r}.")

    def matches(value: str | None, globs: Sequence[str]) -> bool:
        return value is not None and any(fnmatchcase(value.lower(), glob) for glob in globs)

    def name_matches(name: str, globs: Sequence[str]) -> bool:
        """Match a name; Hub names, hf:owner/name, also without the prefix and the owner."""
        return any(
            matches(form, globs) for form in {name, name.removeprefix("hf:"), name.split("/")[-1]}
        )

    included, excluded = _to_globs(pattern), _to_globs(exclude)
    words = {w for w in included if w and not any(name_matches(e.name, [w]) for e in entries)}
    subjects = {SUBJECT_OF_WORD[word] for word in words if word in SUBJECT_OF_WORD}
    entries = [
        entry
        for entry in entries
        if name_matches(entry.name, included)
        or subjects & find_subjects(entry)
        or words & find_words(entry)
    ]
    entries = [entry for entry in entries if not name_matches(entry.name, excluded)]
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
    if metric is not None:
        name, compare, threshold = _parse_comparison(metric)
        entries = [
            e
            for e in entries
            if any(compare(row["value"], threshold) for row in _find_results(e, name))
        ]
    if cached is not None:
        entries = [entry for entry in entries if _is_cached(entry) == cached]
    entries.sort(key=_natural_sort_key)
    if sort != "name":
        if entries and not any(_find_results(entry, sort) for entry in entries):
            raise ValueError(f"sort: none of these entries has a result '{sort}'. Sort by 'name'.")
        entries.sort(key=lambda entry: _metric_sort_key(_find_results(entry, sort)))
    return entries


def names(pattern: str | Iterable[str] = "*", **filters: Any) -> list[str]:
    """Return the names of the entries that match the filters of ``list``."""
    return [entry.name for entry in list_entries(pattern, **filters)]


def _with_namespace_weights(entry: Entry, namespace: str) -> Entry:
    """Return an entry with the weights of ``NAMESPACE/NAME`` if they are cached, else unchanged."""
    from zoo.hub import cache

    repo_id = f"{namespace}/{entry.name}"
    with suppress(OSError, ZooError):  # loading reports what is damaged
        if snapshot := cache.find_snapshot(repo_id, None, None):
            entry, commit = store.with_package_metadata(entry, snapshot), snapshot.name
            origin = f"hf:{repo_id}@{commit[:8]}"
            return entry._replace(weights="hub", repo_id=repo_id, commit=commit, origin=origin)
    return entry


def _to_globs(patterns: str | Iterable[str]) -> list[str]:
    return [pattern.lower() for pattern in ((patterns,) if isinstance(patterns, str) else patterns)]


def _parse_comparison(metric: Any) -> tuple[str, Callable[[Any, Any], bool], float]:
    """Split ``regression<=5`` into name, comparison and threshold."""
    parts = metric
    if isinstance(metric, str):
        match = re.fullmatch(r"\s*(.+?)\s*(<=|>=|==|<|>)\s*(\S+)\s*", metric)
        parts = match.groups() if match else ()
    with suppress(ValueError, TypeError, KeyError):
        name, symbol, threshold = parts
        return str(name), COMPARISONS[symbol], float(threshold)
    raise ValueError(
        f"metric {metric!r} must be like 'regression<=5' or ('regression', '<=', 5), with one of "
        f"{' '.join(COMPARISONS)}."
    )


def _find_results(entry: Entry, name: str) -> list[dict[str, Any]]:
    """Return the results of an entry for a protocol or metric."""
    keys = ("protocol", "metric")
    return [row for row in entry.results if name.lower() in (row[key].lower() for key in keys)]


def _metric_sort_key(results: Sequence[Mapping[str, Any]]) -> tuple[bool, float]:
    """Return a sort key: by the first result, best first; entries without results last."""
    if not results:
        return True, 0.0
    value = float(results[0]["value"])
    return False, -value if results[0]["higher_is_better"] else value


def _natural_sort_key(entry: Entry) -> list[Any]:
    """Return a sort key that orders numbers in names by value."""
    parts = re.split(r"(\d+)", entry.name.lower())
    return [int(part) if i % 2 else part for i, part in enumerate(parts)]


def _is_cached(entry: Entry) -> bool:
    if entry.repo_id is None or entry.commit is None:
        return entry.folder is not None and (entry.folder / "manifest.json").is_file()
    from zoo.hub.download import is_cached

    return is_cached(entry.repo_id, entry.commit)
