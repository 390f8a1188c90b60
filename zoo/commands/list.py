"""List the configs to train and the models to use.

Without arguments, it shows the trained models for your recordings, the config
to train for each job, what the names of configs mean, and the methods.
--method shows all configs and weights of a method.
A pattern or a filter gives one row per entry, those with weights first; "*"
gives all. --json always gives every matching entry. For scores, see info.
"""

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from zoo.catalog import overview
from zoo.catalog.entry import BUILTIN_PROVIDER, KINDS, Entry, Method
from zoo.catalog.index import all_methods, find_entry
from zoo.catalog.subjects import SYNONYMS
from zoo.cli.output import CommandResult, add_shared, format_table, notice
from zoo.cli.parser import Parser
from zoo.models import listing

WIDTH = 100
INDENT = "  "
MAX_NAME_WIDTH = 32  # a longer name would leave too little of each summary beside it
HINT = (
    'For more, see `keypoint-zoo info NAME`, `list faces`, `list --method METHOD`, or `list "*"`.'
)


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add(
        "[PATTERN ...]",
        "glob pattern of names, such as 'fomm-*', or a word, such as faces, bbc or forecast",
    )
    for name in ("method", "exclude", "task", "dataset", "license", "architecture"):
        subject = "names to leave out" if name == "exclude" else f"the {name}"
        text = f"a pattern of {subject}; may be repeated"
        parser.add_argument(f"--{name}", action="append", metavar="PATTERN", help=text)
    parser.add(
        "--subject SUBJECT", f"one of {', '.join(SYNONYMS)}; may be repeated", action="append"
    )
    parser.add("--pretrained", "only entries that have weights", default=None)
    add_shared(parser, "--namespace")


def run(pattern: Sequence[str], exclude: Sequence[str] | None, **filters: Any) -> CommandResult:
    """Run the command."""
    entries = listing.list_entries(pattern or "*", exclude=exclude or (), **filters)
    for name in all_methods().keys() & set(pattern):
        notice(f"{name} is a method: keypoint-zoo list --method {name}")
    if not entries:
        notice("no entry matches")
        if any("config" in each or "_" in each for each in pattern):  # no entry has these
            from registry.config.locations import SHIPPED_CONFIG_DIR  # lazy: imports mmengine

            notice(f"This lists models. The configs that train takes are in {SHIPPED_CONFIG_DIR}")
        if filters.get("method"):
            notice(f"The methods are {', '.join(all_methods())}.")
        return CommandResult([], ())
    given = {key for key, value in filters.items() if value is not None} - {"namespace"}
    if pattern or exclude or given - {"method"}:
        return CommandResult(entries, _format_entries(entries))
    methods = _group_by_method(entries)
    if given:
        lines = [line for pair in methods.items() for line in ("", *_format_method(*pair))]
        return CommandResult(entries, lines[1:])
    method_names = _wrap(f"Methods: {', '.join(method.name for method in methods)}.")
    lines = [*_format_models(entries), *_format_configs(), *method_names, HINT]
    return CommandResult(entries, lines)


def _group_by_method(entries: Sequence[Entry]) -> dict[Method, list[Entry]]:
    groups = {
        method: [entry for entry in entries if entry.method == name]
        for name, method in all_methods().items()
    }
    return {method: members for method, members in groups.items() if members}


def _format_configs() -> Iterator[str]:
    """Yield the config for each job, and what the names of configs mean."""
    yield "Configs to start with, as in `keypoint-zoo train discovery_student`:"
    yield from _format_pairs(overview.RECOMMENDED_CONFIGS.items())
    yield from ("", overview.NAMING)
    yield from _format_pairs(overview.SUFFIXES.items())
    yield ""


def _format_models(entries: Sequence[Entry]) -> Iterator[str]:
    """Yield the recommended models with their commands, and the weights that the user has added."""
    models = list(filter(overview.is_tested_elsewhere, entries))
    commands = [overview.run_command(each).replace(each.name, "NAME") for each in models]
    for command in sorted(set(commands), reverse=True):
        yield f"Trained models, as in `{command}`:" if command else "Further trained models:"
        group = (each for each, own in zip(models, commands) if own == command)
        yield from _format_pairs((each.name, each.subject or each.summary) for each in group)
    added = [
        (entry.name, entry.origin or entry.summary)
        for entry in entries
        if entry.weights != "none" and entry not in models
        if entry.provider != BUILTIN_PROVIDER or entry.weights != "bundled"
    ]
    if added:
        yield from ("", "Weights that you have installed, and those of plugins:")
        yield from _format_pairs(added)
    yield ""


def _format_method(method: Method, entries: Sequence[Entry]) -> Iterator[str]:
    """Yield the entries of a method by their kind."""
    yield method.title
    if method.learns:
        yield f"It learns: {method.learns}"
    if method.paper:
        yield from _wrap(f"{'Paper' if method.authors else 'It builds on'}: {method.paper}")
    for label, name in (("The paper's config", method.paper_config), ("On a CPU", method.start)):
        if name and (config := find_entry(name).config):
            yield f"{label}: keypoint-zoo train {config.stem}"
    for kind, title in {**KINDS, "": "Other entries"}.items():
        if members := [entry for entry in entries if entry.kind == kind]:
            yield from ("", f"{title}:")
            width = min(max(len(entry.name) for entry in members), MAX_NAME_WIDTH)
            for entry in members:
                yield from _format_summary(entry, width)


def _format_summary(entry: Entry, name_width: int) -> list[str]:
    """Return an entry's name beside its summary, and what weights it has."""
    notes = [entry.summary]
    if weights := overview.describe_weights(entry):
        facts = filter(None, (weights, overview.describe_scope(entry)))
        notes.append(f"Weights: {', '.join(facts)}.")
    margin = " " * (name_width + 2 * len(INDENT))
    lines = _wrap(" ".join(notes), margin)
    name = INDENT + entry.name
    if len(entry.name) > name_width:
        return [name, *lines]
    return [name + lines[0][len(name) :], *lines[1:]]


def _format_entries(entries: Sequence[Entry]) -> list[str]:
    """Return a table with one row per entry, those with weights first."""
    entries = sorted(
        entries, key=lambda e: (e.weights == "none", not overview.is_tested_elsewhere(e))
    )
    columns = {
        "name": [entry.name for entry in entries],
        "method": [entry.method for entry in entries],
        "kind": [entry.kind for entry in entries],
        "task": [entry.task for entry in entries],
        "dataset": [entry.dataset for entry in entries],
        "weights": [overview.describe_weights(entry) or "none" for entry in entries],
        "licence": [entry.license or "" for entry in entries],
        "origin": [entry.origin for entry in entries],
    }
    columns = {title: cells for title, cells in columns.items() if any(cells)}

    def rows() -> list[Sequence[str]]:
        return [tuple(columns), *zip(*columns.values())]

    for title in ("task", "dataset"):  # the method and the name say most of these
        if max(map(len, format_table(rows(), cut=False))) > WIDTH:
            columns.pop(title, None)
    return format_table(rows())


def _format_pairs(pairs: Iterable[tuple[str, str]]) -> list[str]:
    return [INDENT + line for line in format_table(list(pairs), indent=len(INDENT))]


def _wrap(text: str, margin: str = "") -> list[str]:
    wrapper = textwrap.TextWrapper(WIDTH, margin, margin, break_long_words=False)
    wrapper.break_on_hyphens = False
    return wrapper.wrap(text)
