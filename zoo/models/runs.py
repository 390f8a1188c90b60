"""Finding the config and the checkpoint of a training run."""

import json
import sys
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from registry.config.loader import load_config
from registry.config.runner_keys import as_list
from registry.errors import ConfigError
from registry.framing import unwrap_node
from registry.io import checkpoint, provenance
from zoo.catalog.entry import Entry
from zoo.catalog.model_refs import CHECKPOINTS
from zoo.moved_projects import relocated_paths


@dataclass(frozen=True, slots=True)
class Run:
    """A run, or one checkpoint of it."""

    config: dict[str, Any]  # resolved
    checkpoint: Path
    state: dict[str, Any] | None = None  # the checkpoint's content, if it has been read

    def entry(self) -> Entry:
        """Return an index entry that describes the run."""
        data = self.config.get("data", {}).get("train") or {}
        dataset_type = unwrap_node(data).get("type", "")
        return Entry(
            name=self.checkpoint.resolve().parent.name,
            task="",
            architecture=self.config["model"]["type"],
            dataset=dataset_type.split("/")[-1],
            summary="",
            weights="folder",
            provider="a run",
        )


def open_run(path: str | Path) -> Run:
    """Return the config and the checkpoint of a run.

    Args:
        path: its folder, of which last.pth is used, else best.pth; or a checkpoint, which holds
            its config.

    Raises:
        ConfigError: the config, or the checkpoint, is missing or cannot be read.
    """
    path = Path(path)
    if path.is_dir():
        candidates = [path / name for name in CHECKPOINTS]
        checkpoint_file = next((file for file in candidates if file.is_file()), candidates[0])
        cfg = load_config(path / "config.json")
        moved = relocated_paths(cfg, path)
        return Run(load_config(cfg, moved) if moved else cfg, checkpoint_file)
    state = checkpoint.load(path)
    config_json = state.get("config")
    if not isinstance(config_json, str):
        raise ConfigError(f"{path} does not hold its config. Give the folder of its run.")
    cfg = json.loads(config_json)
    for module in _named_modules(cfg):
        if not isinstance(module, str) or module not in sys.modules:
            # a file of weights must not decide what is imported
            raise ConfigError(
                f"{path}: its config uses the plugin '{module}'. Import it first, or give the "
                "folder of the run, whose config.json you can read."
            )
    return Run(load_config(cfg), path, state)


def _named_modules(cfg: Any) -> Iterator[Any]:
    """Yield the modules that loading a config would import, also for its init configs."""
    if not isinstance(cfg, dict):
        return
    yield from as_list(cfg.get("plugins"))
    if isinstance(imports := cfg.get("custom_imports"), dict):
        yield from as_list(imports.get("imports"))
    origins = cfg.get("origins")
    for origin in origins.values() if isinstance(origins, dict) else ():
        yield from _named_modules(origin)


def training_seconds(folder: Path) -> float:
    """Return the total time of a run's iterations, across resumes; 0 if it did not record it."""
    scalars, total, last_iteration = folder / "scalars.jsonl", 0.0, 0
    for line in scalars.read_text("utf-8", "replace").splitlines() if scalars.is_file() else ():
        record = json.loads(line)
        if "seconds_per_iteration" in record:
            total += record["seconds_per_iteration"] * (record["iteration"] - last_iteration)
            last_iteration = record["iteration"]
    return total


def describe_fit(folder: Path) -> dict[str, int | None]:
    """Return ``labelled_frames`` and ``seconds`` of the ``fit`` that wrote a run, if one did.

    The run's own log covers only the last stage of one network. Unknown values are None.
    """
    folder = folder.resolve()
    is_alternative = folder.name in ("small", "large", "ridge")
    if is_alternative and not (folder / provenance.RECORD_FILE).is_file():
        folder = folder.parent
    record = provenance.read_record(folder)
    if record.get("command") != "fit":
        return {}
    seconds = None
    with suppress(OSError, ValueError, LookupError, TypeError):  # it may have no plan
        seconds = round(json.loads((folder / "plan.json").read_bytes())["seconds"])
    return {"labelled_frames": record.get("labelled_frames"), "seconds": seconds}
