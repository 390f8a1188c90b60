"""Read the clips of DAVIS 2016 and the joints of BADJA, and score masks and points on them.

All coordinates are pixels of a frame of `FRAME_SIZE`, with the first pixel's centre at (0, 0).
Scores are percentages, and a point that is NaN is wrong.

Legend: T frames, K landmarks, J joints.
"""

import json
from pathlib import Path

import cv2
import numpy as np
from PIL import Image
from scipy.optimize import linear_sum_assignment

from registry.type_aliases import Array

FRAME_SIZE = (640, 360)
BADJA_FRAME_SIZE = (1920, 1080)  # of the frames in which its joints were labelled
KNEES_AND_FEET = (9, 10, 13, 14, 19, 20, 23, 24)  # BADJA's numbers
NEAR = 0.2  # of the subject's size, which is the root of its area; as in BADJA's paper
THIN = 0.25  # of that size
EDGE_MARGIN = 1.25  # keeps the rounded corners of the trunk from counting as thin parts
ON_SUBJECT_PX = 5
NEIGHBOUR_POWER = 4  # so high that a joint moves with its nearest landmarks alone


def read_clip(davis: Path, clip: str) -> tuple[Array, Array]:
    """Return the frames (T, H, W, 3) uint8 and the masks (T, H, W) bool of a clip."""
    files = sorted((davis / "JPEGImages/480p" / clip).glob("*.jpg"))
    if not files:
        raise SystemExit(f"{davis} has no JPEGImages/480p/{clip}; name the folder of DAVIS 2016.")
    frames, masks = [], []
    for file in files:
        image = Image.open(file).convert("RGB")
        mask = Image.open(davis / "Annotations/480p" / clip / f"{file.stem}.png").convert("L")
        frames.append(image.resize(FRAME_SIZE, Image.Resampling.BOX))
        masks.append(mask.resize(FRAME_SIZE, Image.Resampling.NEAREST))
    return np.stack(frames), np.stack(masks) > 0


def read_joints(badja: Path, clip: str, num_frames: int) -> Array:
    """Return the joints (T, J, 2) of a clip; NaN where they are hidden or were not labelled."""
    rows = json.loads((badja / "joint_annotations" / f"{clip}.json").read_bytes())
    joints = np.full((num_frames, len(rows[0]["joints"]), 2), np.nan)
    scale = np.divide(FRAME_SIZE, BADJA_FRAME_SIZE)
    for row in rows:
        xy = (np.array(row["joints"])[:, ::-1] + 0.5) * scale - 0.5  # the file has y first
        is_visible = np.array(row["visibility"], bool)
        joints[int(Path(row["image_path"]).stem), is_visible] = xy[is_visible]
    return joints


def first_labelled_frame(joints: Array) -> int:
    """Return the first frame that has any of the joints (T, J, 2)."""
    return int(np.isfinite(joints).any(axis=(1, 2)).argmax())


def distance_to(pixels: Array) -> Array:
    """Return how far (H, W) each pixel is from the nearest one that is true."""
    return cv2.distanceTransform((~pixels).astype(np.uint8), cv2.DIST_L2, cv2.DIST_MASK_5)


def score_masks(found: Array, masks: Array) -> dict[str, float]:
    """Return the mean IoU of masks (T, H, W), and the share of the true thin parts inside them."""
    iou = (found & masks).sum(axis=(1, 2)) / (found | masks).sum(axis=(1, 2))
    thin_parts = np.stack([_find_thin_parts(mask) for mask in masks])
    return {"iou": 100 * float(iou.mean()), "thin": 100 * float(found[thin_parts].mean())}


def score_joints(found: Array, joints: Array, masks: Array) -> float:
    """Return the share of the first labelled frame's joints that are near their later labels.

    Shapes: found, joints (T, J, 2); masks (T, H, W).
    """
    first = first_labelled_frame(joints)
    is_labelled = np.isfinite(joints[..., 0])
    is_scored = is_labelled & is_labelled[first]
    is_scored[first] = False
    is_near = np.linalg.norm(found - joints, axis=-1) < _near_radii(masks)[:, None]
    return 100 * float(is_near[is_scored].mean())


def score_landmarks(landmarks: Array, joints: Array, masks: Array) -> dict[str, float]:
    """Return the scores of landmarks (T, K, 2) in the frames that have joints (T, J, 2).

    A knee or foot is *reached* if any landmark is near it, and *followed* if that is the one which
    it has for itself in the whole clip. *Carried* is `score_joints` of joints that move with their
    nearest landmarks. *On subject* is the share of the landmarks on the mask.
    """
    legs = joints[:, KNEES_AND_FEET]
    num_labels = np.isfinite(legs[..., 0]).sum()
    distances = np.linalg.norm(legs[:, :, None] - landmarks[:, None], axis=-1)
    is_near = distances < _near_radii(masks)[:, None, None]
    hits = is_near.sum(axis=0)
    own_hits = hits[linear_sum_assignment(hits, maximize=True)]
    labelled = np.flatnonzero(np.isfinite(joints).any(axis=(1, 2)))
    on_subject = [_is_on_mask(landmarks[t], masks[t]) for t in labelled]
    return {
        "followed": 100 * float(own_hits.sum() / num_labels),
        "reached": 100 * float(is_near.any(axis=-1).sum() / num_labels),
        "carried": score_joints(_carry_joints(landmarks, joints), joints, masks),
        "on-subject": 100 * float(np.mean(on_subject)),
    }


def _near_radii(masks: Array) -> Array:
    return NEAR * np.sqrt(masks.sum(axis=(1, 2)))


def _find_thin_parts(mask: Array) -> Array:
    radius = THIN * np.sqrt(mask.sum()) / 2
    core = distance_to(~mask) >= radius
    return mask & (distance_to(core) > EDGE_MARGIN * radius)


def _is_on_mask(xy: Array, mask: Array) -> Array:
    pixels = np.argwhere(mask)[:, ::-1]
    return np.linalg.norm(xy[:, None] - pixels, axis=-1).min(axis=1) <= ON_SUBJECT_PX


def _carry_joints(landmarks: Array, joints: Array) -> Array:
    first = first_labelled_frame(joints)
    distances = np.linalg.norm(joints[first, :, None] - landmarks[first], axis=-1)
    weights = (distances + 1) ** -NEIGHBOUR_POWER
    weights /= weights.sum(axis=1, keepdims=True)
    return joints[first] + weights @ (landmarks - landmarks[first])
