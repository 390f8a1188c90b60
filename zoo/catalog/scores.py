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
    "in_words?": TEXT,  # the metric and its unit for a newcomer
    "higher_is_better": bool,
    "source": TEXT,  # the page or script that gives the method
    "baselines?": {"*": NUMBER},
}
SCORE_SCHEMA = {
    "benchmark": TEXT,
    "value": NUMBER,  # the mean of all runs with these settings
    "runs?": int,  # their number, if there are several
    "range?": [NUMBER],  # their lowest and their highest score
    "setting?": TEXT,  # what tells it from the entry's other scores in that benchmark
    "interval?": [NUMBER],  # of one run, over the test clips
    "command?": TEXT,  # trains and scores it
    "model?": TEXT,  # what was scored, if that is not the entry's config or weights alone
    "kind?": TEXT,  # of that model, if its setting makes it another kind than the entry
    "start?": NUMBER,  # the score before training
    "baselines?": {"*": NUMBER},  # those of this entry alone
    "pretrained?": TEXT,  # the pretrained networks that it used
    "tuned_on_test?": TEXT,  # what was chosen with the scored data in view
}


def join_benchmarks(
    rows: Sequence[Mapping[str, Any]], benchmarks: Mapping[str, Mapping[str, Any]], where: str
) -> tuple[Score, ...]:
    """Return the scores of an entry, each with the keys of its benchmark.

    Raises:
        IntegrityError: a benchmark does not exist, or a range does not fit its score.
    """
    scores = []
    for row in rows:
        if row["benchmark"] not in benchmarks:
            raise IntegrityError(
                f"{where}: there is no benchmark {row['benchmark']!r}. Describe it under "
                "'benchmarks'."
            )
        bounds = row.get("range")
        if bounds is not None and not (
            len(bounds) == 2 and row.get("runs", 1) > 1 and bounds[0] <= row["value"] <= bounds[1]
        ):
            raise IntegrityError(
                f"{where}: the 'range' in {row['benchmark']!r} must be the lowest and the highest "
                "score of several 'runs', with their mean as 'value'."
            )
        benchmark = benchmarks[row["benchmark"]]
        baselines = {**benchmark.get("baselines", {}), **row.get("baselines", {})}
        scores.append({**benchmark, **row, "baselines": baselines})
    return tuple(scores)


def describe_runs(score: Mapping[str, Any]) -> str:
    """Return what a score is the mean of, ``3 runs: 76.2 to 82.4``; '' for a single run."""
    if score.get("runs", 1) < 2:
        return ""
    text = f"{score['runs']} runs"
    if "range" in score:
        text += ": {} to {}".format(*score["range"])
    return text
