"""Scoring any model, on its own data or on those of a config."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from runpy import run_path
from typing import Any

from registry.config.loader import KEYS, SHIPPED, load_config, parse_section
from registry.errors import ConfigError, did_you_mean
from registry.evaluation.evaluator import evaluate
from registry.runtime.work_sharing import init_work_sharing
from zoo.catalog import index
from zoo.catalog.references import parse_reference
from zoo.experiments.label_free_scores import score_without_labels
from zoo.models.load import best_device, get_architecture, load, open_run
from zoo.package.reader import Package

Config = str | Path | Mapping[str, Any]
OF_KEYPOINTS = ("metrics/regression", "metrics/keypoint_error")
OURS = ("puppets", "video")  # in names of configs whose data no paper has
NUMBERED = (
    "eyes",
    "activities",
    "flip_pairs",
    "landmarks",
    "keypoints",
)  # mean only their own data


def score(
    ref: str | Path,
    config: str | Path | None = None,
    *,
    data: str | Path | None = None,
    options: Mapping[str, Any] | None = None,
    device: str | None = None,
    without_labels: bool = False,
    protocols: Sequence[str] = (),
    landmarks: str | Path | None = None,
    launcher: str = "none",
) -> list[dict[str, Any]]:
    """Evaluate a model beside its baselines.

    Args:
        ref: any reference that :func:`zoo.load` accepts.
        config: whose data and metrics to use; None for the model's own: the config of the run, or
            the one that the package was trained with.
        data: another config, whose data are used instead; see ``registry.load_config``.
        options: dotted key -> value, applied to the config.
        device: where the model runs; None for a GPU if available.
        without_labels: instead of the config's metrics, those of :func:`zoo.experiments.label_free_scores.score_without_labels`.
        protocols: instead of the config's metrics, those that :func:`get_protocol_metrics` finds.
        landmarks: folder that keeps landmarks, see :func:`registry.evaluation.evaluator.evaluate`.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes share the batches, and
            only the first one returns rows.

    Returns:
        The rows of a metrics.json, see :func:`registry.evaluation.evaluator.evaluate`. Their ``selection``
        is ``last`` or ``best`` for a run, otherwise the reference.

    Raises:
        ConfigError: the config is of another model, or its data are missing.
        ZooError: the model does not exist.
    """
    rank, ranks = init_work_sharing(launcher)
    model = load(ref, device=device or best_device())
    reference = parse_reference(ref)
    run = open_run(reference.value) if reference.kind == "run" else None
    source: Config
    given = dict(options or {})
    if config is not None:
        source = config
    elif run is not None:
        source = run.config
    else:
        source, own = _own(model, ref, bool(data), given)
        given = {**own, **given}
    cfg = load_config(source, given, data=data)
    mine = run.config if run is not None else _model_section(model.package)
    _check_same(get_architecture(mine), get_architecture(cfg), ref, config)
    if without_labels:
        return [] if rank else score_without_labels(model, cfg)
    if protocols:
        cfg["evaluate"] = {
            **cfg.get("evaluate", {}),
            "metrics": get_protocol_metrics(protocols, cfg),
        }
    selection = run.checkpoint.stem if run is not None else str(ref)
    folder = None if landmarks is None else Path(landmarks)
    return evaluate(model, cfg, selection=selection, landmarks=folder, together=ranks > 1)


def get_protocol_metrics(protocols: Sequence[str], cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return metrics of other configs by name.

    Args:
        protocols: ``imm_bbc:accuracy`` is a metric of that config, ``imm_bbc`` all of them, and
            ``all`` every different score of keypoints in a shipped config: those of the same data
            and, from others, those that do not depend on which keypoint is which.
        cfg: resolved config of the model.

    Raises:
        ConfigError: there is no such config or metric.
    """
    found: dict[str, Any] = {}
    for name in protocols:
        if name == "all":
            found |= _every_protocol(cfg)
            continue
        config, _, metric = name.partition(":")
        known = parse_section(load_config(config), "evaluate").metrics
        if metric and metric not in known:
            hint = did_you_mean(metric, known)
            raise ConfigError(f"{config} has no metric '{metric}'.{hint}")
        found |= {f"{config}:{key}": known[key] for key in ([metric] if metric else known)}
    return found


def _every_protocol(cfg: Mapping[str, Any]) -> dict[str, Any]:
    own = parse_section(cfg, "evaluate").metrics.values()
    direct = any(metric["type"] == "metrics/keypoint_error" for metric in own)
    test = _tested(cfg["data"])
    found: dict[str, Any] = {}
    # a name says more if it is that of a paper's data
    for file in sorted(SHIPPED.glob("*.py"), key=_ours_last):
        other = json.loads(json.dumps({k: v for k, v in run_path(str(file)).items() if k in KEYS}))
        same = _tested(other["data"]) == test
        for name, metric in other.get("evaluate", {}).get("metrics", {}).items():
            if metric["type"] == "metrics/keypoint_error":
                applies = same and direct
            else:
                applies = same or not any(key in metric for key in NUMBERED)
            if metric["type"] in OF_KEYPOINTS and applies and metric not in found.values():
                found[f"{file.stem}:{name}"] = metric
    return found


def _ours_last(file: Path) -> tuple[bool, str]:
    return any(word in file.stem for word in OURS), file.stem


def _tested(data: Mapping[str, Any]) -> tuple[Any, Any]:
    """Return type and place of the test data."""
    test = data.get("test") or {}
    test = test.get("frame_dataset", test)
    return test.get("type"), test.get("root")


def _own(
    model: Any, ref: str | Path, has_data: bool, given: Mapping[str, Any]
) -> tuple[Path, dict[str, Any]]:
    """Return the shipped config that a package was trained with, and what to override in it."""
    entry, training = model.entry, model.package.config["training"]
    names = {e.config.name: e.config for e in index.all_entries().values() if e.config is not None}
    found = entry.config or names.get(str(training.get("config")))
    if found is None:
        raise ConfigError(
            f"{ref} does not name a shipped config. Give the config that it was trained with: "
            f"keypoint-zoo evaluate CONFIG --checkpoint {ref}"
        )
    options = dict(training.get("overrides") or entry.options)
    hidden = [key for key, value in options.items() if '"PATH"' in json.dumps(value)]
    needed = [key for key in hidden if key.startswith(("data.test", "data.fit"))]
    if needed and not has_data and needed[0] not in given:
        raise ConfigError(
            f"{ref} was measured on files whose path is not published. Give it with --cfg-options "
            f"{needed[0]}=PATH, or give another config with --data."
        )
    return found, {key: value for key, value in options.items() if key not in hidden}


def _model_section(package: Package) -> dict[str, Any]:
    """Return the architecture of a package as the ``model`` section of a config.

    The stored architecture itself lacks arguments that were added to the library later.
    """
    architecture = package.config["architecture"]
    return {"model": {"type": architecture["type"], **architecture["args"]}}


def _check_same(
    own: Mapping[str, Any], other: Mapping[str, Any], ref: str | Path, config: str | Path | None
) -> None:
    """Check that a config is of this model: otherwise its untrained network is not a baseline.

    Raises:
        ConfigError: they differ; the text names the first difference.
    """
    mine, theirs = (dict(_leaves(json.loads(json.dumps(node)))) for node in (own, other))
    for key in dict.fromkeys((*mine, *theirs)):
        here, there = mine.get(key, "nothing"), theirs.get(key, "nothing")
        if here != there:
            what = config or "its own config, with these options"
            advice = (
                "Leave the config out to use the model's own, or change" if config else "Change"
            )
            raise ConfigError(
                f"{ref} is not the model of {what}: {key.replace('args', 'model', 1)} is {here!r} "
                f"in the model and {there!r} in the config. {advice} that place with --cfg-options."
            )


def _leaves(node: Any, place: str = "") -> Iterator[tuple[str, Any]]:
    if isinstance(node, Mapping) and node:
        for key, value in node.items():
            yield from _leaves(value, f"{place}.{key}".lstrip("."))
    else:
        yield place, node
