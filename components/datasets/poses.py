"""Poses without images: an unpaired prior from the annotations of another dataset."""

from __future__ import annotations

import warnings
from pathlib import Path

import numpy as np

from components.data.formats.detect_format import read_labels
from components.data.formats.infer_limbs import infer_limbs
from components.data.formats.labels import MISSING, Labels, keypoint_indices
from components.data.formats.mirror_symmetry import flip_pairs_from_names
from components.data.formats.skeleton_file import SKELETON_FILE, named_edges, read_skeleton
from components.data.store.reader import is_prepared, prepare_hint, read_prepared
from components.ops.flips import flip_order
from components.ops.pixel_coordinates import from_pixel
from registry.image_size import ImageSize, aspect_of
from registry.roles import DATASETS
from registry.type_aliases import Array

MAX_COORDINATE = 0.95  # a pose placed with fit="box" stays in [-MAX_COORDINATE, MAX_COORDINATE]


@DATASETS.register_module("datasets/poses")
class Poses:
    """Complete poses from an annotation file; only `keypoints` is available, no image is read.

    Args:
        source: set made by `keypoint-zoo prepare`; or an annotation file: COCO, a table, .pts (also
            a folder of them), DeepLabCut, SLEAP or imglab.
        split: use this split of a prepared set, such as "prior".
        midpoints: keypoints to add, each (name, first, second): ("neck", "left_shoulder",
            "right_shoulder").
        select: names or positions of the keypoints to keep, in this order; all if empty.
        edges: limbs, as pairs of names or positions among the keypoints kept; those of a COCO file
            if neither `edges` nor `select` is given.
        flip_pairs: (left, right) keypoints, also by name or position.
        facing_camera: exchange the keypoints of `flip_pairs` in each pose that is seen from behind.
            A skeleton image does not show left and right, so a regressor that learned both views
            would put both keypoints of a pair in their middle.
        fit: "image" keeps each pose where it is in its image; "box" gives it a random size and
            position, as a prior for images of another dataset.
        size: (width, height) of the images, for files that do not contain it.
        box_height: smallest and largest height of the box of a pose, as a fraction of the image
            height; a wide pose is scaled down to fit.
        box_shift: maximum offset of the box's centre from `center`, in normalized units, in each
            direction.
        center: position of the box's centre.
        torso: two keypoints, such as ("neck", "pelvis"); `box_height` and the centre then refer to
            the line between them, so that raised arms do not make a person small.
        seed: seed of sizes and positions.
        image_size: (height, width) of the model's images, in which fit="box" keeps the proportions
            of a pose. By default it is the config's variable, or else a square.
        skeleton: where the limbs come from if `edges` is empty: a JSON list of pairs of names, as
            `keypoint-zoo annotate` writes it; or "auto" for those of the source, which are guessed
            from the poses if it has none. Empty `flip_pairs` then follow from the names.
        mirror: also use the mirror image of each pose, if there are `flip_pairs` and the mean pose
            is about symmetric. That of animals that all face one way is not.

    Attributes:
        is_mirrored: whether the mirror images have been added.

    Raises:
        FileNotFoundError: the source does not exist.
        ValueError: the source is not in this format, or has no complete pose.

    Source: keypointgan sec 5.1
    Differs: the paper's prior comes from images of the same size and crop as the training images;
        fit="box" is a substitute for other priors.
    """

    is_mirrored = False

    def __init__(
        self,
        *,
        source: str,
        split: str | tuple[str, ...] | None = None,
        midpoints: tuple[tuple[str, str | int, str | int], ...] = (),
        select: tuple[str | int, ...] = (),
        edges: tuple[tuple[str | int, ...], ...] = (),
        flip_pairs: tuple[tuple[str | int, ...], ...] = (),
        facing_camera: bool = False,
        fit: str = "image",
        size: tuple[int, int] | None = None,
        box_height: tuple[float, float] = (0.6, 0.9),
        box_shift: float = 0.1,
        center: tuple[float, float] = (0.0, 0.0),
        torso: tuple[str | int, ...] = (),
        seed: int = 0,
        image_size: ImageSize | None = None,
        skeleton: str | None = None,
        mirror: bool = False,
    ) -> None:
        if fit not in ("image", "box"):
            raise ValueError(f"datasets/poses: fit={fit!r} must be 'image' or 'box'.")
        labels = self._read(source, split)
        self.source_files = [Path(source)] if Path(source).is_file() else []

        names, xy, annotated = labels.names, labels.xy, labels.visible > MISSING
        for name, *ends in midpoints:
            a, b = keypoint_indices(names, ends)
            names = (*names, name)
            xy = np.concatenate([xy, (xy[:, [a]] + xy[:, [b]]) / 2], axis=1)
            annotated = np.concatenate([annotated, annotated[:, [a]] & annotated[:, [b]]], axis=1)
        selected = list(keypoint_indices(names, select or names))
        complete: Array = np.all(annotated[:, selected], axis=1)
        self.dropped = int((~complete).sum())  # poses with a missing keypoint
        if not complete.any():
            raise ValueError(
                f"datasets/poses: no pose of {len(complete)} in '{source}' has all "
                "keypoints. Leave some out with select=."
            )
        self.keypoint_names = tuple(names[j] for j in selected)
        limbs = edges or (() if select else labels.edges)
        self.edges = tuple(keypoint_indices(self.keypoint_names, edge) for edge in limbs)
        self.flip_pairs = tuple(keypoint_indices(self.keypoint_names, pair) for pair in flip_pairs)

        xy = xy[complete][:, selected]
        if skeleton is not None:
            self.flip_pairs = self.flip_pairs or flip_pairs_from_names(self.keypoint_names)
        if skeleton is not None and not edges:
            stated = _read_limbs(skeleton, source, labels, names)
            kept = [limb for limb in stated if set(limb) <= set(self.keypoint_names)]
            self.edges = tuple(keypoint_indices(self.keypoint_names, limb) for limb in kept)
            if skeleton == "auto" and not self.edges:
                self.edges = infer_limbs(xy, self.flip_pairs)
        if facing_camera:
            xy = _face_camera(xy, self.flip_pairs)
        if fit == "box":
            reference = list(keypoint_indices(self.keypoint_names, torso)) or list(
                range(len(selected))
            )
            rng = np.random.default_rng(seed)
            self._poses = _place_randomly(
                xy,
                reference,
                box_height,
                np.array(center),
                box_shift,
                rng,
                aspect_of(image_size or 1),
            )
        else:
            sizes = labels.sizes[labels.frame_ids[complete]] if size is None else np.array([size])
            if not sizes.all():
                raise ValueError(
                    f"datasets/poses: '{source}' does not contain the size of its images. "
                    "Set size=(width, height), or use fit='box'."
                )
            self._poses = from_pixel(xy, sizes[:, None]).astype(np.float32)
        if mirror and self.flip_pairs:
            order = flip_order(len(selected), self.flip_pairs)
            mirrored = self._poses[:, order] * np.array((-1, 1), np.float32)
            self.is_mirrored = _have_similar_mean(self._poses, mirrored)
            if self.is_mirrored:
                self._poses = np.concatenate((self._poses, mirrored))

    def _read(self, source: str, split: str | tuple[str, ...] | None) -> Labels:
        if hint := "" if Path(source).exists() else prepare_hint(source):
            raise FileNotFoundError(f"datasets/poses: no '{source}'. {hint}")
        if is_prepared(source):
            return read_prepared(source, split)
        if split:
            raise ValueError(f"datasets/poses: split={split!r} needs a prepared set.")
        labels = read_labels(source).without_boxes()
        for note in labels.notes:
            warnings.warn(f"datasets/poses: {note}", stacklevel=3)
        return labels

    def __len__(self) -> int:
        return len(self._poses)

    def keypoints(self, index: int) -> Array:
        """Return pose `index`, (K, 2) float32 in normalized coordinates."""
        return self._poses[index].copy()


def _read_limbs(
    skeleton: str, source: str, labels: Labels, names: tuple[str, ...]
) -> list[tuple[str, str]]:
    """Return the limbs that a skeleton file or the source states, as pairs of ``names``."""
    if skeleton == "auto":
        annotated = Path(source, SKELETON_FILE)
        if annotated.is_file():
            return read_skeleton(annotated)
        return named_edges(labels.names, labels.edges)
    limbs = read_skeleton(Path(skeleton))
    if unknown := [name for limb in limbs for name in limb if name not in names]:
        raise ValueError(
            f"datasets/poses: '{skeleton}' names {unknown[0]!r}, which is no keypoint of "
            f"'{source}'. Use these names: {', '.join(names)}."
        )
    return limbs


def _have_similar_mean(poses: Array, others: Array) -> bool:
    """Return whether the means of two sets (N, K, 2) are closer than the poses are to theirs."""
    squared_distance = np.square(poses.mean(axis=0) - others.mean(axis=0)).sum()
    return bool(squared_distance <= poses.var(axis=0).sum())


def _face_camera(xy: Array, flip_pairs: tuple[tuple[int, ...], ...]) -> Array:
    """Exchange left and right in those poses (N, K, 2) whose left keypoints are on the left."""
    if not flip_pairs:
        raise ValueError("datasets/poses: facing_camera needs flip_pairs.")
    left, right = np.transpose(flip_pairs)
    offsets = xy[:, left, 0] - xy[:, right, 0]
    # The pairs that stay closest together, such as hips and shoulders, cross least often.
    weights = 1 / np.square(offsets).mean(axis=0).clip(1e-12)
    is_behind = (offsets * weights).sum(axis=1) < 0
    return np.where(is_behind[:, None, None], xy[:, flip_order(xy.shape[1], flip_pairs)], xy)


def _place_randomly(
    xy: Array,
    reference: list[int],
    box_height: tuple[float, float],
    center: Array,
    box_shift: float,
    rng: np.random.Generator,
    aspect: float = 1.0,
) -> Array:
    """Give the `reference` points of poses (N, K, 2) a random length, centred near `center`."""
    low, high = xy.min(axis=1, keepdims=True), xy.max(axis=1, keepdims=True)
    reference_xy = xy[:, reference]
    ref_low, ref_high = (
        reference_xy.min(axis=1, keepdims=True),
        reference_xy.max(axis=1, keepdims=True),
    )
    ref_length = (
        np.linalg.norm(ref_high - ref_low, axis=-1)
        if len(reference) == 2
        else (ref_high - ref_low)[..., 1]
    )
    target_length = 2 * rng.uniform(*box_height, (len(xy), 1))
    sides = np.array((aspect, 1), xy.dtype)  # of the image, in units of its height
    extent = (high - low) / sides
    max_scale = 2 * MAX_COORDINATE / np.maximum(extent.max(axis=-1), 1e-6)
    scale = np.minimum(target_length / np.maximum(ref_length, 1e-6), max_scale)[..., None]
    placed = scale * (xy - (ref_low + ref_high) / 2) / sides + center
    placed += rng.uniform(-box_shift, box_shift, (len(xy), 1, 2))
    # push poses that extend beyond the image back inside
    low, high = placed.min(axis=1, keepdims=True), placed.max(axis=1, keepdims=True)
    placed += np.maximum(-MAX_COORDINATE - low, 0) - np.maximum(high - MAX_COORDINATE, 0)
    return placed.astype(np.float32)
