"""Describe an entry: size, results, licence, location."""

import argparse
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zoo.catalog import overview
from zoo.catalog.entry import KINDS, Entry
from zoo.catalog.former import describe_former, was_bundled
from zoo.catalog.index import is_known
from zoo.catalog.index_file import describe_runs
from zoo.catalog.overview import convert_command, pull_command
from zoo.cli.output import CommandResult, add_shared, format_score, format_size, format_table
from zoo.formatting import format_number, to_json
from zoo.models.publishing.model_card.description import RESULT_ORIGINS, get_backbone_license
from zoo.package.schema import describe_input, get_references

if TYPE_CHECKING:
    from zoo.models.info import ModelInfo


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    add_shared(parser, "ref", "--namespace")


def run(ref: str, namespace: str | None = None) -> CommandResult:
    """Run the command."""
    from zoo.models.info import info
    from zoo.package.strict_json import read_json

    if "_" in ref and is_known(ref.replace("_", "-")) and not Path(ref).exists():
        ref = ref.replace("_", "-")  # the name of its config, as `list` shows it
    details = info(ref, namespace=namespace)
    results = list(details.entry.results)
    if details.path is not None:  # including those reported by the paper or others
        results = read_json(details.path / "evaluation.json", ref)["results"]
    lines = [f"{details.entry.name}: {details.entry.summary}".removesuffix(": "), ""]
    lines += format_table([(key, value) for key, value in _iter_facts(details) if value], cut=False)
    for origin, title in RESULT_ORIGINS.items():
        rows = format_table(
            _score_rows([row for row in results if row["origin"] == origin]), indent=2
        )
        if origin == "reported-by-paper":
            reported = [
                [row["metric"], format_score(row), row["dataset"], row["setting"], row["source"]]
                for row in details.entry.paper_results
            ]
            rows += format_table(reported, indent=2)
        if rows:
            lines += ["", f"{title}:", *(f"  {line}" for line in rows)]
    entry = details.entry
    lines += _format_benchmarks(entry)
    if entry.weights == "none" and was_bundled(entry):
        lines += ["", describe_former(entry.name)]
    return CommandResult({**to_json(details), "results": results}, lines)


def _iter_facts(details: ModelInfo) -> Iterator[tuple[str, str]]:
    """Yield what is known about an entry besides its results, as name and value."""
    entry, config = details.entry, details.config
    licence = f" ({entry.data_licence})" if entry.data_licence else ""
    yield "run", overview.run_command(entry) if overview.is_tested_elsewhere(entry) else ""
    is_ours = entry.kind == "original"
    yield "listed under" if is_ours else "method", entry.method
    yield "kind", f"{entry.kind} ({KINDS[entry.kind]})" if entry.kind else ""
    yield "part of", entry.part_of
    yield "task", entry.task
    yield "architecture", entry.architecture
    yield "data", f"{entry.dataset}{licence}"
    yield "scope", overview.describe_scope(entry)
    yield "builds on" if is_ours else "paper", entry.paper
    yield "provider", entry.provider
    yield "licence", f"{entry.license or 'none stated'}, of the weights" if config else ""
    yield "weights", {"none": "none published", "installed": "installed"}.get(entry.weights, "")
    yield "origin", entry.origin
    yield "how", entry.how
    yield "install", pull_command(entry)
    yield "download", " or ".join(entry.download)
    yield "file", entry.checkpoint.get("file", "")
    yield "note", entry.checkpoint.get("note", "")
    yield "convert", convert_command(entry)
    options = ", ".join(f"{key}={value}" for key, value in entry.options.items())
    yield "config", f"{entry.config or ''}{f' with {options}' if options else ''}"
    if config is None:
        return
    weights, size = config["weights"]["model.safetensors"], config["preprocess"]["image_size"]
    keypoints = config["keypoints"]
    references = get_references(config)
    stored = f"{weights['parameters']:,} ({weights['dtype']})"
    total = f"{details.parameters:,}, of which the package holds " if references else ""
    yield "parameters", total + stored
    resolution = f" at {describe_input(size)}" if size else ""
    flops = (
        f"{details.flops:,} per prediction{resolution}"
        if details.flops is not None
        else "not counted"
    )
    yield "FLOPs", flops
    yield "input", "crops, which predict cuts by itself" if overview.get_crop_scale(config) else ""
    yield "frames", _describe_frames(config["preprocess"])
    yield "landmarks", f"{keypoints['count']} {keypoints['semantics']}"
    revision = f"hf:{entry.repo_id}@{details.commit}, " if details.commit else ""
    yield "where", f"{revision}{details.path}"
    yield "digest", str(details.digest)
    yield "size", format_size(sum(details.files.values()))
    yield from ((f"  {file}", format_size(size)) for file, size in details.files.items())
    for ref in {ref.source: ref for ref in references}.values():  # parts may share a file
        terms = f"licence {get_backbone_license(config, ref) or 'not stated'}"
        yield "backbone", f"{ref.source}, {format_size(ref.size)} downloaded once, {terms}"
    distributions = {origin["component"]: origin["distribution"] for origin in config["plugins"]}
    for name in details.missing:
        yield "missing", f"{name}, which is in '{distributions[name]}' according to the entry"


def _describe_frames(preprocess: Mapping[str, Any]) -> str:
    """Return how the training frames were made; nothing if they were only stretched."""
    if preprocess["fit"] == "stretch" and not preprocess.keys() & {"crop", "background"}:
        return ""
    from registry.framing import summarize  # slow to import

    return summarize(preprocess)


def _score_rows(results: Sequence[Mapping[str, Any]]) -> list[list[str]]:
    """Return the rows of a table of results, each beside its baselines."""
    if not results:
        return []
    baselines = list(dict.fromkeys(name for row in results for name in row["baselines"]))
    headings = [name.replace("_", " ") for name in baselines]
    rows = [["protocol", "metric", "value", "interval", *headings, "n", "data"]]
    for row in results:
        cells = [row["protocol"], row["metric"], format_score(row)]
        cells.append(" to ".join(map(format_number, row["interval"] or ())))
        cells += [
            *(format_number(row["baselines"].get(name)) for name in baselines),
            format_number(row["n"]),
        ]
        data = row["dataset"]
        rows.append([*cells, " ".join(filter(None, (data["name"], data["split"])))])
    return rows


def _format_benchmarks(entry: Entry) -> Iterator[str]:
    """Yield an entry's scores on benchmarks, beside the baselines."""
    if entry.scores:
        yield from ("", "Scores on benchmarks:")
    for name, first in {score["benchmark"]: score for score in entry.scores}.items():
        direction = "higher" if first["higher_is_better"] else "lower"
        yield f"  {first['dataset']}, {first['subset']}"
        yield f"    {overview.describe_metric(first)}; {direction} is better; see {first['source']}"
        scores = [score for score in entry.scores if score["benchmark"] == name]
        rows = [_describe_score(entry, score) for score in scores]
        baselines = {key: v for score in scores for key, v in score["baselines"].items()}
        rows += [(f"baseline: {key}", format_number(v), "") for key, v in baselines.items()]
        yield from (f"    {line}" for line in format_table(rows, indent=4))
        yield from (f"    {score['command']}" for score in scores if "command" in score)


def _describe_score(entry: Entry, score: Mapping[str, Any]) -> tuple[str, str, str]:
    """Return what was scored, its value, and remarks on that."""
    remarks = []
    if runs := describe_runs(score):
        remarks.append(f"mean of {runs}")
    if "interval" in score:
        remarks.append("interval " + " to ".join(map(format_number, score["interval"])))
    if "start" in score:
        remarks.append(f"{format_number(score['start'])} before training")
    if "pretrained" in score:
        remarks.append(f"pretrained: {score['pretrained']}")
    if "tuned_on_test" in score:
        remarks.append(f"tuned on the test data: {score['tuned_on_test']}")
    label = ", ".join(filter(None, (score.get("model", entry.name), score.get("setting"))))
    return label, format_number(score["value"]), "; ".join(remarks)
