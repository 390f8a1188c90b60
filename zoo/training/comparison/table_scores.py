"""Put the scores of a table's runs beside the published figures that were measured alike."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from registry.config.loader import load_config
from zoo.catalog.index import all_entries
from zoo.reports.paper_tables import scores_by_column
from zoo.training.comparison.runs import SEED_KEY
from zoo.training.comparison.shared_data import SCORING_KEYS
from zoo.training.comparison.table_runs import RowConfig, TablePlan

REHEARSAL_NOTE = (
    "This is a rehearsal. Its scores are of short runs on generated figures. They say nothing of "
    "the methods, and cannot be compared with the paper's."
)
SEEDS_NOTE = "Our score is the mean over the seeds, followed by their lowest and highest one."
NEUTRAL_KEYS = ("root", "batch_size")  # of the scoring; they do not change what is measured

Result = Mapping[str, Any]
Row = dict[str, Any]


def collect_table(table: TablePlan, results: Sequence[Result]) -> dict[str, Any]:
    """Return a table with its runs' scores, as :mod:`zoo.reports.trained_table` describes it."""
    rows = []
    for key, part in table.parts.items():
        title = f"rehearsal of {key}" if table.is_rehearsal else f"{key}: {part['about']}"
        for method, text, *figures in part["rows"]:
            printed = dict(zip(part["columns"], figures, strict=True))
            if config := table.configs.get(text):
                runs = [run for run in results if run["group"] == config.group]
                cells = list(_pair_scores(part, printed, config, runs, table.is_rehearsal))
            else:
                remark = "not trained: no config"
                cells = [_make_row(c, figure, remark) for c, figure in printed.items() if figure]
            if table.is_rehearsal:
                scored = [cell | {"remark": ""} for cell in cells if cell["values"]]
                remark = "not scored" if config else remark
                cells = [c | {"published": None} for c in scored or [_make_row("", None, remark)]]
            rows += [{"title": title, "method": method, "config": text, **cell} for cell in cells]
    notes = [REHEARSAL_NOTE] if table.is_rehearsal else []
    notes += _describe_changes(table)
    if any(len(row["values"]) > 1 for row in rows):
        notes.append(SEEDS_NOTE)
    return {"name": table.name, "is_rehearsal": table.is_rehearsal, "rows": rows, "notes": notes}


def _pair_scores(
    part: Mapping[str, Any],
    printed: Mapping[str, str],
    config: RowConfig,
    runs: Sequence[Result],
    is_rehearsal: bool,
) -> Iterator[Row]:
    """Yield a row for each column; two, if the published figure and our score do not compare."""
    finished = [run for run in runs if "failed" not in run]
    units = {row["protocol"]: row["unit"] for run in finished for row in run["scores"]}
    scores = [scores_by_column(run["scores"]) for run in finished]

    def collect(protocol: str) -> Row:
        metric, slash, activity = protocol.partition("/")
        name = metric + slash + activity.rstrip("_")
        values = [each[name] for each in scores if each.get(name) is not None]
        return {"values": values, "unit": units[metric], "protocol": name} if values else {}

    protocols = _match_protocols(part["columns"], printed, config.name)
    changed = next(filter(_changes_scoring, config.changes), None)
    failed = len(runs) - len(finished)
    for column, figure in printed.items():
        ours = collect(protocols[column]) if column in protocols else {}
        reason = f"{changed} is changed" if changed else part.get("incomparable", {}).get(column)
        if ours and reason and not is_rehearsal:
            yield from [_make_row(column, figure, "")] * bool(figure)
            yield _make_row(column, None, f"not comparable: {reason}") | ours
        elif ours or figure:
            remark = f"{failed} of {len(runs)} runs failed" if failed else ""
            if not ours and (column not in protocols or not remark):
                remark = "no score of this protocol"
            yield _make_row(column, figure or None, remark) | ours
    for protocol in () if protocols else units:
        yield _make_row("", None, "not comparable: another protocol") | collect(protocol)


def _make_row(column: str, published: str | None, remark: str) -> Row:
    row = {"column": column, "published": published, "remark": remark}
    return {**row, "values": [], "unit": "", "protocol": ""}


def _match_protocols(
    columns: Mapping[str, str], printed: Mapping[str, str], config: str
) -> dict[str, str]:
    """Return the score of a config that belongs into each column, for those that it has.

    A table may print a supervised method's direct error below the others' error after a regression.
    Then the index says which protocol that figure has.
    """
    metrics = load_config(config)["evaluate"]["metrics"]
    reported = all_entries()[config.replace("_", "-")].paper_results
    names = {name: name for name in metrics}
    for column, protocol in columns.items():
        for result in reported if printed[column] and protocol else ():
            if result["value"] == float(printed[column]) and result["metric"] in metrics:
                names.setdefault(protocol, result["metric"])
    places = {column: protocol.partition("/") for column, protocol in columns.items()}
    return {
        column: names[metric] + slash + activity
        for column, (metric, slash, activity) in places.items()
        if metric in names
    }


def _changes_scoring(key: str) -> bool:
    is_scoring = key == "data" or key.startswith(SCORING_KEYS)
    return is_scoring and key.rpartition(".")[2] not in NEUTRAL_KEYS


def _describe_changes(table: TablePlan) -> list[str]:
    """Return a note on each set of options by which runs differ from the paper's configs."""
    groups: dict[str, list[str]] = {}
    for config in table.configs.values():
        words = [f"{key}={value}" for key, value in config.changes.items() if key != SEED_KEY]
        groups.setdefault(" ".join(words), []).append(config.group)
    return [
        f"Changed from the paper's config in {'all rows' if len(groups) == 1 else ', '.join(names)}"
        f": {options}"
        for options, names in groups.items()
        if options
    ]
