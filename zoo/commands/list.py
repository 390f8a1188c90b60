"""List the models of the zoo; patterns and filters select entries.

Without arguments, it shows the models that have weights, each with how far it
carries, its score and its best baseline. Those that are tested in other labs
come first, and the examples last. It sums up the recipes: the entries still to
be trained.
A pattern or a filter gives one row per entry, models first; "*" gives all.
--json always gives every matching entry.
"""

from __future__ import annotations

import argparse
import textwrap
from collections import Counter
from collections.abc import Sequence
from typing import Any

from zoo.catalog import overview
from zoo.catalog.entry import Entry
from zoo.catalog.missing_weights import convert_command
from zoo.cli.output import NAMESPACE_OPTION, CommandResult, format_score, format_table, notice
from zoo.formatting import format_number

TEXT_WIDTH = 80
GROUP_TITLES = (
    "Models for your recordings:",
    "Models that do not state how far they carry:",
    "Examples, which know only generated data or few recordings:",
)


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    parser.add_argument(
        "pattern", nargs="*", metavar="PATTERN", help="glob pattern of names, such as 'fomm-*'"
    )
    for name in ("exclude", "task", "dataset", "license", "architecture"):
        subject = "names to leave out" if name == "exclude" else f"the {name}"
        text = f"a pattern of {subject}; may be repeated"
        parser.add_argument(f"--{name}", action="append", metavar="PATTERN", help=text)
    parser.add_argument("--metric", help="only entries with such a result: 'regression<=5'")
    text = "search the Hub instead of the index"
    parser.add_argument(
        "--hub", action="store_const", dest="source", const="hub", default="index", help=text
    )
    text = "only entries that load without network"
    parser.add_argument("--cached", action="store_true", default=None, help=text)
    parser.add_argument("--namespace", **NAMESPACE_OPTION)


def run(pattern: Sequence[str], exclude: Sequence[str] | None, **filters: Any) -> CommandResult:
    """Run the command."""
    from zoo.models.installed import hub_namespace
    from zoo.models.listing import list_entries

    entries = list_entries(pattern or "*", exclude=exclude or (), **filters)
    if not entries:
        notice("no entry matches")
        if any("config" in each or "_" in each for each in pattern):  # no entry has these
            from registry.config.locations import SHIPPED_CONFIG_DIR  # lazy: imports mmengine

            notice(f"This lists models. The configs that train takes are in {SHIPPED_CONFIG_DIR}")
        return CommandResult([], ())
    namespace = hub_namespace(filters.get("namespace"))
    if namespace and any(entry.weights == "none" for entry in entries):
        notice(f"{namespace} may have more weights: keypoint-zoo list --hub '{namespace}/*'")
    given = {key for key, value in filters.items() if value is not None} - {"namespace", "source"}
    if pattern or exclude or given or filters.get("source") == "hub":
        return CommandResult(entries, _format_entries(entries))
    models = [entry for entry in entries if entry.weights != "none"]
    recipes = [entry for entry in entries if entry.weights == "none"]
    return CommandResult(entries, [*_format_models(models), *_summarize_recipes(recipes)])


def _group(entry: Entry) -> int:
    """Return the index of an entry's title in `GROUP_TITLES`."""
    return 0 if overview.is_tested_elsewhere(entry) else 2 if overview.is_example(entry) else 1


def _format_entries(entries: Sequence[Entry]) -> list[str]:
    """Return a table with one row per entry, those with weights first."""
    rows: list[Sequence[str]] = []
    for entry in sorted(entries, key=lambda entry: (entry.weights == "none", _group(entry))):
        score = baseline = ""
        for result in entry.results[:1]:
            score = f"{result['protocol']} {format_score(result)}"
            baseline = overview.describe_best_baseline(result)
        cells = (entry.name, entry.task, entry.dataset, entry.weights, entry.license or "")
        rows.append((*cells, score, baseline, entry.origin))
    header = ("name", "task", "dataset", "weights", "licence", "result", "best baseline", "origin")
    return _format_columns(header, rows, optional=("best baseline", "origin"))


def _format_models(models: Sequence[Entry]) -> list[str]:
    """Return tables to choose a model by; a narrow terminal cuts what matters least."""
    if not models:
        return []
    rows: list[Sequence[str]] = []
    cropped = []
    for entry in models:
        config = overview.read_package_config(entry)
        if config and overview.get_crop_scale(config):
            cropped.append(entry.name)
        finds = overview.describe_outputs(config) if config else entry.task
        score = baseline = metric = ""
        for result in entry.results[:1]:
            score, metric = format_number(result["value"]), overview.describe_metric(result)
            baseline = overview.describe_best_baseline(result)
        scope = overview.describe_scope(entry)
        cells = (entry.name, finds, scope, entry.dataset, score, baseline, metric)
        rows.append((*cells, entry.license or "", entry.origin))
    header = ("name", "finds", "scope", "trained on", "score", "best baseline", "metric", "licence")
    head, *body = _format_columns((*header, "origin"), rows, optional=("scope", "origin"))
    lines: list[str] = []
    for group, title in enumerate(GROUP_TITLES):
        if members := [line for line, entry in zip(body, models) if _group(entry) == group]:
            lines += ["", title, head, *members]
    if metrics := {overview.describe_metric(r) for e in models for r in e.unseen_results[:1]}:
        lines += ["", *_wrap(f"After a scope, in another lab: {'; '.join(sorted(metrics))}.")]
    if cropped:
        lines += ["", *_wrap(f"Trained on crops, so predict needs --crop: {', '.join(cropped)}.")]
    return [*lines[1:], ""]


def _summarize_recipes(recipes: Sequence[Entry]) -> list[str]:
    """Return a few lines on the entries without weights, and the commands that tell more."""
    hints = [("keypoint-zoo info NAME", "all scores of a model, or how to get weights")]
    lines = []
    if recipes:
        methods = Counter(entry.name.partition("-")[0] for entry in recipes)
        counts = ", ".join(f"{name} ({count})" for name, count in methods.most_common())
        text = f"{len(recipes)} more entries are recipes, without weights: {counts}."
        if convertible := sum(bool(convert_command(entry)) for entry in recipes):
            text += f" For {convertible} of them, the authors' checkpoint can be converted."
        lines = _wrap(text)
        example = f'"{methods.most_common(1)[0][0]}*"'
        hints.insert(0, ('keypoint-zoo list "*"', f"every entry; or a pattern, such as {example}"))
    return [*lines, *(f"  {line}" for line in format_table(hints, indent=2))]


def _format_columns(
    header: Sequence[str], rows: Sequence[Sequence[str]], optional: Sequence[str]
) -> list[str]:
    """Return a table without those of the ``optional`` columns that are empty."""
    columns = [cells for cells in zip(header, *rows) if cells[0] not in optional or any(cells[1:])]
    return format_table(list(zip(*columns)))


def _wrap(text: str) -> list[str]:
    return textwrap.wrap(text, TEXT_WIDTH, break_on_hyphens=False, break_long_words=False)
