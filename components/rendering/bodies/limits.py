"""Say which poses a picture of a person cannot give."""

import math
from collections.abc import Iterator

from torch import Tensor

from components.ops.image import windows
from components.ops.segments import squared_distances
from components.rendering.bodies.anatomy import (
    HANDS,
    HEAD,
    HEAD_TOP,
    NECK,
    PARTS,
    SHINS,
    THIGHS,
    get_partner,
)
from components.rendering.bodies.geometry import has_hips, is_shown, measure_size, to_unit
from registry.contract import Landmarks, need
from registry.findings import Finding

MAX_TURN_DEG = 60
MIN_FACING = 0.5  # length of a direction that is sure enough to judge a turn by
MIN_SHOWN_SHARE = 0.1  # of the area of an adult's part
MIN_HEAD_SHARE = 0.4  # of the box around an adult's head
MAX_BONE_DISTANCE = 0.25  # metres from a leg's bone, within which its foot and its clothes lie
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
    "the pose takes the person out of the picture. Give a picture with more room around them.",
)


def find_limits(source: Landmarks, pose: Landmarks) -> Iterator[Finding]:
    """Yield warnings: of a turn, of parts that the source lacks, and of leaving the picture."""
    head = PARTS[HEAD]
    is_cut_out = need(source, "extra.areas")[:, HEAD] >= MIN_HEAD_SHARE * head.length * head.width
    if (is_shown(source)[:, HEAD_TOP] & ~is_cut_out).any():
        yield HEADLESS
    if (is_shown(pose)[:, NECK] & (pose.xy[:, NECK].abs() > 1).any(dim=-1)).any():
        yield LEAVES
    if "facing" in pose.extra:
        directions = need(source, "extra.facing"), pose.extra["facing"]
        is_sure = math.prod(each.norm(dim=-1) >= MIN_FACING for each in directions)
        cosines = (to_unit(directions[0]) * to_unit(directions[1])).sum(dim=-1)
        degrees = float((cosines.clamp(-1, 1).acos().rad2deg() * is_sure).max())
        if degrees > MAX_TURN_DEG:
            yield Finding("turned_pose", TURNED, degrees=int(round(degrees, -1)))
    is_wanted = is_shown(pose) & (pose.xy.abs() <= 1).all(dim=-1)
    missing = {
        PARTS[index].name.split(maxsplit=1)[-1] + "s": None
        for index in (*HANDS, *SHINS)
        if (is_wanted[:, PARTS[index].end] & _lacks(need(source, "extra.areas"), index)).any()
    }
    if missing:
        yield Finding("missing_parts", MISSING, parts=" and ".join(missing))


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
