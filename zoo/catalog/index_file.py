"""Reading and validating an index file.

An index is a JSON file::

    {"format_version": 1,
     "methods": {"acme-net": {"title": "AcmeNet", "paper": "Doe et al., AcmeNet, 2026",
                              "paper_config": "acme-net-bbc"}},
     "entries": {"acme-net-bbc": {"task": "keypoint-detection",
                                  "architecture": "pipelines/reconstruction",
                                  "dataset": "bbc-pose", "summary": "One sentence.", ...},
                 "acme-net-bbc-20": {..., "config": "acme-net-bbc",
                                     "options": {"num_landmarks": 20}}}}

``ROW_SCHEMA`` has all keys of a row. The weights are in ``package``, a folder below that of the
file, or on the Hub at ``repo_id``, ``commit`` and ``digest`` together; without either, they are not
published. ``summary`` defaults to the first line of the config. ``download`` lists the addresses at
which the authors offer a checkpoint for ``converter``. ``scope`` says how far the weights carry.

``method`` and the ``benchmark`` of each of the ``scores`` are described under ``methods`` and
``benchmarks``, in the same index or in the built-in one. ``paper`` defaults to that of the method.

A benchmark states how a score is measured, and only scores of one benchmark can be compared. Those
that a package holds are ``Entry.results``.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from zoo.catalog.entry import KINDS, Entry, Method
from zoo.errors import IntegrityError, ZooError, escape_control_characters
from zoo.package import schema, strict_json
from zoo.package.strict_json import NULL, NUMBER, TEXT, matching, one_of

ZOO_DIR = Path(__file__).resolve().parents[1]

SCOPES = ("generated data", "one recording", "a few recordings", "tested in other labs")
PAPER_RESULT_SCHEMA = {  # a result that a paper reports
    **dict.fromkeys(("dataset", "metric", "unit", "setting", "source"), TEXT),
    **{"value": NUMBER, "recalled?": bool},
}
CHECKPOINT_SCHEMA = {  # the checkpoint that the authors offer
    "file": TEXT,  # its path in their folder or archive
    "url?": TEXT,  # the direct address of the file, or of a zip archive with it
    "sha256?": TEXT,  # of what is at that address
    "code_license?": TEXT,
    "note?": TEXT,
}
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
ROW_SCHEMA = {
    "task": schema.TASK,
    **dict.fromkeys(("architecture", "dataset"), TEXT),
    **dict.fromkeys(("summary?", "paper?", "data_licence?", "how?", "config?", "license?"), TEXT),
    "options?": {"*": object},
    "paper_results?": [PAPER_RESULT_SCHEMA],
    "converter?": (str, NULL),
    "package?": matching(r"(?!/|(.*/)?\.\.(/|$))[^\\]*", "a folder below the index's folder"),
    "repo_id?": schema.REPO_ID,
    "commit?": schema.COMMIT,
    "digest?": schema.SHA256,
    "download?": [TEXT],
    "checkpoint?": CHECKPOINT_SCHEMA,
    "scope?": one_of(*SCOPES),
    "kind?": one_of(*KINDS),
    **dict.fromkeys(("method?", "subject?", "part_of?", "finder?"), TEXT),
    "scores?": [SCORE_SCHEMA],
}
METHOD_SCHEMA = {"title": TEXT, **{f"{key}?": TEXT for key in Method._field_defaults}}
INDEX_SCHEMA = {
    "format_version": int,
    "methods?": {"*": METHOD_SCHEMA},
    "benchmarks?": {"*": BENCHMARK_SCHEMA},
    "entries": {"*": ROW_SCHEMA},
}
Score = dict[str, Any]  # the keys of both schemas, with the baselines of both


class Index(NamedTuple):
    """The content of one index file."""

    provider: str
    entries: dict[str, Entry]
    methods: Mapping[str, Method] = {}
    benchmarks: Mapping[str, Mapping[str, Any]] = {}


def read_index(file: Path, provider: str, builtin: Index | None = None) -> Index:
    """Read and check an index file, which may use the methods and benchmarks of ``builtin``.

    Raises:
        OSError: the file cannot be read.
        IntegrityError, FormatTooNewError: it is not a valid index.
    """
    content = strict_json.read_json(file, str(file.parent))
    schema.check_version(content, str(file))
    strict_json.validate_schema(content, INDEX_SCHEMA, file.name)
    _check_printable(content, file.name)
    methods = {name: Method(name, **row) for name, row in content.get("methods", {}).items()}
    benchmarks = content.get("benchmarks", {})
    if builtin is not None:
        methods |= builtin.methods
        benchmarks |= builtin.benchmarks
    entries = {}
    for name, row in content["entries"].items():
        completed = _complete_row(row, methods, benchmarks, f"{file.name}: {name}")
        entries[name] = _parse_entry(name, completed, file, provider)
    return Index(provider, entries, methods, benchmarks)


def _complete_row(
    row: Mapping[str, Any], methods: Mapping[str, Method], benchmarks: Mapping[str, Any], where: str
) -> dict[str, Any]:
    """Return a row with what follows from its method and from the benchmarks of its scores."""
    if "method" in row and row["method"] not in methods:
        raise IntegrityError(
            f"{where}: there is no method {row['method']!r}. Describe it under 'methods'."
        )
    scores = join_benchmarks(row.get("scores", ()), benchmarks, where)
    paper = methods[row["method"]].paper if "method" in row else ""
    return {"paper": paper, **row, "scores": scores}


def _parse_entry(name: str, row: Mapping[str, Any], file: Path, provider: str) -> Entry:
    where = f"{file.name}: {name}"
    schema.check_name(name, where)
    attributes = {key: value for key, value in row.items() if key not in ("package", "config")}
    for key in ("paper_results", "download"):
        attributes[key] = tuple(row.get(key, ()))
    if "package" in row:
        folder = file.parent / row["package"]
        attributes |= {"weights": "bundled", "folder": folder}
        attributes["results"] = _read_results(folder, provider)
    elif "repo_id" in row:
        attributes["weights"] = "hub"
    else:
        attributes["license"] = None
    is_pinned = row.keys() >= {"repo_id", "commit", "digest"} and "package" not in row
    if row.keys() & {"repo_id", "commit"} and not is_pinned:
        raise IntegrityError(
            f"{where}: a package on the Hub needs repo_id, commit and digest, and no folder."
        )
    config_name = row.get("config", name)
    schema.check_name(config_name, f"{where}: config")
    # configs are Python: those beside a merely registered index are not read
    config, first_line = (
        _find_config(config_name, file.parent) if provider != str(file) else (None, "")
    )
    attributes.setdefault("summary", first_line)
    if not attributes["summary"]:
        raise IntegrityError(f"{where}: the summary is missing, and there is no config with one.")
    return Entry(name=name, provider=provider, config=config, **attributes)


def _find_config(name: str, folder: Path) -> tuple[Path | None, str]:
    """Return the config in ``configs`` beside an index, and the first line of its docstring.

    In a source checkout, the built-in configs lie one level above the index.
    """
    if folder == ZOO_DIR and not (ZOO_DIR / "configs").is_dir():
        folder = ZOO_DIR.parent
    file = folder / "configs" / f"{name.replace('-', '_')}.py"
    with suppress(OSError):
        line = strict_json.read_small_file(file, name).decode("utf-8", "replace").partition("\n")[0]
        return file, line.strip().strip('"') if line.startswith('"""') else ""
    return None, ""


def _read_results(folder: Path, provider: str) -> tuple[dict[str, Any], ...]:
    """Return the results measured with a package; none, with a warning, if they are invalid."""
    try:
        evaluation = strict_json.read_json(folder / "evaluation.json", folder.name, inside=folder)
        schema.check_evaluation(evaluation, folder.name)
    except (OSError, RuntimeError, ZooError) as error:  # RuntimeError: a symlink loop
        if not isinstance(error, FileNotFoundError):  # else there is no package: loading says so
            warn_at_caller(
                "invalid_results", f"keypoint-zoo: the index of {provider}: {describe_error(error)}"
            )
        return ()
    return tuple(row for row in evaluation["results"] if row["origin"] == "ours")


def _check_printable(node: Any, where: str) -> None:
    """Refuse strings with control characters, which are unsafe in terminals and file names."""
    if isinstance(node, str) and not node.isprintable():
        raise IntegrityError(f"{where}: {node[:60]!r} has characters that cannot be printed.")
    children = dict(enumerate(node)) if isinstance(node, (list, tuple)) else node
    for key, value in children.items() if isinstance(children, Mapping) else ():
        _check_printable(str(key), where)
        _check_printable(value, f"{where}: {key}")


def describe_error(error: Exception) -> str:
    """Return why an index or one of its files cannot be read."""
    return f"there is no {error.filename}." if isinstance(error, FileNotFoundError) else str(error)


def warn_at_caller(code: str, message: str) -> None:
    """Warn at the caller's line outside this package: only such warnings are shown by default."""
    from registry.findings import as_finding, find_user_stacklevel, warn  # lazy: imports mmengine

    warn(as_finding(escape_control_characters(message), code), find_user_stacklevel())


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
