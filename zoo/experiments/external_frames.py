"""Scoring frames that another program drew: what it may see is written, what it drew is read."""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import nn

from components.data.media.video import read_image
from components.visualization.draw import write_png
from registry.config.loader import load_config, parse_section
from registry.contract import Batch, Outputs, need
from registry.data.loader import LazyDatasets, evenly_spaced, iter_batches
from registry.errors import ConfigError
from registry.evaluation.evaluator import evaluate


def score_frames(
    config: str | Path, folder: Path, options: Mapping[str, Any] | None = None
) -> list[dict[str, Any]]:
    """Score the images in a folder like those of a model of this config.

    Each test item has a folder in it, by name: ``seen`` holds the frames that are given, and
    ``drawn`` those that follow them, as images in the order of their names. For a config without
    forecasts, these are source and driving image, and the one that is drawn from them. Several
    forecasts of the same frames have a folder each in ``drawn``.

    Args:
        config: whose test data and metrics of images are used.
        folder: if it does not exist, it is made with everything that is given.
        options: dotted key -> value, applied to the config.

    Returns:
        The rows of a metrics.json; none if the folder was made.

    Raises:
        ConfigError: there is no such config, or an image is missing or has another size.
    """
    cfg = load_config(config, options)
    given = cfg["model"].get("seen")
    if folder.exists():
        return evaluate(_Drawn(folder, given), cfg, selection=str(folder))
    dataset, limits = (
        LazyDatasets(parse_section(cfg, "data"))("test"),
        parse_section(cfg, "evaluate"),
    )
    if dataset is None:
        raise ConfigError(f"{config} has no test data.")
    part = folder.with_name(f"{folder.name}.part")  # an interrupted one is not taken for the whole
    shutil.rmtree(part, ignore_errors=True)
    for arrays in iter_batches(
        dataset, evenly_spaced(len(dataset), limits.max_items), limits.batch_size
    ):
        for i, name in enumerate(arrays["name"]):
            if given:
                shown = arrays["frames"][i, :given]
            else:
                shown = [arrays["source"][i], arrays.get("driving", arrays["target"])[i]]
            (part / name / "seen").mkdir(parents=True)
            for number, image in enumerate(shown):
                write_png(part / name / "seen" / f"{number:04d}.png", image.numpy())
    part.rename(folder)
    return []


class _Drawn(nn.Module):
    """Images on disk in place of a pipeline."""

    infers = frozenset(("frames", "render"))

    def __init__(self, folder: Path, given: int | None) -> None:
        super().__init__()
        self.folder, self.given = folder, given or 0
        self.nothing = nn.Parameter(torch.zeros(()))  # tells the device

    def baselines(self, untrained: Any) -> dict[str, Any]:
        """Repeat the last frame that is given."""

        def copy_last(batch: Batch) -> Outputs:
            frames = need(batch, "frames")
            last, steps = frames[:, self.given - 1 : self.given], frames.shape[1] - self.given
            return Outputs(frames=last.expand(-1, steps, -1, -1, -1))

        return {"copy_last": copy_last} if self.given else {}

    def infer(self, batch: Batch) -> Outputs:
        """Read the images of a batch."""
        true = (
            need(batch, "frames")[:, self.given :] if self.given else need(batch, "target")[:, None]
        )
        names = need(batch, "name")
        every = [self._samples(self.folder / name / "drawn", true.shape[1:]) for name in names]
        if len({len(samples) for samples in every}) > 1:
            raise ConfigError(
                f"{self.folder}: every item must have as many forecasts as the others."
            )
        drawn = torch.from_numpy(np.stack(every)).movedim(-1, -3).to(true) / 255
        if self.given:
            return Outputs(frames=drawn[:, 0], extra={"samples": drawn[:, 1:]})
        return Outputs(render=drawn[:, 0, 0])

    def _samples(self, place: Path, shape: Sequence[int]) -> Any:
        """Return the forecasts (N, T, H, W, 3) in a folder, or in the folders in it."""
        count, _, height, width = shape
        inner = sorted(path for path in place.glob("*") if path.is_dir() and self.given)
        found = []
        for folder in inner or [place]:
            images = [read_image(file) for file in sorted(folder.glob("*"))]
            if len(images) != count or any(i.shape[:2] != (height, width) for i in images):
                raise ConfigError(
                    f"{folder} must hold {count} images of {width} x {height} pixels, and has "
                    f"{len(images)}."
                )
            found.append(np.stack(images))
        return np.stack(found)
