"""A disk cache of landmarks, for evaluations that are interrupted, repeated or distributed."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any
from zipfile import BadZipFile

import numpy as np
import torch
from torch import Tensor, nn

from registry.contract import Batch, Landmarks, Outputs
from registry.errors import ConfigError
from registry.io.atomic import atomic_write, find_stale_files
from registry.type_aliases import Array

if TYPE_CHECKING:
    from registry.protocols import BatchPredictor

CACHED_FIELDS = ("xy", "cov", "affine", "score")  # of Landmarks; their maps would fill the disk
TOLERANCE = 1e-3  # between cached and recomputed landmarks; CPUs round differently
MAX_ENTRIES = 10_000  # images whose landmarks stay in memory


class PredictionCache:
    """A predictor that computes the landmarks of each image only once.

    A digest of weights and architecture names a subfolder of ``folder``; within it, the key of an
    image is a digest of its pixels. The first batch with cached landmarks is recomputed: if they
    differ, the code has changed since they were written.

    Args:
        predictor: computes the landmarks.
        pipeline: its network.
        architecture: its config.
        folder: may be shared by other predictors and processes.
    """

    _file_by_key: dict[bytes, Path] | None = None

    def __init__(
        self, predictor: BatchPredictor, pipeline: nn.Module, architecture: Any, folder: Path
    ) -> None:
        text = json.dumps(architecture, sort_keys=True)
        digest = hashlib.sha256(text.encode())
        for name, value in pipeline.state_dict().items():
            digest.update(name.encode())
            digest.update(_raw_bytes(value))
        self.predictor, self.folder = predictor, folder / digest.hexdigest()[:16]
        find_stale_files(self.folder, remove=True)  # its writers share it, so nobody claims it
        self.verified = False
        self.files: set[Path] = set()  # whose keys are known
        self.entries: dict[bytes, Mapping[str, Tensor]] = {}  # of the files that were read last

    def __call__(self, batch: Batch) -> Outputs:
        """Return the landmarks of ``batch.driving``, without their maps.

        Raises:
            ConfigError: a cache file is damaged, or the model predicts other landmarks.
        """
        images = batch.driving
        assert images is not None
        pixels = (255 * images).round().byte()
        keys = [hashlib.blake2b(_raw_bytes(image), digest_size=16).digest() for image in pixels]
        if len(self.entries) > MAX_ENTRIES:
            self.entries.clear()
        for key in keys:
            if key not in self.entries and (file := self._index().get(key)):
                self._remember(*_read_file(file))
        is_cached = [key in self.entries for key in keys]
        missing = [i for i, cached in enumerate(is_cached) if not cached]
        if missing:
            self._predict_and_store([keys[i] for i in missing], images[missing])
        if any(is_cached) and not self.verified:
            recomputed = self.predictor(Batch(driving=images)).landmarks
            assert recomputed is not None
            cached_xy = torch.stack([self.entries[key]["xy"] for key in keys])
            if not (cached_xy - recomputed.xy.cpu()).abs().max() < TOLERANCE:
                raise ConfigError(
                    f"the landmarks in '{self.folder}' are not those that this model finds now: "
                    "the code has changed since. Delete that folder."
                )
            self.verified = True
        entries = [self.entries[key] for key in keys]
        fields: dict[str, Any] = {
            k: torch.stack([entry[k] for entry in entries]).to(images.device) for k in entries[0]
        }
        return Outputs(landmarks=Landmarks(**fields))

    def _predict_and_store(self, keys: list[bytes], images: Tensor) -> None:
        landmarks = self.predictor(Batch(driving=images)).landmarks
        values = {name: getattr(landmarks, name) for name in CACHED_FIELDS}
        arrays = {k: v.float().cpu().numpy() for k, v in values.items() if v is not None}
        file = self.folder / f"{keys[0].hex()}.npz"
        with atomic_write(file) as temporary:
            np.savez(temporary, keys=np.array([list(key) for key in keys], np.uint8), **arrays)
        self._index().update(dict.fromkeys(keys, file))
        self.files.add(file)
        self._remember(keys, arrays)

    def _index(self) -> dict[bytes, Path]:
        """Return the file of each image. The folder is listed only once, as it may be large."""
        if self._file_by_key is None:
            self.files = set(self.folder.glob("[!.]*.npz"))
            self._file_by_key = {key: file for file in self.files for key in _read_file(file)[0]}
        return self._file_by_key

    def _remember(self, keys: list[bytes], arrays: Mapping[str, Array]) -> None:
        columns = [torch.tensor(array).unbind() for array in arrays.values()]
        for key, *values in zip(keys, *columns):
            self.entries[key] = dict(zip(arrays, values))


def _read_file(file: Path) -> tuple[list[bytes], dict[str, Array]]:
    """Return the keys of a file's images, and the fields of their landmarks."""
    try:
        with file.open("rb") as stream, np.load(stream) as stored:
            arrays = {name: stored[name] for name in stored.files}
        keys = [bytes(key) for key in arrays.pop("keys")]
    except (OSError, ValueError, KeyError, EOFError, BadZipFile) as error:
        raise ConfigError(f"'{file}' is damaged ({error}). Delete it.") from error
    return keys, arrays


def _raw_bytes(value: Tensor) -> Any:
    return value.detach().cpu().contiguous().reshape(-1).view(torch.uint8).numpy()
