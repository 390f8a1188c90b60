"""A disk cache for the outputs of frozen networks, shared by runs and processes.

An entry is one file, ``FOLDER/NETWORK/xx/IMAGE.npy`` in float16, named by the hashes of the
network's weights and of the image as the network receives it, after any augmentation. NETWORK ends
with the precision of the computation, such as ``-int8``, unless that is float32. An entry is
therefore valid for every dataset and config, and an interrupted run keeps what it has computed. The
folder is ``KEYPOINT_ZOO_FEATURE_CACHE``, by default ``~/.cache/keypoint-zoo/features``; it can be
deleted at any time. A checksum follows the array in each file, and an entry that does not match it
is computed again.

Training and evaluation activate a cache, since they see the same images repeatedly. Prediction does
not. Nothing is stored or read if the variable is ``off``, or on a CUDA device, which would idle
while the host copies and hashes the images and reads their files. The features are the same.
"""

from __future__ import annotations

import hashlib
import io
import os
import shutil
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor

from registry._compat.pickles import fills_old_pickles
from registry.errors import format_error
from registry.io.atomic import atomic_write
from registry.runtime.precision import EXACT
from registry.runtime.progress import write_line

CHECKSUM_BYTES = 4
MAX_KNOWN_IMAGES = 50_000  # whose digests stay in memory
MIN_FREE_BYTES = 2**30  # the cache leaves this much of the disk to checkpoints

_active: ContextVar[FeatureCache | None] = ContextVar("feature_cache", default=None)


def cache_folder() -> Path:
    """Return the folder of the feature cache; it need not exist."""
    base = Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache", "keypoint-zoo", "features")
    return Path(os.environ.get("KEYPOINT_ZOO_FEATURE_CACHE") or base).expanduser()


def active_feature_cache() -> FeatureCache | None:
    """Return the cache of the enclosing :func:`use_feature_cache`, if any."""
    return _active.get()


@contextmanager
def use_feature_cache(cache: FeatureCache | None) -> Iterator[None]:
    """Let frozen networks use this cache, or none, within the block."""
    token = _active.set(cache)
    try:
        yield
    finally:
        _active.reset(token)


@fills_old_pickles(_names=lambda _: {})
class FeatureCache:
    """Reads features from the disk, and computes and writes those that are missing.

    If the folder is full or cannot be written to, one line says so and the features are computed
    at every use, with the same results.

    Args:
        count_images: returns how many different images the caller will pass. It is
            called before the first entry is written, to announce the size of the cache.
        say: prints a line.
        precision: in which the networks compute; see :mod:`registry.runtime.precision`.

    Attributes:
        enabled: if false, the features are computed at every use.
    """

    # for pickles of earlier releases
    precision = EXACT
    _was_used = False

    def __init__(
        self,
        count_images: Callable[[], int],
        say: Callable[[str], None] = write_line,
        precision: str = EXACT,
    ) -> None:
        self.precision = precision
        self._was_used = False
        self._names: dict[Any, str] = {}
        self.folder = cache_folder()
        self.count_images, self.say = count_images, say
        self.announced, self.writable = False, True
        self.enabled = os.environ.get("KEYPOINT_ZOO_FEATURE_CACHE") != "off"

    @property
    def was_lowered(self) -> bool:
        """Whether it has returned any features of a precision below float32."""
        return self._was_used and self.precision != EXACT

    def stores(self, device: torch.device) -> bool:
        """Return whether the features of a network on this device are kept."""
        return self.enabled and device.type != "cuda"

    def __call__(self, network: Callable[[Tensor], Tensor], key: str, images: Tensor) -> Tensor:
        """Return ``network(images)``, rounded to float16 whether it was cached or not.

        Args:
            network: frozen and in evaluation mode.
            key: hexadecimal hash of its weights and settings; unused unless :meth:`stores`.
            images: on the network's device.

        Shapes:
            (B, 3, H, W) -> (B, C, h, w), channels last, in the dtype of the images
        """
        self._was_used = True
        if not self.stores(images.device):
            parts = [part.to(images.dtype) for part in _compute(network, images)]
            return torch.cat(parts).movedim(-1, 1)
        pixels = images.detach().movedim(1, -1).float().contiguous().cpu().numpy()
        files = [self._file(key, image) for image in pixels]
        features = {file: _read(file) for file in files}
        missing = [files.index(file) for file, value in features.items() if value is None]
        if missing:
            computed = (row for part in _compute(network, images[missing]) for row in part.cpu())
            for index, value in zip(missing, computed):
                features[files[index]] = value
                self._write(files[index], value)
        with torch.autocast("cpu", enabled=False):  # that for bfloat16 refuses to stack float16
            stacked = torch.stack([each for file in files if (each := features[file]) is not None])
        return stacked.to(images.device).to(images.dtype).movedim(-1, 1)

    def _file(self, key: str, image: np.ndarray) -> Path:
        name = self._name(image)
        network = key[:16] if self.precision == EXACT else f"{key[:16]}-{self.precision}"
        return self.folder / network / name[:2] / f"{name}.npy"

    def _name(self, image: np.ndarray) -> str:
        """Return an image's digest. SHA-256 is slow on many CPUs, so known ones are looked up."""
        content = image.tobytes()
        known_as = (image.shape, hash(content))  # 64 bits, with another salt in each process
        if known_as not in self._names:
            if len(self._names) >= MAX_KNOWN_IMAGES:
                self._names.clear()
            digest = hashlib.sha256(str(image.shape).encode())
            digest.update(content)
            self._names[known_as] = digest.hexdigest()[:32]
        return self._names[known_as]

    def _write(self, file: Path, features: Tensor) -> None:
        if not self.writable:
            return
        if not self.announced:
            self.announced, count = True, self.count_images()
            self.say(
                f"caching the backbone's features in {self.folder}: about {count} images, "
                f"{count * features.nbytes / 1e6:.0f} MB"
            )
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
