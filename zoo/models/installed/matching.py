"""Checking that a package or a run has the architecture of an entry."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from zoo.catalog.entry import Entry
from zoo.errors import WeightsMismatchError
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


def _raise_on_differences(found: Iterator[str], entry: Entry, origin: str, advice: str) -> None:
    if differences := list(found):
        suffix = f"; and {len(differences) - 2} more" if len(differences) > 2 else ""
        raise WeightsMismatchError(
            f"The weights from {origin} do not fit '{entry.name}': "
            f"{'; '.join(differences[:2])}{suffix}. {advice}"
        )


def _compare_with_entry(
    signature: Mapping[str, Any], entry: Entry, ignored: Sequence[str] = ()
) -> Iterator[str]:
    """Return how a model differs from that of an entry's config.

    ``fit`` builds another pipeline around its config's encoder, with parts that it chooses on the
    data. Of such an entry, only the pipeline's type and that encoder are known.
    """
    from registry.config.loader import load_config
    from registry.migrations.former_configs import config_of_model

    assert entry.config is not None
    file = config_of_model(entry.config, signature["model"])
    expected = _config_signature(load_config(file, entry.options))
    if expected["model"]["type"] != entry.architecture:
        expected["model"] = {
            "type": entry.architecture,
            "encoder": expected["model"].get("encoder"),
        }
        model = {key: signature["model"].get(key) for key in expected["model"]}
        signature = {**signature, "model": model}
    # fit measures the calibration of the scores, so no config can state it
    return _find_differences(signature, expected, [*ignored, "model.calibration"])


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
    actual: Any, expected: Any, ignored: Sequence[str] = (), key: str = ""
) -> Iterator[str]:
    if isinstance(actual, Mapping) and isinstance(expected, Mapping):
        same_type = actual.get("type") == expected.get("type")
        for name in {**expected, **actual} if same_type else ["type"]:
            pair = actual.get(name), expected.get(name)
            yield from _find_differences(*pair, ignored, f"{key}.{name}")
    elif actual != expected and key[1:] not in ignored:
        yield f"{key[1:]} is {actual!r:.60} instead of {expected!r:.60}"
