"""A user's own weights: their folder, the Hub namespace, and whether they fit their entry.

The folder ``weights`` of :func:`home` holds one package per name. Beside each lies
``NAME.DIGEST.json`` with its origin. That file is written first and named after the package's
digest, so an interrupted installation never pairs a package with the origin of another.

Listing them needs neither torch nor mmengine; the architecture check imports both.
"""

from __future__ import annotations

import hashlib
import json
import os
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zoo.catalog.entry import Entry
from zoo.errors import AmbiguousReferenceError, WeightsMismatchError, ZooError
from zoo.package import schema, strict_json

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


def home() -> Path:
    """Return ``KEYPOINT_ZOO_HOME``, or ``keypoint-zoo`` in the system's folder for user data."""
    if configured := os.environ.get("KEYPOINT_ZOO_HOME"):
        return Path(os.path.abspath(os.path.expanduser(configured)))
    if sys.platform == "win32":
        data_folder = os.environ.get("LOCALAPPDATA") or "~/AppData/Local"
    elif sys.platform == "darwin":
        data_folder = "~/Library/Application Support"
    else:
        data_folder = os.environ.get("XDG_DATA_HOME") or "~/.local/share"
    return Path(os.path.expanduser(data_folder), "keypoint-zoo")


def hub_namespace(namespace: str | None = None) -> str | None:
    """Return the Hub user or organisation that is searched for weights, if there is one.

    Args:
        namespace: None for ``KEYPOINT_ZOO_NAMESPACE``; an empty string for none.

    Raises:
        AmbiguousReferenceError: no user or organisation can have that name.
    """
    source = "KEYPOINT_ZOO_NAMESPACE" if namespace is None else "namespace"
    name = os.environ.get(source) if namespace is None else namespace
    if name and not schema.is_repo_id(f"{name}/name"):
        raise AmbiguousReferenceError(
            f"{source} is {name!r:.100}, which is not a Hub namespace. Give the name of a user "
            "or organisation alone, such as 'my-lab'."
        )
    return name or None


def package_folder(name: str) -> Path:
    """Return the folder for the installed weights of a name; it need not exist."""
    schema.check_name(name, "installed weights")
    return home() / "weights" / name


def names() -> list[str]:
    """Return the names under which weights are installed, whether or not they are entries."""
    root = home() / "weights"
    if not os.path.isdir(root):
        return []
    from zoo.package.writer import TEMPORARY_FOLDER_PATTERN

    folders = [path.name for path in root.iterdir() if path.is_dir()]
    # One that an interrupted replacement has set aside still loads.
    aside = {m[1] for m in map(TEMPORARY_FOLDER_PATTERN.fullmatch, folders) if m and m[3] == "old"}
    return sorted(aside.union(name for name in folders if not name.startswith(".")))


def with_installed(entries: Iterable[Entry]) -> list[Entry]:
    """Return the entries, with licence, results and origin of installed weights filled in.

    Nothing is checked: damaged weights count as installed, and loading them reports the damage.
    """
    installed_names = set(names())
    return [
        _with_installed_weights(entry)
        if entry.weights == "none" and entry.name in installed_names
        else entry
        for entry in entries
    ]


def _with_installed_weights(entry: Entry) -> Entry:
    root = package_folder(entry.name)
    entry = entry._replace(weights="installed", folder=root, origin="unknown")
    entry = entry._replace(scope="")  # that is of the index's weights
    with suppress(OSError, ZooError):
        entry = with_package_metadata(entry, root)
    with suppress(OSError, ZooError, KeyError, TypeError):
        digest = read_digest(root)
        record = strict_json.read_json(origin_file(root, digest), entry.name)
        entry = entry._replace(origin=str(record["origin"]), digest=digest)
    return entry


def with_package_metadata(entry: Entry, root: Path) -> Entry:
    """Return an entry with the licence and the measured results of the package in ``root``.

    Raises:
        OSError, ZooError: the card or the results cannot be read.
    """
    card = strict_json.read_small_file(root / "README.md", entry.name).decode("utf-8", "replace")
    evaluation = strict_json.read_json(root / "evaluation.json", entry.name)
    schema.check_evaluation(evaluation, entry.name)
    results = tuple(row for row in evaluation["results"] if row["origin"] == "ours")
    return entry._replace(license=schema.get_license(card), results=results)


def read_digest(root: Path) -> str:
    """Return the digest of the package in ``root`` without checking its files."""
    manifest = strict_json.read_small_file(root / "manifest.json", root.name)
    return hashlib.sha256(manifest).hexdigest()


def origin_file(root: Path, digest: str) -> Path:
    """Return the file that records where the package with this digest came from."""
    return root.with_name(f"{root.name}.{digest[:16]}.json")


def check_package(package: Package, entry: Entry, origin: str, advice: str) -> None:
    """Check that a package has the architecture and the image size of an entry's config.

    Every argument of the model but a schedule counts, even if no tensor's shape depends on it. Of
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
    from registry.config.schedules import without_schedules
    from registry.errors import ConfigError
    from zoo.models.metadata import inference_config

    with suppress(ConfigError):  # a component that is not installed shows up as a difference
        model = inference_config(model)
    signature = json.loads(json.dumps({"model": model, "image_size": image_size}))
    return without_schedules(signature)  # they follow the length of the run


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
