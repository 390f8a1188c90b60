"""The tables that come from zoo/index.json: the configs of each method, and the entries' scores.

A hand-written page asks for a table of scores with one of these comments. All from there to the
next ``<!-- end -->`` is replaced.

    <!-- scores: BENCHMARK ... -->            a column for each benchmark, and a row for each model
    <!-- headline: ENTRY:BENCHMARK ... -->    a row for each score, with its data and best baseline

A headline score may end in ``:PAPER_ENTRY``. The first result that this entry's paper reports then
stands beside it.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from markdown_blocks import markdown, table, wrap

from zoo.catalog import overview
from zoo.catalog.entry import KINDS, Entry
from zoo.catalog.index import all_methods
from zoo.catalog.index_file import Score, describe_runs

REQUEST = re.compile(r"(<!-- (scores|headline): (.+?) -->\n).*?(?=<!-- end -->)", re.DOTALL)
TUNED, NOTHING = "tuned on the test data", "nothing"


def config_tables(entries: Sequence[Entry], heading: str = "##") -> Iterator[str]:
    """Yield the blocks that list the config for each job, and then those of each method."""
    yield wrap(
        "Train a config with `keypoint-zoo train NAME`. Its docstring gives its paper, its data, "
        "and the score that the paper reports. The zoo's entry for its weights has the same name, "
        "with hyphens."
    )
    jobs = [(f"`{name}`", job) for name, job in overview.RECOMMENDED_CONFIGS.items()]
    yield table(("config to start with", "job"), jobs)
    yield overview.NAMING
    yield table(("word", "meaning"), overview.SUFFIXES.items())
    yield wrap(
        "Most other words name a dataset, a subject, an ablation or a stage of training. "
        "The tables below have all configs, with their kind:"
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
            [start] = (entry.config for entry in members if entry.name == method.start)
            assert start is not None
            sentences.append(f"On a CPU, start with `{start.stem}`.")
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
    rows = dict(sorted(rows.items(), key=lambda item: _rank(item[1], benchmarks[0])))

    columns: list[tuple[str, dict[str, str]]] = []  # each title, and its cells by their row's label
    for name in benchmarks:
        scores = {label: row[name] for label, row in rows.items() if name in row}
        cells = {label: _cell(score) for label, score in scores.items()}
        for score in scores.values():
            cells |= {f"baseline: {key}": str(value) for key, value in score["baselines"].items()}
        first = next(iter(scores.values()))
        columns.append((_with_direction(first["title"], first), cells))
        columns.append(("start", {label: str(s.get("start", "")) for label, s in scores.items()}))
    for title, key in (("pretrained", "pretrained"), (TUNED, "tuned_on_test")):
        columns.append((title, {label: _join(row.values(), key) for label, row in rows.items()}))

    columns = [(title, cells) for title, cells in columns if any(cells.values())]
    labels = dict.fromkeys(chain(rows, *(cells for _, cells in columns)))
    body = [(label, *(cells.get(label, "") for _, cells in columns)) for label in labels]
    return table(("model", *(title for title, _ in columns)), body)


def _headline_table(requests: Sequence[str], entries: Sequence[Entry]) -> str:
    """Return a table whose every score states its own metric, since no two can be compared."""
    by_name = {entry.name: entry for entry in entries}
    rows = []
    for name, benchmark, *papers in (request.split(":") for request in requests):
        entry = by_name[name]
        score = next(each for each in entry.scores if each["benchmark"] == benchmark)
        metric = _with_direction(score.get("in_words") or overview.describe_metric(score), score)
        what = f"`{score.get('model', _name(entry))}`: [{metric}]({score['source']})"
        data = f"{score['dataset']}, {score['subset']}"
        baselines = _all_baselines(benchmark, entries)
        baseline = overview.describe_best_baseline(score | {"baselines": baselines})
        published = ", ".join(str(by_name[paper].paper_results[0]["value"]) for paper in papers)
        rows.append((what, data, str(score["value"]), baseline, published))
    return table(("measure", "data", "result", "best baseline", "paper"), rows)


def _all_baselines(benchmark: str, entries: Sequence[Entry]) -> dict[str, float]:
    """Return the baselines that any entry has in a benchmark, so that no strong one is left out."""
    scores = (each for entry in entries for each in entry.scores if each["benchmark"] == benchmark)
    return {name: value for score in scores for name, value in score["baselines"].items()}


def _name(entry: Entry) -> str:
    return entry.config.stem if entry.weights == "none" and entry.config else entry.name


def _label(entry: Entry, score: Score) -> str:
    model = score.get("model", _name(entry))
    return ", ".join(filter(None, (f"`{model}`", score.get("setting"))))


def _rank(row: dict[str, Score], benchmark: str) -> float:
    """Return a key that sorts the best row first, and one without that score last."""
    if benchmark not in row:
        return float("inf")
    score = row[benchmark]
    return -score["value"] if score["higher_is_better"] else score["value"]


def _with_direction(text: str, score: Score) -> str:
    return f"{text} {'↑' if score['higher_is_better'] else '↓'}"


def _cell(score: Score) -> str:
    interval = "–".join(map(str, score.get("interval", ())))  # noqa: RUF001
    spread = describe_runs(score) or interval
    return f"{score['value']} ({spread})" if spread else str(score["value"])


def _join(scores: Iterable[Score], key: str) -> str:
    """Return the items that the scores list under a key, each of them once."""
    items = (each for score in scores for each in score.get(key, "").split(", "))
    named = [item for item in dict.fromkeys(items) if item]
    return ", ".join([item for item in named if item != NOTHING] or named)
