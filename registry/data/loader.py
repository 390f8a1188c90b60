"""From datasets to batches: every item depends only on the seed and its sample index.

Sample n of a run is item n mod len of epoch n // len, in that epoch's order and with a random
generator of its own. So results do not depend on workers, ranks or where a run was resumed.
"""

import multiprocessing
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.utils.data import DataLoader, Dataset, Sampler, default_collate

from registry.build import build
from registry.config.edits import walk
from registry.config.sections import Data
from registry.contract import Batch
from registry.data.deferred_images import DeferredImages, identify_rows
from registry.data.finder_masks import FINDER_MASK_KEYS, apply_transform, sample_with_masks
from registry.data.shared_memory import fit_workers
from registry.errors import ConfigError
from registry.framing import unwrap_node
from registry.runtime.device import select_device


@dataclass(frozen=True, slots=True)
class RunCache:
    """The place where a run caches expensive results.

    Attributes:
        folder: the folder of the run.
        source: identifies data and model; decides whether cached files are still valid.
        workers: number of data loader workers.
        say: called with the progress, as text and as a fraction of 1.
        train_size: ``data.train_size``.
        prior: the dataset ``data.prior``, if any.
        prior_size, seed: ``data.prior_size``, and ``train.seed``, which chooses these poses.
    """

    folder: Path
    source: str
    workers: int
    say: Callable[[str, float], None]
    train_size: int | None = None
    prior: Any = None
    prior_size: int | None = None
    seed: int = 0


IMAGE_KEYS = ("source", "target", "driving", "frames", "scene", "source_scene")
ANNOTATION_KEYS = ("keypoints", "visible", "mask")


class SeededDataset(Dataset[dict[str, Any]]):
    """Training items by sample index: an image pair and an unpaired prior pose.

    Annotations of the images are dropped here, so that nothing can learn from them, unless the
    config says `data.annotated`.

    Args:
        images: dataset of image pairs, or None to train on the prior alone.
        prior: dataset whose ``keypoints(index)`` are the prior poses, or None.
        prior_size: number of prior poses used, or None for all.
        seed: for order, augmentation and prior.
        annotated: keep the annotations.
        train_size: number of items of ``images`` used, evenly spaced, or None for all.
        views: number of different random draws (source frame, augmentation) of each item, which
            then do not depend on ``seed``; None for a new one every time.
    """

    def __init__(
        self,
        images: Any,
        prior: Any,
        prior_size: int | None,
        seed: int,
        *,
        annotated: bool = False,
        train_size: int | None = None,
        views: int | None = None,
    ) -> None:
        if images is None and prior is None:
            raise ConfigError("data: there is nothing to train on. Add 'train', 'prior' or both.")
        self.images, self.prior, self.seed = images, prior, seed
        keeps_labels = annotated or getattr(images, "pseudo_labelled", False)
        self.dropped_keys = () if keeps_labels else ANNOTATION_KEYS
        if images is not None and len(images) == 0:
            raise ConfigError("data.train: the dataset has no items.")
        self.views = views
        self.item_indices: Sequence[int] = range(0 if images is None else len(images))
        if train_size is not None:
            self.item_indices = evenly_spaced(len(self.item_indices), train_size)
        if prior is not None:
            self.prior_indices = prior_subset(len(prior), prior_size, seed)

    def __getitem__(self, index: int) -> dict[str, Any]:
        rng = np.random.default_rng((self.seed, 0, index))
        item: dict[str, Any] = {"seed": int(rng.integers(2**62))}
        if self.images is not None:
            length = len(self.item_indices)
            epoch, position = divmod(index, length)
            item_index = self.item_indices[_epoch_permutation(self.seed, epoch, length)[position]]
            view_rng = rng
            if self.views is not None:
                view_rng = np.random.default_rng((3, item_index, epoch % self.views))
                item["seed"] = int(view_rng.integers(2**62))
            pair = sample_with_masks(self.images, item_index, view_rng)
            item |= {key: value for key, value in pair.items() if key not in self.dropped_keys}
        if self.prior is not None:
            item["poses"] = self._sample_pose(rng)
        return item

    def _sample_pose(self, rng: np.random.Generator) -> Any:
        for _ in range(100):  # skip incomplete poses
            pose = self.prior.keypoints(int(rng.choice(self.prior_indices)))
            if pose is not None:
                return pose
        raise ConfigError(
            "data.prior: of 100 poses drawn, not one is complete; a prior needs every keypoint."
        )


def prior_subset(length: int, prior_size: int | None, seed: int) -> Any:
    """Return the indices of the poses of ``data.prior`` that a run uses.

    Raises:
        ConfigError: it has none, or fewer than ``prior_size``.
    """
    if length == 0:
        raise ConfigError("data.prior: the dataset has no poses.")
    if prior_size is None:
        return np.arange(length)
    if prior_size > length:
        raise ConfigError(f"data.prior_size is {prior_size}, but there are {length} poses.")
    return np.random.default_rng((seed, 1)).choice(np.arange(length), prior_size, replace=False)


@lru_cache(maxsize=2)
def _epoch_permutation(seed: int, epoch: int, length: int) -> Any:
    return np.random.default_rng((seed, 2, epoch)).permutation(length)


class RankSampler(Sampler[int]):
    """The sample indices of one rank: rank, rank + world_size, ... from ``start`` on.

    Attributes:
        start: first iteration; a resumed run sets it, so that nothing is loaded in vain.
    """

    def __init__(self, iterations: int, batch_size: int, rank: int, world_size: int) -> None:
        self.iterations, self.batch_size = iterations, batch_size
        self.rank, self.world_size = rank, world_size
        self.start = 0

    def __iter__(self) -> Iterator[int]:
        step = self.batch_size * self.world_size
        return iter(range(self.start * step + self.rank, self.iterations * step, self.world_size))

    def __len__(self) -> int:
        """Return the length of the whole run, in which hooks look for its last iteration."""
        return self.iterations * self.batch_size


def collate(items: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Stack items into a batch: images stay uint8 until on the device.

    Names become a tuple. So does an entry of ``extra`` that cannot be stacked, such as arrays of
    unequal size; it has None for an item that lacks it.
    """
    extra = dict.fromkeys(key for item in items for key in select_extra(item))
    arrays = {}
    for key in {**items[0], **extra}:
        if key == "name":
            arrays[key] = tuple(item[key] for item in items)
        elif key in extra:
            arrays[key] = _stack_if_alike([item.get(key) for item in items])
        else:
            arrays[key] = default_collate([item[key] for item in items])
    return arrays


def _stack_if_alike(values: list[Any]) -> Any:
    if all(value is not None for value in values):
        with suppress(AttributeError, KeyError, RuntimeError, TypeError, ValueError):
            return default_collate(values)
    return tuple(values)


def select_extra(item: Mapping[str, Any]) -> dict[str, Any]:
    """Return the entries of a dataset's item that go into ``Batch.extra``."""
    return {k: v for k, v in item.items() if k != "seed" and k not in Batch.__dataclass_fields__}


def to_batch(
    arrays: Mapping[str, Any],
    device: torch.device,
    transforms: Sequence[Any] = (),
    *,
    defers: bool = False,
) -> Batch:
    """Move a collated batch to the device and make a :class:`Batch` of it.

    Args:
        arrays: from :func:`collate`: images (B, H, W, 3) and frames (B, T, H, W, 3) uint8, masks
            (B, H, W), flow (B, h, w, 2), points (B, J, 2), states (B, T, K, S); anything else goes
            into ``extra``.
        device: where the batch goes.
        transforms: applied in order, each (Batch, per-item seeds (B,) on the CPU) -> Batch.
        defers: on a CPU, compute the pixels of an image only if something reads them.
    """
    values: dict[str, Any] = {}
    dtype = torch.get_default_dtype()
    for key, value in arrays.items():
        if isinstance(value, Tensor) and key != "seed":  # the host draws the random numbers
            if value.dtype == torch.float64:  # converted first: MPS has no float64
                value = value.to(dtype)
            # MPS may read the source after it is freed
            value = value.to(device, non_blocking=torch.device(device).type == "cuda")
        if key in IMAGE_KEYS:
            value = _with_three_channels(value, is_clip=key == "frames")
            value = _to_images(value, dtype, defers)
        elif key == "flow":
            value = value.movedim(-1, -3).to(dtype)
        elif key == "mask" or key in FINDER_MASK_KEYS:
            value = value[:, None].to(dtype)
        elif isinstance(value, Tensor) and value.is_floating_point():
            value = value.to(dtype)
        values[key] = value
    seeds = values.pop("seed", None)
    values.setdefault("driving", values.get("target"))
    if arrays.keys() >= {"source", "target"} and _are_equal(arrays["source"], arrays["target"]):
        values["source"] = values["target"]  # so that transforms process the image only once
    batch_fields = Batch.__dataclass_fields__
    extra = {key: values.pop(key) for key in list(values) if key not in batch_fields}
    batch = Batch(**values, extra=extra)
    for transform in transforms:
        batch = apply_transform(transform, batch, seeds)
        if seeds is not None and transform.copies > 1:  # each copy gets a seed of its own
            seeds = torch.cat([seeds + copy for copy in range(transform.copies)])
    return batch


def _are_equal(first: Tensor, second: Tensor) -> bool:
    if first.is_cpu and first.dtype == second.dtype == torch.uint8:
        return np.array_equal(first.numpy(), second.numpy())  # ten times as fast as torch
    return torch.equal(first, second)


def _to_images(stored: Tensor, dtype: torch.dtype, defers: bool) -> Tensor:
    """Return images (..., H, W, 3) from 0 to 255 as (..., 3, H, W) from 0 to 1."""
    images = stored.movedim(-1, -3)  # NHWC in memory viewed as NCHW: channels-last without a copy
    if not (defers and stored.is_cpu and stored.ndim == 4):
        return images.to(dtype) / 255
    return DeferredImages(
        images.shape, dtype, lambda: images.to(dtype) / 255, lambda: identify_rows(stored)
    )


def _with_three_channels(images: Tensor, is_clip: bool) -> Tensor:
    """Return a batch of grey images or clips, (..., H, W) or (..., H, W, 1), as (..., H, W, 3)."""
    if images.ndim == (4 if is_clip else 3):
        images = images[..., None]
    return torch.cat([images] * 3, dim=-1) if images.shape[-1] == 1 else images


class LazyDatasets:
    """The datasets of a config, each built once, when first needed.

    An optional one (``data.optional``) counts as absent if its ``root`` is None, or if none of its
    files and folders exist.

    Args:
        data: the ``data`` section.
    """

    def __init__(self, data: Data) -> None:
        self.data = data
        self.built: dict[str, Any] = {}
        self._convert: Callable[[str, Any], Any] | None = None
        self._converted: set[str] = set()

    @property
    def has_conversion(self) -> bool:
        """Whether `convert_with` has been called."""
        return self._convert is not None

    def convert_with(self, convert: Callable[[str, Any], Any]) -> None:
        """Give ``convert(name, dataset)`` in place of each dataset, from its next use on."""
        self._convert = convert

    def replace(self, name: str, dataset: Any) -> None:
        """Use this dataset instead of the one of the config."""
        self.built[name] = dataset
        self._converted.add(name)

    def __call__(self, name: str) -> Any:
        """Return a dataset of the section by its key; None if it is absent."""
        if name not in self.built:
            node = None if self.absence(name) else getattr(self.data, name)
            self.built[name] = build(node, f"data.{name}", "datasets")
        if self._convert and name not in self._converted and self.built[name] is not None:
            self.replace(name, self._convert(name, self.built[name]))
        return self.built[name]

    def absence(self, name: str) -> str:
        """Return why a dataset is absent; an empty string if it is present."""
        node = getattr(self.data, name)
        if not node:
            return f"the config has no data.{name}"
        if name in self.data.optional and unwrap_node(node).get("root", "") is None:
            return f"no frames for a score are named beside these training data (data.{name}.root)"
        values = (value for key, value in walk(node, ".") if not key.endswith(".type"))
        paths = [value for value in values if isinstance(value, str) and "/" in value]
        if (
            name not in self.data.optional
            or not paths
            or any(Path(path).exists() for path in paths)
        ):
            return ""
        return f"there is no {' and no '.join(paths)} (data.{name})"


class Loader(DataLoader[dict[str, Any]]):
    """A DataLoader whose processes never run this process's handlers of the signals to stop."""

    def __iter__(self) -> Any:
        """Start the loader processes; they inherit the mask that blocks these signals."""
        if self.num_workers:
            # a fork starts at once and needs no `if __name__ == "__main__"`; only Linux can
            self.multiprocessing_context = "fork" if sys.platform == "linux" else "spawn"
        if not hasattr(signal, "pthread_sigmask"):  # Windows
            return super().__iter__()
        stop_signals = [signal.SIGINT, signal.SIGTERM, signal.SIGUSR1]
        previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, stop_signals)
        try:
            return super().__iter__()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)

    def close(self) -> None:
        """End the loader processes."""
        if (iterator := getattr(self, "_iterator", None)) is not None:
            self._iterator = None
            if not all(worker.is_alive() for worker in iterator._workers):
                # a killed process may hold the lock of the shared event, which would block forever
                iterator._workers_done_event = threading.Event()
                for worker in iterator._workers:
                    worker.terminate()
            iterator._shutdown_workers()


def training_items(datasets: LazyDatasets, seed: int) -> SeededDataset:
    """Return the training items that the ``data`` section describes."""
    data = datasets.data
    return SeededDataset(
        datasets("train"),
        datasets("prior"),
        data.prior_size,
        seed,
        annotated=data.annotated,
        train_size=data.train_size,
        views=data.views,
    )


def train_loader(
    datasets: LazyDatasets, *, iterations: int, batch_size: int, seed: int, rank: int, ranks: int
) -> Loader:
    """Return the loader of a whole training run."""
    data = datasets.data
    return Loader(
        training_items(datasets, seed),
        batch_size=batch_size,
        sampler=RankSampler(iterations, batch_size, rank, ranks),
        num_workers=data.workers,
        persistent_workers=data.workers > 0,
        collate_fn=collate,
        pin_memory=select_device().type == "cuda",
        worker_init_fn=init_worker,
        # its own generator: creating the iterator must not advance the one that training uses
        generator=torch.Generator().manual_seed(seed),
    )


def init_worker(worker: int) -> None:
    """Keep a loader process from using every core, and leave signals to the training process."""
    import cv2

    signal.signal(signal.SIGINT, signal.SIG_IGN)
    if hasattr(signal, "sigwaitinfo") and (parent := multiprocessing.parent_process()):
        threading.Thread(target=_exit_on_parent_sigterm, args=(parent.pid,), daemon=True).start()
    elif hasattr(signal, "pthread_sigmask"):  # by now SIGTERM has torch's handler, which is quiet
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])
    cv2.setNumThreads(0)
    torch.set_num_threads(1)
    sys.excepthook = _worker_excepthook


def _exit_on_parent_sigterm(parent: int) -> None:
    """Exit only on the parent's SIGTERM.

    Slurm sends one to every process, and the parent needs its workers until the checkpoint is
    written.
    """
    while signal.sigwaitinfo([signal.SIGTERM]).si_pid != parent:
        pass
    os._exit(0)


def _worker_excepthook(
    error_type: type[BaseException], error: BaseException, traceback: Any
) -> None:
    """Print an error, unless it says that the training process has gone.

    multiprocessing's thread that shares memory reports that with a traceback.
    """
    if not issubclass(error_type, (ConnectionError, EOFError)):
        sys.__excepthook__(error_type, error, traceback)


def sample_fixed(dataset: Any, index: int) -> dict[str, Any]:
    """Return an item as :func:`iter_batches` does: the same at every call."""
    return dict(dataset.sample(index, np.random.default_rng((7, index))))


class _SeededSubset(Dataset[dict[str, Any]]):
    """Items of a dataset, each with a random generator seeded by its index."""

    def __init__(self, dataset: Any, indices: Sequence[int]) -> None:
        self.dataset, self.indices = dataset, indices

    def __getitem__(self, position: int) -> dict[str, Any]:
        return sample_fixed(self.dataset, self.indices[position])

    def __len__(self) -> int:
        return len(self.indices)


def iter_batches(dataset: Any, indices: Sequence[int], batch_size: int, workers: int = 0) -> Loader:
    """Return the collated batches of the given items, in order.

    It starts fewer ``workers`` if their batches would not fit the shared memory.
    """
    items = _SeededSubset(dataset, indices)

    def measure_batch() -> int:
        # In a worker, since all later ones would share a file that the dataset opens here.
        first = _SeededSubset(dataset, indices[:1])
        options = {"worker_init_fn": init_worker, "generator": torch.Generator()}
        [batch] = Loader(first, num_workers=1, collate_fn=collate, **options)  # type: ignore[arg-type]
        return batch_size * _count_bytes(batch)

    return Loader(
        items,
        batch_size=batch_size,
        num_workers=fit_workers(workers, measure_batch) if len(items) else 0,
        collate_fn=collate,
        worker_init_fn=init_worker,
        # its own generator: validation must not advance the one that training uses
        generator=torch.Generator().manual_seed(0),
    )


def _count_bytes(value: Any) -> int:
    """Return the bytes of the tensors in a collated batch."""
    if isinstance(value, Mapping):
        value = list(value.values())
    if isinstance(value, (list, tuple)):
        return sum(map(_count_bytes, value))
    return value.nbytes if isinstance(value, Tensor) else 0


def training_subset(length: int, train_size: int | None, limit: int) -> list[int]:
    """Return at most ``limit`` evenly spaced indices among those that training uses."""
    indices = evenly_spaced(length, train_size)
    return [indices[i] for i in evenly_spaced(len(indices), limit)]


def evenly_spaced(length: int, limit: int | None) -> list[int]:
    """Return at most ``limit`` indices of ``length`` items, evenly spaced."""
    if limit is None or limit >= length:
        return list(range(length))
    return [round(i * (length - 1) / max(limit - 1, 1)) for i in range(limit)]
