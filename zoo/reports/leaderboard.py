"""A leaderboard: several models scored on the same data."""

import contextlib
import hashlib
import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from components.visualization.curves import plot_curves
from components.visualization.images import write_png
from registry.config.loader import load_config
from registry.config.locations import locate_config
from registry.config.sections import parse_section
from registry.data.digests import digest_training_data
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError
from registry.io.atomic import write_json
from registry.io.folders import FileKind, LeftOut, check_output, claim_folder, replace_outputs
from registry.migrations.folders import read_leaderboard_inputs
from registry.runtime.progress import write_line
from zoo.errors import ZooError
from zoo.evaluation.evaluate import score
from zoo.formatting import to_json
from zoo.reports.html_pages import Table, write_tables
from zoo.reports.result_tables import ranking_tables

Rows = list[dict[str, Any]]
Points = list[tuple[int, float]]


def leaderboard(
    data: str, refs: Sequence[str], out: Path
) -> tuple[dict[str, Rows], dict[str, str]]:
    """Score models, add them to those in ``out``, and write ``leaderboard`` .json, .md and .html.

    Args:
        data: a config, whose data and metrics are used for all.
        refs: any references that :func:`zoo.load` accepts.
        out: folder; models already listed in it are kept if they were scored on the same data.

    Returns:
        The score rows of each model, and the error message of each model that failed.

    Raises:
        ConfigError: there is no such config, or another command is writing in ``out``.
    """
    file, config_text = out / "leaderboard.json", locate_config(data).read_text("utf-8")
    left_out = LeftOut(ZooError, OSError, ValueError)
    pages = FileKind("leaderboard", (".md", ".html"), rb"(\A# |<h1>)Models on ")
    for suffix in pages.suffixes:
        check_output(file.with_suffix(suffix), pages)
    with claim_folder(out):
        inputs = _digest_test_data(data, out)
        scores = _read_scores(file, config_text, inputs)
        for number, ref in enumerate(refs, 1):
            write_line(f"model {number} of {len(refs)}: {ref}")
            with left_out.trying(ref, announce=False):
                scores[ref] = score(ref, data=data)
            if ref not in left_out.errors:
                write_json(file, to_json({"of": config_text, "inputs": inputs, "scores": scores}))
                _write_pages(scores, out, f"Models on {data}")
    return scores, {ref: str(error) for ref, error in left_out.errors.items()}


def _digest_test_data(data: str, out: Path) -> dict[str, str]:
    """Return digests of what the scores on a config depend on, as far as that can be read."""
    inputs = {}
    with contextlib.suppress(ConfigError, OSError):  # scoring reports it
        cfg = load_config(data)
        settings = json.dumps([cfg.get("data"), cfg.get("evaluate")], sort_keys=True)
        inputs["the config"] = hashlib.sha256(settings.encode()).hexdigest()
        inputs |= digest_training_data(
            LazyDatasets(parse_section(cfg, "data")), out, ("fit", "test")
        )
    return inputs


def _read_scores(file: Path, config_text: str, inputs: Mapping[str, str]) -> dict[str, Rows]:
    """Return the earlier scores; none, with a line that says why, if they are of other data."""
    if not file.is_file():
        return {}
    try:
        earlier = json.loads(file.read_text("utf-8"))
        stored = read_leaderboard_inputs(earlier)
        scores = dict(earlier["scores"])
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise ConfigError(f"'{file}' is damaged. Delete it, or give another --out.") from error
    for name, value in {"the config file": config_text, **inputs}.items():
        if stored.get(name, value) != value:
            write_line(f"{name} has changed, so these scores are dropped: {', '.join(scores)}")
            return {}
    return scores


def _write_pages(scores: Mapping[str, Rows], out: Path, title: str) -> None:
    plots = {}
    for name, plot in plot_protocols(scores).items():
        plots[name] = out / f"{name.partition(' ')[0].replace(':', '.')}.png"
        write_png(plots[name], plot)
    replace_outputs(out, "leaderboard", plots.values())
    tables, warnings = leaderboard_tables(scores), leaderboard_warnings(scores)
    write_tables(out / "leaderboard", title, tables, warnings, plots)


def plot_protocols(scores: Mapping[str, Rows]) -> dict[str, Any]:
    """Plot each protocol that has values per predicted frame, landmark or number of labels.

    Landmarks are sorted by their value, as in figure 2b of the factorized paper. For forecasts, the
    baselines of the first model are plotted too.
    """
    lines: dict[tuple[str, str], dict[str, Points]] = {}
    for ref, rows in scores.items():
        for row in rows:
            title = f"{row['protocol']} ({row['unit']})"
            for name, extra in {ref: row["extra"], **row.get("baseline_extra", {})}.items():
                for x_label, points in _extract_curves(extra).items():
                    curves = lines.setdefault((title, x_label), {})
                    curves.setdefault(name.replace("_", " ") if name != ref else ref, points)
    return {
        title: plot_curves(curves, title, across=x_label)
        for (title, x_label), curves in lines.items()
    }


def _extract_curves(extra: Mapping[str, float]) -> dict[str, Points]:
    """Return curves from values such as ``frame 3`` (x = 3) and ``landmark 3`` (x = its rank)."""
    series: dict[str, dict[int, float]] = {"frame": {}, "labels": {}, "landmark": {}}
    for key, value in extra.items():
        x_label, _, number = key.partition(" ")
        if x_label in series and number.isdecimal():
            series[x_label][int(number)] = value
    points = {x_label: sorted(values.items()) for x_label, values in series.items() if values}
    if "landmark" in points:
        points["landmark"] = list(enumerate(sorted(series["landmark"].values()), 1))
    return points


def leaderboard_tables(scores: Mapping[str, Rows]) -> dict[str, Table]:
    """Return a table for each protocol, the best model first."""
    return ranking_tables((ref, row) for ref, rows in scores.items() for row in rows)


def leaderboard_warnings(scores: Mapping[str, Rows]) -> list[str]:
    """Return warnings about test data leakage, and about models scored on different frames."""
    lines, digests = list[str](), dict[str, str]()
    for ref, rows in scores.items():
        for row in rows:
            lines += [f"{ref}: {text}" for text in row.get("warnings", ())]
            if digests.setdefault(row["protocol"], row["of"]["digest"]) != row["of"]["digest"]:
                lines.append(f"{ref}: {row['protocol']} was scored on other frames or sources")
    return list(dict.fromkeys(lines))
