"""A config with separate weights, which release 0.1.0 took wherever a run is taken."""

from __future__ import annotations

import json
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def as_run(config: str | Path, checkpoint: str | Path) -> Iterator[Path]:
    """Yield a temporary run folder made of a config and a checkpoint.

    Args:
        config: name or file of a config, or the folder of a run.
        checkpoint: the weights.

    Raises:
        ConfigError: one of them does not exist, or the config cannot be read.
    """
    from registry import ConfigError, load_config  # not sooner: this imports mmengine
    from registry._compat.stored_configs import config_of_trained
    from registry.io.checkpoint import load

    checkpoint = Path(checkpoint)
    if not checkpoint.is_file():
        raise ConfigError(f"there is no checkpoint '{checkpoint}'.")
    cfg = load_config(Path(config, "config.json") if Path(config).is_dir() else config)
    if isinstance(stored := load(checkpoint).get("config"), str):
        cfg = config_of_trained(cfg, json.loads(stored))
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary, checkpoint.resolve().parent.name)
        folder.mkdir(exist_ok=True)
        (folder / "config.json").write_text(json.dumps(cfg), encoding="utf-8")
        try:
            (folder / "last.pth").symlink_to(checkpoint.resolve())
        except OSError:  # Windows needs a privilege for links
            shutil.copy(checkpoint, folder / "last.pth")
        yield folder
