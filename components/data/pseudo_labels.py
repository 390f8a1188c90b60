"""Let a teacher label images, and select the points that a student may learn."""

import hashlib
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor
from torch.nn import functional as F

from components.data.landmark_cache import load_states, predict_items, save_states
from components.ops.flips import flip_order
from components.ops.tps import Spline
from components.ops.warp import warp
from registry.contract import Batch, need
from registry.data.loader import RunCache, evenly_spaced, sample_fixed, select_extra
from registry.image_size import ImageSize, as_pair
from registry.type_aliases import Array

NUM_TEACHER_VIEWS = 4
AGREEING_SHARE = 2 / 3  # of the views


class PseudoLabelled:
    """The training images with a teacher's landmarks as their ``keypoints``.

    The landmarks are cached in the run's folder.

    Args:
        dataset: of images; ``cache.train_size`` of them are used.
        teacher: function from images (B, 3, H, W) to points (B, K, 2).
        teacher_fingerprint: identifies its weights; part of the cache key.
        device: on which it runs.
        cache: of the run.
        size: side, or (height, width), to which the labelled images are reduced.

    Attributes:
        pseudo_labelled: tells the loader that its keypoints are no annotations to be withheld.
    """

    pseudo_labelled = True

    def __init__(
        self,
        dataset: Any,
        teacher: Callable[[Tensor], Tensor],
        teacher_fingerprint: str,
        device: torch.device,
        cache: RunCache,
        size: ImageSize,
    ) -> None:
        self.dataset, self.size = dataset, size
        self.indices = evenly_spaced(len(dataset), cache.train_size)
        source = f"{teacher_fingerprint} {cache.source} {len(dataset)} {len(self.indices)}"
        key = hashlib.sha256(source.encode()).hexdigest()
        file = cache.folder / "teacher.safetensors"
        xy = load_states(file, key)
        if xy is None:
            xy = predict_items(dataset, self.indices, teacher, device, cache)
            save_states(file, xy, key)
        self.xy: NDArray[np.float32] = xy

    def __len__(self) -> int:
        return len(self.indices)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return target and source, the same uint8 image of that size, and keypoints (K, 2)."""
        item = sample_fixed(self.dataset, self.indices[index])
        pixels = torch.tensor(item["target"])
        small = shrink(pixels.movedim(-1, 0)[None].float(), self.size)[0].movedim(0, -1)
        image = small.round().byte().numpy()
        return select_extra(item) | {"target": image, "source": image, "keypoints": self.xy[index]}


def label_views(
    teacher: Any,
    image: Tensor,
    spline: Spline,
    flip_pairs: Sequence[Sequence[int]],
    max_disagreement: float,
) -> Batch:
    """Return V views of an image, with the keypoints on which a teacher agrees across them.

    Args:
        teacher: a pipeline whose ``predict`` finds the keypoints.
        image: (3, H, W).
        spline: V warps.
        flip_pairs: left and right keypoints; if there are any, every second view is mirrored.
        max_disagreement: the distance within which views agree, in sides of the image.

    Returns:
        A batch of driving (V, 3, H, W), keypoints (V, K, 2), NaN without agreement, and visible.
    """
    grid = spline.grid(*image.shape[-2:])
    views = warp(image.expand(len(grid), -1, -1, -1), grid, padding="border")
    mirrored = list(range(1, len(views), 2)) if flip_pairs else []
    views[mirrored] = views[mirrored].flip(-1)

    def mirror(xy: Tensor) -> Tensor:
        xy = xy.clone()
        xy[mirrored] = xy[mirrored][:, flip_order(xy.shape[1], flip_pairs)] * xy.new_tensor((-1, 1))
        return xy

    found = spline(mirror(need(teacher.predict(views), "landmarks").xy.float()))
    views_xy = found.cpu().numpy()
    labels = found.new_tensor(select_labels(views_xy, max_distance=2 * max_disagreement))
    keypoints = mirror(spline.invert(labels.expand_as(found)))
    return Batch(driving=views, keypoints=keypoints, visible=(keypoints.abs() <= 1).all(-1).float())


def shrink(images: Tensor, size: ImageSize) -> Tensor:
    """Resize images (B, 3, H, W) to a side, or to (height, width), by averaging."""
    shape = as_pair(size)
    return images if images.shape[-2:] == shape else F.adaptive_avg_pool2d(images, shape)


def select_labels(views: Array, *, max_distance: float = np.inf, min_score: Any = 0.0) -> Array:
    """Return the median of a teacher's points in some views of a frame; NaN where it is unsure.

    Args:
        views: x, y and, if the teacher has one, its score. A score of NaN counts as sure.
        max_distance: two thirds of the views must lie this near their median.
        min_score: the least median score, as one number or (K,).

    Shapes:
        views (V, ..., K, 2 or 3) -> (..., K, 2)
    """
    median = np.median(views, axis=0)
    distances = np.linalg.norm(views[..., :2] - median[..., :2], axis=-1)
    is_sure = np.quantile(distances, AGREEING_SHARE, axis=0) < max_distance
    if views.shape[-1] > 2:
        is_sure &= ~(median[..., 2] < min_score)
    return np.where(is_sure[..., None], median[..., :2], np.nan)
