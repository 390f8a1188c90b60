"""Find the data of a run of ``keypoint-zoo fit`` after its project folder has been moved."""

import json
import os
from collections.abc import Mapping
from pathlib import Path, PurePath, PurePosixPath, PureWindowsPath
from typing import Any

from registry.framing import PATH_KEYS, SPLITS, unwrap_node


def frames_key(cfg: Mapping[str, Any], split: str = "train") -> str:
    """Return the dotted key of the dataset that reads a split's frames; another may wrap it."""
    key, node = f"data.{split}", cfg["data"].get(split) or {}
    while inner := next((name for name in ("frame_dataset", "labelled") if node.get(name)), None):
        key, node = f"{key}.{inner}", node[inner]
    return key


def relocated_paths(cfg: Mapping[str, Any], run_dir: str | Path) -> dict[str, str]:
    """Return config options that replace the data paths that moved together with a run.

    A missing path is replaced if it exists at the same position relative to the run as before.

    Args:
        cfg: the run's saved config.
        run_dir: where the run is now.

    Returns:
        Dotted key -> path; empty if nothing has moved, or if the run was not made by ``fit``.
    """
    run_dir = Path(run_dir).resolve()
    old_dir = _original_dir(cfg, run_dir)
    if old_dir is None:
        return {}
    options = {}
    for split in SPLITS:
        dataset = unwrap_node(cfg["data"].get(split))
        for key in PATH_KEYS:
            if not dataset.get(key) or Path(dataset[key]).exists():
                continue
            old_path = _parse_path(dataset[key])
            for levels, ancestor in enumerate((old_dir, *old_dir.parents)):
                if old_path.is_relative_to(ancestor):
                    parts = [*[os.pardir] * levels, *old_path.relative_to(ancestor).parts]
                    new_path = run_dir.joinpath(*parts).resolve()
                    if new_path.exists():
                        options[f"{frames_key(cfg, split)}.{key}"] = str(new_path)
                    break
    return options


def _original_dir(cfg: Mapping[str, Any], run_dir: Path) -> PurePath | None:
    """Return where a run was trained, which the path of its pseudo-labels reveals."""
    parent_config = run_dir.parent / "config.json"
    if run_dir.name in ("ridge", "small", "large") and parent_config.is_file():
        parent = _original_dir(json.loads(parent_config.read_text("utf-8")), run_dir.parent)
        return None if parent is None else parent / run_dir.name
    dataset = unwrap_node(cfg.get("data", {}).get("train"))
    annotations = dataset.get("annotations") or ""
    if not isinstance(annotations, str):
        return None
    first_stage = _parse_path(annotations).parent
    root = _parse_path(str(dataset.get("root")))
    if root.match("trials/crops") and not annotations:  # a single stage, on propagated labels
        return root.parent.parent
    if _parse_path(annotations).match("trials/propagated.csv"):
        return first_stage.parent
    if not annotations or first_stage.name != (cfg["train"].get("init") or {}).get("encoder"):
        return None
    if (run_dir / first_stage.parent.name / first_stage.name).is_dir():
        return first_stage.parent.parent
    return first_stage.parent / run_dir.name  # the first stage is beside the run


def _parse_path(text: str) -> PurePath:
    """Parse an absolute path, which another operating system may have written."""
    return PurePosixPath(text) if text.startswith("/") else PureWindowsPath(text)
