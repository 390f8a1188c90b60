"""What a package says about its weights: read from their run, or inherited from a package."""

import io
import json
import math
import re
import shlex
import subprocess
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import torch
from PIL import Image
from torch import Tensor, nn

from components.data.media.own_results import NOTE, png_metadata
from registry.build import is_component, resolve
from registry.composition.inferences import INFERRED_KEY, NOTES_KEY
from registry.composition.misfit import get_node
from registry.config.init_from import GUIDED_START, flatten, init_sources
from registry.config.loader import load_config
from registry.config.schedules import find_schedules
from registry.docstrings import get_docstring
from registry.errors import ConfigError, prefix_errors
from registry.io import checkpoint, provenance
from registry.io.run_record import read_run_record
from registry.migrations.former_configs import config_of_model
from registry.runtime import shell
from registry.runtime.progress import write_line
from registry.training.initial_weights import CREDITS_KEY
from registry.typecheck import get_arguments
from zoo.catalog import index
from zoo.catalog.index_file import ZOO_DIR
from zoo.catalog.model_refs import CHECKPOINTS, Access
from zoo.errors import ZooError
from zoo.models.architecture import get_architecture
from zoo.models.load import read_backbones
from zoo.models.model import Model
from zoo.models.privacy import (
    OWN_MODEL,
    PRIVATE,
    find_public_words,
    is_public_name,
    redact,
)
from zoo.models.publishing.model_card.card import find_credits
from zoo.models.runs import describe_fit, training_seconds
from zoo.package import schema
from zoo.package.card_edits import get_user_notes
from zoo.package.reader import Package, open_package
from zoo.package.safetensors_io import read_tensors

DERIVED_KEYS = ("origins.", CREDITS_KEY, NOTES_KEY, INFERRED_KEY)  # follow from the other keys
MAX_PREVIEW_BYTES = 100_000
COPIED_RESULT_KEYS = ("protocol", "metric", "unit", "value", "n", "crop", "higher_is_better")
SYNTHETIC_DATASETS = ("datasets/puppets", "datasets/standin")  # their images are free to publish


Scores = tuple[Sequence[Mapping[str, Any]], datetime]  # the rows of a metrics.json, and their date
LASTING_KEYS = ("mask_supervision", "finders")  # they stay true after more training
Weights = Mapping[str, Tensor]


@dataclass(frozen=True, slots=True)
class History:
    """What a package says about its weights; the fields are arguments of ``zoo.save``."""

    training: dict[str, Any] = field(default_factory=dict)
    evaluation: list[dict[str, Any]] = field(default_factory=list)
    images: dict[str, bytes] = field(default_factory=dict)
    notes: str = ""


def read_history(
    model: nn.Module,
    cfg: Mapping[str, Any],
    checkpoint_file: Path,
    saved: Mapping[str, Any],
    *,
    name: str,
    repo_id: str | None,
    scores: Scores | None = None,
    image: str | Path | None = None,
    hardware: str | None = None,
    scored_on: tuple[str, str] | None = None,
) -> History:
    """Return the history of a checkpoint of a run.

    Args:
        model, cfg, checkpoint_file, saved: its pipeline, resolved config, file and content.
        scores: by default those of the run, if they were measured with this checkpoint.
        name, repo_id, image, hardware, scored_on: as for ``package_run``.

    Raises:
        ConfigError: the scores cannot be read.
    """
    work_dir = checkpoint_file.parent
    if (
        scores is None
        and checkpoint_file.name == "last.pth"
        and not provenance.has_stale_scores(work_dir)
    ):
        scores = read_scores(work_dir / "metrics.json")
    rows, date = scores or ((), datetime.now(UTC))
    record = read_run_record(saved, work_dir)
    configs = record.config or "", work_dir.resolve().name
    entry = index.find_entry_of_model(name, cfg["model"]["type"], *configs)
    config = entry.config if entry is not None else None
    words = find_public_words(cfg, get_architecture(cfg), cfg.get("keypoint_names"))
    overrides = _find_overrides(cfg, config, words) if config is not None else None
    dataset = entry.dataset if entry is not None else ""
    test_data = _describe_dataset(cfg, "test", overrides, dataset)
    test_data |= zip(("id", "split"), scored_on or ())
    train_data = _describe_dataset(
        cfg, "train" if cfg.get("data", {}).get("train") else "prior", overrides, dataset
    )
    command = _evaluate_command(f"hf:{repo_id}" if repo_id else name, config, overrides)
    common_fields: dict[str, Any] = {
        "library": schema.LIBRARY_VERSION,
        "command": command,
        "date": f"{date:%Y-%m-%d}",
    }
    common_fields["task"] = model.task
    try:
        evaluation = [
            {**common_fields, **_to_evaluation_row(row, *_get_metric_and_data(row, cfg, test_data))}
            for row in rows
        ]
    except (KeyError, TypeError, AttributeError) as error:
        raise ConfigError(
            f"{work_dir / 'metrics.json'} does not hold the rows of a metrics.json "
            f"({error!r}). Write them again: keypoint-zoo evaluate "
            f"{shell.quote(str(work_dir))} --json FILE."
        ) from error
    sources = (cfg["train"]["teacher"] if s == GUIDED_START else s for s in init_sources(cfg))
    bases = {source if is_public_name(source) else OWN_MODEL for source in sources}
    training = {
        "dataset": train_data["id"],
        "split": train_data["split"],
        "steps": int(saved.get("iteration", 0)),
        "selection": checkpoint_file.stem if checkpoint_file.name in CHECKPOINTS else None,
        "seed": cfg["train"].get("seed", 0),
        "hardware": hardware or ", then ".join(record.hardware) or "not recorded",
        "release": record.release,
        "config_name": record.config if is_public_name(record.config or "") else None,
        "inferred": [_redact_inference(row, words) for row in record.inferred],
        "finders": list(record.finders),
        "mask_supervision": ", ".join(record.mask_supervision) or None,
        "seconds": round(seconds) if (seconds := training_seconds(work_dir)) else None,
        "config": config.name if config is not None else None,
        "overrides": overrides,
        "base": ", ".join(sorted(bases)) or None,
        "commit": _library_commit(),
        **describe_fit(work_dir),
    }
    training = {key: value for key, value in training.items() if value not in (None, {}, [])}
    return History(training, evaluation, _make_preview(work_dir, image, cfg))


def read_scores(file: Path) -> Scores:
    """Return the scores of a metrics.json, if it exists; raise ConfigError if it is not JSON."""
    if not file.is_file():
        return (), datetime.now(UTC)
    modified = datetime.fromtimestamp(file.stat().st_mtime, UTC)
    advice = "Write it again with keypoint-zoo evaluate."
    with prefix_errors(f"{file} is not valid JSON", ValueError, advice=advice):
        return json.loads(file.read_text("utf-8")), modified


def _get_metric_and_data(
    row: Mapping[str, Any], cfg: Mapping[str, Any], test_data: Mapping[str, Any]
) -> tuple[Mapping[str, Any], Mapping[str, Any]]:
    """Return the metric of a row, and id and split of its data, which may differ from the run's.

    Args:
        row: a row of metrics.json; it need not state its data.
        cfg: the run's resolved config.
        test_data: id and split of the run's own test data.
    """
    source = row.get("of")
    if source is None:
        return cfg["evaluate"]["metrics"][row["protocol"]], test_data
    test_cfg = cfg.get("data", {}).get("test") or {}
    test_cfg = test_cfg.get("frame_dataset", test_cfg)
    dataset_type, split = source["data"]["type"], source["data"].get("split")
    if (test_cfg.get("type"), test_cfg.get("split")) == (dataset_type, split):
        return source["metric"], test_data
    return source["metric"], {
        "id": dataset_type.split("/")[-1],
        "split": _redact_split(source["data"]),
    }


def _to_evaluation_row(
    row: Mapping[str, Any], metric: Any, data: Mapping[str, Any]
) -> dict[str, Any]:
    """Turn a row of metrics.json into a row of evaluation.json."""
    baselines = {
        key: value if _is_finite(value) else None for key, value in row["baselines"].items()
    }
    config, _, protocol = row["protocol"].rpartition(":")  # as `evaluate --protocol` names it
    return {
        **{key: row[key] for key in COPIED_RESULT_KEYS},
        **({"protocol": f"{PRIVATE}:{protocol}"} if config and not is_public_name(config) else {}),
        "dataset": {"id": data["id"], "name": data["id"], "split": data["split"]},
        "definition": _describe_metric(metric, row.get("extra", {})),
        "interval": row["interval"] if all(map(_is_finite, row["interval"])) else None,
        "baselines": baselines,
        "origin": "ours",
        **{key: row[key] for key in ("definition", "command") if key in row},  # written by `fit`
    }


def _is_finite(value: Any) -> bool:
    return isinstance(value, (int, float)) and math.isfinite(value)


def _describe_metric(metric: Mapping[str, Any], extra: Mapping[str, float]) -> str:
    """Return the first sentence of the metric's docstring, its arguments, and what was fitted."""
    doc = get_docstring(resolve(metric["type"], "evaluate.metrics"))
    parts = [" ".join(doc.split("\n\n")[0].replace("``", "").split())]
    public = redact(metric, find_public_words(metric))
    arguments = {key: value for key, value in public.items() if key != "type"}
    if arguments:
        parts.append(", ".join(f"{key} {value}" for key, value in arguments.items()) + ".")
    if "frames fitted on" in extra:
        parts.append(f"Fitted on {extra['frames fitted on']:.0f} annotated frames.")
    return " ".join(parts)


def _evaluate_command(name: str, config: Path | None, overrides: Mapping[str, Any] | None) -> str:
    """Return the command that scores the published model, which knows its config and overrides.

    Only overrides with local paths, which are not published, must be given again.
    """
    model = [name] if config else ["CONFIG", "--checkpoint", name]
    options = [
        f"{key}={value if isinstance(value, str) else json.dumps(value)}"
        for key, value in (overrides or {}).items()
        if f'"{PRIVATE}"' in json.dumps(value) and not key.startswith(("train.", "losses."))
    ]
    flag = ["--cfg-options"] if options else []
    return shlex.join(["keypoint-zoo", "evaluate", *model, *flag, *options])


def _find_overrides(cfg: Mapping[str, Any], config: Path, words: Collection[str]) -> dict[str, Any]:
    """Return the differences from the entry's config, as options that lead to this config.

    Their texts are redacted, but for ``words`` and those of the entry's config.
    """
    config = config_of_model(config, cfg["model"])
    shipped = load_config(config)
    words = {*words, GUIDED_START, *find_public_words(None, shipped)}
    # A private variable is not applied, so that each key which depends on it shows as a difference.
    variables = {
        key: cfg[key]
        for key, value in shipped.items()
        if not isinstance(value, dict)
        and cfg.get(key, value) != value
        and cfg[key] == redact(cfg[key], words)
    }
    adapted = load_config(config, variables)
    cfg = redact(cfg, {*words, *find_public_words(None, adapted)})
    expected, actual = dict(flatten(adapted)), dict(flatten(cfg))
    if "train.iterations" in expected.keys() & actual.keys():  # that option scales the schedules
        scaled = load_config(config, {**variables, "train.iterations": actual["train.iterations"]})
        expected |= {k: each.value for k, each in find_schedules(scaled).items() if k in actual}
    keys = [
        key
        for key in {**expected, **actual}
        if actual.get(key) != expected.get(key) and not key.startswith(DERIVED_KEYS)
    ]
    # The guided start follows from train.teacher.
    keys = [key for key in keys if (actual.get(key) or expected.get(key)) != GUIDED_START]
    options = {key: actual.get(key) for key in keys if "." in key or key in actual}
    added = [key for key in keys if _is_new_part(key, expected)]
    removed = [
        key
        for key in keys
        if key not in actual
        and (
            key.startswith("losses.")
            or (key.startswith("model.") and not _is_new_part(key, actual))
        )
    ]
    for key in keys:  # a metric is removed as a whole
        metric = ".".join(key.split(".")[:3])
        if key.startswith("evaluate.metrics.") and _is_new_part(f"{metric}.", actual):
            del options[key]
            options[metric] = None
    for key in keys:
        if key.startswith(("data.", "evaluate.metrics.")) and key not in actual:
            options = _unset_argument(options, key, cfg)
    # an option can replace a section, but not add a part, or remove a loss or an argument
    for section in ("model", "losses", "train"):
        if any(key.startswith(f"{section}.") for key in (*added, *removed)):
            options = {k: v for k, v in options.items() if not k.startswith(f"{section}.")}
            options[section] = cfg[section]
    return {**variables, **options}


def _unset_argument(options: dict[str, Any], key: str, cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return options by which a dataset or a metric lacks an argument, as after ``--data``."""
    words = key.split(".")
    part = ".".join(words[: 2 if words[0] == "data" else 3])
    if words[0] != "data" or get_node(cfg, part) is None:  # given as a whole, or removed
        others = {k: v for k, v in options.items() if not k.startswith(f"{part}.")}
        return others | {part: get_node(cfg, part)}
    node = get_node(cfg, ".".join(words[:-1]))
    if not is_component(node):
        return options
    arguments = get_arguments(resolve(node["type"], key))
    if arguments is None or words[-1] in arguments:
        return options
    return {k: v for k, v in options.items() if k != key}  # the option for its type drops it


def _is_new_part(key: str, expected: Mapping[str, Any]) -> bool:
    parent = key[: key.rfind(".") + 1]
    return not any(other.startswith(parent) for other in expected)


def _describe_dataset(
    cfg: Mapping[str, Any], section: str, overrides: Mapping[str, Any] | None, dataset: str
) -> dict[str, Any]:
    """Return name and split of a dataset: the entry's name, unless its type is overridden."""
    node = cfg.get("data", {}).get(section) or {}
    frames = node.get("frame_dataset", node)
    overridden = any(
        f"data.{section}.{key}" in (overrides or {}) for key in ("type", "frame_dataset.type")
    )
    name = (
        dataset
        if dataset and node and not overridden
        else frames.get("type", "none").split("/")[-1]
    )
    return {"id": name, "split": _redact_split(frames)}


def _redact_split(dataset: Mapping[str, Any]) -> Any:
    return redact(dataset.get("split"), find_public_words(dataset))


def _redact_inference(row: Mapping[str, Any], words: Collection[str]) -> dict[str, Any]:
    """Return an inference without its private texts; those on a prior name only keypoints."""
    if row["code"].startswith("prior_"):
        return dict(row)
    key = PRIVATE if row["key"].startswith("origins.") else row["key"]
    settings = row.get("settings", ())
    numeric = [each for each in settings if re.fullmatch(r"\w+=[\d\s.,e()\[\]-]+", str(each))]
    return {
        **redact(row, {*words, *numeric, *row.get("arguments", ())}),
        "code": row["code"],
        "key": key,
    }


def _library_commit() -> str | None:
    """Return the commit of the checkout that this library is in, if any."""
    root, options = ZOO_DIR.parent, ["--always", "--dirty", "--abbrev=40", "--exclude=*"]
    with suppress(OSError, subprocess.CalledProcessError):  # no git, or another user's checkout
        if (root / ".git").exists():
            command = ["git", "-C", str(root), "describe", *options]
            result = subprocess.run(command, capture_output=True, text=True, check=True)
            return result.stdout.strip()
    return None


def _make_preview(
    work_dir: Path, preview: str | Path | None, cfg: Mapping[str, Any]
) -> dict[str, bytes]:
    """Return the card's preview image, file name -> PNG."""
    data = cfg.get("data", {})
    test = data.get("test") or data.get("train") or {}
    candidates: list[str | Path] = [preview] if preview is not None else []
    if preview is None and test.get("frame_dataset", test).get("type") in SYNTHETIC_DATASETS:
        if (work_dir / "held_out.gif").is_file():
            return {"preview.png": _encode_png(_stack_frames(work_dir / "held_out.gif"))}
        candidates += sorted((work_dir / "panels").glob("*.png"))[-1:]
    for file in candidates:
        with Image.open(file) as image:
            return {"preview.png": _encode_png(image.convert("RGB"))}
    return {}


def _stack_frames(animation: Path, count: int = 3) -> Image.Image:
    """Return some evenly spaced frames of an animation, stacked vertically."""
    with Image.open(animation) as gif:
        length = getattr(gif, "n_frames", 1)
        strip = Image.new("RGB", (gif.width, gif.height * count))
        strip.info["Comment"] = gif.info.get("comment", b"").decode()
        for row in range(count):
            gif.seek(row * (length - 1) // max(count - 1, 1))
            strip.paste(gif.convert("RGB"), (0, row * gif.height))
    return strip


def _encode_png(image: Image.Image) -> bytes:
    """Return a PNG, shrunk to at most ``MAX_PREVIEW_BYTES`` bytes; a synthetic one stays marked."""
    metadata = png_metadata() if image.info.get("Comment") == NOTE else None
    image.info.clear()  # it may name files, and the median cut refuses a transparent colour
    while True:
        buffer = io.BytesIO()
        quantized = image.quantize(256, Image.Quantize.MEDIANCUT)  # keeps the levels of grey
        quantized.save(buffer, "PNG", optimize=True, pnginfo=metadata)
        if len(buffer.getvalue()) <= MAX_PREVIEW_BYTES:
            return buffer.getvalue()
        image = image.resize((image.width * 4 // 5, image.height * 4 // 5), Image.Resampling.BOX)


def inherit_history(model: nn.Module, stored: Weights, name: str, repo_id: str | None) -> History:
    """Return the part of a loaded model's history that is still true of it.

    Credits always stay. Rounded weights and overrides lose the scores. Weights that have changed
    otherwise also lose the facts of their training, and name their origin as ``base``.

    Args:
        model: any pipeline; only one from ``zoo.load`` has a history.
        stored: its weights, as the new package will give them.
        name, repo_id: of the new package.
    """
    if not isinstance(model, Model) or model._weights_file is None:
        return History()
    if model.package is None:
        history, original = _read_run(model, model._weights_file, name, repo_id)
    else:
        history, original = _read_package(model, model.package, model._weights_file.parent)
    kind = model.entry.architecture
    credits = find_credits(model.entry.name, kind, history.training)
    if credits != find_credits(name, kind, history.training):
        history = replace(history, training=history.training | credits)
    state = model.state_dict()
    keys = stored.keys() & original.keys()
    if not keys or not all(state[key].equal(original[key].to(state[key])) for key in keys):
        return _derive(model, history, credits)
    is_exact = all(torch.equal(stored[key].double(), original[key].double()) for key in keys)
    return history if is_exact and not model.overrides else replace(history, evaluation=[])


def _derive(model: Model, history: History, credits: dict[str, Any]) -> History:
    """Return the history of weights that only started from those of ``history``."""
    name = OWN_MODEL if model.package is None else model.entry.name  # a run's is that of its folder
    base = f"hf:{model.entry.repo_id}" if model.entry.repo_id else name
    lasting = {key: value for key, value in history.training.items() if key in LASTING_KEYS}
    preface = f"These notes describe `{base}`, from which this model started.\n\n"
    notes = preface + history.notes if history.notes else ""
    return History(training={**lasting, **credits, "base": base}, notes=notes)


def _read_run(model: Model, file: Path, name: str, repo_id: str | None) -> tuple[History, Weights]:
    """Return the history and the weights of a checkpoint; nothing if it cannot be read any more."""
    assert model.run_config is not None
    try:
        saved = checkpoint.load(file)
        history = read_history(model, model.run_config, file, saved, name=name, repo_id=repo_id)
    except (OSError, ValueError, ConfigError) as error:
        write_line(f"The package will lack the history of its run: {error}")
        return History(), {}
    return history, checkpoint.model_weights(saved)


def _read_package(model: Model, package: Package, root: Path) -> tuple[History, Weights]:
    """Return the history of a package, and its weights if its files are still the same."""
    history = History(dict(package.config["training"]), list(package.evaluation["results"]))
    with suppress(OSError, ZooError):
        current = open_package(root)
        if current.digest == package.digest:
            card = (current.root / "README.md").read_text("utf-8", "replace")
            assets = [path for path in current.manifest["files"] if path.startswith("assets/")]
            images = {Path(path).name: (current.root / path).read_bytes() for path in assets}
            history = replace(history, images=images, notes=get_user_notes(card))
            backbones = read_backbones(current, Access(offline=True, cache_dir=model.cache_dir))
            return history, {**backbones, **read_tensors(current.weights)}
    return history, {}
