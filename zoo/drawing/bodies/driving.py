"""Turn the joints of a clip into poses of the person in a picture."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np
import torch
from torch import Tensor

from components.ops.confidence import MIN_SCORE
from components.ops.image import windows
from registry.contract import Landmarks, need
from registry.findings import Finding, warn
from registry.type_aliases import Array
from zoo.drawing.bodies.finding import PersonFinder
from zoo.drawing.bodies.geometry import MIN_CONFIDENCE, has_hips, is_shown, measure_size
from zoo.drawing.bodies.placing import place_as_driver, place_on_own_ground
from zoo.drawing.bodies.retargeting import complete_joints, lower_lost_arms, turn_bones
from zoo.tracking.people.anatomy import (
    FOREARMS,
    HANDS,
    JOINTS,
    NECK,
    SHOULDERS,
    USUAL_DEPTHS,
)
from zoo.tracking.people.skeleton import (
    LEG_BONES,
    TRUNK_BONE,
    Skeleton,
    find_bones,
)

USUAL_FPS = 25.0
MAX_BUILD_RATIO = 1.25  # between two measures of one person's legs, relative to the trunk
SIZE_TOLERANCE = 0.08  # a smaller change of size is an error of measurement
MIN_FRONTAL_FACING = 0.3
MAX_REMEMBERED_FRAMES = 250
# Metres around the joints, for what the hands hold and for the background's pattern.
STAGE_MARGIN = 0.85
LOST = Finding(
    "lost_person",
    "no person is found in some frames of the clip. Their poses follow from the frames around.",
)


@dataclass(frozen=True, slots=True)
class ClipJoints:
    """The joints of one person in a clip.

    Attributes:
        xy: (T, 15, 2) in pixels from the frame's corner; NaN where they are unknown. Some frame
            must have the neck and the shoulders.
        size: width and height of the frames.
        fps: their number per second.
        camera: (T - 1, 2, 3), where the background of each frame lies in the next; None if still.
        is_own_scene: the picture that it drives shows the same place, and a person of that look.
        home_frame: in which that picture's person stands in their own place; None for any.
        is_mirrored: whether that person is drawn mirrored; None to decide it by these joints.
    """

    xy: Array
    size: tuple[float, float]
    fps: float = USUAL_FPS
    camera: Array | None = None
    is_own_scene: bool = False
    home_frame: int | None = None
    is_mirrored: bool | None = None

    @classmethod
    def of_poses(cls, poses: Landmarks) -> ClipJoints:
        """Return those of T poses of whole pictures, as ``PersonFinder`` gives them."""
        width, height = (2 * need(poses, "extra.half_size")[0]).tolist()
        return cls(to_known_pixels(poses), (width, height))


def to_known_pixels(poses: Landmarks) -> Array:
    """Return the joints (T, 15, 2) of poses in pixels from the corner; NaN if they are not seen."""
    is_known = is_shown(poses) & (need(poses, "extra.confidence") > MIN_CONFIDENCE)
    is_known[:, [NECK, *SHOULDERS]] = True  # all else hangs on these
    xy = (poses.xy + 1) * need(poses, "extra.half_size")[:, None]
    return np.asarray(xy.where(is_known[..., None], torch.nan).detach().cpu().double())


def retarget_clip(source: Landmarks, clip: ClipJoints, absolute: bool = False) -> Landmarks:
    """Return the T poses that a picture's person takes, for ``motions/body_parts``.

    Args:
        source: the pose of the picture, as ``PersonFinder`` gives it.
        clip: what drives it.
        absolute: the person takes the place and the size of the clip's, whose frames are fitted
            into the picture. They also do so if the clip shows that scene, and that build.
    """
    own_xy = to_known_pixels(source)[0]
    size = 2 * need(source, "extra.half_size")[0].cpu().double().numpy()
    clip = replace(clip, xy=lower_lost_arms(clip.xy, clip.size[1], clip.fps))
    fitted = (clip.xy - np.divide(clip.size, 2)) * (size / clip.size).min() + size / 2
    facing = need(source, "extra.facing")[0].tolist()
    theirs = fitted if absolute or clip.is_own_scene else clip.xy
    posed = turn_bones(own_xy, theirs, clip.fps, facing[0], clip.is_mirrored)
    is_mirrored, scales = posed.is_mirrored, np.ones(len(clip.xy))
    has_legs = all(np.isfinite(find_bones(xy)[:, LEG_BONES]).any() for xy in (own_xy[None], fitted))
    if clip.is_own_scene and (not has_legs or _have_one_build(posed.own, posed.driver)):
        # Its joints already have the picture's proportions, and say more than their bones do.
        xy, is_mirrored = complete_joints(fitted, own_xy), False
        scales = posed.driver.sizes / posed.own.sizes[0]
        scales = 1 + (scales - 1) * (np.abs(scales - 1) / SIZE_TOLERANCE - 1).clip(0, 1)
    elif absolute:
        xy, scales = place_as_driver(posed, fitted)
    else:
        timing = clip.fps, clip.camera, clip.home_frame
        xy, scales[:] = place_on_own_ground(posed, own_xy, clip.xy, *timing, size[0])

    like = source.xy
    is_known = like.new_tensor(np.isfinite(xy[..., 0])) > 0
    score = torch.where(is_known, 1.0, MIN_SCORE).to(like)
    extra = {
        "confidence": score,
        "scale": like.new_tensor(scales),
        "width": like.new_tensor(posed.widths),
        "mirrored": like.new_full((len(xy),), is_mirrored),
        "depths": _choose_depths(source).expand(len(xy), -1),
        "half_size": source.extra["half_size"].expand(len(xy), -1),
    }
    normalized = like.new_tensor(2 * xy / size - 1).where(is_known[..., None], like)
    return Landmarks(xy=normalized, score=score, extra=extra)


def _have_one_build(first: Skeleton, second: Skeleton) -> bool:
    legs = [each.lengths[LEG_BONES].sum() / each.lengths[TRUNK_BONE] for each in (first, second)]
    return bool(max(legs) / min(legs) < MAX_BUILD_RATIO)


def _choose_depths(source: Landmarks) -> Tensor:
    """Return the order (1, P) of the parts. A picture cannot turn, so it is the picture's own.

    The hands of somebody who faces the camera pass in front of the body, wherever they rest.
    """
    depths = need(source, "extra.depths").clone()
    if source.extra["facing"][0, 1] > MIN_FRONTAL_FACING:
        lower_arms = [*FOREARMS, *HANDS]
        depths[:, lower_arms] = depths[:, lower_arms].clamp_min(0) + depths.new_tensor(
            [USUAL_DEPTHS[part] for part in lower_arms]
        )
    return depths


class ClipDriver:
    """Follows one person through the frames (T, 3, H, W) of all its calls, and returns the poses.

    The skeleton is fitted to the frames so far, so one call with the whole clip is best.

    Args:
        finder: finds that person.
        source_pose: that of the picture.
        absolute: see `retarget_clip`.
    """

    def __init__(self, finder: PersonFinder, source_pose: Landmarks, absolute: bool) -> None:
        self._finder, self._source_pose, self._absolute = finder, source_pose, absolute
        self._last: Landmarks | None = None
        self._drawn: Tensor | None = None  # the neck of the last pose
        self._is_mirrored: bool | None = None  # as in the first frames that show somebody
        self._xy = np.empty((0, len(JOINTS), 2))

    @torch.no_grad()
    def __call__(self, frames: Tensor) -> Landmarks:
        xy = np.full((len(frames), len(JOINTS), 2), np.nan)
        for t, frame in enumerate(frames.split(1)):
            self._last = self._finder.follow(frame, self._last)
            if self._last is not None:
                xy[t] = to_known_pixels(self._last)[0]
        if np.isnan(xy[:, NECK]).any():
            warn(LOST, stacklevel=3)
        self._xy = np.concatenate((self._xy[-MAX_REMEMBERED_FRAMES:], xy))
        clip = ClipJoints(
            self._xy, (frames.shape[3], frames.shape[2]), is_mirrored=self._is_mirrored
        )
        if np.isnan(self._xy).all():  # the picture stays as it is
            own = ClipJoints.of_poses(self._source_pose)
            clip = ClipJoints(own.xy.repeat(len(frames), axis=0), own.size, is_own_scene=True)
        poses = retarget_clip(self._source_pose, clip, self._absolute)
        if not clip.is_own_scene:
            self._is_mirrored = bool(poses.extra["mirrored"][0])
        if self._drawn is not None and not self._absolute:  # no jump between two batches
            poses.xy[..., 0] += (self._drawn - poses.xy[-len(frames) - 1, NECK])[0]
        self._drawn = poses.xy[-1, NECK]
        return select_poses(poses, slice(-len(frames), None))


def find_stage(source: Landmarks, poses: Landmarks) -> tuple[int, int, int, int]:
    """Return the left, top, width and height of the pixels that a person needs for some poses."""
    half = need(source, "extra.half_size")[0]
    xy = (torch.cat((source.xy, poses.xy)).flatten(0, 1) + 1) * half
    metre = measure_size(source.xy * half, has_hips(source)) * poses.extra["scale"].max().clamp(1)
    corners = torch.stack(
        (xy.amin(dim=0) - STAGE_MARGIN * metre, xy.amax(dim=0) + STAGE_MARGIN * metre)
    )
    (left, top), (right, bottom) = corners.clamp(0 * half, 2 * half).round().long().tolist()
    return left, top, right - left, bottom - top


def crop_poses(poses: Landmarks, box: Sequence[int]) -> Landmarks:
    """Return poses of a picture as those of a box of it: left, top, width and height in pixels."""
    half, (corner, size) = need(poses, "extra.half_size"), poses.xy.new_tensor(box).split(2)
    scale, shift = 2 * half[0] / size, 2 * (half[0] - corner) / size - 1
    extra = {**poses.extra, "half_size": (size / 2).expand_as(half)}
    if "window" in extra:
        to_box = torch.cat((scale.diag(), shift[:, None]), dim=1)
        extra["window"] = torch.stack([windows.compose(to_box, each) for each in extra["window"]])
    return replace(poses, xy=poses.xy * scale + shift, extra=extra)


def select_poses(poses: Landmarks, rows: slice) -> Landmarks:
    """Return some of the poses of `retarget_clip`."""
    extra = {name: values[rows] for name, values in poses.extra.items()}
    return Landmarks(xy=poses.xy[rows], score=need(poses, "score")[rows], extra=extra)


def join_poses(poses: Sequence[Landmarks]) -> Landmarks:
    """Return some poses as one batch, without their heatmaps."""
    extra = {name: torch.cat([pose.extra[name] for pose in poses]) for name in poses[0].extra}
    xy, score = (torch.cat([getattr(pose, name) for pose in poses]) for name in ("xy", "score"))
    return Landmarks(xy=xy, score=score, extra=extra)
