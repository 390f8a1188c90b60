"""Notice that a run subtracts backgrounds which a moving camera has made useless."""

from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import torch

from components.data.motion.camera import MAX_STATIC_SHIFT, camera_motion, keeps_its_scene
from components.data.motion.foreground import downscale
from components.training.fit_encoder import is_frames
from registry.data.loader import LazyDatasets, collate, evenly_spaced, to_batch, training_items
from registry.findings import Finding
from registry.framing import unwrap_dataset
from registry.roles import TRANSFORMS
from registry.subjects import has_training_masks
from registry.type_aliases import Array

NUM_CAMERA_FRAMES = 7
MAX_SWAY = 0.02  # of the width; before a plain wall, a swaying subject has all the corners
PREPARE_HINT = (
    "Run `keypoint-zoo prepare video RECORDING --out FOLDER`, which draws the "
    "subject's masks, and train on that folder."
)


def moves_without_masks(frames: Any) -> bool:
    """Return whether the camera moves in a clip that has no masks to learn from.

    Unless a finder has recorded that, it is measured in the longest clip.
    """
    if not is_frames(frames):
        return False
    if any(findings := frames.findings()):
        return any(each.get("camera_moves") and not has_training_masks(each) for each in findings)
    clips = [indices for _, indices in frames.clip_ranges()]
    longest = max(range(len(clips)), key=lambda clip: len(clips[clip]))
    if frames.has_moving_crop(longest):  # its background moves in any case
        return False
    return camera_moves(frames.image, clips[longest])


def camera_moves(read: Callable[[int], Array], indices: Sequence[int]) -> bool:
    """Return whether the background shifts within a sample of a clip's frames (H, W, 3)."""
    chosen = (indices[i] for i in evenly_spaced(len(indices), NUM_CAMERA_FRAMES))
    images = np.stack([downscale(read(index)) for index in chosen])
    limit = MAX_SWAY if keeps_its_scene(images) else MAX_STATIC_SHIFT
    return camera_motion(images) > limit


def describe_subtraction(module: Any, datasets: LazyDatasets) -> Finding | None:
    """Return a warning if a loss or a transform needs masks that it does not get; else nothing.

    Args:
        module: a run's ``TrainModule``.
        datasets: those of that run.
    """
    losses = module.losses.items()
    parts = [f"losses.{name}" for name, loss in losses if any(map(_subtracts, loss.modules()))]
    parts += [
        f"data.transforms.{i}" for i, each in enumerate(module.transforms) if _subtracts(each)
    ]
    frames = unwrap_dataset(datasets("train"))
    if not is_frames(frames):
        return None
    if not parts:
        return _describe_flow_mask(module, frames)
    cure = ""
    if moves_without_masks(frames):
        cure = PREPARE_HINT
    elif any(finding.get("camera_moves") for finding in frames.findings()):
        cure = _find_lost_masks(module, datasets)
    message = "the camera moves, so {parts} will take background for the subject. {cure}"
    return Finding("masks_needed", message, parts=", ".join(parts), cure=cure) if cure else None


def _describe_flow_mask(module: Any, frames: Any) -> Finding | None:
    flow_mask = TRANSFORMS.get("transforms/flow_mask")
    if not any(isinstance(each, flow_mask) for each in module.transforms):
        return None
    clip, longest = max(frames.clip_ranges(), key=lambda pair: len(pair[1]))
    if not camera_moves(frames.image, longest):
        return None
    message = (
        "the camera or the crop moves in {clip}, so transforms/flow_mask will send landmarks to "
        "the background. Use clips of a static camera with a fixed crop, or train discovery_pose."
    )
    return Finding("static_camera_needed", message, clip=clip)


def _subtracts(part: Any) -> bool:
    reads = getattr(part, "reads", ())  # a user's transform may mean something else by it
    reads_scene = isinstance(reads, (tuple, list, set, frozenset)) and "batch.scene" in reads
    return reads_scene or getattr(part, "subtracts_background", False) is True


def _find_lost_masks(module: Any, datasets: LazyDatasets) -> str:
    """Return what keeps a set's masks from the parts that subtract, with the cure."""
    items = training_items(datasets, seed=0)
    arrays = collate([items[0], items[1]])
    if "finder_mask" not in arrays:
        return "data.train does not pass on the set's masks. Use datasets/frames itself."
    device: torch.device = next(module.parameters()).device
    for count, transform in enumerate(module.transforms, 1):
        if _subtracts(transform):
            break
        if to_batch(arrays, device, module.transforms[:count]).finder_mask is None:
            return (
                f"{type(transform).__name__} changes the images, which drops their masks. If it "
                "moves no pixels, or moves batch.finder_mask and batch.source_finder_mask too, "
                "give its class keeps_finder_masks = True."
            )
    return ""
