"""Say which poses a picture of a person cannot give."""

from collections.abc import Iterator

import cv2
import torch
from torch import Tensor

from components.ops.image import windows
from components.ops.segments import squared_distances
from registry.contract import Landmarks, need
from registry.findings import Finding
from zoo.drawing.bodies.geometry import (
    EDIT_TOLERANCE,
    MIN_CONFIDENCE,
    choose_donors,
    has_hips,
    is_shown,
    measure_size,
    to_unit,
)
from zoo.tracking.people.anatomy import (
    FOREARMS,
    HANDS,
    HEAD,
    HEAD_TOP,
    HIPS,
    PARTS,
    SHINS,
    SHOULDERS,
    THIGHS,
    UPPER_ARMS,
    get_partner,
)

MAX_TURN_DEG = 60
MIN_FACING = 0.5  # length of a direction that is sure enough to judge a turn by
MIN_SHOWN_SHARE = 0.1  # of the area of an adult's part
MIN_HEAD_SHARE = 0.4  # of the box around an adult's head
MAX_BONE_DISTANCE = 0.25  # metres from a leg's bone, within which its foot and its clothes lie
BORDER_TOLERANCE = 0.02  # of half the picture's side
HIDDEN = (
    "the picture hides the {parts}, or where it ends, so that cannot be drawn in its new place. "
    "Give a picture that shows it; edit --layer all shows the joints."
)
COVERED = (
    "the {parts} lies behind the body, which hides it in its new place. Move the wrist beside the "
    "body."
)
TURNED = (
    "the pose is turned by about {degrees} degrees from the picture, which does not show that side "
    "of the person, so the result may be twisted. Give a picture that faces the same way."
)
MISSING = (
    "the pose shows the {parts}, but the picture does not, so the result lacks that. Give a "
    "picture that shows as much of the person as the pose does."
)
HEADLESS = Finding(
    "missing_head",
    "much of the head is not told from the background, and will stay behind. Give a picture in "
    "which it is clearer; edit --layer all shows the mask.",
)
LEAVES = Finding(
    "leaves_picture",
    "the pose takes the person, or a limb, out of the picture. Give a picture with more room "
    "around them.",
)


def find_limits(source: Landmarks, pose: Landmarks) -> Iterator[Finding]:
    """Yield warnings: of a turn, of parts that the source lacks, and of leaving the picture."""
    head = PARTS[HEAD]
    is_cut_out = need(source, "extra.areas")[:, HEAD] >= MIN_HEAD_SHARE * head.length * head.width
    if (is_shown(source)[:, HEAD_TOP] & ~is_cut_out).any():
        yield HEADLESS
    is_known, was_known = (_is_known(each) for each in (pose, source))
    is_inside = (pose.xy.abs() <= 1).all(dim=-1)
    is_beyond = (pose.xy.abs() > 1 + BORDER_TOLERANCE).any(dim=-1)
    if (is_known & was_known & is_beyond & (source.xy.abs() <= 1).all(dim=-1)).any():
        yield LEAVES
    if (degrees := _measure_turn(source, pose)) > MAX_TURN_DEG:
        yield Finding("turned_pose", TURNED, degrees=int(round(degrees, -1)))

    areas, is_wanted = need(source, "extra.areas"), is_shown(pose) & is_inside
    missing = {
        PARTS[index].name.split(maxsplit=1)[-1] + "s": None
        for index in (*HANDS, *SHINS)
        if (is_wanted[:, PARTS[index].end] & _lacks(areas, index)).any()
    }
    if missing:
        yield Finding("missing_parts", MISSING, parts=" and ".join(missing))
    is_moved = is_known & is_inside & ((pose.xy - source.xy).norm(dim=-1) > EDIT_TOLERANCE)
    is_copied = choose_donors(areas) != torch.arange(len(PARTS), device=areas.device)
    hidden = [
        PARTS[index].name
        for index in (*UPPER_ARMS, *FOREARMS, *THIGHS, *SHINS)
        if (is_moved[:, PARTS[index].end] & ~is_copied[:, index] & _hides(source, index)).any()
    ]
    if hidden and not missing:
        yield Finding("hidden_limb", HIDDEN, parts=" and the ".join(hidden))


def find_covered_arms(before: Tensor, after: Tensor, depths: Tensor) -> Iterator[Finding]:
    """Yield a warning for each forearm that an edit has taken behind the trunk or the head.

    Args:
        before, after: (B, 15, 2), the joints of the pictures, and where they were drawn.
        depths: (B, P), how far each part was drawn before the trunk.
    """
    for index in FOREARMS:
        has_entered = _overlaps_body(after, index) & ~_overlaps_body(before, index)
        if (has_entered & (depths[:, index] < 0).cpu()).any():
            yield Finding("covered_limb", COVERED, parts=PARTS[index].name)


def _overlaps_body(poses: Tensor, index: int) -> Tensor:
    """Return in which poses (B,) the middle or the end of a part lies on the trunk or the head."""
    overlaps = []
    for xy in poses.detach().float().cpu().numpy():
        body = cv2.convexHull(xy[[HEAD_TOP, *SHOULDERS, *HIPS]])
        start, end = xy[[PARTS[index].start, PARTS[index].end]]
        points = (start + end) / 2, end
        overlaps.append(any(cv2.pointPolygonTest(body, point, False) > 0 for point in points))
    return torch.tensor(overlaps)


def _is_known(pose: Landmarks) -> Tensor:
    return is_shown(pose) & (pose.extra.get("confidence", 1.0) > MIN_CONFIDENCE)


def _hides(source: Landmarks, index: int) -> Tensor:
    """Return which pictures (B,) do not show a part, or not where it ends."""
    part = PARTS[index]
    is_faint = source.extra["areas"][:, index] < MIN_SHOWN_SHARE * part.length * part.width
    return is_faint | ~_is_known(source)[:, part.end]


def _measure_turn(source: Landmarks, pose: Landmarks) -> float:
    """Return the most degrees by which a pose is turned about its axis from the picture's."""
    own = need(source, "extra.facing")
    is_sure = own.norm(dim=-1) >= MIN_FACING
    if "width" in pose.extra:  # it was retargeted, and so a view from behind is no turn
        turns = pose.extra["width"].acos() - to_unit(own)[:, 1].abs().clamp_max(1).acos()
    elif "facing" in pose.extra:
        is_sure = is_sure & (pose.extra["facing"].norm(dim=-1) >= MIN_FACING)
        turns = (to_unit(own) * to_unit(pose.extra["facing"])).sum(dim=-1).clamp(-1, 1).acos()
    else:
        return 0.0
    return float((turns.abs().rad2deg() * is_sure).max())


def _lacks(areas: Tensor, index: int) -> Tensor:
    """Return which pictures (B,) show neither a part nor its partner, given their areas."""
    best = areas[:, [index, get_partner(index)]].amax(dim=1)
    return best < MIN_SHOWN_SHARE * PARTS[index].length * PARTS[index].width


def measure_stray_legs(pose: Landmarks) -> float:
    """Return the share of the legs' pixels that lie far from their bones, and would be torn off.

    It is high if the joints of both legs were found on one, as happens in a view from the side.

    Args:
        pose: that of one picture, as ``PersonFinder`` returns it.
    """
    legs = [*THIGHS, *SHINS]
    shown = need(pose, "extra.parts")[0].softmax(dim=0)[1:][legs]
    xy = windows.apply(windows.invert(pose.extra["window"][0]), pose.xy)
    bones = [(PARTS[index].start, PARTS[index].end) for index in legs]
    distances = squared_distances(xy, bones, *shown.shape[-2:])[0].sqrt()
    is_far = distances > MAX_BONE_DISTANCE * measure_size(xy, has_hips(pose))
    return float(shown[is_far].sum() / shown.sum().clamp_min(1))
