"""Store what a script has measured under ``scores`` in zoo/index.json."""

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import fmean
from typing import Any

from registry.config.loader import load_config
from registry.config.schedules import find_own_schedules
from zoo.catalog.index_file import Score

ROOT = Path(__file__).resolve().parents[2]
INDEX = ROOT / "zoo/index.json"
CODE = (  # all that can change a score
    *(f"{folder}/**/*.py" for folder in ("registry", "components", "zoo", "configs", "tools/docs")),
    *("components/**/*.yaml", "zoo/bundled/*/manifest.json"),
)
DIGEST_LENGTH = 12
MEASURED_KEYS = ("value", "runs", "range", "interval", "start", "baselines")
SCORES = re.compile(r',\n {6}"scores": \[\n.*?\n {6}\]', re.DOTALL)


def without_training(config: str) -> dict[str, Any]:
    """Return the options that give a config's start.

    They keep its schedules, since a run of one step would otherwise be at their end.
    """
    schedules = {each.key: each.value for each in find_own_schedules(load_config(config))}
    return {**schedules, "train.iterations": 1, "train.lr": 1e-12}


def summarize(
    benchmark: str,
    runs: Sequence[float],
    *,
    decimals: int,
    start: float | None = None,
    baselines: Mapping[str, float] | None = None,
) -> Score:
    """Return the record of all runs with the same settings."""
    score: dict[str, Any] = {"benchmark": benchmark, "value": round(fmean(runs), decimals)}
    if len(runs) > 1:
        score["runs"] = len(runs)
        score["range"] = [round(float(bound(runs)), decimals) for bound in (min, max)]
    if start is not None:
        score["start"] = round(float(start), decimals)
    if baselines:
        score["baselines"] = {name: round(float(v), decimals) for name, v in baselines.items()}
    return score


def choose_work_folder(work: Path, *inputs: object) -> Path:
    """Return the folder within ``work`` that only this code with these inputs has written to.

    A script may keep what is finished there, and still never reports the result of earlier code.
    """
    files = sorted(file for pattern in CODE for file in ROOT.glob(pattern))
    digest = hashlib.sha256(repr([str(each) for each in inputs]).encode())
    for file in files:
        digest.update(file.relative_to(ROOT).as_posix().encode() + file.read_bytes())
    return work / digest.hexdigest()[:DIGEST_LENGTH]


def report(entry: str, scores: Sequence[Score], *, record: bool, index: Path = INDEX) -> None:
    """Print the scores of an entry; with ``record``, they also replace those in the index.

    What was typed beside an earlier score of the same benchmark and setting is kept, such as what
    was tuned. The rest of the file keeps its layout.

    Raises:
        SystemExit: a record would not say what was tuned.
    """
    for score in scores:
        print(entry, json.dumps(score))
    if not record:
        return
    text = index.read_text("utf-8")
    rows = {_key(row): row for row in json.loads(text)["entries"][entry].get("scores", ())}
    for score in scores:
        earlier = rows.get(_key(score), {})
        rows[_key(score)] = {k: v for k, v in earlier.items() if k not in MEASURED_KEYS} | score
        if "tuned_on_test" not in rows[_key(score)]:
            raise SystemExit(
                f"{index}: add a score of {score['benchmark']} to {entry}, whose tuned_on_test "
                'says what was chosen with these data in view, or "nothing". Then repeat this.'
            )
    lines = ",\n".join(" " * 8 + json.dumps(row, ensure_ascii=False) for row in rows.values())

    first = text.index(f'\n    "{entry}": {{', text.index('\n  "entries": {'))
    last = text.index("\n    }", first)
    block = SCORES.sub("", text[first:last]) + f',\n      "scores": [\n{lines}\n      ]'
    index.write_text(text[:first] + block + text[last:], "utf-8")


def _key(score: Score) -> tuple[str, str]:
    return score["benchmark"], score.get("setting", "")
