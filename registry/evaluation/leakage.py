"""What the test shares with what a model has seen: its score says less then."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from registry.config.loader import parse_section
from registry.contract import Batch
from registry.data.loader import LazyDatasets, evenly_spaced

SIDE = 32  # of the small grey pictures that are compared
KEPT = 500  # pictures of each data set, evenly spaced; smaller overlaps may be missed
# Correlation of two pictures less the mean of the test. With other recordings of mice, flies, faces
# and figures it was at most 0.88; neighbours in a video are above.
ALIKE = 0.99
EXACT = 1e-4  # largest difference of the coordinates of a pose seen twice

SEEN = {
    "train": "the model has seen them, though not their annotation",
    "fit": "what is fitted there knows them",
    "val": "the checkpoint was chosen by them",
}


class LeakageDetector:
    """Looks at the frames of ``data.fit`` and ``data.test`` while these are scored.

    The methods are those of :class:`registry.protocols.Competitors`, except for `predict`.

    Args:
        cfg: resolved config.
        datasets: of the config.
    """

    def __init__(self, cfg: Mapping[str, Any], datasets: LazyDatasets) -> None:
        self.cfg, self.datasets = cfg, datasets
        limits = parse_section(cfg, "evaluate")
        self.seen = {
            "fit": FrameSample(datasets("fit"), limits.fit_items),
            "test": FrameSample(datasets("test"), limits.max_items),
        }
        self.of_names, self.of_points = hashlib.sha256(), hashlib.sha256()

    def fit(self, batch: Batch) -> None:
        """Add a batch of ``data.fit``."""
        self._add("fit", batch)

    def update(self, batch: Batch) -> None:
        """Add a batch of the test."""
        self._add("test", batch)

    def _add(self, name: str, batch: Batch) -> None:
        self.seen[name].add(batch)
        for frame in batch.name or ():  # one by one: the digest must not depend on the batches
            self.of_names.update(f"{name} {frame}\n".encode(errors="surrogateescape"))
        if batch.keypoints is not None:
            self.of_points.update(batch.keypoints.float().cpu().numpy().tobytes())

    def digest(self, how: Any) -> str:
        """Return 12 characters that two scores share if they can be compared.

        They depend on how was scored, as plain types, and on names and keypoints of all frames.
        """
        all_of_it = [how, self.of_names.hexdigest(), self.of_points.hexdigest()]
        return hashlib.sha256(json.dumps(all_of_it, sort_keys=True).encode()).hexdigest()[:12]

    def warnings(self, selection: str) -> list[str]:
        """Return a line for each way in which the test was known before.

        Args:
            selection: how the checkpoint was chosen.
        """
        test, lines = self.seen["test"], []
        for name, why in SEEN.items():
            if name == "val" and not selection.startswith("best"):
                continue
            other = self.seen["fit"] if name == "fit" else FrameSample.of(self._present(name))
            if found := test.also_in(other):
                lines.append(f"data.{name} has {found}: {why}")
        if shared := sorted(self._identities("train") & self._identities("test")):
            more = f" and {len(shared) - 3} others" if len(shared) > 3 else ""
            lines.append(f"data.train and data.test both show {', '.join(shared[:3])}{more}")
        if known := test.poses_in(self._present("prior")):
            lines.append(f"data.prior has {known} of {len(test.poses)} test poses")
        if parse_section(self.cfg, "evaluate").crop == "gt":
            lines.append("the test pictures are cropped by their annotation: part of it shows")
        return lines

    def _present(self, name: str) -> Any:
        """Return a data set of the config; None if it is generated, or its files are not here."""
        try:
            dataset = self.datasets(name)
        except (OSError, ValueError):
            return None
        return None if getattr(_frames_of(dataset), "generated", False) else dataset

    def _identities(self, name: str) -> set[str]:
        dataset = _frames_of(self._present(name))
        return set(dataset.identities()) - {""} if hasattr(dataset, "identities") else set()


class FrameSample:
    """Some frames of a data set, small and grey, with their names and complete poses.

    Args:
        dataset: whose frames follow, all or evenly spaced ones; None for none.
        limit: how many follow at most; None for all.
    """

    def __init__(self, dataset: Any, limit: int | None = None) -> None:
        total = 0 if dataset is None else min(len(dataset), limit or len(dataset))
        self.every, self.count = 1 + max(total - 1, 0) // KEPT, 0
        self.small: list[Tensor] = []
        self.names: list[str] = []
        self.poses: list[Tensor] = []

    @classmethod
    def of(cls, dataset: Any) -> FrameSample:
        """Read them from a data set; if it has clips, without making pairs of their frames."""
        found, dataset = cls(None), _frames_of(dataset)
        if dataset is None:
            return found
        # items that are their own pair show all that is learned from; others are read once
        by_clip = hasattr(dataset, "clip_ranges") and getattr(dataset, "pair", "") != "same"
        clips = dataset.clip_ranges() if by_clip else [("", range(len(dataset)))]
        numbers = [number for _, frames in clips for number in frames]
        for place in evenly_spaced(len(numbers), KEPT):
            index = numbers[place]
            if by_clip:
                image = dataset.image(index)
            else:
                image = dataset.sample(index, np.random.default_rng((7, index))).get("target")
            if image is None:  # poses alone
                break
            found.small.append(_small(torch.from_numpy(image).movedim(-1, 0)[None] / 255))
        return found

    def add(self, batch: Batch) -> None:
        """Add a batch."""
        images = batch.driving if batch.frames is None else batch.frames[:, 0]
        if images is None:
            return
        chosen = range(-self.count % self.every, len(images), self.every)
        self.count += len(images)
        if not chosen:
            return
        self.small.append(_small(images[chosen.start :: self.every]))
        self.names += [batch.name[i] if batch.name else "" for i in chosen]
        if batch.keypoints is not None:
            poses = batch.keypoints[chosen.start :: self.every].flatten(1).cpu()
            self.poses += poses[poses.isfinite().all(dim=1)].float().unbind()

    def also_in(self, other: FrameSample) -> str:
        """Say how many of these pictures are among others, perhaps mirrored; empty if none is."""
        if not self.small or not other.small:
            return ""
        own, others = _standard(torch.cat(self.small)), _standard(torch.cat(other.small))
        mean = own.mean(dim=0)
        sizes = (own - mean).flatten(1).norm(dim=1)
        best = torch.stack([_alike(own - mean, seen - mean) for seen in (others, others.flip(2))])
        same = (best.amax(dim=0) > ALIKE) & (sizes > 0.1 * sizes.median())  # empty ones are alike
        if not same.any():
            return ""
        mirrored = ", mirrored" if (best[1] > best[0])[same].all() else ""
        first = self.names[int(same.nonzero()[0])]
        return f"{int(same.sum())} of {len(own)} test pictures, such as {first}{mirrored}"

    def poses_in(self, prior: Any) -> int:
        """Count the poses that are also in a prior."""
        found = [prior.keypoints(i) for i in evenly_spaced(len(prior), 4 * KEPT)] if prior else []
        known = [torch.from_numpy(pose).flatten().float() for pose in found if pose is not None]
        if not self.poses or not known or len(known[0]) != len(self.poses[0]):
            return 0
        apart = torch.cdist(torch.stack(self.poses), torch.stack(known), p=float("inf"))
        return int((apart.amin(dim=1) < EXACT).sum())


def _frames_of(dataset: Any) -> Any:
    """Return the data set that another one takes its frames from."""
    return getattr(dataset, "frame_dataset", dataset)


def _small(images: Tensor) -> Tensor:
    """(B, 3, H, W) -> (B, SIDE, SIDE)."""
    grey = images.float().mean(dim=1, keepdim=True)
    return F.interpolate(grey, (SIDE, SIDE), mode="area")[:, 0].cpu()


def _standard(images: Tensor) -> Tensor:
    """Remove brightness and contrast."""
    return F.normalize(images - images.mean(dim=(1, 2), keepdim=True), dim=(1, 2))


def _alike(images: Tensor, others: Tensor) -> Tensor:
    """Return the highest correlation of each image with the others."""
    a, b = (F.normalize(part.flatten(1), dim=1) for part in (images, others))
    return (a @ b.T).amax(dim=1)
