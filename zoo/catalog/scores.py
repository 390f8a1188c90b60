"""The scores that an index records: each belongs to a benchmark, which states how it is measured.

Only scores of one benchmark can be compared. Those that a package holds are ``Entry.results``.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from zoo.errors import IntegrityError
from zoo.package.strict_json import NUMBER, TEXT

Score = dict[str, Any]  # the keys of both schemas, with the baselines of both

BENCHMARK_SCHEMA = {
    "title": TEXT,  # the head of its column
    **dict.fromkeys(("dataset", "subset", "metric", "unit"), TEXT),
    "higher_is_better": bool,
    "source": TEXT,  # the page or script that gives the method
    "baselines?": {"*": NUMBER},
}
SCORE_SCHEMA = {
    "benchmark": TEXT,
    "value": NUMBER,
    "setting?": TEXT,  # what tells it from the entry's other scores in that benchmark
    "interval?": [NUMBER],
    "command?": TEXT,  # trains and scores the entry's config
    "baselines?": {"*": NUMBER},  # those of this entry alone, such as its untrained self
    "tuned_on_test?": TEXT,  # what was chosen with the scored data in view
}


def join_benchmarks(
    rows: Sequence[Mapping[str, Any]], benchmarks: Mapping[str, Mapping[str, Any]], where: str
) -> tuple[Score, ...]:
    """Return the scores of an entry, each with the keys of its benchmark.

    Raises:
        IntegrityError: a benchmark does not exist.
    """
    scores = []
    for row in rows:
        if row["benchmark"] not in benchmarks:
            raise IntegrityError(
                f"{where}: there is no benchmark {row['benchmark']!r}. Describe it under "
                "'benchmarks'."
            )
        benchmark = benchmarks[row["benchmark"]]
        baselines = {**benchmark.get("baselines", {}), **row.get("baselines", {})}
        scores.append({**benchmark, **row, "baselines": baselines})
    return tuple(scores)


def as_result(score: Score) -> dict[str, Any]:
    """Return a score as a row of ``Entry.unseen_results`` or ``Entry.recipe_results``."""
    keys = ("dataset", "metric", "unit", "value", "interval", "command")
    result = {key: score[key] for key in keys if key in score}
    result["setting"] = score.get("setting", score["subset"])
    result["source"] = score["source"].partition("#")[0]
    return result
