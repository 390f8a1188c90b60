"""The tables that come from zoo/index.json: the configs of each method, and the entries' scores.

A hand-written page asks for a table of scores with one of these comments. All from there to the
next ``<!-- end -->`` is replaced.

    <!-- scores: BENCHMARK ... -->            a column for each benchmark, and a row for each model
    <!-- headline: ENTRY:BENCHMARK ... -->    a line for each score, with its strongest baseline
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from markdown_blocks import markdown, table, wrap

from zoo.catalog import overview
from zoo.catalog.entry import Entry
from zoo.catalog.index import all_methods
from zoo.catalog.method import KINDS
from zoo.catalog.scores import Score, describe_runs

REQUEST = re.compile(r"(<!-- (scores|headline): (.+?) -->\n).*?(?=<!-- end -->)", re.DOTALL)
TUNED = "tuned on the test data"


def config_tables(entries: Sequence[Entry], heading: str = "##") -> Iterator[str]:
    """Yield the blocks that list the configs of each method by their kind."""
    yield wrap(
        "Train a config with `keypoint-zoo train NAME`. Its docstring gives its paper, its data, "
        "and the score that the paper reports. The zoo's entry for its weights has the same name, "
        "with hyphens."
    )
    yield table(("kind", "meaning"), KINDS.items())
    for method in all_methods().values():
        members = [entry for entry in entries if entry.method == method.name]
        if not members:
            continue
        yield f"{heading} {method.title}"
        sentences = [f"{'The paper is' if method.authors else 'It builds on'} {method.paper}."]
        if method.paper_config:
            sentences.append(f"Its main config is `{overview.config_name(method.paper_config)}`.")
        if method.start:
            sentences.append(f"On a CPU, start with `{overview.config_name(method.start)}`.")
        yield wrap(" ".join(sentences))
        rows = []
        for entry in sorted(members, key=lambda entry: list(KINDS).index(entry.kind)):
            assert entry.config is not None
            config = f"`{entry.config.stem}`"
            if entry.config.stem != overview.config_name(entry.name):
                config += f" as {entry.name}"
            weights = overview.describe_weights(entry)
            rows.append((config, entry.kind, weights, markdown(entry.summary)))
        yield table(("config", "kind", "weights", "experiment"), rows)


def fill_score_tables(page: str, entries: Sequence[Entry]) -> str:
    """Return a page with the tables that its comments ask for."""

    def fill(request: re.Match[str]) -> str:
        comment, kind, names = request.groups()
        make_table = _score_table if kind == "scores" else _headline_table
        return f"{comment}\n{make_table(names.split(), entries)}\n\n"

    return REQUEST.sub(fill, page)


def _score_table(benchmarks: Sequence[str], entries: Sequence[Entry]) -> str:
    rows: dict[str, dict[str, Score]] = {}  # by label and benchmark
    for entry in entries:
        for score in entry.scores:
            if score["benchmark"] in benchmarks:
                rows.setdefault(_label(entry, score), {})[score["benchmark"]] = score
    columns = [[row[name] for row in rows.values() if name in row] for name in benchmarks]
    titles = [_with_direction(column[0]["title"], column[0]) for column in columns]
    rows = dict(sorted(rows.items(), key=lambda item: _rank(item[1], benchmarks[0])))

    cells = {label: [_cell(row.get(name)) for name in benchmarks] for label, row in rows.items()}
    for index, column in enumerate(columns):
        for name, value in (pair for score in column for pair in score["baselines"].items()):
            cells.setdefault(f"baseline: {name}", [""] * len(columns))[index] = str(value)
    tuned = {label: _describe_tuning(list(row.values())) for label, row in rows.items()}
    if any(tuned.values()):
        titles.append(TUNED)
        cells = {label: [*row, tuned.get(label, "")] for label, row in cells.items()}
    return table(("model", *titles), [(label, *row) for label, row in cells.items()])


def _headline_table(pairs: Sequence[str], entries: Sequence[Entry]) -> str:
    """Return a table whose every score states its own metric, since no two can be compared."""
    by_name = {entry.name: entry for entry in entries}
    rows = []
    for name, _, benchmark in (pair.partition(":") for pair in pairs):
        entry = by_name[name]
        score = next(each for each in entry.scores if each["benchmark"] == benchmark)
        link = f"[{score['dataset']}]({score['source']})"
        metric = _with_direction(overview.describe_metric(score), score)
        value = f"**{score['value']}**"
        if runs := describe_runs(score):
            value += f" (mean of {runs})"
        result = f"{metric}: {value} against {overview.describe_best_baseline(score)}"
        tuned = "yes" if "tuned_on_test" in score else "no"
        rows.append((f"`{_name(entry)}`", link, result, tuned))
    return table(("model", "data", "result, against the strongest baseline", TUNED), rows)


def _name(entry: Entry) -> str:
    return overview.config_name(entry.name) if entry.weights == "none" else entry.name


def _label(entry: Entry, score: Score) -> str:
    return ", ".join(filter(None, (f"`{_name(entry)}`", score.get("setting"))))


def _rank(row: dict[str, Score], benchmark: str) -> float:
    """Return a key that sorts the best row first, and one without that score last."""
    if benchmark not in row:
        return float("inf")
    score = row[benchmark]
    return -score["value"] if score["higher_is_better"] else score["value"]


def _with_direction(text: str, score: Score) -> str:
    return f"{text} {'↑' if score['higher_is_better'] else '↓'}"


def _cell(score: Score | None) -> str:
    if score is None:
        return ""
    interval = "–".join(map(str, score.get("interval", ())))  # noqa: RUF001
    spread = describe_runs(score) or interval
    return f"{score['value']} ({spread})" if spread else str(score["value"])


def _describe_tuning(scores: Sequence[Score]) -> str:
    choices = (each for score in scores for each in score.get("tuned_on_test", "").split(", "))
    return ", ".join(filter(None, dict.fromkeys(choices)))
