"""Landmarks that an evaluation keeps on disk, for when it is interrupted, repeated or shared."""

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

from registry._compat.configs import with_first_names
from registry.contract import Batch, Landmarks, Outputs
from registry.errors import ConfigError
from registry.io.atomic import atomic_write

if TYPE_CHECKING:
    from registry.protocols import Player

FIELDS = ("xy", "cov", "affine", "score")  # of Landmarks; their maps would fill the disk
SAME = 1e-3  # largest difference of a landmark found again; other processors round differently


class PredictionCache:
    """A player that finds the landmarks of each image once.

    Weights and architecture decide the folder below ``folder``, and the pixels of an image its
    landmarks there. Of what is already kept, the first batch is found again: if its landmarks
    differ, the code has changed since.

    Args:
        player: finds landmarks.
        pipeline: its network.
        architecture: its config.
        folder: may be shared by other players and processes.
    """

    def __init__(
        self, player: Player, pipeline: nn.Module, architecture: Any, folder: Path
    ) -> None:
        text = json.dumps(with_first_names(architecture), sort_keys=True)
        digest = hashlib.sha256(text.encode())
        for name, value in pipeline.state_dict().items():
            digest.update(name.encode())
            digest.update(_bytes(value))
        self.player, self.folder = player, folder / digest.hexdigest()[:16]
        self.trusted = False
        self.files: set[Path] = set()
        self.rows: dict[bytes, Mapping[str, Tensor]] = {}

    def __call__(self, batch: Batch) -> Outputs:
        """Return the landmarks of ``batch.driving``, without their maps.

        Raises:
            ConfigError: those that are kept are damaged, or the model finds others now.
        """
        images = batch.driving
        assert images is not None
        pixels = (255 * images).round().byte()
        keys = [hashlib.blake2b(_bytes(image), digest_size=16).digest() for image in pixels]
        if any(key not in self.rows for key in keys):
            self._read()
        there = [key in self.rows for key in keys]
        missing = [i for i, known in enumerate(there) if not known]
        if missing:
            self._find([keys[i] for i in missing], images[missing])
        if any(there) and not self.trusted:
            again = self.player(Batch(driving=images)).landmarks
            assert again is not None
            before = torch.stack([self.rows[key]["xy"] for key in keys])
            if not (before - again.xy.cpu()).abs().max() < SAME:
                raise ConfigError(
                    f"the landmarks in '{self.folder}' are not those that this model finds now: "
                    "the code has changed since. Delete that folder."
                )
            self.trusted = True
        found = [self.rows[key] for key in keys]
        fields: dict[str, Any] = {
            k: torch.stack([row[k] for row in found]).to(images.device) for k in found[0]
        }
        return Outputs(landmarks=Landmarks(**fields))

    def _find(self, keys: list[bytes], images: Tensor) -> None:
        landmarks = self.player(Batch(driving=images)).landmarks
        values = {name: getattr(landmarks, name) for name in FIELDS}
        arrays = {k: v.float().cpu().numpy() for k, v in values.items() if v is not None}
        file = self.folder / f"{keys[0].hex()}.npz"
        with atomic_write(file) as temporary:
            np.savez(temporary, keys=np.array([list(key) for key in keys], np.uint8), **arrays)
        self._add(file)

    def _read(self) -> None:
        """Read what other processes, or earlier ones, have found."""
        for file in set(self.folder.glob("[!.]*.npz")) - self.files:
            self._add(file)

    def _add(self, file: Path) -> None:
        try:
            with file.open("rb") as stream, np.load(stream) as stored:
                arrays = {name: stored[name] for name in stored.files}
            keys = [bytes(key) for key in arrays.pop("keys")]
        except (OSError, ValueError, KeyError, EOFError, BadZipFile) as error:
            raise ConfigError(f"'{file}' is damaged ({error}). Delete it.") from error
        tensors = {name: torch.from_numpy(array) for name, array in arrays.items()}
        self.rows |= {k: {n: v[i] for n, v in tensors.items()} for i, k in enumerate(keys)}
        self.files.add(file)


def _bytes(value: Tensor) -> Any:
    return value.detach().cpu().contiguous().reshape(-1).view(torch.uint8).numpy()
