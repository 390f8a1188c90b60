"""Matching packages and runs with entries by their architecture."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zoo.catalog import index
from zoo.catalog.entry import Entry
from zoo.errors import InstallRefusedError, WeightsMismatchError
from zoo.models.installed.store import names

if TYPE_CHECKING:
    from zoo.package.reader import Package

NOTHING_INSTALLED = "Nothing was installed."
CONVERTED_PREFIX = "converted from "  # of training.base in a package that `convert` has written
# By converter, what the authors' checkpoints may set otherwise than the entry's config does.
OFFICIAL_SETTINGS = {
    "fomm": ("model.motion.align_corners", "model.decoder.align_corners"),
    "autolink": (
        "image_size",
        "model.encoder.num_landmarks",
        "model.rasterizer.num_landmarks",
        "model.rasterizer.image_size",
        "model.rasterizer.thickness",
        "model.rasterizer.rate",
    ),
}


def check_package(package: Package, entry: Entry, origin: str, advice: str) -> None:
    """Check that a package has the architecture and the image size of an entry's config.

    Every argument of the model counts, also those that leave the shapes of tensors unchanged. Of
    an entry without a config, only the pipeline and the task are known and compared. A converted
    checkpoint may differ in its `OFFICIAL_SETTINGS`.

    Args:
        package: its weights are not needed.
        entry: the row of the index.
        origin, advice: for the message: where the weights came from, and what to do.

    Raises:
        WeightsMismatchError: it does not; the text names the first differences.
    """
    from registry.migrations.configs import migrate_architecture

    architecture = migrate_architecture(package.config["architecture"])
    model = {**architecture["args"], "type": architecture["type"]}
    if entry.config is None or architecture["type"] != entry.architecture:
        differences = _find_differences(
            {"model": {"type": architecture["type"]}, "task": package.config["task"]},
            {"model": {"type": entry.architecture}, "task": entry.task},
        )
    else:
        signature = _model_signature(model, package.config["preprocess"]["image_size"])
        is_converted = str(package.config["training"].get("base")).startswith(CONVERTED_PREFIX)
        ignored = OFFICIAL_SETTINGS.get(entry.converter or "", ()) if is_converted else ()
        differences = _compare_with_entry(signature, entry, ignored)
    _raise_on_differences(differences, entry, origin, advice)


def check_config(cfg: Mapping[str, Any], entry: Entry, origin: str) -> None:
    """Check a run's resolved config as :func:`check_package` would check its package."""
    if entry.config is not None:
        differences = _compare_with_entry(_config_signature(cfg), entry)
        _raise_on_differences(differences, entry, origin, NOTHING_INSTALLED)


def find_entry_for_run(cfg: Mapping[str, Any], work_dir: Path) -> Entry:
    """Return the entry that a run's config belongs to: the closest with its model and dataset.

    The variants of the config that the run's folder is named after are tried first.

    Raises:
        InstallRefusedError: there is none, or several are equally close.
    """
    matches = _find_closest(cfg, _find_variants(work_dir.resolve().name))
    matches = matches or _find_closest(cfg, index.all_entries().values())
    if len(matches) != 1:
        problem = "has the model and dataset of no entry"
        if matches:
            problem = f"fits {', '.join(entry.name for entry in matches)} equally well"
        raise InstallRefusedError(f"The run {work_dir} {problem}. Give one: --install NAME.")
    return matches[0]


def install_hint(cfg: Mapping[str, Any], config: str, work_dir: Path) -> list[str]:
    """Return the lines that say how to install a finished run; none if no entry would take it.

    Only the entries of the config that ``config`` or ``work_dir`` is named after are tried, since
    reading every config takes seconds.

    Args:
        cfg: the resolved config of the run.
        config: as typed: the name of a shipped config, a ``.py`` file or a run's config.json.
        work_dir: the folder of the run.
    """
    from registry.runtime import shell

    matches = _find_closest(
        cfg, _find_variants(Path(config).stem) or _find_variants(work_dir.resolve().name)
    )
    if not matches or matches[0].weights != "none":
        return []
    name = matches[0].name
    arguments = ["keypoint-zoo", "publish", str(work_dir), "--install", name]
    command = shell.join(arguments)
    replacement_note = ", in place of the installed ones" if name in names() else ""
    return [
        f'To load these weights with zoo.load("{name}") on this machine{replacement_note}:',
        command,
    ]


def _raise_on_differences(differences: list[str], entry: Entry, origin: str, advice: str) -> None:
    if differences:
        suffix = f"; and {len(differences) - 2} more" if len(differences) > 2 else ""
        raise WeightsMismatchError(
            f"The weights from {origin} do not fit '{entry.name}': "
            f"{'; '.join(differences[:2])}{suffix}. {advice}"
        )


def _compare_with_entry(
    signature: Mapping[str, Any], entry: Entry, ignored: Sequence[str] = ()
) -> list[str]:
    """Return how a model differs from that of an entry's config.

    ``fit`` builds another pipeline around its config's encoder, with parts that it chooses on the
    data. Of such an entry, only the pipeline's type and that encoder are known.
    """
    expected = _config_signature(_load_entry_config(entry, signature["model"]))
    if expected["model"]["type"] != entry.architecture:
        expected["model"] = {
            "type": entry.architecture,
            "encoder": expected["model"].get("encoder"),
        }
        model = {key: signature["model"].get(key) for key in expected["model"]}
        signature = {**signature, "model": model}
    # fit measures the calibration of the scores, so no config can state it
    return _find_differences(signature, expected, [*ignored, "model.calibration"])


def _load_entry_config(entry: Entry, model: Mapping[str, Any]) -> dict[str, Any]:
    from registry.config.loader import load_config
    from registry.migrations.former_configs import config_of_model

    assert entry.config is not None
    return load_config(config_of_model(entry.config, model), entry.options)


def _config_signature(cfg: Mapping[str, Any]) -> dict[str, Any]:
    from registry.config.input_size import get_image_size

    return _model_signature(cfg["model"], get_image_size(cfg))


def _model_signature(
    model: Mapping[str, Any], image_size: int | Sequence[int] | None
) -> dict[str, Any]:
    """Return the model config and image size to compare: all defaults, no training-only parts."""
    from registry.errors import ConfigError
    from zoo.models.metadata import inference_config

    with suppress(ConfigError):  # a component that is not installed shows up as a difference
        model = inference_config(model)
    return dict(json.loads(json.dumps({"model": model, "image_size": image_size})))


def _find_differences(
    actual_config: Mapping[str, Any],
    expected_config: Mapping[str, Any],
    ignored: Sequence[str] = (),
) -> list[str]:
    def compare(actual: Any, expected: Any, key: str) -> Iterator[str]:
        if isinstance(actual, Mapping) and isinstance(expected, Mapping):
            same_type = actual.get("type") == expected.get("type")
            for name in {**expected, **actual} if same_type else ["type"]:
                yield from compare(actual.get(name), expected.get(name), f"{key}.{name}")
        elif actual != expected and key[1:] not in ignored:
            yield f"{key[1:]} is {actual!r:.60} instead of {expected!r:.60}"

    return list(compare(actual_config, expected_config, ""))


def _find_variants(config_name: str) -> list[Entry]:
    """Return the entries that use the config of that name, with or without options."""
    stem = config_name.replace("-", "_")
    return [
        entry
        for entry in index.all_entries().values()
        if entry.config is not None and entry.config.stem == stem
    ]


def _find_closest(cfg: Mapping[str, Any], candidates: Iterable[Entry]) -> list[Entry]:
    """Return the entries with a config's model and dataset that differ least from it otherwise."""
    from registry.errors import ConfigError

    distances = []
    for entry in candidates:
        if entry.config is None or entry.architecture != cfg["model"]["type"]:
            continue
        with suppress(ConfigError):  # a plugin's broken config does not affect other entries
            entry_cfg = _load_entry_config(entry, cfg["model"])
            same_data = _dataset_type(cfg) == _dataset_type(entry_cfg)
            if same_data and _config_signature(cfg) == _config_signature(entry_cfg):
                distances.append((len(_find_differences(cfg, entry_cfg)), entry))
    min_distance = min((distance for distance, _ in distances), default=0)
    return [entry for distance, entry in distances if distance == min_distance]


def _dataset_type(cfg: Mapping[str, Any]) -> Any:
    dataset = cfg["data"].get("train") or cfg["data"].get("prior") or {}
    return dataset.get("frame_dataset", dataset).get("type")
