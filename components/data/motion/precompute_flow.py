"""Optical flow of a dataset's frames, computed once and kept in files: one per clip."""

import hashlib
import json
import shutil
from collections.abc import Callable, Iterator, Mapping
from functools import cache, partial
from pathlib import Path
from typing import Any, cast

import numpy as np
import torch
from torch.utils.data import DataLoader

from components.data.media.grayscale import expand_gray
from components.data.motion.optical_flow import (
    INDEX,
    cache_difference,
    clip_file,
    dis_flow,
    downsample_flow,
    partner_frame,
    read_index,
)
from components.layers.pretrained.raft import Raft
from registry.build import build
from registry.data.loader import init_worker
from registry.errors import ConfigError
from registry.findings import Finding, format_line
from registry.io import provenance
from registry.io.atomic import atomic_write, find_stale_files, write_text
from registry.io.folders import claim_folder
from registry.protocols import FlowEstimator
from registry.runtime.device import select_device
from registry.runtime.progress import progress_bar
from registry.type_aliases import Array

CHUNK_FRAMES = 16  # frames of one clip that are read together


def prepare_flow(
    cfg: Mapping[str, Any],
    *,
    out: str | Path | None = None,
    estimator: str = "dis",
    weights: str | None = None,
    device: str | None = None,
    say: Callable[[str], None] = lambda text: None,
) -> tuple[Path, int]:
    """Fill a folder with the flow of ``data.train``, one file per clip; resume where it stopped.

    Args:
        cfg: resolved config whose ``data.train`` is a datasets/flow_pairs.
        out: the folder; ``data.train.flow`` if None.
        estimator: ``dis`` (dense inverse search), ``raft_small`` or ``raft_large``.
        weights: weights of RAFT: ``torchvision``, or a file.
        device: device for RAFT; default cuda if available, else cpu.
        say: called with lines about the work ahead.

    Returns:
        The folder, and the number of clips whose flow it holds.

    Raises:
        ConfigError: the config does not read flow, or the folder holds the flow of other frames.
    """
    node = cfg.get("data", {}).get("train") or {}
    if node.get("type") != "datasets/flow_pairs":
        raise ConfigError(
            f"data.train is {node.get('type')}, not datasets/flow_pairs: it reads no optical flow."
        )
    for loss in cfg.get("losses", {}).values():
        network = loss.get("network", "raft_small")
        uses_network = loss["type"] == "losses/flow_agreement" and loss.get("weights")
        if uses_network and network != estimator:
            message = (
                "the config compares this flow with that of {network} in renders, which is not "
                "the same with {estimator}. Give --estimator {network}, or train with "
                "weights=None of that loss."
            )
            note = Finding(
                "other_flow_estimator", message, "note", network=network, estimator=estimator
            )
            say(format_line(note))
    out = out or node.get("flow", "exact")
    if out in ("exact", "dis"):
        raise ConfigError(
            f"data.train.flow is '{out}', which needs no preparation. Pass --out DIR, and train "
            "with --cfg-options data.train.flow=DIR."
        )
    folder = Path(out)
    # the folder itself is yet to be filled
    pairs = build({**node, "flow": "dis"}, "data.train", "datasets")
    estimator_name, estimate = build_estimator(estimator, weights, device)
    index = {**pairs.description, "estimator": estimator_name}
    files = getattr(pairs.frame_dataset, "source_files", ())
    inputs = {"the frames of data.train": provenance.digest_files(files)} if files else {}
    with claim_folder(folder):
        existing = read_index(folder)
        if existing is not None:
            difference = cache_difference(existing, index)
            if not difference and existing.get("estimator") != estimator_name:
                difference = f"by {existing.get('estimator')}, not by {estimator_name}"
            if difference:
                raise ConfigError(
                    f"the optical flow in '{folder}' is {difference}. Choose another --out, or "
                    "move that folder away."
                )
        provenance.check_unchanged(folder, inputs, "Choose another --out.")
        lengths = [frames for _, frames in index["clips"]]
        shape = (len(index["gaps"]), *index["size"], 2)
        remaining = [c for c in range(len(lengths)) if not clip_file(folder, c).is_file()]
        find_stale_files(folder, remove=True)  # they may take much of the space
        check_disk_space(folder, index, remaining, say)
        provenance.write_record(folder, None, inputs)
        if existing is None:
            write_text(folder / INDEX, json.dumps(index))
        flows = iter_flow_chunks(
            pairs, index["gaps"], remaining, estimate, cfg["data"].get("workers", 0)
        )
        with progress_bar(sum(lengths[c] for c in remaining), "optical flow") as progress:
            for clip in remaining:
                with (
                    atomic_write(clip_file(folder, clip)) as temporary,
                    temporary.open("wb") as file,
                ):
                    # not a memory map, through which a full disk would kill the process
                    header = {
                        "descr": "<f2",
                        "fortran_order": False,
                        "shape": (lengths[clip], *shape),
                    }
                    np.lib.format.write_array_header_1_0(file, header)
                    for _ in range(0, lengths[clip], CHUNK_FRAMES):
                        flow = next(flows)
                        file.write(flow.astype("<f2").tobytes())
                        progress.update(len(flow))
    return folder, len(lengths)


def build_estimator(
    name: str, weights: str | None, device: str | None
) -> tuple[str, Callable[..., Any] | None]:
    """Return the estimator's name in the index, and a function from frames to flow; None: DIS."""
    if name == "dis":
        if weights:
            raise ConfigError(
                "--weights: dis has no weights. Leave it out, or choose another --estimator."
            )
        return "dis", None
    if not weights:
        raise ConfigError(f"{name} needs --weights: torchvision, or a file.")
    net: Any = Raft(cast(Any, name), weights, updates=12)
    digest = hashlib.sha256()
    for value in net.buffers():
        digest.update(value.numpy().tobytes())
    chosen = select_device(device)
    return f"{name} {digest.hexdigest()[:16]}", partial(estimate_flows, net.to(chosen), chosen)


@torch.no_grad()
def estimate_flows(
    net: FlowEstimator, device: torch.device | str, pairs: list[tuple[Array, Array]]
) -> Iterator[Array]:
    """Yield the flow (H, W, 2) of each pair of target and source (H, W, 3) uint8."""
    for start in range(0, len(pairs), CHUNK_FRAMES):
        images = torch.from_numpy(np.stack(pairs[start : start + CHUNK_FRAMES], axis=1))
        targets, sources = images.to(device).movedim(-1, 2) / 255
        yield from net(targets, sources).movedim(1, -1).contiguous().cpu().numpy()


def iter_flow_chunks(
    pairs: Any, gaps: list[int], clips: list[int], estimate: Callable[..., Any] | None, workers: int
) -> Iterator[Array]:
    """Yield the flow (n, gaps, h, w, 2) of each chunk's frames; it is 0 without a partner."""
    lengths = {clip: len(pairs.clips[clip][1]) for clip in clips}
    chunks: Any = [
        (clip, range(start, min(start + CHUNK_FRAMES, length)))
        for clip, length in lengths.items()
        for start in range(0, length, CHUNK_FRAMES)
    ]
    read: Any = partial(_read_chunk, pairs, gaps, estimate is None)
    for has_partner, items in DataLoader(
        chunks, batch_size=None, num_workers=workers, collate_fn=read, worker_init_fn=init_worker
    ):
        if estimate:
            items = [downsample_flow(field, pairs.stride) for field in estimate(items)]
        flow = np.zeros((*has_partner.shape, *pairs.description["size"], 2), np.float16)
        flow[has_partner] = np.reshape(items, (-1, *flow.shape[2:]))
        yield flow


def _read_chunk(
    pairs: Any, gaps: list[int], uses_dis: bool, chunk: tuple[int, range]
) -> tuple[Array, list[Any]]:
    """Return where frames have a partner (n, gaps), and each pair's images or its flow by DIS."""
    clip, times = chunk
    frames = pairs.clips[clip][1]
    read = cache(lambda t: expand_gray(pairs.frame_dataset.image(frames[t])))
    partners = [(t, partner_frame(t, len(frames), gap)) for t in times for gap in gaps]
    items: list[Any] = [(read(t), read(other)) for t, other in partners if other is not None]
    if uses_dis:  # here, in a loader worker
        items = [downsample_flow(dis_flow(*images), pairs.stride) for images in items]
    return np.reshape([other is not None for _, other in partners], (-1, len(gaps))), items


def check_disk_space(
    folder: Path, index: Mapping[str, Any], remaining: list[int], say: Callable[[str], None]
) -> None:
    """Report the work ahead and its size; refuse if the disk is too small."""
    height, width = index["size"]
    clips, frames = len(index["clips"]), sum(index["clips"][c][1] for c in remaining)
    size = 2 * 2 * frames * len(index["gaps"]) * height * width / 1e9
    existing_parent = next(path for path in (folder, *folder.absolute().parents) if path.is_dir())
    free = shutil.disk_usage(existing_parent).free / 1e9
    say(
        f"{folder}: {len(remaining)} of {clips} clips to do, {frames} frames, "
        f"gaps {index['gaps']}, {width} x {height} displacements: {size:.3g} GB, "
        f"{free:.3g} GB are free"
    )
    if size > free:
        raise ConfigError(
            "not enough disk space. Use a larger data.train.stride, fewer data.train.gaps, or "
            "another --out."
        )
