"""A disk cache of landmarks, for evaluations that are interrupted, repeated or distributed."""

import hashlib
import json
from pathlib import Path
from typing import Any
from zipfile import BadZipFile

import numpy as np
import torch
from torch import Tensor, nn

from registry.contract import Batch, Landmarks, Outputs
from registry.errors import ConfigError
from registry.io.atomic import atomic_write, find_stale_files
from registry.protocols import BatchPredictor
from registry.type_aliases import Array

CACHED_FIELDS = ("xy", "cov", "affine", "score")  # of Landmarks; their maps would fill the disk
TOLERANCE = 1e-3  # between cached and recomputed landmarks; CPUs round differently


class PredictionCache:
    """A predictor that computes the landmarks of each batch only once.

    A digest of weights and architecture names a subfolder of ``folder``; within it, a digest of a
    batch's pixels names its file. The first batch with cached landmarks is recomputed: if they
    differ, the code has changed since they were written.

    Args:
        predictor: computes the landmarks.
        pipeline: its network.
        architecture: its config.
        folder: may be shared by other predictors and processes.
    """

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

    def __call__(self, batch: Batch) -> Outputs:
        """Return the landmarks of ``batch.driving``, without their maps.

        Raises:
            ConfigError: a cache file is damaged, or the model predicts other landmarks.
        """
        images = batch.driving
        assert images is not None
        pixels = (255 * images).round().byte()
        file = self.folder / f"{hashlib.sha256(_raw_bytes(pixels)).hexdigest()[:32]}.npz"
        if not file.is_file():
            arrays = self._predict(images)
            with atomic_write(file) as temporary:
                np.savez(temporary, **arrays)
        else:
            arrays = _read_file(file)
            if not self.verified:
                self._verify(arrays["xy"], images)
        fields: dict[str, Any] = {k: torch.tensor(v).to(images.device) for k, v in arrays.items()}
        return Outputs(landmarks=Landmarks(**fields))

    def _predict(self, images: Tensor) -> dict[str, Any]:
        landmarks = self.predictor(Batch(driving=images)).landmarks
        values = {name: getattr(landmarks, name) for name in CACHED_FIELDS}
        return {k: v.float().cpu().numpy() for k, v in values.items() if v is not None}

    def _verify(self, cached_xy: Array, images: Tensor) -> None:
        if not np.abs(cached_xy - self._predict(images)["xy"]).max() < TOLERANCE:
            raise ConfigError(
                f"the landmarks in '{self.folder}' are not those that this model finds now: the "
                "code has changed since. Delete that folder."
            )
        self.verified = True


def _read_file(file: Path) -> dict[str, Any]:
    """Return the fields of the landmarks of a batch."""
    try:
        with file.open("rb") as stream, np.load(stream) as stored:
            return {name: stored[name] for name in ("xy", *stored.files)}
    except (OSError, ValueError, KeyError, EOFError, BadZipFile) as error:
        raise ConfigError(f"'{file}' is damaged ({error}). Delete it.") from error


def _raw_bytes(value: Tensor) -> Any:
    return value.detach().cpu().contiguous().reshape(-1).view(torch.uint8).numpy()
