"""Detect test frames and poses that also occur in the data a model was trained or fitted on."""

import hashlib
import json
from collections.abc import Mapping
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from registry.config.sections import parse_section
from registry.contract import Batch
from registry.data.loader import LazyDatasets, evenly_spaced
from registry.findings import Finding
from registry.framing import unwrap_dataset

THUMBNAIL_SIZE = 32  # pixels; side of the grey images that are compared
MAX_PIECES = 32
MAX_SAMPLES = 500  # images of each dataset, evenly spaced; smaller overlaps may be missed
# Correlation of two images after subtracting the mean test image. Between different recordings of
# mice, flies, faces and figures it was at most 0.88; adjacent frames of a video exceed it.
DUPLICATE_CORRELATION = 0.99
POSE_TOLERANCE = 1e-4  # largest difference of the coordinates of a pose seen twice

LEAK_EFFECTS = {
    "train": "the model has seen them, though not their annotation",
    "fit": "what is fitted there knows them",
    "val": "the checkpoint was chosen by them",
}


class LeakageDetector:
    """Samples the frames of ``data.fit`` and ``data.test`` while they are scored.

    The methods are those of :class:`registry.protocols.Competitors`, except for `predict`.

    Args:
        cfg: resolved config.
        datasets: of the config.
    """

    def __init__(self, cfg: Mapping[str, Any], datasets: LazyDatasets) -> None:
        self.cfg, self.datasets = cfg, datasets
        limits = parse_section(cfg, "evaluate")
        self.samples = {
            "fit": FrameSample(datasets("fit"), limits.fit_items),
            "test": FrameSample(datasets("test"), limits.max_items),
        }
        self.name_digest, self.keypoint_digest = hashlib.sha256(), hashlib.sha256()

    def fit(self, batch: Batch) -> None:
        """Add a batch of ``data.fit``."""
        self._absorb("fit", *self._condense("fit", batch, self.samples["fit"].count))

    def update(self, batch: Batch) -> None:
        """Add a batch of the test."""
        self._absorb("test", *self._condense("test", batch, self.samples["test"].count))

    def _condense(self, split: str, batch: Batch, start: int) -> tuple[FrameSample, bytes, bytes]:
        """Return a sample of a batch whose first frame has this number, and what is hashed."""
        # one by one: the digest must not depend on the batches
        names = "".join(f"{split} {frame}\n" for frame in batch.name or ())
        xy = b"" if batch.keypoints is None else batch.keypoints.float().cpu().numpy().tobytes()
        return self.samples[split].select(batch, start), names.encode(errors="surrogateescape"), xy

    def _absorb(self, split: str, sample: FrameSample, names: bytes, keypoints: bytes) -> None:
        """Add the next result of `_condense`, which may come from another process."""
        self.samples[split].extend(sample)
        self.name_digest.update(names)
        self.keypoint_digest.update(keypoints)

    def digest(self, settings: Any) -> str:
        """Return 12 characters that two scores share if they can be compared.

        They depend on ``settings`` (JSON types only) and on the names and keypoints of all frames.
        """
        contents = [settings, self.name_digest.hexdigest(), self.keypoint_digest.hexdigest()]
        return hashlib.sha256(json.dumps(contents, sort_keys=True).encode()).hexdigest()[:12]

    def warnings(self, selection: str) -> list[Finding]:
        """Return a finding for each way in which test data has leaked.

        Args:
            selection: how the checkpoint was chosen.
        """
        test, lines = self.samples["test"], []
        for name, effect in LEAK_EFFECTS.items():
            if name == "val" and not selection.startswith("best"):
                continue
            sample = (
                self.samples["fit"]
                if name == "fit"
                else FrameSample.from_dataset(self._get_real_dataset(name))
            )
            if duplicates := test.describe_duplicates(sample):
                message = "data.{name} has {duplicates}: {effect}"
                finding = Finding(
                    "leaked_frames",
                    message,
                    "note",
                    name=name,
                    duplicates=duplicates,
                    effect=effect,
                )
                lines.append(finding)
        if shared := sorted(self._identities("train") & self._identities("test")):
            suffix = f" and {len(shared) - 3} others" if len(shared) > 3 else ""
            message = "data.train and data.test both show {names}{suffix}"
            finding = Finding(
                "leaked_identities", message, "note", names=", ".join(shared[:3]), suffix=suffix
            )
            lines.append(finding)
        if num_leaked := test.count_poses_in(self._get_real_dataset("prior")):
            message = "data.prior has {num_leaked} of {total} test poses"
            finding = Finding(
                "leaked_poses", message, "note", num_leaked=num_leaked, total=len(test.poses)
            )
            lines.append(finding)
        if parse_section(self.cfg, "evaluate").crop == "gt":
            message = "the test images are cropped by their annotation: part of it shows"
            lines.append(Finding("cropped_by_labels", message, "note"))
        return lines

    def _get_real_dataset(self, name: str) -> Any:
        """Return a dataset of the config; None if it is generated, or its files are not here."""
        try:
            dataset = self.datasets(name)
        except OSError, ValueError:
            return None
        return None if getattr(unwrap_dataset(dataset), "generated", False) else dataset

    def _identities(self, name: str) -> set[str]:
        dataset = unwrap_dataset(self._get_real_dataset(name))
        return set(dataset.identities()) - {""} if hasattr(dataset, "identities") else set()


class FrameSample:
    """Grey thumbnails of some frames of a dataset, with their names and complete poses.

    Args:
        dataset: whose frames, all or evenly spaced ones, will be passed to `select`; or None.
        limit: maximum number of frames that will be passed; None for all.
    """

    def __init__(self, dataset: Any, limit: int | None = None) -> None:
        total = 0 if dataset is None else min(len(dataset), limit or len(dataset))
        self.stride, self.count = 1 + max(total - 1, 0) // MAX_SAMPLES, 0
        self.thumbnails: list[Tensor] = []
        self.names: list[str] = []
        self.poses: list[Tensor] = []

    @classmethod
    def from_dataset(cls, dataset: Any) -> FrameSample:
        """Sample a dataset; if it has clips, read single frames instead of pairs."""
        sample, dataset = cls(None), unwrap_dataset(dataset)
        if dataset is None:
            return sample
        # if frames are paired with themselves, the items are exactly what is trained on
        by_clip = hasattr(dataset, "clip_ranges") and getattr(dataset, "pair", "") != "same"
        clips = dataset.clip_ranges() if by_clip else [("", range(len(dataset)))]
        indices = [index for _, frames in clips for index in frames]
        for position in evenly_spaced(len(indices), MAX_SAMPLES):
            index = indices[position]
            if by_clip:
                image = dataset.image(index)
            else:
                image = dataset.sample(index, np.random.default_rng((7, index))).get("target")
            if image is None:  # poses alone
                break
            sample.thumbnails.append(
                _make_thumbnails(torch.from_numpy(np.atleast_3d(image)).movedim(-1, 0)[None] / 255)
            )
        return sample

    def select(self, batch: Batch, start: int) -> FrameSample:
        """Return the part of the sample that lies in a batch whose first frame has this number."""
        part = FrameSample(None)
        images = batch.driving if batch.frames is None else batch.frames[:, 0]
        part.count = 0 if images is None else len(images)
        selected = range(-start % self.stride, part.count, self.stride)
        if images is None or not selected:
            return part
        part.thumbnails = [_make_thumbnails(images[selected.start :: self.stride])]
        part.names = [batch.name[i] if batch.name else "" for i in selected]
        if batch.keypoints is not None:
            poses = batch.keypoints[selected.start :: self.stride].flatten(1).cpu()
            part.poses = list(poses[poses.isfinite().all(dim=1)].float().unbind())
        return part

    def extend(self, part: FrameSample) -> None:
        """Add the next result of `select`."""
        self.count += part.count
        self.thumbnails += part.thumbnails
        self.names += part.names
        self.poses += part.poses
        if len(self.thumbnails) > MAX_PIECES:  # small tensors between freed images waste the heap
            self.thumbnails = [torch.cat(self.thumbnails)]
            self.poses = list(torch.stack(self.poses).unbind()) if self.poses else []

    def describe_duplicates(self, other: FrameSample) -> str:
        """Describe the images that are also in ``other``, perhaps mirrored; empty if none."""
        if not self.thumbnails or not other.thumbnails:
            return ""
        images = _standardize(torch.cat(self.thumbnails))
        other_images = _standardize(torch.cat(other.thumbnails))
        mean = images.mean(dim=0)
        norms = (images - mean).flatten(1).norm(dim=1)
        correlation = torch.stack(
            [
                _max_correlation(images - mean, candidates - mean)
                for candidates in (other_images, other_images.flip(2))
            ]
        )
        # blank images would all match each other
        is_duplicate = correlation.amax(dim=0) > DUPLICATE_CORRELATION
        is_duplicate &= norms > 0.1 * norms.median()
        if not is_duplicate.any():
            return ""
        mirrored = ", mirrored" if (correlation[1] > correlation[0])[is_duplicate].all() else ""
        first_name = self.names[int(is_duplicate.nonzero()[0])]
        count = int(is_duplicate.sum())
        return f"{count} of {len(images)} test images, such as {first_name}{mirrored}"

    def count_poses_in(self, prior: Any) -> int:
        """Count the poses that are also in a prior."""
        poses = (
            [prior.keypoints(i) for i in evenly_spaced(len(prior), 4 * MAX_SAMPLES)]
            if prior
            else []
        )
        prior_poses = [
            torch.from_numpy(pose).flatten().float() for pose in poses if pose is not None
        ]
        if not self.poses or not prior_poses or len(prior_poses[0]) != len(self.poses[0]):
            return 0
        distances = torch.cdist(torch.stack(self.poses), torch.stack(prior_poses), p=float("inf"))
        return int((distances.amin(dim=1) < POSE_TOLERANCE).sum())


def _make_thumbnails(images: Tensor) -> Tensor:
    """(B, 3, H, W) -> (B, THUMBNAIL_SIZE, THUMBNAIL_SIZE)."""
    grey = images.float().mean(dim=1, keepdim=True)
    return F.interpolate(grey, (THUMBNAIL_SIZE, THUMBNAIL_SIZE), mode="area")[:, 0].cpu()


def _standardize(images: Tensor) -> Tensor:
    """Remove brightness and contrast."""
    centred = images - images.mean(dim=(1, 2), keepdim=True)
    return F.normalize(centred.flatten(1), dim=1).view_as(images)


def _max_correlation(images: Tensor, others: Tensor) -> Tensor:
    """Return the highest correlation of each image with the others."""
    a, b = (F.normalize(part.flatten(1), dim=1) for part in (images, others))
    return (a @ b.T).amax(dim=1)
