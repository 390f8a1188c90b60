"""Checks of datasets, readers, transforms, warps and metrics."""

import json
import math
from dataclasses import replace
from multiprocessing.reduction import ForkingPickler
from typing import Any

import numpy as np
import torch
from torch import Tensor

from registry.build import protocol_mismatch
from registry.contract import Batch
from registry.image_size import as_pair
from registry.protocols import ImageDataset
from registry.testing.assertions import (
    float_tensors,
    map_floats,
    require,
    tensors_equal,
)
from registry.testing.example_inputs import BATCH_SIZE, Example


def check_dataset(dataset: Any, name: str) -> None:
    """Check the skeleton of a dataset, and the shapes and determinism of its samples."""
    num_keypoints = len(dataset.keypoint_names)
    require(len(dataset) > 0, f"{name}: it is empty")
    for field in ("edges", "flip_pairs"):
        pairs = [tuple(pair) for pair in getattr(dataset, field)]
        valid = all(
            len(pair) == 2 and 0 <= min(pair) <= max(pair) < num_keypoints for pair in pairs
        )
        require(
            valid, f"{name}: {field} must be pairs of positions below {num_keypoints}, not {pairs}"
        )
    paired = [side for pair in dataset.flip_pairs for side in pair]
    require(len(paired) == len(set(paired)), f"{name}: a keypoint is in two flip_pairs")
    side = None
    for index in sorted({0, len(dataset) - 1}):
        points = dataset.keypoints(index)
        if points is not None:
            _require_array(name, "keypoints(index)", points, np.float32, (num_keypoints, 2))
        if protocol_mismatch(type(dataset), ImageDataset):  # a pose prior
            continue
        item = dataset.sample(index, np.random.default_rng(0))
        if "states" in item and not {"frames", "target"} & set(item):  # motion without images
            sizes = (len(item["states"]), num_keypoints, np.shape(item["states"])[-1])
            _require_array(name, "sample(...)['states']", item["states"], np.float32, sizes)
            continue
        # clips have "frames"
        image_fields = ("frames",) if "frames" in item else ("target", "source")
        first = np.shape(item["frames"][0] if "frames" in item else item["target"])
        side = side or first[:2]
        image_shape = (*as_pair(side), *(first[2:] if first[2:] in ((), (1,)) else (3,)))
        shapes: dict[str, tuple[Any, tuple[int, ...]]] = {
            "frames": (np.uint8, (len(item.get("frames", ())), *image_shape)),
            "target": (np.uint8, image_shape),
            "source": (np.uint8, image_shape),
            "mask": (np.uint8, as_pair(side)),
            "keypoints": (np.float32, (num_keypoints, 2)),
            "visible": (np.float32, (num_keypoints,)),
            "size": (np.float32, (2,)),
            "flow": (np.float32, (*np.shape(item.get("flow"))[:2], 2)),
        }
        for field, (dtype, shape) in shapes.items():
            if field in item or field in image_fields:
                _require_array(name, f"sample(...)['{field}']", item[field], dtype, shape)
        valid_name = isinstance(item["name"], str) and "/" in item["name"].strip("/")
        require(valid_name, f"{name}: a sample's name must be <clip>/<frame>, not {item['name']!r}")
        original = {key: np.copy(value) for key, value in item.items()}
        for value in item.values():
            if isinstance(value, np.ndarray):
                value[...] = 1 - value
        for seed in (0, 1):
            resampled = dataset.sample(index, np.random.default_rng(seed))
            for field in original:
                # another rng may move the window of a clip, and so change its name
                is_random = "frames" in item or dataset.random_target
                must_match = seed == 0 or (
                    field in ("target", "keypoints", "name") and not is_random
                )
                require(
                    not must_match or np.array_equal(original[field], resampled[field]),
                    f"{name}: '{field}' of sample {index} changes between calls"
                    + (", with another rng" if seed else ""),
                )


def _require_array(name: str, label: str, array: Any, dtype: Any, shape: tuple[int, ...]) -> None:
    valid = isinstance(array, np.ndarray) and array.dtype == dtype and array.shape == shape
    require(
        valid and bool(np.isfinite(array).all()),
        f"{name}: {label} must be finite {np.dtype(dtype)} {shape}, not "
        f"{getattr(array, 'dtype', type(array))} {np.shape(array)}",
    )


def check_reader(reader: Any, name: str) -> None:
    """Check that a reader's clips are consistent and can be read in another process."""
    num_keypoints, names = len(reader.keypoint_names), set[str]()
    clips, second_pass = list(reader.clips()), reader.clips()
    require(bool(clips), f"{name}: it yields no clip")
    for clip in clips:
        require(clip.name not in names, f"{name}: two clips are called '{clip.name}'")
        require(
            clip.name == next(second_pass).name, f"{name}: the order of clips changes between calls"
        )
        names.add(clip.name)
        length = max(len(clip.frames), 0 if clip.boxes is None else len(clip.boxes))
        if clip.images is not None:
            images = list(ForkingPickler.loads(ForkingPickler.dumps(clip.images))())
            for image in images:
                valid = isinstance(image, Exception) or (
                    image.dtype == np.uint8 and image.ndim == 3 and image.shape[2] == 3
                )
                require(valid, f"{name}: a frame must be uint8 (H, W, 3), or the error")
            length = length or len(images)
        shapes = {"boxes": (4,), "xy": (num_keypoints, 2), "visible": (num_keypoints,)}
        for field, shape in shapes.items():
            array = getattr(clip, field)
            require(
                array is None or np.shape(array) == (length, *shape),
                f"{name}: {field} of '{clip.name}' must be {(length, *shape)}, not "
                f"{np.shape(array)}",
            )


def check_transform(transform: Any, name: str) -> None:
    """Check that a batch transform keeps shapes and ranges, and depends only on its seeds."""
    seeds, copies = torch.arange(BATCH_SIZE) + 7, transform.copies
    batch = Example({}, transform).batch()
    original = map_floats(batch, Tensor.clone)
    sub_batch = map_floats(batch, lambda tensor: tensor[1:])
    results = [transform(batch, seeds), transform(batch, seeds), transform(sub_batch, seeds[1:])]
    require(tensors_equal(original, batch), f"{name}: it changes its batch in place")
    require(isinstance(results[0], Batch), f"{name}: it must return a Batch")
    finite = all(bool(tensor.isfinite().all()) for tensor in float_tensors(results[0]))
    require(finite, f"{name}: what it returns is not finite")
    for field in ("source", "driving", "target"):
        image = getattr(results[0], field)
        in_range = -1e-4 <= float(image.min()) <= float(image.max()) <= 1 + 1e-4
        same_shape = image.shape == (copies * BATCH_SIZE, *getattr(batch, field).shape[1:])
        require(in_range and same_shape, f"{name}: '{field}' must keep its shape and range [0, 1]")
    cleared: dict[str, Any] = {field: None for field in transform.fills if hasattr(batch, field)}
    refilled = transform(replace(batch, **cleared), seeds)
    required = sorted(transform.fills)
    missing = [f for f in required if getattr(refilled, f, refilled.extra.get(f)) is None]
    require(not missing, f"{name}: 'fills' names {', '.join(missing)}, but it does not fill that")
    _check_seeded(results, copies, name)


def check_warp(warp: Any, name: str) -> None:
    """Check the grids of a spline sampler, and that they depend only on its seeds."""
    seeds, cpu = torch.arange(BATCH_SIZE) + 7, torch.device("cpu")
    results = [warp(s, 1, cpu).grid(6, 8) for s in (seeds, seeds, seeds[1:])]
    shape = tuple(results[0].shape)
    require(shape == (BATCH_SIZE, 6, 8, 2), f"{name}: the grid is {shape}, not (B, H, W, 2)")
    require(bool(results[0].isfinite().all()), f"{name}: the grid is not finite")
    _check_seeded(results, 1, name)


def _check_seeded(results: list[Any], copies: int, name: str) -> None:
    """Check that the results of three calls depend on each item's seed alone."""
    require(tensors_equal(results[0], results[1]), f"{name}: equal seeds lead to different results")

    def without_first(tensor: Tensor) -> Tensor:
        return tensor.reshape(copies, BATCH_SIZE, *tensor.shape[1:])[:, 1:].flatten(0, 1)

    pairs = zip(float_tensors(map_floats(results[0], without_first)), float_tensors(results[2]))
    close = all(torch.allclose(a, b, atol=1e-5) for a, b in pairs)
    require(close, f"{name}: an item depends on more than its own seed")


def check_metric(metric: Any, name: str) -> None:
    """Check that a metric leaves its inputs unchanged and returns a row of ``metrics.json``."""
    example = Example({"num_landmarks": 68}, metric)  # covers any keypoint index in use
    for step in ("fit",) * metric.fits + ("update", "update"):
        outputs, batch = example.outputs(), example.batch()
        original = map_floats((outputs, batch), Tensor.clone)
        getattr(metric, step)(outputs, batch)
        require(
            tensors_equal(original, (outputs, batch)), f"{name}: {step} changes its inputs in place"
        )
    row = metric.compute()
    missing = {"metric", "unit", "value", "interval", "n"} - set(row)
    require(not missing, f"{name}: compute must also return {', '.join(sorted(missing))}")
    json.dumps(row)
    low, high = row["interval"]
    require(
        math.isfinite(row["value"]) and low <= high and 0 < row["n"] <= 2 * BATCH_SIZE,
        f"{name}: compute must return a finite value, an interval and a count, not {row}",
    )
