"""Cut-out parts, with the generator's own joints and masks, against the frames that it draws."""

from dataclasses import replace

import numpy as np
import pytest
import torch
from torch.nn import functional as F

from components.data.synthetic.figures.drawing import FAR
from components.data.synthetic.figures.skeleton import read_skeleton
from components.datasets.figures import Figures
from components.ops.confidence import MIN_SCORE
from components.ops.image import windows
from registry.contract import Batch, Landmarks, Outputs
from registry.errors import ConfigError
from zoo.drawing.bodies.colours import refine_by_colour
from zoo.drawing.bodies.geometry import trust_moved
from zoo.drawing.bodies.limits import find_covered_arms, find_limits
from zoo.drawing.bodies.part_maps import Parts
from zoo.drawing.parts.datasets.body_parts import BodyParts as PartsOfFigures
from zoo.drawing.parts.datasets.body_parts import draw_part_depths
from zoo.drawing.parts.decoders.cutouts import Cutouts
from zoo.drawing.parts.losses.body_parts import BodyParts as PartsLoss
from zoo.drawing.parts.motions.body_parts import BodyParts
from zoo.tracking.people import anatomy

SIZE = 96
STILL = ((0, 0),) * 3
# It faces the camera, and swings its arms and legs sideways.
LIMITS = (
    *((joint, STILL) for joint in ("pelvis", "spine", "skull", "left_collar", "left_knee")),
    ("left_shoulder", ((0, 0), (0, 0), (10, 130))),
    ("left_elbow", ((0, 0), (0, 0), (0, 70))),
    ("left_hip", ((0, 0), (0, 0), (0, 40))),
)
# In metres, with y down.
STANDING = torch.tensor(
    [
        *((-0.1, 0.85), (-0.1, 0.43), (-0.1, 0), (0.1, 0), (0.1, 0.43), (0.1, 0.85)),
        *((-0.25, 0.05), (-0.2, -0.2), (-0.175, -0.48), (0.175, -0.48), (0.2, -0.2), (0.25, 0.05)),
        *((0, -0.55), (0, -0.79), (0, -0.68)),
    ]
)
PICTURE = torch.zeros(1, 3, 200, 200)


def make_pose(xy, half_size=(100.0, 100.0), hidden=(), **extra):
    score = torch.ones(1, len(anatomy.JOINTS))
    score[:, list(hidden)] = MIN_SCORE
    extra = {"half_size": torch.tensor([half_size]), "confidence": score, **extra}
    return Landmarks(xy=xy[None], score=score, extra=extra)


def observe(figures, index):
    """Return the image, the mask, the pose and the parts of a frame, as the generator has them."""
    frame = figures.render(index)
    owners = {joint: k for k, part in enumerate(anatomy.PARTS) for joint in part.turns_with}
    by_joint = [owners.get(name, 0) for name in figures.joint_names]
    depths = torch.from_numpy(draw_part_depths(figures.place(index), by_joint, (SIZE, SIZE)))
    mask = torch.from_numpy(frame.identities == 1)
    shown = F.one_hot(depths.argmax(dim=0), len(depths)).movedim(-1, 0) * mask
    xy = (torch.from_numpy(frame.xy[0]) + 0.5) * 2 / SIZE - 1
    pose = Landmarks(xy=torch.cat((xy, xy[12:].mean(dim=0, keepdim=True)))[None])
    whole = torch.eye(2, 3)[None]
    image = torch.from_numpy(frame.image).movedim(-1, 0)[None] / 255
    return image, mask, pose, Parts(shown[None].float(), (depths > FAR)[None].float(), whole)


def move(point, motion, part):
    """Return where a point of the source goes with a part."""
    return windows.apply(windows.invert(motion.extra["affines"][0, part]), point)


@pytest.mark.parametrize("clip", range(3))
def test_moved_parts_cover_the_figure_of_another_frame_in_its_colours(clip):
    options = {"view": "studio", "figures": (1, 1), "limits": LIMITS, "figure_size": (0.6, 0.7)}
    figures = Figures(image_size=SIZE, frames_per_clip=21, **options)
    source, old_mask, old_pose, parts = observe(figures, 21 * clip)
    target, mask, pose, _ = observe(figures, 21 * clip + 20)
    decoder = Cutouts()
    drawn = decoder.decode(decoder.encode(source, parts), BodyParts()(source, pose, old_pose))

    def iou(found):
        return (found & mask).sum() / (found | mask).sum()

    assert iou(drawn[0, 3] > 0.5) > 0.8 > iou(old_mask) + 0.1
    errors = [(image[:, :3] - target).abs()[0, :, mask].mean() for image in (drawn, source)]
    assert errors[0] < 0.75 * errors[1]


def test_a_dragged_wrist_takes_its_forearm_and_hand_along_and_nothing_else():
    dragged = STANDING.clone()
    dragged[11] = torch.tensor([0.455, -0.2])  # as far from the elbow as before
    motion = BodyParts()(PICTURE, make_pose(dragged), make_pose(STANDING))
    is_still = (motion.extra["affines"][0] - torch.eye(2, 3)).abs().amax(dim=(1, 2)) < 1e-4
    assert (~is_still).nonzero()[:, 0].tolist() == [anatomy.FOREARMS[1], anatomy.HANDS[1]]
    for part in (anatomy.FOREARMS[1], anatomy.HANDS[1]):
        torch.testing.assert_close(move(STANDING[11], motion, part), dragged[11], atol=2e-3, rtol=0)


def test_an_unsure_joint_counts_once_it_is_dragged():
    found, dragged = make_pose(STANDING, hidden=(6, 11)), STANDING.clone()
    dragged[11, 0] += 0.2
    edited = trust_moved(replace(found, xy=dragged[None]), found)
    assert edited.extra["confidence"][0, [6, 11]].tolist() == pytest.approx([MIN_SCORE, 1])
    other = make_pose(dragged, hidden=(11,))
    assert trust_moved(other, found) is other


def test_a_hidden_arm_is_the_mirror_image_of_the_other():
    areas = torch.ones(1, len(anatomy.PARTS))
    areas[0, anatomy.FOREARMS[1]] = 0.1
    source = make_pose(STANDING, areas=areas, facing=torch.tensor([[0.0, 1.0]]))
    motion = BodyParts()(PICTURE, make_pose(STANDING), source)
    assert motion.extra["donors"][0, anatomy.FOREARMS].tolist() == [anatomy.FOREARMS[0]] * 2
    mirror = torch.tensor([[-1.0, 0, 0], [0, 1, 0]])
    actual = motion.extra["affines"][0, anatomy.FOREARMS[1]]
    torch.testing.assert_close(actual, mirror, atol=1e-3, rtol=0)


def test_legs_that_the_pose_lacks_go_with_the_trunk():
    shifted = STANDING + torch.tensor([0.2, 0.0])
    shifted[[0, 1, 4, 5]] = -0.9
    motion = BodyParts()(PICTURE, make_pose(shifted, hidden=(0, 1, 4, 5)), make_pose(STANDING))
    ankle = move(STANDING[0], motion, anatomy.SHINS[0])
    torch.testing.assert_close(ankle, STANDING[0] + torch.tensor([0.2, 0.0]), atol=1e-3, rtol=0)


def test_what_a_picture_cannot_give_is_named():
    areas, front = torch.ones(1, len(anatomy.PARTS)), torch.tensor([[0.0, 1.0]])
    source = make_pose(STANDING, areas=areas, facing=front)
    assert not [*find_limits(source, make_pose(STANDING, facing=torch.tensor([[0.6, 0.8]])))]
    [turn] = find_limits(source, make_pose(STANDING, facing=torch.tensor([[1.0, 0.0]])))
    assert "turned by about 90 degrees" in turn
    [leaves] = find_limits(source, make_pose(STANDING + torch.tensor([1.2, 0])))
    assert "out of the picture" in leaves
    headless_areas = areas * (torch.arange(12) != 1)
    [headless] = find_limits(make_pose(STANDING, areas=headless_areas, facing=front), source)
    assert "much of the head" in headless
    raised = STANDING.clone()
    raised[11, 1] = -0.4
    [hidden] = find_limits(
        make_pose(STANDING, hidden=(11,), areas=areas, facing=front), make_pose(raised)
    )
    assert "hides the left forearm" in hidden
    areas[0, anatomy.SHINS] = 0
    [missing] = find_limits(source, make_pose(STANDING))
    assert "shows the shins" in missing
    assert not [*find_limits(source, make_pose(STANDING, hidden=anatomy.ANKLES))]


def test_a_forearm_that_is_moved_behind_the_trunk_is_named():
    in_front = torch.tensor([anatomy.USUAL_DEPTHS])
    standing, across = STANDING[None], STANDING[None].clone()
    across[0, 11] = STANDING[8]  # the left hand reaches for the right shoulder
    [covered] = find_covered_arms(standing, across, -in_front)
    assert "left forearm lies behind the body" in covered
    assert not [*find_covered_arms(standing, across, in_front)]
    assert not [*find_covered_arms(standing, standing + 0.2, -in_front)]
    assert not [*find_covered_arms(across, across + 0.01, -in_front)]  # it was there before


def test_a_thumb_that_the_network_has_missed_joins_its_hand_by_its_colour():
    image, is_hand = torch.zeros(1, 3, 32, 32), torch.zeros(32, 32, dtype=torch.bool)
    is_hand[16:26, 10:20] = True
    image[0, 0, is_hand] = image[0, 0, 11:16, 12:14] = 0.8
    logits = torch.stack((torch.zeros(32, 32), torch.where(is_hand, 4.0, -1.5)))[None]
    assert torch.equal(refine_by_colour(logits, image)[0].argmax(dim=0) == 1, image[0, 0] > 0)


def test_the_labels_agree_with_the_figure_and_cost_nothing_with_exchanged_sides():
    figures = Figures(image_size=SIZE, view="studio", figures=(1, 1), limits=LIMITS, clips=2)
    item = PartsOfFigures(figures=[figures]).sample(1, np.random.default_rng(0))
    assert item["facing"][1] > 0.9
    columns, rows = np.rint((item["keypoints"][[1, 4]] + 1) * SIZE / 2 - 1.5).astype(int).T
    assert item["parts"][rows - 2, columns + 1].tolist() == [1 + k for k in anatomy.THIGHS]

    extra = {name: torch.as_tensor(item[name])[None] for name in ("parts", "shapes", "depths")}
    extra |= {name: torch.as_tensor(item[name])[None] for name in ("inside", "facing")}
    xy = torch.as_tensor(item["keypoints"])[None]
    batch = Batch(keypoints=xy, visible=torch.ones(1, 14), extra=extra)
    labels = torch.where(extra["parts"] > 12, 0, extra["parts"]).long()
    found = extra | {
        "parts": 20.0 * F.one_hot(labels, 13).movedim(-1, 1),
        "shapes": (extra["shapes"] / 255).logit(1e-4),
        "inside": 40 * extra["inside"] - 20,
    }
    right = Outputs(landmarks=Landmarks(xy=xy), extra=found)
    joints, parts = [5, 4, 3, 2, 1, 0, *range(6, 14)], [*range(8), 9, 8, 11, 10]
    exchanged = {name: found[name][:, parts] for name in ("shapes", "depths")}
    exchanged["parts"] = found["parts"][:, [0, *(1 + k for k in parts)]]
    exchanged["inside"] = found["inside"][:, joints]
    both = Outputs(landmarks=Landmarks(xy=xy[:, joints]), extra=found | exchanged)
    loss = PartsLoss()
    assert loss(both, batch) == pytest.approx(loss(right, batch))
    assert loss(replace(both, landmarks=right.landmarks), batch) > 5 * loss(right, batch)


def test_a_skeleton_adds_to_its_base_and_a_limb_may_be_missing(tmp_path):
    file = tmp_path / "tailed.yaml"
    tail = "{joints: [pelvis, spine], span: [-3, 0], widths: 0.05, probability: 0.5}"
    file.write_text(f"base: person\nlimbs:\n  tail: {tail}\n")
    usual = len(read_skeleton("person").limbs)
    figures = Figures(image_size=32, skeleton=str(file), figures=(1, 1))
    assert {len(figures.place(index).figure) for index in range(8)} == {usual, usual + 1}
    file.write_text("base: cat")
    with pytest.raises(ConfigError, match="base is 'cat'"):
        read_skeleton(str(file))
