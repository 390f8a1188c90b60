"""Optical flow of frames: all estimators without weights, and a cache on disk.

A cache is a folder with `index.json`, which describes the frames, and one array per clip, (frames,
gaps, h, w, 2) float16: the displacement of each pixel of a frame to its position in the frame's
partner at that gap, (x, y) in normalized units.
"""

import json
import os
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from registry.type_aliases import Array

INDEX = "index.json"
MIN_SIDE = 12  # pixels; the minimum side OpenCV accepts
MIN_HEIGHT = 16  # OpenCV chooses its pyramid by the width alone, and crashes on flatter images
GREY_TOLERANCE = 8  # of 255: decoders differ by less, a different crop or frame order by more


def dis_flow(target: Array, source: Array) -> Array:
    """Return the dense inverse search flow: the displacement of each pixel from target to source.

    Shapes: two (H, W, 3) uint8 RGB -> (H, W, 2) float32, (x, y) in normalized units.
    Raises: ValueError if the images are smaller than OpenCV accepts.
    """
    height, width = target.shape[:2]
    if min(height, width) < MIN_SIDE:
        raise ValueError(
            f"optical flow: images of {width} x {height} pixels are too small; set image_size to "
            f"at least {MIN_SIDE}."
        )
    grey = [cv2.cvtColor(image, cv2.COLOR_RGB2GRAY) for image in (target, source)]
    return dense_flow(*grey) * np.array([2 / width, 2 / height], np.float32)


def dense_flow(first: Array, second: Array) -> Array:
    """Return how far each pixel of a gray image (h, w) moves to the next, (h, w, 2) in pixels."""
    height, width = first.shape
    if height < MIN_HEIGHT and width > height:
        padding = (0, MIN_HEIGHT - height), (0, 0)
        first, second = (np.pad(image, padding, "edge") for image in (first, second))
    return np.asarray(_create_dis().calc(first, second, None))[:height]


def make_fine_flow(
    patch_size: int = 8, patch_stride: int = 4, smoothness: float = 20.0, iterations: int = 0
) -> Callable[[Array, Array], Array]:
    """Return a `dense_flow` at the images' own resolution; see ``motions/dis_flow``."""
    estimator = _create_dis()
    estimator.setFinestScale(0)
    estimator.setPatchSize(patch_size)
    estimator.setPatchStride(patch_stride)
    estimator.setVariationalRefinementAlpha(smoothness)
    estimator.setVariationalRefinementIterations(iterations)
    return partial(estimator.calc, flow=None)


def _create_dis() -> Any:  # its type stub asks for an initial flow, which may be None
    return cv2.DISOpticalFlow.create(cv2.DISOPTICAL_FLOW_PRESET_MEDIUM)


def sparse_flow(
    first: Array, second: Array, points: Array, window: int = 15, levels: int = 3
) -> Array:
    """Return where pixels (N, 1, 2) float32 of a gray image are in the next; NaN where lost.

    Lucas and Kanade's method compares squares of `window` pixels, on `levels` halvings.
    """
    moved, status, _ = cv2.calcOpticalFlowPyrLK(
        first, second, points, points.copy(), winSize=(window, window), maxLevel=levels
    )
    return np.where(status[..., None] == 1, moved, np.float32(np.nan))


def pixel_grid(shape: Sequence[int]) -> Array:
    """Return x and y (h, w, 2) float32 of each pixel of an image of this (height, width)."""
    rows, columns = np.indices(shape[:2], np.float32)
    return np.stack((columns, rows), axis=-1)


def downsample_flow(flow: Array, stride: int) -> Array:
    """Return the mean of each square of `stride` x `stride` pixels.

    Shapes: (H, W, 2) -> (H / stride, W / stride, 2) float32
    """
    if stride == 1:
        return flow
    h, w = flow.shape[0] // stride, flow.shape[1] // stride
    return flow.reshape(h, stride, w, stride, 2).mean(axis=(1, 3), dtype=np.float32)


def partner_frame(t: int, length: int, gap: int) -> int | None:
    """Return the frame `gap` before frame `t`, else the one `gap` after it, else None."""
    if t >= gap:
        return t - gap
    return t + gap if t + gap < length else None


def cache_description(
    clips: Sequence[tuple[str, int]], gaps: Sequence[int], first: Array, stride: int
) -> dict[str, Any]:
    """Return what identifies the dataset of a cache, as stored in `index.json`.

    Args:
        clips: name and number of frames of each.
        gaps: distances of two frames.
        first: the first frame (H, W, 3).
        stride: see `downsample_flow`.
    """
    return {
        "clips": [[name, frames] for name, frames in clips],
        "gaps": sorted(set(gaps)),
        "size": [side // stride for side in first.shape[:2]],
        "first_frame": cv2.resize(first, (4, 4), interpolation=cv2.INTER_AREA).tolist(),
    }


def cache_difference(cached: dict[str, Any], expected: dict[str, Any]) -> str:
    """Return how two cache descriptions differ, for a message; "" if they agree."""
    for cached_clip, expected_clip in zip(cached["clips"], expected["clips"]):
        if cached_clip != expected_clip:
            return "of clip '{}' of {} frames, not '{}' of {}".format(*cached_clip, *expected_clip)
    if len(cached["clips"]) != len(expected["clips"]):
        return f"of {len(cached['clips'])} clips, not {len(expected['clips'])}"
    for key in ("gaps", "size"):
        if cached[key] != expected[key]:
            return f"of {key} {cached[key]}, not {expected[key]}"
    if np.abs(np.subtract(cached["first_frame"], expected["first_frame"])).max() > GREY_TOLERANCE:
        return f"of a first frame that looks different from that of '{expected['clips'][0][0]}'"
    return ""


def clip_file(folder: Path, clip: int) -> Path:
    """Return the array of a clip, by its position in the index."""
    return folder / f"{clip:06d}.npy"


def read_index(folder: Path) -> dict[str, Any] | None:
    """Return the index of a cache, or None if it has none.

    Raises: ValueError if the file is not an index of optical flow.
    """
    try:
        index: dict[str, Any] = json.loads((folder / INDEX).read_text(encoding="utf-8"))
        index["clips"], index["gaps"], index["size"], index["first_frame"]
    except FileNotFoundError:
        return None
    except (KeyError, TypeError, ValueError) as error:
        raise ValueError(
            f"'{folder / INDEX}' is not an index of optical flow. Move it away, or give another "
            "folder."
        ) from error
    return index


class FlowCache:
    """Read flow from a folder that `keypoint-zoo prepare flow` filled.

    Args:
        folder: folder of the cache.
        wanted: description of the dataset that will read it.

    Raises:
        FileNotFoundError: the flow is missing for some or all clips.
        ValueError: the flow belongs to other data.
    """

    def __init__(self, folder: Path, expected: dict[str, Any]) -> None:
        index = read_index(folder)
        advice = "Run keypoint-zoo prepare flow with this config"
        if index is None:
            raise FileNotFoundError(
                f"datasets/flow_pairs: no optical flow in '{folder}'. {advice}."
            )
        if {*expected["gaps"]} < {*index["gaps"]}:  # more than needed
            expected = {**expected, "gaps": index["gaps"]}
        if difference := cache_difference(index, expected):
            raise ValueError(
                f"datasets/flow_pairs: the optical flow in '{folder}' is {difference}. {advice} "
                "and another folder, or move this one away."
            )
        files = set(os.listdir(folder))
        missing = [
            name
            for clip, (name, _) in enumerate(index["clips"])
            if clip_file(folder, clip).name not in files
        ]
        if missing:
            raise FileNotFoundError(
                f"datasets/flow_pairs: '{folder}' lacks the optical flow of {len(missing)} of "
                f"{len(index['clips'])} clips, such as '{missing[0]}'. {advice}; it resumes where "
                "it stopped."
            )
        self._folder, self._gaps = folder, index["gaps"]

    def read(self, clip: int, t: int, gap: int) -> Array:
        """Return the flow (h, w, 2) float32 of frame `t` of a clip to its partner."""
        flow = np.load(clip_file(self._folder, clip), mmap_mode="r")[t, self._gaps.index(gap)]
        return np.array(flow, np.float32)
