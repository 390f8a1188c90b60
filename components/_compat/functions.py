"""Functions of earlier releases that have no successor in ``components``."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pathlib import Path

    from torch import Tensor

    from registry.contract import Batch, Outputs

MIN_EYE_DISTANCE = 1 / 64  # one pixel of 128


def limbs(cfg: Mapping[str, Any]) -> Sequence[Sequence[int]]:
    """Return the edges that a config's rasterizer draws; empty if it has none."""
    return cfg["model"].get("rasterizer", {}).get("edges", ())


def fit_options(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``fit`` and ``crop`` of a config's test set, or else of its training set."""
    data = cfg.get("data", {})
    dataset = data.get("test") or data.get("train") or {}
    dataset = dataset.get("frame_dataset", dataset)
    return {key: dataset[key] for key in ("fit", "crop") if key in dataset}


def container_duration(path: Path) -> float | None:
    """Return the seconds that a video plays according to its header; None if it does not say."""
    from components.data.media.video_container import open_container

    with open_container(path) as container:
        return container.duration / 1e6 if container.duration else None


def ruler(normaliser: str, batch: Batch, keypoints: Tensor, eyes: Sequence[int] = (0, 1)) -> Tensor:
    """Return the width and height of each image in the unit ``image``, ``eyes`` or ``pixels``.

    Shapes:
        keypoints (B, J, 2) -> (B, 2); NaN where the eyes are missing or coincide
    """
    from registry.contract import need

    if normaliser == "image":
        return keypoints.new_full((len(keypoints), 2), 100.0)
    if normaliser == "eyes":
        distance = (keypoints[:, eyes[0]] - keypoints[:, eyes[1]]).norm(dim=-1, keepdim=True)
        return (200 / distance.where(distance >= MIN_EYE_DISTANCE, float("nan"))).expand(-1, 2)
    if batch.size is not None:
        return batch.size
    height, width = need(batch, "driving").shape[-2:]
    return keypoints.new_tensor((width, height)).expand(len(keypoints), 2)


def frame_scores(
    function: Callable[[Tensor, Tensor], Tensor],
    outputs: Outputs,
    batch: Batch,
    mean_of: str | None,
) -> tuple[Any, int | None]:
    """Return the scores (B, T) of predicted images, and the number of frames before them.

    Args:
        function: maps predicted and true images (B, 3, H, W) in [0, 1] to (B,).
        outputs: with ``frames``, or with ``render``; then T is 1 and the number is None.
        batch: with ``frames``, or with ``target`` and ``source``.
        mean_of: if set, the source is scored instead of the render.
    """
    import torch

    from registry.contract import need

    context = None
    if outputs.frames is not None:
        frames = need(batch, "frames")
        context = frames.shape[1] - outputs.frames.shape[1]
        pairs = list(zip(outputs.frames.unbind(1), frames[:, context:].unbind(1)))
    else:
        image = need(batch, "source") if mean_of else need(outputs, "render")
        pairs = [(image, need(batch, "target"))]
    scores = [function(image.clamp(0, 1), target) for image, target in pairs]
    return torch.stack(scores, dim=1).cpu().numpy(), context
