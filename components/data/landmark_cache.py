"""Landmark states of a dataset, predicted once and cached with a fingerprint of their source."""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import torch
from numpy.typing import NDArray
from safetensors import SafetensorError, safe_open
from safetensors.numpy import save
from torch import Tensor

from components.data.landmark_sequences import StateClips
from registry.contract import need
from registry.data.loader import RunCache, iter_batches, to_batch
from registry.io.atomic import atomic_write

Array = NDArray[np.float32]
BATCH_SIZE = 16  # larger batches would fragment CPU memory


def save_states(path: Path, states: Array, fingerprint: str) -> None:
    """Write states (F, K, S) or another array atomically, with its source's `fingerprint`."""
    with atomic_write(path) as temporary:
        # not save_file, which writes to a temporary file of its own
        temporary.write_bytes(save({"states": states}, {"fingerprint": fingerprint}))


def load_states(path: Path, fingerprint: str) -> Array | None:
    """Return the array of ``save_states``; None if the file is missing, damaged or stale."""
    try:
        with safe_open(path, framework="numpy") as file:
            if (file.metadata() or {}).get("fingerprint") != fingerprint:
                return None
            return file.get_tensor("states")
    except OSError, SafetensorError:
        return None


def fingerprint(state_dict: Mapping[str, Tensor], settings: str) -> str:
    """Return a hash of the weights that predict the states, and of the other settings."""
    digest = hashlib.sha256(settings.encode())
    for name, value in sorted(state_dict.items()):
        digest.update(f"{name} {value.dtype} {tuple(value.shape)}".encode())
        digest.update(value.cpu().contiguous().numpy().tobytes())
    return digest.hexdigest()


def compute_states(
    clips: Any,
    predict: Callable[[Tensor], Tensor],
    model_fingerprint: str,
    device: torch.device,
    cache: RunCache,
    mirror: bool = False,
    tempo: float = 0.0,
) -> StateClips:
    """Return the states of all frames of a dataset: from ``cache``, or newly predicted.

    Args:
        clips: a datasets/clips.
        predict: function from images (B, 3, H, W) to states (B, K, S).
        model_fingerprint: :func:`fingerprint` of ``predict``; part of the cache key.
        device: device on which ``predict`` runs.
        cache: cache of the run.
        mirror: add a mirrored copy of each clip.
        tempo: see ``StateClips``.
    """
    clip_lengths = [(name, len(frames)) for name, frames in clips.clips]
    clip_lengths += [(f"{name} mirrored", length) for name, length in clip_lengths if mirror]
    file = cache.folder / "states.safetensors"
    data_fingerprint = hashlib.sha256(f"{cache.source} {clip_lengths}".encode()).hexdigest()
    key = f"{model_fingerprint} {data_fingerprint}"
    states = load_states(file, key)
    if states is None:
        indices = [2 * index for _, frames in clips.clips for index in frames]
        indices += [index + 1 for index in indices if mirror]
        states = predict_items(_SingleFrames(clips.frame_dataset), indices, predict, device, cache)
        save_states(file, states, key)
    return StateClips(states, clip_lengths, clips.length, tempo, clips)


def predict_items(
    dataset: Any,
    indices: Sequence[int],
    predict: Callable[[Tensor], Tensor],
    device: torch.device,
    cache: RunCache,
) -> Array:
    """Return the states (F, K, S) of some items of a dataset, and report the progress."""
    total, end = len(indices), 0
    states = np.empty((0,), np.float32)
    for arrays in iter_batches(dataset, indices, BATCH_SIZE, cache.workers):
        batch_states = predict(need(to_batch(arrays, device), "driving")).float().cpu().numpy()
        if not end:  # K is now known
            states = np.empty((total, *batch_states.shape[1:]), np.float32)
        start, end = end, end + len(batch_states)
        states[start:end] = batch_states
        if 10 * end // total > 10 * start // total:
            cache.say(f"landmarks of {end}/{total} frames", end / total)
    return states


class _SingleFrames:
    """The frames of a dataset as single images instead of pairs, each followed by its mirror."""

    def __init__(self, frame_dataset: Any) -> None:
        self.frame_dataset = frame_dataset

    def sample(self, index: int, rng: Any) -> dict[str, Any]:
        image = self.frame_dataset.image(index // 2)
        return {"target": image[:, ::-1].copy() if index % 2 else image}
