"""A cache for the outputs of frozen networks: on the disk for all runs, and in memory for one.

An entry is one file, ``FOLDER/NETWORK/xx/IMAGE.npy`` in float16, named by the hashes of the
network's weights and of the image as the network receives it, after any augmentation. NETWORK ends
with the precision of the computation and a digest of the installation, such as ``-int8-3f2a90c1``,
unless that is float32. An entry is therefore valid for every dataset and config, and an interrupted
run keeps what it has computed. The folder is ``KEYPOINT_ZOO_FEATURE_CACHE``, by default
``~/.cache/keypoint-zoo/features``; it can be deleted at any time. A checksum follows the array in
each file, and an entry that does not match it is computed again.

While it trains, a run also keeps in memory what its last frozen layer gives for each image, until
``KEYPOINT_ZOO_FEATURE_MEMORY_MB`` are full. It finds both kinds of entry by the keys of
:mod:`registry.data.deferred_images`, so it makes an image's pixels only once.

Training and evaluation activate a cache, since they see the same images repeatedly. Prediction does
not. Nothing is stored or read if the variable is ``off``, or on a CUDA device, which would idle
while the host copies and hashes the images and reads their files. The features are the same.

The folder also holds the crop that a ``data.finder`` has found in each picture. These few numbers
are stored on a CUDA device too; see :meth:`FeatureCache.recall`.
"""

import hashlib
import io
import os
import shutil
import zlib
from collections.abc import Callable, Hashable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor

from registry.data.deferred_images import identify_images
from registry.errors import ConfigError, format_error
from registry.io.atomic import atomic_write
from registry.runtime.precision import EXACT, installation_tag
from registry.runtime.progress import write_line
from registry.type_aliases import Array

CHECKSUM_BYTES = 4
DEFAULT_MEMORY_MB = 512
MEMORY_VARIABLE = "KEYPOINT_ZOO_FEATURE_MEMORY_MB"
MAX_KNOWN_IMAGES = 50_000  # whose digests stay in memory
MIN_FREE_BYTES = 2**30  # the cache leaves this much of the disk to checkpoints

_active: ContextVar[FeatureCache | None] = ContextVar("feature_cache", default=None)


def cache_folder() -> Path:
    """Return the folder of the feature cache; it need not exist."""
    base = Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache", "keypoint-zoo", "features")
    return Path(os.environ.get("KEYPOINT_ZOO_FEATURE_CACHE") or base).expanduser()


def memory_budget() -> int:
    """Return how many bytes of features a training may keep in memory.

    Raises:
        ConfigError: the environment variable holds no number.
    """
    text = os.environ.get(MEMORY_VARIABLE) or str(DEFAULT_MEMORY_MB)
    if not text.isdecimal():
        raise ConfigError(f"{MEMORY_VARIABLE} must be a whole number of megabytes, not {text!r}.")
    return int(text) * 10**6


class FrozenLayer(NamedTuple):
    """A layer after a frozen network that is never trained either.

    Attributes:
        forward: maps features (b, h, w, C) to (b, h, w, D).
        key: changes whenever the layer's weights do.
    """

    forward: Callable[[Tensor], Tensor]
    key: Hashable


def active_feature_cache() -> FeatureCache | None:
    """Return the cache of the enclosing :func:`use_feature_cache`, if any."""
    return _active.get()


@contextmanager
def use_feature_cache(cache: FeatureCache | None) -> Iterator[None]:
    """Let frozen networks use this cache, or none, within the block."""
    with _active.set(cache):
        yield


class FeatureCache:
    """Reads features from the disk, and computes and writes those that are missing.

    If the folder is full or cannot be written to, one line says so and the features are computed
    at every use, with the same results.

    Args:
        say: prints a line.
        precision: in which the networks compute; see :mod:`registry.runtime.precision`.

    Attributes:
        enabled: if false, the features are computed at every use.
    """

    def __init__(self, say: Callable[[str], None] = write_line, precision: str = EXACT) -> None:
        self.precision = precision
        self._was_used = False
        self._names: dict[Any, str] = {}
        self._memory: dict[Hashable, Tensor] = {}
        self._free_bytes = 0
        memory_budget()  # a wrong one is refused before any work
        self.folder = cache_folder()
        self.say = say
        self.announced, self.writable = False, True
        self.enabled = os.environ.get("KEYPOINT_ZOO_FEATURE_CACHE") != "off"

    @property
    def was_lowered(self) -> bool:
        """Whether it has returned any features of a precision below float32."""
        return self._was_used and self.precision != EXACT

    def stores(self, device: torch.device) -> bool:
        """Return whether the features of a network on this device are kept."""
        return self.enabled and device.type != "cuda"

    @contextmanager
    def keep_in_memory(self, max_bytes: int) -> Iterator[None]:
        """Keep the first results that fit into so many bytes, until the end of the block.

        Nothing is evicted: an epoch shows every image once, so the oldest is needed next.
        """
        self._free_bytes = max_bytes
        try:
            yield
        finally:
            self._free_bytes = 0
            self._memory.clear()

    def __call__(
        self,
        network: Callable[[Tensor], Tensor],
        key: str,
        images: Tensor,
        last_layer: FrozenLayer | None = None,
    ) -> Tensor:
        """Return ``network(images)``, rounded to float16 whether it was cached or not.

        Args:
            network: frozen and in evaluation mode.
            key: hexadecimal hash of its weights and settings; unused unless :meth:`stores`.
            images: on the network's device.
            last_layer: is applied to the rounded features, in the dtype of the images.

        Shapes:
            (B, 3, H, W) -> (B, C, h, w), channels last, in the dtype of the images
        """
        self._was_used = True
        device, dtype = images.device, images.dtype

        def finish(features: Tensor) -> Tensor:
            if last_layer is None:
                return features
            return last_layer.forward(features.to(device).to(dtype))

        with torch.autocast(device.type, enabled=False):
            if not self.stores(device):
                parts = [finish(part) for part in _compute(network, images)]
                return torch.cat(parts).to(dtype).movedim(-1, 1)
            views = identify_images(images)
            layers = key, self.precision, last_layer and last_layer.key
            found = {view: self._memory.get((layers, view)) for view in views}
            missing = {view: views.index(view) for view, value in found.items() if value is None}
            for view, features in self._load(network, key, images, missing):
                found[view] = value = finish(features[None])
                if value.nbytes <= self._free_bytes:
                    self._memory[layers, view] = value
                    self._free_bytes -= value.nbytes
            stacked = torch.cat([each for view in views if (each := found[view]) is not None])
        return stacked.to(device).to(dtype).movedim(-1, 1)

    def recall(self, search: Callable[[Array], Array], key: str, picture: Array) -> Array:
        """Return ``search(picture)``, a few numbers that a slow finder gives, on any device.

        ``key`` is a hexadecimal hash of the finder's weights and settings.
        """
        if not self.enabled:
            return search(picture)
        name = hashlib.sha256(str(picture.shape).encode() + picture.tobytes()).hexdigest()[:32]
        file = self.folder / key[:16] / name[:2] / f"{name}.npy"
        if (found := _read(file)) is None:
            found = torch.from_numpy(search(picture))
            self._write(file, found)
        return found.numpy()

    def _load(
        self,
        network: Callable[[Tensor], Tensor],
        key: str,
        images: Tensor,
        rows: Mapping[Hashable, int],
    ) -> Iterator[tuple[Hashable, Tensor]]:
        """Yield key and features (h, w, C) of some rows of a batch, read or else computed."""
        folder = key[:16]
        if self.precision != EXACT:
            folder += f"-{self.precision}-{installation_tag()}"
        missing = {}
        for view, row in rows.items():
            name = self._name(view, images, row)
            file = self.folder / folder / name[:2] / f"{name}.npy"
            if (features := _read(file)) is None:
                missing[view] = file
            else:
                yield view, features
        if missing:
            parts = _compute(network, images[[rows[view] for view in missing]])
            computed = (features for part in parts for features in part.cpu())
            for (view, file), features in zip(missing.items(), computed):
                self._write(file, features)
                yield view, features

    def _name(self, view: Hashable, images: Tensor, row: int) -> str:
        """Return the digest of an image's pixels, which are read only if its key is new."""
        if view not in self._names:
            if len(self._names) >= MAX_KNOWN_IMAGES:
                self._names.clear()
            image = images[row].detach().movedim(0, -1).float().contiguous().cpu().numpy()
            digest = hashlib.sha256(str(image.shape).encode())
            digest.update(image.data)
            self._names[view] = digest.hexdigest()[:32]
        return self._names[view]

    def _write(self, file: Path, features: Tensor) -> None:
        if not self.writable:
            return
        if not self.announced and features.ndim > 1:  # what `recall` stores takes no room
            self.announced = True
            size = f"{features.nbytes / 1e6:.2g} MB for each image"
            self.say(f"caching the backbone's features in {self.folder}: {size}")
        try:
            self.folder.mkdir(parents=True, exist_ok=True)
            if shutil.disk_usage(self.folder).free < MIN_FREE_BYTES:
                raise OSError("its disk is almost full")
            with atomic_write(file) as temporary:
                content = io.BytesIO()
                np.save(content, features.numpy())
                temporary.write_bytes(content.getvalue() + _checksum(file, content.getvalue()))
        except OSError as error:
            self.writable = False
            reason = format_error(error).rstrip(".")
            self.say(
                f"cannot add to the feature cache {self.folder}: {reason}. "
                "Continuing more slowly; KEYPOINT_ZOO_FEATURE_CACHE names another folder."
            )


def _compute(network: Callable[[Tensor], Tensor], images: Tensor) -> Iterator[Tensor]:
    """Yield the features (b, h, w, C) of consecutive images, in float16."""
    limit = torch.finfo(torch.float16).max
    # on a CPU, single images are as fast, and their results cannot depend on the batch
    for part in torch.split(images, 1 if images.is_cpu else len(images)):
        with torch.no_grad(), torch.autocast(images.device.type, enabled=False):
            features = network(part).movedim(1, -1)
        yield features.clamp(-limit, limit).half().contiguous()


def _checksum(file: Path, content: bytes | memoryview) -> bytes:
    """Return the CRC-32 of an entry's name and array, as four bytes."""
    return zlib.crc32(content, zlib.crc32(file.name.encode())).to_bytes(CHECKSUM_BYTES, "little")


def _read(file: Path) -> Tensor | None:
    """Return the features (h, w, C) in a file; None if it is missing or damaged."""
    try:
        stored = file.read_bytes()
    except OSError:
        return None
    content = memoryview(stored)[:-CHECKSUM_BYTES]
    if not content or stored[-CHECKSUM_BYTES:] != _checksum(file, content):
        return None
    return torch.from_numpy(np.load(io.BytesIO(stored)))
