"""Functions of earlier releases that have no successor in ``zoo``."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from components.visualization.images import to_uint8
from registry.errors import ConfigError
from zoo._compat.checkpoint_flag import as_run
from zoo.catalog import index
from zoo.catalog.entry import Entry
from zoo.errors import UnknownEntryError
from zoo.models import locate as locate_module
from zoo.models.load import best_device, load
from zoo.package.golden_outputs import probe_landmarks
from zoo.rendering.animate import iter_batches


def open_model(ref: str | Path, checkpoint: str | Path | None = None) -> Any:
    """Return a model on the best device, like ``zoo.load``.

    Args:
        ref: anything that ``zoo.load`` takes, or a config.
        checkpoint: the weights for a config, or those to use instead of a run's own.

    Raises:
        ZooError, ConfigError: the model or its weights do not exist.
    """
    if checkpoint:
        with as_run(ref, checkpoint) as folder:
            return load(folder, device=best_device())
    if Path(ref).suffix in (".py", ".json") and Path(ref).is_file():
        raise ConfigError(f"'{ref}' is a config. Give its weights as checkpoint.")
    return load(ref, device=best_device())


def count_landmarks(model: Any, image_size: int | None) -> int:
    """Return how many landmarks a model finds."""
    return int(probe_landmarks(model, image_size).xy.shape[1])


def frames_needed(model: Any) -> int:
    """Return how many frames a prediction takes."""
    return int(model.frames)


def entry_of(ref: str | Path, revision: str | None = None) -> Entry | None:
    """Return the index row of a name; None for folders and repositories."""
    return locate_module.resolve_reference(ref, revision)[1]


def config_file(name: str) -> Path:
    """Return the training config of an entry.

    Raises:
        UnknownEntryError: the entry does not exist, or has no config.
    """
    entry = index.find_entry(name)
    if entry.config is None:
        raise UnknownEntryError(f"'{entry.name}' of {entry.provider} has no config.")
    return entry.config


def iter_animated_frames(
    model: Any, source: Any, frames: Any, initial: Any, batch_size: int, adapt_scale: bool = False
) -> Iterator[tuple[Any, Any]]:
    """Yield each driving frame with the source in its pose, both (H, W, 3) uint8."""
    device = next(model.parameters()).device
    stills = iter_batches([source] if initial is None else [source, initial], 1, device)
    animator = model.animator(*(batch[0] for _, batch in stills), adapt_scale=adapt_scale)
    for batch, images in iter_batches(frames, batch_size, device):
        yield from zip(batch, map(to_uint8, animator(images)))
