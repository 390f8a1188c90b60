"""The motion of each part of a person, from the joints alone."""

from typing import Any, NamedTuple

import torch
from torch import Tensor, nn

from components.ops.affine import inverse
from components.ops.grid import at_least_float32, plane
from registry.contract import Landmarks, Motion
from registry.roles import MOTIONS
from registry.testing.example_inputs import Example
from zoo.drawing.bodies.geometry import (
    EPSILON,
    MIN_CONFIDENCE,
    choose_donors,
    get_half_size,
    has_hips,
    ignore_small,
    measure_size,
    to_rotation,
    to_unit,
    transform,
    turn_forearms,
)
from zoo.tracking.people.anatomy import (
    FOREARMS,
    HANDS,
    HEAD,
    HEAD_CENTER,
    HEAD_TOP,
    HIPS,
    JOINTS,
    NECK,
    PARTS,
    SHINS,
    SHOULDERS,
    THIGHS,
    TRUNK,
    UPPER_ARMS,
    USUAL_DEPTHS,
    get_partner,
)

TRUNK_JOINTS = [NECK, *SHOULDERS, *HIPS]
UPRIGHT_WEIGHT = 0.3  # of a point below the neck, which stands in for hips that are not shown
MAX_STRETCH = 1.15  # of a limb, beyond its length in the source or that of an adult's
MIN_FRONTAL_FACING = 0.5  # from which on a partner is the mirror image of a part
HAND_LEAD = 0.04  # metres along the forearm, which steady the direction of a short hand
MIN_TRUNK_STRETCH, TRUNK_TOLERANCE = 0.4, 0.07  # a smaller change of its length is noise
GRID_SIZE = 8


class _Map(NamedTuple):
    """Takes ``start`` (B, 2) of the source to ``end``, and what is around it by ``linear``."""

    linear: Tensor
    start: Tensor
    end: Tensor

    def __call__(self, xy: Tensor) -> Tensor:
        return self.end + transform(self.linear, xy - self.start)


class _Body(NamedTuple):
    """A pose in pixels: joints (B, K, 2), their weights (B, K), and pixels (B, 1) of a metre."""

    xy: Tensor
    weights: Tensor
    size: Tensor
    hands: Tensor  # (B, 2, 2), from each wrist to the middle of its hand


@MOTIONS.register_module("motions/body_parts")
class BodyParts(nn.Module):
    """Head and hands turn and shift, and the trunk and the limbs also shorten; it has no weights.

    Each part begins where the one that carries it ends, so the body cannot tear, and it keeps its
    own build. A part that the source hardly shows is taken from its partner on the other side. A
    leg without its joints moves with the trunk, and an arm hangs down.

    The poses are those of ``pipelines/articulated``. Of their ``extra``, it reads ``confidence``,
    ``hands``, ``depths``, ``scale`` and ``mirrored``, and of the source's also ``areas`` and
    ``facing``. All are optional.

    Args:
        shift_tolerance: metres by which the trunk or the head may seem to move, and stay still.
        turn_tolerance: the same in radians.

    Shapes:
        source (B or 1, 3, H, W), Landmarks (B, 15, 2) of driving, those of the source -> Motion
        with the trunk's grid. Its extra has, for the P = 12 parts of ``encoders/body_parts``:
        ``affines`` (B, P, 2, 3) from driving to source, ``donors`` (B, P), the part of the source
        that each is drawn from, and ``depths`` (B, P). Its ``joints`` (B, 15, 2) are where the
        joints are drawn, since a limb cannot reach every place. ``skirt`` (B, 2, 3) is the affine
        of a garment around both thighs
    Source: none. Related: Balakrishnan et al., Synthesizing Images of Humans in Unseen Poses (2018)
    """

    fills = ("extra.affines", "extra.donors", "extra.depths", "extra.joints", "extra.skirt")

    def __init__(self, *, shift_tolerance: float = 0.006, turn_tolerance: float = 0.04) -> None:
        super().__init__()
        self.shift_tolerance, self.turn_tolerance = shift_tolerance, turn_tolerance

    def forward(self, source: Tensor, landmarks: Landmarks, source_landmarks: Landmarks) -> Motion:
        if (count := landmarks.xy.shape[1]) != len(JOINTS):
            raise ValueError(f"motions/body_parts takes {len(JOINTS)} joints, and not {count}.")
        half, own = get_half_size(source), source_landmarks.extra
        extra, count = {**own, **landmarks.extra}, len(landmarks.xy)
        size = measure_size(source_landmarks.xy * half, has_hips(source_landmarks))[:, None]
        scale = landmarks.extra.get("scale", size.new_ones(1))[:, None]
        before = _to_body(source_landmarks, own, half, size, count)
        after = _to_body(landmarks, extra, half, scale * size, count)
        # A mirrored person is the source's mirror image, which is moved as any other source.
        mirror = 1 - 2 * landmarks.extra.get("mirrored", size.new_zeros(1))[:, None]
        axes = torch.cat((mirror, torch.ones_like(mirror)), dim=1)[:, None]
        before = before._replace(xy=axes * before.xy, hands=axes * before.hands)
        after = self._keep_still(before, after)
        donors = choose_donors(own.get("areas", size.new_ones(1, len(PARTS)))).expand(count, -1)
        is_frontal = own.get("facing", size.new_ones(1, 2))[:, 1:].abs() > MIN_FRONTAL_FACING

        maps = {TRUNK: self._move_trunk(before, after)}
        maps[HEAD] = self._move_head(before, after, maps[TRUNK])
        bones = _find_source_bones(before)
        moved = dict[int, Tensor]()
        for index in range(HEAD + 1, len(PARTS)):
            parent = PARTS[index].parent
            start = maps[TRUNK](bones[index][:, 0]) if parent == TRUNK else moved[parent][:, 1]
            carrier = maps[parent].linear
            moved[index] = _find_bone(index, start, bones[index], carrier, before, after)
            is_own = (donors[:, index] == index)[:, None]
            bone = torch.where(is_own[..., None], bones[index], bones[get_partner(index)])
            side = torch.where(is_frontal & ~is_own, -1.0, 1.0)
            maps[index] = _map_bone(index, bone, moved[index], side, before, after)

        moves = [*(maps[index] for index in range(len(PARTS))), _move_skirt(bones, moved, after)]
        affines = torch.stack([_to_affine(move, half) for move in moves], dim=1) * axes[..., None]
        affines, skirt = affines[:, :-1], affines[:, -1]
        cells = plane(GRID_SIZE, GRID_SIZE, like=affines)
        trunk = affines[:, TRUNK, None, None]
        depths = extra.get("depths", size.new_tensor([USUAL_DEPTHS])).expand(count, -1)
        depths = depths - depths[:, [TRUNK]]
        # The neck belongs to the trunk, and never hides the face.
        depths = depths.index_copy(
            1, donors.new_tensor([HEAD]), depths[:, [HEAD]].clamp_min(EPSILON)
        )
        joints = _find_drawn_joints(maps, moved, before, after) / half
        return Motion(
            grid=transform(trunk[..., :2], cells) + trunk[..., 2],
            extra={
                "affines": affines,
                "donors": donors,
                "depths": depths,
                "joints": joints,
                "skirt": skirt,
            },
        )

    def _keep_still(self, before: _Body, after: _Body) -> _Body:
        """Return the new pose without the small changes that are only errors of measurement."""
        tolerance = self.shift_tolerance * after.size[..., None]
        xy = before.xy + ignore_small(after.xy - before.xy, tolerance)
        hands = before.hands + ignore_small(after.hands - before.hands, tolerance)
        return after._replace(xy=xy, hands=hands)

    def _move_trunk(self, before: _Body, after: _Body) -> _Map:
        weights = torch.minimum(before.weights, after.weights)[:, TRUNK_JOINTS].square()
        upright = UPRIGHT_WEIGHT * (1 - weights[:, -len(HIPS) :].mean(dim=1, keepdim=True))
        weights = torch.cat((weights, upright), dim=1)[..., None]
        weights = (weights + EPSILON) / (weights + EPSILON).sum(dim=1, keepdim=True)
        points = [
            torch.cat((body.xy[:, TRUNK_JOINTS], _below(body, NECK, TRUNK)[:, None]), dim=1)
            for body in (before, after)
        ]
        start, end = ((weights * each).sum(dim=1) for each in points)
        first, second = points[0] - start[:, None], weights * (points[1] - end[:, None])
        rigid = self._make_rigid(_measure_turn(first, second), start, end, before, after)

        # A trunk that bows to the camera is shorter, but no narrower.
        old, new = (body.xy[:, NECK] - body.xy[:, HIPS].mean(dim=1) for body in (before, after))
        ratio = (new.norm(dim=-1, keepdim=True) / after.size) / (
            old.norm(dim=-1, keepdim=True) / before.size + EPSILON
        )
        has_trunk = torch.minimum(before.weights, after.weights)[:, HIPS].amin(dim=1) > 0
        change = ignore_small(ratio.clamp(MIN_TRUNK_STRETCH, 1) - 1, TRUNK_TOLERANCE)
        axis = to_unit(old)
        along = transform(rigid.linear, axis) * change * has_trunk[:, None]
        return rigid._replace(linear=rigid.linear + along[:, :, None] * axis[:, None])

    def _move_head(self, before: _Body, after: _Body, trunk: _Map) -> _Map:
        axes = [body.xy[:, [HEAD_TOP]] - body.xy[:, [NECK]] for body in (before, after)]
        start = before.xy[:, HEAD_CENTER]
        is_known = torch.minimum(before.weights, after.weights)[:, [HEAD_CENTER]] > 0
        carried = trunk(start)
        # The head of another person may sit higher or lower, and must not leave its neck.
        offset = (after.xy[:, HEAD_CENTER] - carried) * is_known
        reach = PARTS[HEAD].length / 3 * after.size
        offset = offset * (reach / offset.norm(dim=-1, keepdim=True).clamp_min(reach))
        turn = _measure_turn(*axes) * is_known
        return self._make_rigid(turn, start, carried + offset, before, after)

    def _make_rigid(
        self, turn: Tensor, start: Tensor, end: Tensor, before: _Body, after: _Body
    ) -> _Map:
        turn = ignore_small(turn, self.turn_tolerance)
        shift = ignore_small(end - start, self.shift_tolerance * after.size)
        rotation = to_rotation(torch.cat((turn.cos(), turn.sin()), dim=-1))
        return _Map((after.size / before.size)[..., None] * rotation, start, start + shift)

    def example(self, make: Example) -> tuple[Any, ...]:
        """Return inputs for ``registry.check``."""
        poses = (Landmarks(xy=0.9 * make.uniform(len(JOINTS), 2, low=-1)) for _ in range(2))
        return make.image(), *poses


def _to_body(pose: Landmarks, extra: Any, half: Tensor, size: Tensor, count: int) -> _Body:
    xy = (at_least_float32(pose.xy) * half).expand(count, -1, -1)
    weights = pose.extra.get("confidence", torch.ones_like(xy[..., 0]))
    weights = weights * (weights > MIN_CONFIDENCE)
    hands = extra.get("hands", xy.new_tensor((PARTS[HANDS[0]].length / 2, 0)))
    size = size.expand(count, -1)
    offsets = transform(turn_forearms(xy), hands.to(xy)) * size[..., None]
    return _Body(xy, weights.to(xy).expand(count, -1), size, offsets)


def _below(body: _Body, joint: int, part: int) -> Tensor:
    """Return the point (B, 2) that lies the length of a part below a joint."""
    return body.xy[:, joint] + _hang(body, part)


def _hang(body: _Body, part: int) -> Tensor:
    return body.size * body.xy.new_tensor((0, PARTS[part].length))


def _measure_turn(first: Tensor, second: Tensor) -> Tensor:
    """Return the angle (B, 1) that best turns vectors (B, N, 2) into others."""
    sine = (first[..., 0] * second[..., 1] - first[..., 1] * second[..., 0]).sum(dim=1)
    return torch.atan2(sine, (first * second).sum(dim=(1, 2)) + 1e-9)[:, None]


def _find_source_bones(body: _Body) -> dict[int, Tensor]:
    """Return both ends (B, 2, 2) of each part; where a joint is not shown, the part hangs down."""
    bones = {
        TRUNK: torch.stack((body.xy[:, NECK], _below(body, NECK, TRUNK)), dim=1),
        HEAD: body.xy[:, [NECK, HEAD_TOP]],
    }
    for index in range(HEAD + 1, len(PARTS)):
        part = PARTS[index]
        if part.parent == TRUNK:
            start = body.xy[:, part.start]
            if index in THIGHS:
                start = torch.where(body.weights[:, [part.start]] > 0, start, bones[TRUNK][:, 1])
        else:
            start = bones[part.parent][:, 1]
        end = _find_end(index, start, body)
        is_known = body.weights[:, [part.end]] > 0
        bones[index] = torch.stack((start, end.where(is_known, start + _hang(body, index))), dim=1)
    return bones


def _find_end(index: int, start: Tensor, body: _Body) -> Tensor:
    """Return the joint (B, 2) at which a part ends; for a hand, a point beyond its middle."""
    if index not in HANDS:
        return body.xy[:, PARTS[index].end]
    forearm = PARTS[PARTS[index].parent]
    along = to_unit(body.xy[:, forearm.end] - body.xy[:, forearm.start])
    return start + body.hands[:, HANDS.index(index)] + HAND_LEAD * body.size * along


def _find_bone(
    index: int, start: Tensor, source_bone: Tensor, carrier: Tensor, before: _Body, after: _Body
) -> Tensor:
    """Return both ends (B, 2, 2) of a part of a limb in the new pose."""
    part, own = PARTS[index], source_bone[:, 1] - source_bone[:, 0]
    bone = _find_end(index, start, after) - start
    longest = torch.maximum(
        own.norm(dim=-1, keepdim=True) / before.size, own.new_tensor(part.length)
    )
    longest = MAX_STRETCH * longest * after.size
    bone = bone * (longest / bone.norm(dim=-1, keepdim=True).clamp_min(longest))
    unknown = transform(carrier, own) if index in (*THIGHS, *SHINS) else _hang(after, index)
    if index in (*UPPER_ARMS, *FOREARMS, *HANDS):
        unknown = unknown.where(before.weights[:, [part.end]] > 0, own * after.size / before.size)
    return torch.stack(
        (start, start + bone.where(after.weights[:, [part.end]] > 0, unknown)), dim=1
    )


def _find_drawn_joints(
    maps: dict[int, _Map], bones: dict[int, Tensor], before: _Body, after: _Body
) -> Tensor:
    """Return where the moved parts have the joints (B, K, 2); unknown ones stay as given."""
    joints = {joint: maps[TRUNK](before.xy[:, joint]) for joint in TRUNK_JOINTS}
    joints |= {joint: maps[HEAD](before.xy[:, joint]) for joint in (HEAD_TOP, HEAD_CENTER)}
    joints |= {PARTS[index].end: bone[:, 1] for index, bone in bones.items() if index not in HANDS}
    drawn = torch.stack([joints[joint] for joint in range(len(JOINTS))], dim=1)
    return drawn.where(after.weights[..., None] > 0, after.xy)


def _map_bone(
    index: int, first: Tensor, second: Tensor, side: Tensor, before: _Body, after: _Body
) -> _Map:
    """Return the map that takes a part from one bone (B, 2, 2) to another, mirrored if side < 0."""
    scale = after.size / before.size
    axes = [bone[:, 1] - bone[:, 0] for bone in (first, second)]
    # With its round ends, a limb that points at the camera is a disc, and does not vanish.
    old, new = (
        axis.norm(dim=-1, keepdim=True) + PARTS[index].width * body.size
        for axis, body in zip(axes, (before, after))
    )
    factors = torch.cat((scale if index in HANDS else new / old, side * scale), dim=-1)
    turned_back, turned = to_rotation(axes[0]).mT, to_rotation(axes[1])
    linear = ((turned * factors[:, None])[..., None] * turned_back[:, None]).sum(dim=2)
    return _Map(linear, first.mean(dim=1), second.mean(dim=1))


def _move_skirt(bones: dict[int, Tensor], moved: dict[int, Tensor], after: _Body) -> _Map:
    """Return the map of a garment that hangs from the hips, and widens as the thighs part."""
    frames, starts = [], []
    for each in (bones, moved):
        right, left = (each[index] for index in THIGHS)
        down = (right[:, 1] - right[:, 0] + left[:, 1] - left[:, 0]) / 2
        across = to_rotation(down)[..., 1]
        gap = ((left - right).mean(dim=1) * across).sum(dim=-1, keepdim=True).abs()
        width = PARTS[THIGHS[0]].width * after.size
        frames.append(torch.stack((down + width * to_unit(down), (gap + width) * across), dim=-1))
        starts.append((right[:, 0] + left[:, 0]) / 2)
    linear = (frames[1][..., None] * inverse(frames[0])[:, None]).sum(dim=2)
    return _Map(linear, *starts)


def _to_affine(forward: _Map, half: Tensor) -> Tensor:
    """Return the inverse (B, 2, 3) of a map, in the coordinates of Landmarks."""
    linear = inverse(forward.linear)
    shift = forward.start - transform(linear, forward.end)
    return torch.cat((linear * half, shift[..., None]), dim=2) / half[:, None]
