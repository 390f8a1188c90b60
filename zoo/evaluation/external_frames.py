"""Scoring frames predicted by another program: write its inputs to disk, read its outputs back."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import nn

from components.data.media.images import read_image
from components.visualization.images import write_png
from registry.config.loader import load_config
from registry.config.sections import parse_section
from registry.contract import Batch, Outputs, need
from registry.data.loader import LazyDatasets, evenly_spaced, iter_batches
from registry.errors import ConfigError
from registry.evaluation.evaluator import evaluate
from registry.evaluation.last_frame import CopyLast
from zoo.package.writer import staging_folder

MAX_INPUT_CHANGE = 1.0  # in mean grey levels; another decoder differs by less


def score_frames(
    config: str | Path, folder: Path, options: Mapping[str, Any] | None = None
) -> list[dict[str, Any]]:
    """Score the images in a folder as if a model of this config had predicted them.

    Each test item has a subfolder of its name. In it, ``seen`` holds the context frames and
    ``drawn`` the predicted frames, as images sorted by name. For a config that does not forecast,
    ``seen`` holds the source and driving image, and ``drawn`` the reconstruction. Several sampled
    forecasts of one item have a subfolder each in ``drawn``.

    Args:
        config: whose test data and image metrics are used.
        folder: if it does not exist, it is created and filled with the inputs.
        options: dotted key -> value, applied to the config.

    Returns:
        The rows of a metrics.json; empty if the folder was just created.

    Raises:
        ConfigError: there is no such config, an image is missing or has another size, or the test
            data have changed.
    """
    cfg = load_config(config, options)
    context = cfg["model"].get("train_context")
    if folder.exists():
        return evaluate(_StoredPredictions(folder, context), cfg, selection=str(folder))
    dataset = LazyDatasets(parse_section(cfg, "data"))("test")
    settings = parse_section(cfg, "evaluate")
    if dataset is None:
        raise ConfigError(f"{config} has no test data.")
    # renamed at the end, so that an interrupted export is not mistaken for a complete one
    with staging_folder(folder.absolute()) as staging:
        indices = evenly_spaced(len(dataset), settings.max_items)
        for arrays in iter_batches(dataset, indices, settings.batch_size):
            for i, name in enumerate(arrays["name"]):
                if context:
                    inputs = arrays["frames"][i, :context]
                else:
                    inputs = [arrays["source"][i], arrays.get("driving", arrays["target"])[i]]
                for index, image in enumerate(inputs):
                    write_png(staging / name / "seen" / f"{index:04d}.png", image.numpy())
        if not folder.exists():  # else another command has written them meanwhile
            staging.rename(folder)
    return []


class _StoredPredictions(nn.Module):
    """A stand-in for a pipeline, which reads its predictions from disk."""

    infers = frozenset(("frames", "render"))

    def __init__(self, folder: Path, context: int | None) -> None:
        super().__init__()
        self.folder = folder
        self.context = context or 0
        self.device_marker = nn.Parameter(torch.zeros(()))  # the evaluator reads its device

    def baselines(self, untrained: Any) -> dict[str, Any]:
        """Return the baseline that repeats the last context frame, for forecasts."""
        return {"copy_last": CopyLast(self.context)} if self.context else {}

    def infer(self, batch: Batch) -> Outputs:
        """Read the images of a batch."""
        if self.context:
            target = need(batch, "frames")[:, self.context :]
        else:
            target = need(batch, "target")[:, None]
        names = need(batch, "name")
        first = need(batch, "frames")[:, 0] if self.context else need(batch, "source")
        for name, image in zip(names, first):
            self._check_input(self.folder / name / "seen" / "0000.png", image)
        per_item = [
            self._read_samples(self.folder / name / "drawn", target.shape[1:]) for name in names
        ]
        if len({len(samples) for samples in per_item}) > 1:
            raise ConfigError(
                f"{self.folder}: every item must have as many forecasts as the others."
            )
        predicted = torch.from_numpy(np.stack(per_item)).movedim(-1, -3).to(target) / 255
        if self.context:
            return Outputs(frames=predicted[:, 0], extra={"samples": predicted[:, 1:]})
        return Outputs(render=predicted[:, 0, 0])

    def _check_input(self, file: Path, image: torch.Tensor) -> None:
        """Refuse predictions whose stored input differs from the present one, (3, H, W)."""
        present = image.movedim(0, -1).float().cpu().numpy() * 255
        stored = read_image(file) if file.is_file() else present
        if stored.shape == present.shape and np.abs(stored - present).mean() > MAX_INPUT_CHANGE:
            raise ConfigError(
                f"the test data have changed since '{file}' was written. Repeat the options of the "
                "first call, or give another folder."
            )

    def _read_samples(self, root: Path, shape: Sequence[int]) -> Any:
        """Return the forecasts (N, T, H, W, 3) in a folder, or in its subfolders."""
        num_frames, _, height, width = shape
        subfolders = sorted(path for path in root.glob("*") if path.is_dir() and self.context)
        samples = []
        for folder in subfolders or [root]:
            images = [read_image(file) for file in sorted(folder.glob("*"))]
            if len(images) != num_frames or any(
                image.shape[:2] != (height, width) for image in images
            ):
                raise ConfigError(
                    f"{folder} must hold {num_frames} images of {width} x {height} pixels, and has "
                    f"{len(images)}."
                )
            samples.append(np.stack(images))
        return np.stack(samples)
