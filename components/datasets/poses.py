"""Poses without images: an unpaired prior from the annotations of another dataset."""

from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import get_args

import numpy as np

from components.data.formats.detect_format import read_poses
from components.data.formats.labels import Labels, keypoint_indices
from components.data.formats.mediapipe import has_other_shape
from components.data.formats.mirror_symmetry import flip_pairs_from_names
from components.data.formats.skeleton_file import (
    SKELETON_FILE,
    infer_limbs,
    named_edges,
    read_skeleton,
)
from components.data.poses.naming import KeypointOrder, name_keypoints
from components.data.poses.placement import Placement, RandomBox, Units, describe_guess, guess_units
from components.data.poses.reframing import measure_geometry
from components.data.poses.selection import normalize_scores, select_poses
from components.data.poses.sides import (
    describe_unpaired,
    face_camera,
    find_lateral,
    have_similar_mean,
    mirror_poses,
)
from components.data.poses.sources import find_pose_files, join_poses, read_pose_files
from components.data.store.reader import FrameStore, is_prepared, prepare_hint, read_prepared
from components.data.synthetic.arguments import check_choices
from components.datasets.frames import Frames
from components.ops.stats.aggregate import clip_name
from registry.data.map_style import MapStyleDataset
from registry.errors import prefix_errors
from registry.findings import Finding, warn, with_origin
from registry.image_size import ImageSize, aspect_of
from registry.roles import DATASETS
from registry.type_aliases import Array

BOX_HEIGHT = (0.6, 0.9)
BOX_SHIFT = 0.1


@DATASETS.register_module("datasets/poses")
class Poses(MapStyleDataset):
    """Complete poses from an annotation file; only `keypoints` is available, no image is read.

    Args:
        source: set made by `keypoint-zoo prepare`; or an annotation file: COCO, a table, .pts (also
            a folder of them), DeepLabCut, SLEAP, imglab, OpenPose, or landmarks as JSON or .npy. To
            combine several files, give a list, their folder, or a pattern such as "poses/*.csv".
        split: use this split of a prepared set, such as "prior".
        exclude: leave out the poses of these frames, as their file names them ("walk/12"), or of
            all frames in these folders or videos ("walk").
        midpoints: keypoints to add, each (name, first, second): ("neck", "left_shoulder",
            "right_shoulder").
        select: names or positions of the keypoints to keep, in this order; all if empty.
        edges: limbs, as pairs of names or positions among the keypoints kept; those of a COCO file
            if neither `edges` nor `select` is given.
        flip_pairs: (left, right) keypoints, also by name or position.
        facing_camera: swap the keypoints of `flip_pairs` in each pose that is seen from behind. A
            skeleton image does not distinguish left from right, so a regressor trained on both
            views would predict the midpoint of each pair.
        fit: "image" keeps each pose where it is in its image; "box" gives it a random size and
            position, as a prior for images of another dataset; "square" does so by the longer side
            of its box, as for a finder's crops. None acts like "image", but raises an error if box
            arguments are set; "image" ignores them, as a config that inherits them needs.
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
        skeleton: source of the limbs if `edges` is empty: a JSON list of pairs of names, as
            `keypoint-zoo annotate` writes it; or "auto" for the limbs of `source`, which are
            inferred from the poses if it has none. Empty `flip_pairs` are then derived from the
            names.
        mirror: also use the mirror image of each pose, if there are `flip_pairs` and the mean pose
            is roughly symmetric (which excludes animals that all face one way). Every left or right
            keypoint must have its counterpart.
        units: "pixels"; "fractions", "percent" or "normalized", which span an image from 0 to 1, 0
            to 100 or -1 to 1; or "world" for any others, which implies fit="box". "auto" chooses
            between "pixels", "fractions" and "world" for each file.
        y_up: y grows upwards in the source.
        min_score: leave out the poses in which a keypoint has a lower score or visibility.
        reframe: in a run, pad and crop the poses in the same way as the frames of `data.train`.
        keypoint_order: the numbering convention of the keypoints, which gives them names and limbs:
            "mediapipe", or OpenPose's "body_25", "body_25b", "coco_18" or "mpi". "auto" detects the
            convention where the file allows, and "numbers" keeps the keypoints numbered.

    Attributes:
        is_mirrored: whether the mirror images have been added.
        dropped: the number of poses that are left out as incomplete or below `min_score`.

    Raises:
        FileNotFoundError: the source does not exist.
        ValueError: the source is not in this format, or has no complete pose.

    Source: keypointgan sec 5.1
    Differs: the paper's prior comes from images of the same size and crop as the training images;
        fit="box" is a substitute for other priors.
    """

    def __init__(
        self,
        *,
        source: str | tuple[str, ...],
        split: str | tuple[str, ...] | None = None,
        exclude: tuple[str, ...] = (),
        midpoints: tuple[tuple[str, str | int, str | int], ...] = (),
        select: tuple[str | int, ...] = (),
        edges: tuple[tuple[str | int, ...], ...] = (),
        flip_pairs: tuple[tuple[str | int, ...], ...] = (),
        facing_camera: bool = False,
        fit: str | None = None,
        size: tuple[int, int] | None = None,
        box_height: tuple[float, float] = BOX_HEIGHT,
        box_shift: float = BOX_SHIFT,
        center: tuple[float, float] = (0.0, 0.0),
        torso: tuple[str | int, ...] = (),
        seed: int = 0,
        image_size: ImageSize | None = None,
        skeleton: str | None = None,
        mirror: bool = False,
        units: Units = "auto",
        y_up: bool = False,
        min_score: float = 0.3,
        reframe: bool = True,
        keypoint_order: KeypointOrder = "auto",
    ) -> None:
        check_choices(
            "datasets/poses",
            fit=(fit, ("image", "box", "square", None)),
            units=(units, get_args(Units)),
        )
        check_choices("datasets/poses", keypoint_order=(keypoint_order, get_args(KeypointOrder)))
        if size is not None and min(size) <= 0:
            raise ValueError(f"datasets/poses: size={size} must be a width and a height above 0.")
        sources = list(source) if isinstance(source, (tuple, list)) else [source]
        if not sources:
            raise ValueError("datasets/poses: source is empty. Name a file or a folder of poses.")
        source = ", ".join(map(str, sources))
        stated_limbs = _read_limbs(None if edges else skeleton, sources[0])
        mentioned = {*chain(select, torso, *midpoints, *edges, *flip_pairs, *stated_limbs or ())}
        mentioned -= {name for name, *_ in midpoints}
        remarks: list[str] = []
        labels, pose_units, meanings = self._read_sources(
            sources, split, exclude, units, keypoint_order, mentioned, remarks
        )

        names, xy, scores = _add_midpoints(labels, midpoints)
        selected = list(keypoint_indices(names, select or names))
        self.keypoint_names = tuple(names[j] for j in selected)
        body_parts = [meanings.get(name, name) for name in names]
        self.flip_pairs = tuple(keypoint_indices(self.keypoint_names, pair) for pair in flip_pairs)
        if skeleton is not None and not self.flip_pairs:
            self.flip_pairs = flip_pairs_from_names(
                [body_parts[j] for j in selected], xy[:, selected], any_case=True
            )
        lateral = find_lateral(
            body_parts, [keypoint_indices(names, ends) for _, *ends in midpoints]
        )
        lateral -= {selected[k] for k in chain(*self.flip_pairs)}
        unpaired = [names[j] for j in selected if j in lateral]
        if unpaired and self.flip_pairs:
            remarks += describe_unpaired(unpaired, mirror=mirror, facing_camera=facing_camera)

        is_used, reasons = select_poses(
            xy[:, selected],
            scores[:, selected],
            self.keypoint_names,
            min_score,
            source,
            self.flip_pairs,
        )
        self.dropped = int((~is_used).sum())
        xy = xy[is_used][:, selected]
        pose_units = pose_units[is_used]

        limbs = edges or (() if select else labels.edges)
        if skeleton is not None and not edges:
            if stated_limbs is None:
                stated_limbs = named_edges(labels.names, labels.edges)
            elif skeleton != "auto":
                _check_limbs(stated_limbs, names, skeleton, source)
            limbs = tuple(limb for limb in stated_limbs if set(limb) <= set(self.keypoint_names))
        self.edges = tuple(keypoint_indices(self.keypoint_names, limb) for limb in limbs)
        if skeleton == "auto" and not self.edges:
            self.edges = infer_limbs(xy, self.flip_pairs)
        if facing_camera:
            xy = face_camera(xy, self.flip_pairs)

        sizes = labels.sizes[labels.frame_ids[is_used]]
        if size is not None:
            # If only some of several files state a size, `size` applies to the remaining files.
            fills_gaps = max(len(sources), len(self.source_files)) > 1 and not labels.sizes.all()
            sizes = np.where(fills_gaps & (sizes > 0), sizes, size)
        box = None
        if fit in ("box", "square") or "world" in pose_units:
            reference = list(keypoint_indices(self.keypoint_names, torso) or range(len(selected)))
            aspect = aspect_of(image_size or 1)
            box = RandomBox(reference, box_height, center, box_shift, seed, aspect, fit == "square")
        elif not sizes[pose_units == "pixels"].all():
            raise ValueError(
                f"datasets/poses: '{source}' does not contain the size of its images. "
                "Set size=(width, height), or use fit='box'."
            )
        is_given = {
            "box_height": tuple(box_height) != BOX_HEIGHT,
            "box_shift": box_shift != BOX_SHIFT,
            "center": any(center),
            "torso": torso,
            "seed": seed,
        }
        if box is None and fit is None and (unused := list(filter(is_given.get, is_given))):
            raise ValueError(
                f"datasets/poses: {unused[0]} has no effect without fit='box'. Set that, or leave "
                f"{unused[0]} out."
            )
        if units == "auto":
            remarks += describe_guess(pose_units, sizes, needs_places=fit not in ("box", "square"))
        self._remarks: tuple[str, ...] = (*remarks, *reasons)
        self._reframes = reframe
        placement = Placement(xy, pose_units, sizes, y_up, box)
        self.is_mirrored = bool(mirror and self.flip_pairs and not unpaired) and have_similar_mean(
            placement.poses, mirror_poses(placement.poses, self.flip_pairs)
        )
        self._use_placement(placement)

    def _read_sources(
        self,
        sources: list[str],
        split: str | tuple[str, ...] | None,
        exclude: tuple[str, ...],
        units: Units,
        order: KeypointOrder,
        mentioned: set[str | int],
        remarks: list[str],
    ) -> tuple[Labels, Array, dict[str, str]]:
        """Return all files' poses, their units (N,), and body-part names of numbered keypoints."""
        files = find_pose_files(sources, remarks)
        tables = list(read_pose_files(files, lambda file: self._read(file, split), remarks))
        if exclude:
            tables = [(file, _drop_frames(labels, exclude)) for file, labels in tables]
        self.source_files = [file for file in files if file.is_file()]
        self._has_crops = all(is_prepared(f) and not FrameStore(f).has_whole_frames for f in files)
        parts = {}
        pose_units = []
        meanings: dict[str, str] = {}
        is_no_body = order == "auto" and has_other_shape([labels for _, labels in tables])
        for file, labels in tables:
            if is_no_body:  # the poses are not human bodies, so the format does not imply MediaPipe
                labels = replace(labels, format="")
            own_units = units
            if units == "auto":
                own_units = "pixels" if self._has_crops else guess_units(labels.xy)
            pose_units += [own_units] * len(labels)
            with prefix_errors(f"datasets/poses: '{file}'", ValueError, raises=ValueError):
                named, own_meanings = name_keypoints(labels, order, mentioned, remarks)
            parts[file] = normalize_scores(named)
            meanings |= own_meanings
        return join_poses(parts, remarks), np.array(pose_units), meanings

    def _read(self, source: str, split: str | tuple[str, ...] | None) -> Labels:
        if not Path(source).exists():
            hint = prepare_hint(source) or (
                "Name a file with poses of your kind of subject: --poses poses.csv, or "
                "data.prior.source=poses.csv with the size of their images, as in "
                "data.prior.size=640,480."
            )
            raise FileNotFoundError(f"datasets/poses: no '{source}'. {hint}")
        if is_prepared(source):
            return read_prepared(source, split)
        if split:
            raise ValueError(f"datasets/poses: split={split!r} needs a prepared set.")
        labels = read_poses(source).without_boxes()
        for note in labels.notes:
            warn(with_origin(note, "datasets/poses", "label_note"), stacklevel=3)
        return labels

    def _use_placement(self, placement: Placement) -> None:
        self._placement = placement
        self._poses = placement.poses
        if self.is_mirrored:
            self._poses = np.concatenate((self._poses, mirror_poses(self._poses, self.flip_pairs)))

    def match_frames(self, frames: object, learned_by: str = "") -> None:
        """Pad and crop the poses like the images of ``frames``, if it is a ``datasets/frames``.

        Args:
            frames: the dataset that a run trains on.
            learned_by: an init config that was trained on the unchanged poses. If given, the poses
                stay unchanged, and `list_remarks` warns if they do not match the frames.
        """
        if not self._reframes or type(frames) is not Frames:
            return
        geometry = measure_geometry(frames.frame_source(), frames.image_size)
        if geometry is None or (self._has_crops and geometry.crop_scale is not None):
            return
        placement = replace(self._placement, frames=geometry)
        if learned_by and placement.is_reframed:
            message = (
                "the frames of data.train are padded or cropped, but the poses are not, since "
                "{learned_by} learns them without frames. If they differ in training.png, prepare "
                "the poses as you did the frames, or set data.prior.fit=box."
            )
            self._remarks += (Finding("unframed_poses", message, learned_by=learned_by),)
        else:
            self._use_placement(placement)

    def get_placement(self) -> Placement:
        """Return the poses without mirror images, and how they were placed."""
        return self._placement

    def list_remarks(self) -> list[str]:
        """Return lines for the user on what was left out, guessed or changed."""
        lines = list(dict.fromkeys(self._remarks))
        if self._placement.is_reframed:
            lines.append(
                "data.prior: the poses are padded or cropped like the frames of data.train; "
                "training.png shows both"
            )
        return lines

    def __len__(self) -> int:
        return len(self._poses)

    def keypoints(self, index: int) -> Array:
        """Return pose `index`, (K, 2) float32 in normalized coordinates."""
        return self._poses[index].copy()


def _drop_frames(labels: Labels, names: tuple[str, ...]) -> Labels:
    dropped = set(names)
    frames = enumerate(labels.files)
    return labels.select([row for row, f in frames if dropped.isdisjoint((f, clip_name(f)))])


def _add_midpoints(
    labels: Labels, midpoints: tuple[tuple[str, str | int, str | int], ...]
) -> tuple[tuple[str, ...], Array, Array]:
    """Return the names, points (N, K, 2) and scores (N, K), with the midpoints last."""
    names = labels.names
    xy = labels.xy
    scores = np.asarray(labels.with_scores().scores)
    for name, *ends in midpoints:
        a, b = keypoint_indices(names, ends)
        names = (*names, name)
        xy = np.concatenate([xy, (xy[:, [a]] + xy[:, [b]]) / 2], axis=1)
        scores = np.column_stack([scores, np.fmin(scores[:, a], scores[:, b])])
    return names, xy, scores


def _read_limbs(skeleton: str | None, source: str) -> list[tuple[str, str]] | None:
    """Return the limbs in a skeleton file, or in that of a source; None without such a file."""
    if skeleton == "auto":
        annotated = Path(source, SKELETON_FILE)
        return read_skeleton(annotated) if annotated.is_file() else None
    return None if skeleton is None else read_skeleton(Path(skeleton))


def _check_limbs(
    limbs: list[tuple[str, str]], names: tuple[str, ...], skeleton: str, source: str
) -> None:
    if unknown := [name for limb in limbs for name in limb if name not in names]:
        raise ValueError(
            f"datasets/poses: '{skeleton}' names {unknown[0]!r}, which is no keypoint of "
            f"'{source}'. Use these names: {', '.join(names)}."
        )
