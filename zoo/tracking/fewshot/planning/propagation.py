"""Turn labelled frames of a video into labels for the frames around them.

Legend: T keyframes, J keypoints, G cells along a side of the grid. Coordinates are in [-1, 1].
"""

from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.formats.labels import Labels
from components.data.media.resize import fit_image
from components.data.motion.crossings import pass_crossings
from components.data.motion.keyframe_choice import MAX_KEYFRAME_STEP, select_around
from components.data.motion.partner_limbs import find_twins
from components.data.motion.point_tracker import (
    FLOW_SIZE,
    GRID_SIZE,
    HEATMAP_DEVIATION,
    RIDGE_PENALTY,
    PointTracker,
    Transition,
    cell_distances,
    estimate_transition,
    mask_to_grid,
)
from components.data.store.reader import FrameStore
from components.data.store.view_direction import UPRIGHT_ROTATION_DEG
from components.ops.stats.calibration import TOLERANCE
from components.ops.stats.patch_readout import apply_readout, fit_readout
from registry.contract import as_encoding, need
from registry.errors import ConfigError
from registry.findings import Finding
from registry.runtime.device import select_device
from registry.runtime.precision import convert_network, select_precision
from registry.runtime.progress import track_progress, write_line
from registry.subjects import has_training_masks
from registry.type_aliases import Array
from zoo.tracking.fewshot.evaluation.batch_predict import to_batch
from zoo.tracking.fewshot.planning.config_options import find_mirrored, rotation_spread
from zoo.tracking.fewshot.planning.schedule import PROPAGATED_FILE, TRIALS_DIR
from zoo.tracking.fewshot.recipe import FEATURES, Recipe
from zoo.tracking.fewshot.settings import build_pretrained, has_begun
from zoo.tracking.training.labels.label_table import (
    FrameId,
    add_poses,
    is_in_sequence,
    normalize,
    single_poses,
    write_labels,
)
from zoo.tracking.training.labels.marks import read_empty

DEFAULT_BACKBONE = {"type": "encoders/pretrained"}  # of a recipe that has none in its model
PATCH_SIZE = 9  # pixels of an image of `GRID_SIZE`, which are compared without a backbone
MIN_POSE_EXTENT = 0.3  # of the labels in a whole frame, which is 2 wide: about four patches
MIN_COVERED_SHARE = 0.7  # of a set's frames; with less, the model labels the rest in a second stage
MIN_UPRIGHT_SHARE = 0.9  # of the propagated poses; the others may be wrong
MAX_TILT_DEG = 60  # of a subject that leans or jumps, but does not turn as if seen from above
MIN_MASS = 0.4  # the probability around a keypoint that is kept
MIN_MATCH = 0.3  # the heatmap at such a keypoint, relative to that at its label
MIN_RETURN = 0.8  # of the best match in a labelled frame, which the label's place must reach
MAX_MASK_DISTANCE = 0.1  # of a keypoint that is kept
# From the mask, which may lack a foot; a farther label is of another thing.
MAX_LABEL_DISTANCE = 0.25
MIN_FOUND_SHARE = 0.5  # of the labelled points; a keyframe with fewer does not show that pose


class Keyframes:
    """The frames around the labels of a set, as the tracker sees them.

    Without a backbone, patches of pixels are compared.
    """

    def __init__(self, store: FrameStore, recipe: Recipe, has_backbone: bool) -> None:
        self._store, self._drops_turned = store, recipe.is_student
        labelled = single_poses(store).row_places
        starts = [frame for frame in labelled if is_in_sequence(store, frame)]
        around = select_around(store.lengths, starts, round(recipe.cfg["propagation_frames"]))
        self._frames = frames = sorted({*around, *labelled})
        self.unlabelled = {*around} - {*labelled, *read_empty(store)}
        node = _describe_backbone(recipe) if has_backbone or recipe.is_student else {}
        backbone = None
        if node:
            exact = build_pretrained(node).eval().to(select_device())
            backbone = convert_network(exact, select_precision(select_device())) or exact
        size = node.get("input_size", 2 * recipe.cfg["image_size"])
        resized = FrameStore(store.root, FLOW_SIZE, cache=False)
        features, masks = [], []
        for frame in track_progress(frames, len(frames), "following the labels"):
            if backbone is None:
                features.append(_pixel_patches(resized.image(*frame)))
            else:
                features.append(_encode(backbone, fit_image(store.detailed(*frame), size)[0]))
            has_masks = has_training_masks(store.finding(frame[0]))
            mask = resized.subject_mask(*frame) if has_masks else None
            masks.append(mask_to_grid(np.zeros((1, 1)) if mask is None else mask))
        self._features, self._masks = torch.stack(features), torch.stack(masks)
        self._transitions = [_transition(resized, *pair) for pair in pairwise(frames)]

    def follow(self, labels: Labels) -> dict[FrameId, Array]:
        """Return the poses (J, 2) in [-1, 1] that some labels give the `unlabelled` frames."""
        poses = normalize(self._store, labels)
        starts = torch.full((len(self._frames), *poses.shape[1:]), torch.nan)
        starts[[self._frames.index(frame) for frame in labels.row_places]] = torch.from_numpy(poses)
        starts[(starts.abs() > 1).any(dim=-1)] = torch.nan  # outside of the crop
        if starts.isnan().all():
            return {}
        tracks = propagate_keypoints(self._features, self._transitions, starts, self._masks)
        least = max(MIN_FOUND_SHARE * np.isfinite(poses[..., 0]).sum(axis=1).min(), 1)
        return {
            frame: xy
            for frame, xy in zip(self._frames, tracks.numpy())
            if frame in self.unlabelled and np.isfinite(xy[:, 0]).sum() >= least
            # A student mirrors a subject that has turned round, and exchanges its sides.
            if not (self._drops_turned and _has_turned(xy, poses))
        }


def open_propagated(
    store: FrameStore, recipe: Recipe, out: Path, *, has_backbone: bool
) -> tuple[Path, FrameStore]:
    """Return the file of the labels with their propagated copies, and the set with these labels.

    A ``fit`` that has begun keeps its file.

    Raises:
        ConfigError: the pose is not found again in any other frame.
    """
    file = out / TRIALS_DIR / PROPAGATED_FILE
    if not (has_begun(out) and file.is_file()):
        labels = single_poses(store)
        if store.has_whole_frames:
            _warn_of_whole_frames(store, labels)
        keyframes = Keyframes(store, recipe, has_backbone)
        found = keyframes.follow(labels)
        if not found:
            raise ConfigError(
                f"'{store.root}': the labelled points are not found again in the frames around "
                "them. Label more frames with keypoint-zoo annotate."
            )
        write_labels(file, add_poses(store, labels, found))
        count = f"{len(found)} of {len(keyframes.unlabelled)}"
        write_line(f"found the labelled pose again in {count} other frames")
        _warn_of_lost_points(labels, np.stack(list(found.values())))
    return file, FrameStore(store.root, annotations=str(file))


def covers_set(propagated: FrameStore) -> bool:
    """Return whether most frames of a set have a labelled one close by."""
    gaps = np.diff(propagated.labelled, append=propagated.lengths.sum())
    num_covered = gaps.clip(max=MAX_KEYFRAME_STEP).sum()
    return bool(num_covered >= MIN_COVERED_SHARE * propagated.lengths.sum())


def choose_rotation(propagated: FrameStore) -> int:
    """Return the degrees by which to rotate the training images.

    An animal that is seen from above may keep its direction for as long as its labels are
    followed. So they must cover the set, unless the camera moves, which it rarely does from above.
    """
    labels = single_poses(propagated)
    camera_moves = any(propagated.finding(c).get("camera_moves") for c, _ in labels.row_places)
    keeps_direction = (
        rotation_spread(normalize(propagated, labels), MIN_UPRIGHT_SHARE) < MAX_TILT_DEG
    )
    is_upright = keeps_direction and (camera_moves or covers_set(propagated))
    if is_upright:
        write_line(
            "the subject keeps its direction, so it is learned upright; if it may face any "
            "direction, add --cfg-options rotation=180"
        )
    return UPRIGHT_ROTATION_DEG if is_upright else 180


def _has_turned(pose: Array, labels: Array) -> bool:
    """Return whether a pose faces the other way than all labels, and is not just bent otherwise."""
    return bool((find_mirrored(pose, labels) & find_mirrored(pose, labels, upright=True)).all())


def _transition(store: FrameStore, first: FrameId, second: FrameId) -> Transition | None:
    (clip, start), (other, stop) = first, second
    # where the keyframes of two labels meet, they are up to two steps apart
    if clip != other or stop - start > 2 * MAX_KEYFRAME_STEP:
        return None
    return estimate_transition([store.image(clip, t) for t in range(start, stop + 1)])


def _describe_backbone(recipe: Recipe) -> dict[str, Any]:
    node = dict(recipe.model.get(FEATURES, {"backbone": DEFAULT_BACKBONE})["backbone"])
    # The recipe's layers and size suit its own backbone; another is used as it was given.
    for key in ("layers", "input_size"):
        if FEATURES not in recipe.chosen or f"propagation_{key}" in recipe.options:
            node[key] = recipe.cfg[f"propagation_{key}"]
    return node


@torch.no_grad()
def _encode(backbone: Any, image: Array) -> Tensor:
    maps: Tensor = need(as_encoding(backbone(to_batch([image]))), "maps")
    return maps[0].float().cpu()


def _pixel_patches(image: Array) -> Tensor:
    """Return the colours (C, h, w) around each pixel of a small copy of an image (S, S, 3)."""
    small = F.adaptive_avg_pool2d(torch.from_numpy(image).movedim(-1, 0) / 255, GRID_SIZE)
    padded = F.pad(small, [PATCH_SIZE // 2] * 4, mode="replicate")
    return F.unfold(padded, PATCH_SIZE).view(-1, GRID_SIZE, GRID_SIZE)


def _warn_of_lost_points(labels: Labels, found: Array) -> None:
    is_lost = np.isnan(found).all(axis=(0, 2)) & np.isfinite(labels.xy).any(axis=(0, 2))
    if is_lost.any():
        message = (
            "{names} could not be followed, and will get low scores. Label another frame, or "
            "widen the crops if they cut it off."
        )
        names = ", ".join(np.array(labels.names)[is_lost])
        write_line(Finding("lost_keypoints", message, names=names))


def _warn_of_whole_frames(store: FrameStore, labels: Labels) -> None:
    message = "only the labelled subject is learned; any other counts as background."
    write_line(Finding("single_subject", message, "note"))
    extent = np.ma.masked_invalid(normalize(store, labels)).ptp(axis=1).max()
    if 0 < extent < MIN_POSE_EXTENT:
        message = (
            "the subject is too small in these whole frames for its labels to be followed well. "
            "Prepare the recording with its automatic crop, or label more frames."
        )
        write_line(Finding("small_subject", message))


def propagate_keypoints(
    features: Tensor,
    transitions: Sequence[Transition | None],
    labels: Tensor,
    masks: Tensor | None = None,
) -> Tensor:
    """Return the keypoints (T, J, 2) of all keyframes; NaN where they are hidden or uncertain.

    Args:
        features: (T, C, h, w), on the CPU.
        transitions, masks: as for `PointTracker`.
        labels: (T, J, 2), NaN where there is none. Labelled keyframes are returned as they are.
    """
    features = features - features.mean(dim=(0, 2, 3), keepdim=True)
    tracker, count = PointTracker(features, transitions, masks), labels.shape[1]
    num_given = labels.isfinite().all(dim=-1).sum(dim=1)
    is_labelled = num_given > 0
    frame = _choose_spread_pose(labels)
    # If only the near legs are labelled, the far ones must be followed too, to tell them apart.
    twins = find_twins(tracker.looks[frame], tracker.on_mask[frame], labels[frame])
    starts = torch.cat((labels, labels.new_full((len(labels), *twins.shape), torch.nan)), dim=1)
    starts[frame, count:] = twins
    found = tracker.follow(starts)
    xy = torch.where(starts.isfinite(), starts, found.xy)
    xy[:, starts[..., 0].isnan().all(dim=0)] = torch.nan

    is_kept = ((found.mass >= MIN_MASS) & (found.likeness >= MIN_MATCH))[:, :count]
    references = features[is_labelled], labels[is_labelled]
    distances = torch.stack(list(map(_measure_mask_distance, tracker.on_mask, xy[:, :count])))
    is_beside = ((distances > MAX_LABEL_DISTANCE) & labels[..., 0].isfinite()).any(dim=0)
    is_kept &= (distances <= MAX_MASK_DISTANCE) | is_beside
    for t in range(len(xy)):
        is_kept[t] &= _returns_to_label(features[t], found.xy[t, :count], *references)
    shows_pose = is_kept.sum(dim=1) >= MIN_FOUND_SHARE * num_given[is_labelled].min()
    xy, passing = pass_crossings(tracker, starts, xy, frame, count)
    on_limbs = [point for limbs in passing for pair in limbs for point in pair if point < count]
    is_kept[:, on_limbs] = shows_pose[:, None]
    xy = torch.where(is_kept[..., None], xy[:, :count], torch.nan)
    xy[is_labelled] = labels[is_labelled]
    return xy


def _measure_mask_distance(on_mask: Tensor, xy: Tensor) -> Tensor:
    """Return how far points (J, 2) are from a mask (G, G) of `PointTracker`."""
    return torch.where(on_mask > on_mask.max() / 4, cell_distances(xy), torch.inf).amin(dim=(1, 2))


def _choose_spread_pose(labels: Tensor) -> int:
    """Return the labelled keyframe in which the most points are far from all others."""
    distances = (labels[:, :, None] - labels[:, None]).norm(dim=-1)
    nearest = torch.where(distances > 0, distances, 1).amin(dim=2).sqrt()
    return int((nearest * labels[..., 0].isfinite()).sum(dim=1).argmax())


def _returns_to_label(features: Tensor, xy: Tensor, references: Tensor, labels: Tensor) -> Tensor:
    """Return which points (J,) of a keyframe, matched back, are found at one of their labels."""
    weights = fit_readout(features[None], xy[None], HEATMAP_DEVIATION, RIDGE_PENALTY)
    heatmaps = apply_readout(references, weights, GRID_SIZE)
    at_label = torch.where(cell_distances(labels) < TOLERANCE, heatmaps, -torch.inf)
    return at_label.amax(dim=(0, 2, 3)) > MIN_RETURN * heatmaps.amax(dim=(0, 2, 3))
