"""Detect images that are unlike those a model was trained on.

A few statistics of some images of ``data.train``, without augmentation, are stored as quantiles: by
a run in ``usual.json``, by a package in its config.json.
"""

import json
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from itertools import cycle
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor

from registry.build import build
from registry.composition.published import infer_as_published
from registry.config.sections import parse_section
from registry.contract import Batch, Outputs, need
from registry.data.loader import collate, evenly_spaced, iter_batches, to_batch, training_subset
from registry.findings import Finding, OutOfDistributionWarning, find_user_stacklevel, warn
from registry.framing import unwrap_dataset
from registry.io.atomic import write_json
from registry.runtime.modules import eval_mode

NUM_FIT_IMAGES = 256  # training images that are measured
QUANTILES = (0.0, 0.01, 0.5, 0.99, 1.0)
NUM_CHECKED_IMAGES = (
    16  # images of one call, or of one file, that are compared with the training images
)
# Root mean square, over the statistics of an image, of the distance from the training median, in
# units of the distance from the median to the 1 % or 99 % quantile. Chosen so that about 1 % of
# generated puppets that no model has seen exceed it.
MAX_DEVIATION = 1.2
MIN_RELATIVE_SCALE = 0.1  # least such unit, as a fraction of the median: lighting may not vary
MAX_UNUSUAL_FRACTION = 1 / 8  # tolerated without a warning, since 1 % of normal images are flagged


@torch.no_grad()
def image_statistics(pipeline: Any, images: Tensor) -> dict[str, Tensor]:
    """Return the statistics by which images are compared with the training images.

    ``brightness`` is the mean and ``contrast`` the standard deviation of an image's values,
    ``detail`` the mean absolute difference of neighbouring pixels; ``reconstruction_error`` the
    mean absolute difference between the image and its reconstruction, if the pipeline renders;
    ``landmark_spread`` the root mean square distance of the landmarks from their mean; ``score``
    the mean score of the landmarks.

    Args:
        pipeline: in evaluation mode.
        images: (B, 3, H, W) in [0, 1].

    Returns:
        name -> (B,), at least 0; empty if the pipeline does not find landmarks in images.
    """
    model = pipeline
    while hasattr(model, "image_pipeline"):  # of a forecast, or of heads
        model = model.image_pipeline
    outputs: Outputs
    if "landmarks" in model.infers:
        outputs = infer_as_published(model, Batch(source=images, driving=images, target=images))
    elif hasattr(model, "predict"):
        outputs = model.predict(images)
    else:
        return {}
    images, landmarks = images.float(), need(outputs, "landmarks")
    horizontal, vertical = images.diff(dim=-1).abs().mean((1, 2, 3)), images.diff(dim=-2).abs()
    statistics = {
        "brightness": images.mean((1, 2, 3)),
        "contrast": images.std((1, 2, 3), correction=0),
        "detail": (horizontal + vertical.mean((1, 2, 3))) / 2,
    }
    if landmarks.xy.shape[1]:  # a predictor of pixels has none
        statistics["landmark_spread"] = landmarks.xy.float().var(1, correction=0).sum(-1).sqrt()
    if landmarks.score is not None:
        statistics["score"] = landmarks.score.float().mean(1)
    if outputs.render is not None:
        reconstruction = outputs.render.float().clamp(0, 1)
        statistics["reconstruction_error"] = (reconstruction - images).abs().mean((1, 2, 3))
    return statistics


@dataclass(frozen=True, slots=True)
class OodDetector:
    """Quantiles of statistics of the training images, to compare other images with.

    Attributes:
        images: number of images measured.
        quantiles: name from :func:`image_statistics` -> its minimum, its 1, 50 and 99 % quantiles
            and its maximum over these images.
        room: the crop scale of ``keypoint-zoo prepare video``: side of the square cut out around
            the foreground, in lengths of the foreground; None if the images were not cropped.
    """

    images: int
    quantiles: Mapping[str, Sequence[float]]
    room: float | None = None

    def remarks(self, pipeline: Any, images: Tensor) -> list[str]:
        """Return what is most unusual about each image; '' if it looks like the training images.

        This takes about as long as reconstructing the images.

        Shapes:
            (B, 3, H, W) in [0, 1] -> B texts

        Example:
            ``model.ood_detector.remarks(model, model.preprocess("photo.jpg").images)``
        """
        statistics = {
            k: v for k, v in image_statistics(pipeline, images).items() if k in self.quantiles
        }
        if not statistics:
            return [""] * len(images)
        names, columns = list(statistics), []
        for name, values in statistics.items():
            _, low, median, high, _ = self.quantiles[name]
            min_scale = MIN_RELATIVE_SCALE * (1 - median if name == "score" else median)
            scale = torch.where(values < median, median - low, high - median)
            columns.append((values - median).abs() / scale.clamp_min(max(min_scale, 1e-6)))
        deviations = torch.stack(columns, dim=1)  # (B, statistics)
        # NaN counts as unusual
        is_unusual = ~(deviations.square().mean(dim=1).sqrt() <= MAX_DEVIATION)
        texts = []
        for i, worst in enumerate(deviations.argmax(dim=1).tolist()):
            _, low, _, high, _ = self.quantiles[names[worst]]
            value = float(statistics[names[worst]][i])
            text = f"{names[worst].replace('_', ' ')} {value:.2g}, training {low:.2g} to {high:.2g}"
            texts.append(text if is_unusual[i] else "")
        return texts


def fit_ood_detector(
    pipeline: Any, cfg: Mapping[str, Any], images: int = NUM_FIT_IMAGES, dataset: Any = None
) -> OodDetector | None:
    """Measure images of ``data.train``, evenly spread and without augmentation.

    Args:
        pipeline: trained; its mode is kept.
        cfg: resolved config.
        images: number of images to measure.
        dataset: that of ``data.train``, if it is built already.

    Returns:
        None if there are no images, as for a pipeline that trains on poses alone.

    Raises:
        ConfigError, OSError: the data are missing.
    """
    data = parse_section(cfg, "data")
    if data.train is None:
        return None
    if dataset is None:
        dataset = build(data.train, "data.train", "datasets")
    indices = training_subset(len(dataset), data.train_size, images)
    return measure_dataset(pipeline, dataset, indices, images)


def measure_dataset(
    pipeline: Any, dataset: Any, indices: Sequence[int], images: int
) -> OodDetector | None:
    """Do what :func:`fit_ood_detector` does, with some items of a built dataset."""
    device = next(pipeline.parameters()).device
    statistics: dict[str, list[Tensor]] = {}
    with eval_mode(pipeline):
        for frames in _iter_images(dataset, indices, images, device):
            for name, values in image_statistics(pipeline, frames).items():
                statistics.setdefault(name, []).append(values.cpu().double())
    levels = torch.tensor(QUANTILES, dtype=torch.float64)
    quantiles = {k: torch.cat(v).quantile(levels).tolist() for k, v in statistics.items()}
    if not all(math.isfinite(value) for row in quantiles.values() for value in row):
        return None
    rounded = {k: [float(f"{value:.5g}") for value in row] for k, row in quantiles.items()}
    crop_scale = getattr(unwrap_dataset(dataset), "crop_scale", None)
    crop_scale = getattr(dataset, "crop_scale", crop_scale)
    if not getattr(unwrap_dataset(dataset), "shows_subjects", True):  # its frames are whole
        crop_scale = None
    num_images = sum(map(len, next(iter(statistics.values()), [])))
    return OodDetector(num_images, rounded, crop_scale) if rounded else None


def _iter_images(
    dataset: Any, indices: Sequence[int], limit: int, device: torch.device
) -> Iterator[Tensor]:
    """Yield batches of images (B, 3, H, W) of the items, at most ``limit`` images in all."""
    is_clips = False
    for arrays in iter_batches(dataset, indices, NUM_CHECKED_IMAGES):
        batch = to_batch(arrays, device)
        is_clips = batch.frames is not None
        yield need(batch, "driving") if batch.frames is None else batch.frames[:, 0]
    # a whole video is one item, so one frame of each says too little: add further windows
    rng, remaining, clips = np.random.default_rng(0), limit - len(indices), cycle(indices)
    while is_clips and remaining > 0:
        [window] = need(to_batch(collate([dataset.sample(next(clips), rng)]), device), "frames")
        chosen = evenly_spaced(len(window), min(remaining, NUM_CHECKED_IMAGES))
        remaining -= len(chosen)
        yield window[chosen]


def save_ood_detector(detector: OodDetector | None, work_dir: Path) -> None:
    """Write ``usual.json`` of a run, if there is anything to write."""
    if detector is not None:
        write_json(work_dir / "usual.json", asdict(detector))


def load_ood_detector(source: Mapping[str, Any] | Path | None) -> OodDetector | None:
    """Read the statistics of a package, or of a run's ``usual.json`` if it exists."""
    if isinstance(source, Path):
        source = json.loads(source.read_text(encoding="utf-8")) if source.is_file() else None
    return OodDetector(**source) if source else None


def warn_out_of_distribution(remarks: Sequence[str], where: str = "", hint: str = "") -> None:
    """Warn once if more than a few images look unlike the training images.

    Args:
        remarks: of the images that were checked, from :meth:`OodDetector.remarks`.
        where: start of the warning, such as the file that they are from.
        hint: end of the warning: how to fix it.
    """
    if finding := describe_out_of_distribution(remarks, where, hint):
        warn(finding, stacklevel=find_user_stacklevel(), category=OutOfDistributionWarning)


def describe_out_of_distribution(remarks: Sequence[str], where: str, hint: str) -> Finding | None:
    """Return the finding of :func:`warn_out_of_distribution`, if one is due."""
    unusual = [remark for remark in remarks if remark]
    if len(unusual) <= MAX_UNUSUAL_FRACTION * len(remarks):
        return None
    subject = "this image looks" if len(remarks) == 1 else "{count} of {total} images look"
    pronoun = "its" if len(remarks) == 1 else "their"
    prefix, suffix = "{where}: " if where else "", " {hint}" if hint else ""
    message = (
        f"{prefix}{subject} unlike those that the model was trained on "
        f"({{reason}}). Do not trust {pronoun} landmarks.{suffix}"
    )
    values: dict[str, Any] = {"count": len(unusual), "total": len(remarks), "reason": unusual[0]}
    return Finding("out_of_distribution", message, where=where, hint=hint, **values)
