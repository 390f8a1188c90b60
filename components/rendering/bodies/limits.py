"""Say which poses a picture of a person cannot give."""

from __future__ import annotations

import math
from collections.abc import Iterator

from torch import Tensor

from components.rendering.bodies.anatomy import HANDS, PARTS, SHINS, get_partner
from components.rendering.bodies.geometry import is_shown, to_unit
from registry.contract import Landmarks, need
from registry.findings import Finding

MAX_TURN_DEG = 60
MIN_FACING = 0.5  # length of a direction that is sure enough to judge a turn by
MIN_SHOWN_SHARE = 0.1  # of the area of an adult's part
TURNED = (
    "the pose is turned by about {degrees} degrees from the picture, which does not show that side "
    "of the person, so the result keeps the picture's view. Give a picture that faces the same way."
)
MISSING = (
    "the pose shows the {parts}, but the picture does not, so the result lacks that. Give a "
    "picture that shows as much of the person as the pose does."
)


def find_limits(source: Landmarks, pose: Landmarks) -> Iterator[Finding]:
    """Yield a warning for a turn, and one for parts that the source lacks on both sides."""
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
