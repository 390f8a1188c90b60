"""datasets/figures: its labels against its pictures, and its poses against the files' own."""

import numpy as np
import pytest
import yaml
from scipy.spatial.transform import Rotation

from components.data.synthetic.figures.motion_capture import read_pose_files
from components.data.synthetic.figures.posing import forward_kinematics, random_pose
from components.data.synthetic.figures.skeleton import read_skeleton
from components.datasets.figures import Figures
from components.readers.lsp import LSP
from registry.errors import ConfigError
from tests.support.cases import for_each

PERSON = read_skeleton()
RNG = np.random.default_rng(0)
# A snake with a red head and a blue tail.
SNAKE = """
joints:
  middle: {at: [0, 0, 0]}
  head: {parent: middle, at: [0, 0, 1]}
  bend: {parent: middle, at: [0, 0, -0.5], limits: [[-40, 40], [-40, 40], [0, 0]]}
  tail: {parent: bend, at: [0, 0, -1]}
limbs:
  front: {joints: [middle, head], widths: 0.25}
  back: {joints: [middle, bend], widths: 0.25}
  end: {joints: [bend, tail], widths: [0.25, 0.2]}
layers:
  skin: {colours: [[0, 200, 0]], covers: {all: [0, 1]}}
  hood: {colours: [[255, 0, 0]], covers: {front: [0.8, 1]}}
  rattle: {colours: [[0, 0, 255]], covers: {end: [0.6, 1]}}
"""


def write_bvh(file, rotations, prefix="", z_up=False):
    """Write a person who stands with the arms out, in centimetres, and one frame of rotations."""
    order = []

    def node(name, offset, *children):
        x, y, z = offset
        text = "OFFSET {} {} {}".format(*((x, -z, y) if z_up else offset))
        if name is None:
            return lambda: f"End Site\n{{\n{text}\n}}\n"

        def write():
            order.append(name)
            start = "ROOT" if name == "Hips" else "JOINT"
            channels = "6 Xposition Yposition Zposition" if name == "Hips" else "3"
            inner = "".join(child() for child in children)
            return (
                f"{start} {prefix}{name}\n{{\n{text}\n"
                f"CHANNELS {channels} Zrotation Xrotation Yrotation\n{inner}}}\n"
            )

        return write

    def chain(names, offsets):
        if not names:
            return node(None, offsets[0])
        return node(names[0], offsets[0], chain(names[1:], offsets[1:]))

    arms, legs = [], []
    for side, x in (("Left", 1), ("Right", -1)):
        steps = [(17 * x, 40, 0), (28 * x, 0, 0), (25 * x, 0, 0), (9 * x, 0, 0)]
        arms.append(chain([side + n for n in ("Arm", "ForeArm", "Hand")], steps))
        steps = [(9 * x, -6, 0), (0, -43, 0), (0, -41, 0), (0, -5, 14)]
        legs.append(chain([side + n for n in ("UpLeg", "Leg", "Foot")], steps))
    head = chain(["Neck", "Head"], [(0, 48, 0), (0, 8, 0), (0, 16, 0)])
    tree = node("Hips", (0, 0, 0), node("Spine", (0, 3, 0), head, *arms), *legs)()
    angles = " ".join(str(a) for name in order for a in rotations.get(name, (0, 0, 0)))
    file.write_text(f"HIERARCHY\n{tree}MOTION\nFrames: 1\nFrame Time: 0.04\n0 0 0 {angles}\n")


def direction(joints, start, end):
    bone = joints[PERSON.names.index(end)] - joints[PERSON.names.index(start)]
    return bone / np.linalg.norm(bone)


@for_each(("prefix", "z_up"), [("", False), ("mixamorig:", False), ("", True)])
def test_the_bones_point_as_in_a_bvh_file(tmp_path, prefix, z_up):
    raised = (0, 0, -90) if z_up else (90, 0, 0)
    write_bvh(tmp_path / "a.BVH", {"LeftForeArm": raised, "RightLeg": (0, 90, 0)}, prefix, z_up)
    [pose] = np.nan_to_num(read_pose_files([tmp_path / "a.BVH"], PERSON)[0])
    joints, _ = forward_kinematics(PERSON, PERSON.rest, pose)
    for start, end, expected in [
        ("left_shoulder", "left_elbow", (1, 0, 0)),
        ("left_elbow", "left_wrist", (0, 1, 0)),
        ("right_elbow", "right_wrist", (-1, 0, 0)),
        ("right_knee", "right_ankle", (0, 0, -1)),
        ("left_knee", "left_ankle", (0, -1, 0)),
    ]:
        np.testing.assert_allclose(direction(joints, start, end), expected, atol=0.02)


def test_arrays_of_any_unit_heading_and_joint_order_give_the_same_pose(tmp_path):
    pose = random_pose(PERSON, None, np.random.default_rng(1))
    pose[0] = 0
    true, _ = forward_kinematics(PERSON, PERSON.rest, pose)
    stored = 1000 * Rotation.from_euler("y", 2).apply(true)[None, ::-1] + 50
    with_gap = np.concatenate((stored, np.nan * stored))
    np.savez(tmp_path / "a.npz", joints=with_gap, names=PERSON.names[::-1])
    [found] = np.nan_to_num(read_pose_files([tmp_path / "a.npz"], PERSON)[0])
    joints, _ = forward_kinematics(PERSON, PERSON.rest, found)
    np.testing.assert_allclose(joints, true, atol=0.03)  # metres


def test_poses_without_a_file_keep_to_the_joint_limits():
    poses = np.array([random_pose(PERSON, None, RNG) for _ in range(200)])
    for side in ("left", "right"):  # a knee bends backward only
        flexion = np.degrees(poses[:, PERSON.names.index(f"{side}_knee"), 0])
        assert 0 <= flexion.min() < 10 < 90 < flexion.max() <= 125.01


def test_a_person_has_the_keypoints_of_lsp():
    figures = Figures()
    assert figures.keypoint_names == LSP.keypoint_names
    assert set(figures.flip_pairs) == set(LSP.flip_pairs)
    assert set(map(frozenset, figures.edges)) == set(map(frozenset, LSP.edges))


@pytest.mark.slow
def test_the_keypoints_of_another_species_lie_on_its_markings(tmp_path):
    (tmp_path / "snake.yaml").write_text(SNAKE)
    snakes = Figures(skeleton=str(tmp_path / "snake.yaml"), image_size=64, figures=(1, 1))
    assert snakes.keypoint_names == ("middle", "head", "bend", "tail")
    channels = {1: [], 3: []}
    for frame in map(snakes.render, range(40)):
        for point, found in channels.items():
            x, y = np.rint(frame.xy[0, point]).astype(int)
            if frame.visible[0, point] and np.ptp(frame.image[y, x]) > 30:  # not a grey camera
                found.append(frame.image[y, x].argmax())
    assert min(map(len, channels.values())) > 15
    assert np.mean(np.equal(channels[1], 0)) > 0.9
    assert np.mean(np.equal(channels[3], 2)) > 0.9


def test_left_is_the_figures_own(tmp_path):
    skeleton = yaml.safe_load(SNAKE)
    skeleton["joints"] = {
        "base": {"at": [0, 0, 0]},
        "top": {"parent": "base", "at": [0, 1, 0]},
        "left_hand": {"parent": "top", "at": [0.5, 1, 0]},
    }
    skeleton["limbs"] = {"body": {"joints": ["base", "top"], "widths": 0.4}}
    skeleton["layers"] = {
        "back": {"colours": [[0, 0, 255]], "covers": {"body": [0, 1]}},
        "front": {"colours": [[255, 0, 0]], "covers": {"body": [0, 1, 0, 90]}},
    }
    (tmp_path / "a.yaml").write_text(yaml.safe_dump(skeleton, sort_keys=False))
    figures = Figures(skeleton=str(tmp_path / "a.yaml"), image_size=48, figures=(1, 1))
    agrees = []
    for frame in map(figures.render, range(30)):
        base, top, left, right = frame.xy[0]
        (up_x, up_y), (left_x, left_y) = top - base, left - right
        facing = (up_x * left_y - up_y * left_x) / (up_x**2 + up_y**2)
        red, _, blue = frame.image[frame.identities == 1].mean(axis=0)
        if abs(facing) > 0.5 and abs(red - blue) > 20:
            agrees.append((facing > 0) == (red > blue))  # facing us, its left is on our right
    assert len(agrees) > 10
    assert all(agrees)


@pytest.mark.slow
def test_visible_keypoints_are_on_their_own_figure_and_others_are_labelled_on_request():
    arguments = {"image_size": 96, "figures": (3, 3), "clips": 6}
    frames = [Figures(**arguments).render(index) for index in range(6)]
    for frame in frames:
        for number, (xy, visible) in enumerate(zip(frame.xy, frame.visible), 1):
            x, y = np.rint(xy[visible]).astype(int).T
            assert set(frame.identities[y, x]) <= {0, number}
    assert 0.5 < np.mean([frame.visible[0] for frame in frames]) < 0.97
    sample = Figures(**arguments, label_hidden=True).sample(0, RNG)
    np.testing.assert_array_equal(sample["visible"], (np.abs(sample["keypoints"]) <= 1).all(-1))
    np.testing.assert_array_equal(sample["target"], frames[0].image)


@pytest.mark.slow
def test_a_thing_in_front_hides_a_keypoint(monkeypatch):
    monkeypatch.setattr("components.data.synthetic.figures.scenes.THING_SHARE", 1)
    monkeypatch.setattr(
        "components.data.synthetic.figures.scenes.draw_thing", lambda image, *_: image[..., 0] > -1
    )
    frame = Figures(image_size=128, figures=(1, 1)).render(0)
    assert not frame.identities.any()
    assert frame.visible.sum() <= 1  # the top of the head may lie just beside the figure


def test_lying_figures_are_wider_than_tall():
    def share_of_wide(lying):
        figures = Figures(lying=lying, figures=(1, 1), figure_size=(0.5, 0.5))
        extents = np.ptp([figures.keypoints(index) for index in range(30)], axis=1)
        return np.mean(extents[:, 0] > extents[:, 1])

    assert share_of_wide(0.0) < 0.3 < 0.7 < share_of_wide(1.0)


def test_a_clip_moves_smoothly():
    clip = Figures(image_size=64, clips=1, frames_per_clip=45, view="frame", figures=(1, 1))
    xy = np.array([clip._scene(0).points(t)[0] for t in range(45)])
    assert np.abs(np.diff(xy, axis=0)).max() < np.ptp(xy, axis=0).max() / 5
    np.testing.assert_array_equal(clip.render(30).xy[0], xy[30])


@for_each(
    ("old", "new", "message"),
    [
        ("parent: bend", "parent: bent", "joints.tail: 'bent' is not one of the joints"),
        ("widths: 0.25}\n  back", "width: 0.25}\n  back", "limbs.front: 'width' is not one of"),
        ("[0, 0, 1]", "[0, 1]", "joints.head: at must be 3 numbers"),
        ("[0, 0, 1]", "[0, 0, 0]", "limbs.front: a limb needs two joints at different places"),
        ("{end:", "{tip:", "layers.rattle: 'tip' is no limb"),
        ("[[-40, 40]", "[[40, -40]", r"must be \[lowest, highest\]"),
        ("limbs:", "limbs", "snake.yaml: while scanning"),
    ],
)
def test_a_mistake_in_a_skeleton_is_located(tmp_path, old, new, message):
    (tmp_path / "snake.yaml").write_text(SNAKE.replace(old, new))
    with pytest.raises(ConfigError, match=message):
        Figures(skeleton=str(tmp_path / "snake.yaml"))


@pytest.mark.slow
def test_poses_that_do_not_fit_are_refused(tmp_path):
    with pytest.raises(FileNotFoundError, match="holds no 3D poses"):
        Figures(poses=str(tmp_path))
    np.savez(tmp_path / "a.npz", joints=np.ones((1, 2, 3)), names=["Neck", "LWrist"])
    with pytest.raises(ConfigError, match=r"lacks the joints right_ankle, .* it has Neck, LWrist"):
        Figures(poses=str(tmp_path))
    for name in ("b.bvh", "b.npz", "b.npy"):
        (tmp_path / name).write_text("HIERARCHY\nROOT")
        with pytest.raises(ConfigError, match=f"{name} cannot be read as 3D poses"):
            Figures(poses=str(tmp_path / name))
