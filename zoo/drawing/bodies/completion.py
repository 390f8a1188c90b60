"""Complete the joints of a crop by what its body parts show."""

from collections.abc import Mapping
from dataclasses import replace

import torch
from torch import Tensor

from components.ops.confidence import MIN_SCORE
from components.ops.grid import plane
from registry.contract import Landmarks, need
from zoo.drawing.bodies.geometry import (
    MIN_SHOWN_SCORE,
    has_hips,
    measure_size,
    transform,
    turn_forearms,
)
from zoo.tracking.people.anatomy import (
    ELBOWS,
    FOREARMS,
    HANDS,
    HEAD,
    HEAD_TOP,
    NECK,
    SHOULDERS,
    UPPER_ARMS,
    WRISTS,
)

MIN_AREA = 1e-3  # of a part, in cells of its map
CROP_AREA = 4  # since it is 2 wide
GUESSED_CONFIDENCE = 0.3  # of an elbow that follows from the parts of its arm


def complete_pose(joints: Landmarks, parts: Mapping[str, Tensor]) -> Landmarks:
    """Return the pose that ``pipelines/articulated`` describes.

    Args:
        joints: (B, 14, 2) with scores and heatmaps.
        parts: the ``extra`` of ``encoders/body_parts``, and its maps as ``parts``.
    """
    shapes = parts["shapes"].detach().sigmoid().square()
    heatmaps = shapes + MIN_AREA / shapes[0, 0].numel()
    heatmaps = heatmaps / heatmaps.sum(dim=(2, 3), keepdim=True)
    cells = plane(shapes.shape[2], shapes.shape[3], like=shapes).flatten(0, 1)
    centers = heatmaps.flatten(2) @ cells
    confidence = need(joints, "score").clamp_min(2 * MIN_SHOWN_SCORE)
    score = torch.where(parts["inside"] > 0, confidence, MIN_SCORE)
    xy, confidence = _guess_elbows(joints.xy, confidence, centers)
    pose = Landmarks(
        xy=torch.cat((xy, centers[:, [HEAD]]), dim=1),
        score=_add_head(score),
        prob=torch.cat((need(joints, "prob"), heatmaps[:, [HEAD]]), dim=1),
    )

    xy = xy.detach()
    size = measure_size(xy, has_hips(pose))[:, None]
    hands = transform(turn_forearms(xy).mT, centers[:, HANDS] - xy[:, WRISTS])
    shown = parts["parts"].softmax(dim=1)
    extra = {
        "confidence": _add_head(confidence),
        "mask": 1 - shown[:, :1],
        "hands": hands / size[..., None],
        "areas": CROP_AREA * shown[:, 1:].detach().mean(dim=(2, 3)) / size.square(),
    }
    return replace(pose, extra={**parts, **extra})


def _add_head(scores: Tensor) -> Tensor:
    return torch.cat((scores, scores[:, [NECK, HEAD_TOP]].amax(dim=1, keepdim=True)), dim=1)


def _guess_elbows(xy: Tensor, confidence: Tensor, centers: Tensor) -> tuple[Tensor, Tensor]:
    """Put an unclear elbow with a clear wrist beyond the middles of its upper arm and forearm."""
    ends = (xy[:, SHOULDERS] + xy[:, WRISTS]) / 2
    guesses = centers[:, UPPER_ARMS] + centers[:, FOREARMS] - ends
    is_guessed = confidence[:, ELBOWS] < GUESSED_CONFIDENCE
    is_guessed &= confidence[:, WRISTS] > GUESSED_CONFIDENCE
    xy, confidence = xy.clone(), confidence.clone()
    xy[:, ELBOWS] = torch.where(is_guessed[..., None], guesses, xy[:, ELBOWS])
    confidence[:, ELBOWS] = torch.where(is_guessed, GUESSED_CONFIDENCE, confidence[:, ELBOWS])
    return xy, confidence
