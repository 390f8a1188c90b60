"""Motion capture as programs write it: names, axes, channels, and the checks of what was read."""

import itertools
import re
from unittest.mock import Mock

import numpy as np
import pytest
import yaml
from scipy.spatial.transform import Rotation

from components.data.media.images import read_image
from components.data.synthetic.figures.bvh import read_bvh
from components.data.synthetic.figures.motion_capture import read_pose_files
from components.data.synthetic.figures.posing import forward_kinematics
from components.data.synthetic.figures.skeleton import SHIPPED, read_skeleton
from components.datasets.figures import COLOURS, SIDE, Figures
from registry import load_config
from registry.errors import ConfigError
from registry.training.precompute import prepare_training_data
from tests.support.cases import for_each
from tests.support.motion_capture import CONVENTIONS, Z_UP, make_motion, write_bvh

PERSON = read_skeleton()
BONES = [
    (f"{side}_{start}", f"{side}_{end}")
    for side in ("left", "right")
    for limb in (("shoulder", "elbow", "wrist"), ("hip", "knee", "ankle"))
    for start, end in itertools.pairwise(limb)
]
GERMAN = {"left_knee": "Knie_L", "left_wrist": "Hand_links", "right_wrist": "Hand_rechts"}


def read_joints(file, skeleton=PERSON, **options):
    """Return the joints (N, J, 3) of a figure in the poses of a file."""
    [poses] = read_pose_files([file], skeleton, **options)
    return np.array(
        [forward_kinematics(skeleton, skeleton.rest, p)[0] for p in np.nan_to_num(poses)]
    )


def assert_is_the_motion(joints, tilts=0):
    """Compare the limbs' slopes and the angles between them, which do not depend on the heading."""
    _, true = make_motion(tilts)
    found = dict(zip(PERSON.names, joints.swapaxes(0, 1)))
    angles = []
    for places in (true, found):
        bones = np.stack([places[end] - places[start] for start, end in BONES], axis=1)
        bones /= np.linalg.norm(bones, axis=-1, keepdims=True)
        angles.append(np.dstack((bones[..., 1], np.cross(bones, bones[:, :1])[..., 1])))
    np.testing.assert_allclose(*angles, atol=1e-4)


def write_array(file, change=lambda joints: joints, names=PERSON.keypoint_names):
    _, positions = make_motion()
    positions["head_top"] = positions["top"]
    joints = change(np.stack([positions[name] for name in names], axis=1))
    np.save(file, joints)
    return file


@pytest.fixture(scope="module")
def plain(tmp_path_factory):
    return read_joints(write_bvh(tmp_path_factory.mktemp("plain") / "a.bvh"))


@pytest.mark.slow
@pytest.mark.parametrize("convention", CONVENTIONS)
def test_every_convention_axis_unit_and_set_of_channels_gives_the_same_joints(
    tmp_path, plain, convention
):
    for world, unit, channels in itertools.product((None, Z_UP), (1, 100), (3, 6)):
        file = write_bvh(tmp_path / "a.bvh", convention, world=world, unit=unit, channels=channels)
        if world is Z_UP and convention == "bandai namco":  # no rest pose confirms the axis
            with pytest.warns(UserWarning, match="unclear, and z is taken"):
                joints = read_joints(file)
        else:
            joints = read_joints(file)
        assert_is_the_motion(joints)
        # In metres. A head without a top weighs less in the fit of the shoulders.
        lacks_top = CONVENTIONS[convention][0].endswith("0")
        np.testing.assert_allclose(joints, plain, atol=0.005 if lacks_top else 1e-5)


@pytest.mark.slow
def test_positions_are_those_that_pybvh_computes(tmp_path):
    pybvh = pytest.importorskip("pybvh")
    file = write_bvh(tmp_path / "a.bvh", "bandai namco")
    motion, capture = pybvh.read_bvh_file(file, world_up="+y"), read_bvh(file, 2.5)
    assert capture.names == [node.name for node in motion.nodes]
    np.testing.assert_allclose(capture.positions, motion.node_positions()[::2], atol=1e-9)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*lacks the closing brace")
@for_each(
    ("pattern", "replacement"),
    [
        *(
            ("(ROOT|JOINT|MOTION|Frame)", rf"{remark}\n\1")
            for remark in ("// a {b}", "Take: 1", "end of it", "joint two", "root motion", "{")
        ),
        *((r"(JOINT \w+)", rf"\1 {remark}") for remark in ("// a", "# {a}", "of the rig", "{")),
        ("([{}])", r"\1 end of it"),
        ("{", ""),
        (r"}\s*MOTION", "MOTION"),
        ("MOTION", "MOTION:"),
        ("MOTION", ""),
        (r"(?s)(.*)(Frames: 10\n)", r"\2\1"),
        ("(Frame.*)", r"\1 or so"),
        ("CHANNELS ", "CHANNELS 0"),
        ("rotation", "_rotation"),
        (r"\n\Z", "#the\flast\n"),
    ],
)
def test_what_pybvh_tolerates_is_read_alike(tmp_path, pattern, replacement):
    pybvh = pytest.importorskip("pybvh")
    file = write_bvh(tmp_path / "a.bvh")
    text, count = re.subn(pattern, replacement, file.read_text())
    assert count
    file.write_text(text)
    expected = pybvh.read_bvh_file(file, world_up="+y").node_positions()
    np.testing.assert_allclose(read_bvh(file, 5).positions, expected, atol=1e-9)
    assert_is_the_motion(read_joints(file))


def test_position_channels_hold_the_offset_or_its_change(tmp_path):
    text = """ROOT a b { OFFSET 0 0 0
        JOINT moved { OFFSET 0 10 0
            CHANNELS 2 Zrotation Yposition
            End Site { OFFSET 0 1 0 } } }
        MOTION
        Frames: 1
        Frame Time: 0
        90 %s"""
    for value in ("11", "1,0"):
        (tmp_path / "a.bvh").write_text(text % value)
        names, [positions], _ = read_bvh(tmp_path / "a.bvh", 5)
        assert names == ["a b", "moved", "EndSitemoved"]
        np.testing.assert_allclose(positions, [(0, 0, 0), (0, 11, 0), (-1, 11, 0)], atol=1e-9)


def test_a_damaged_file_is_refused_at_its_line(tmp_path):
    text = (file := write_bvh(tmp_path / "a.bvh")).read_text()
    last = text.count("\n")
    for damaged, message in (
        (text[:-40], f"line {last} has .* numbers for the 60 channels"),
        (text.replace("Xposition", "Wposition"), "line 5 does not fit"),
        (text[:-5] + "x\n", f"line {last}: could not convert"),
        (text.replace("Frame Time: 0.2\n", ""), "Frame Time: SECONDS"),
        (text[:300], "ends before MOTION|does not fit"),
    ):
        file.write_text(damaged)
        with pytest.raises(ConfigError, match=message):
            read_joints(file)
    file.write_text(text.replace("Frames: 10", "Frames: 12"), "utf-16")
    with pytest.warns(UserWarning, match="states 12 frames, but has 10"):
        assert_is_the_motion(read_joints(file))


@pytest.mark.slow
@for_each("prefix", ["mixamorig", "mixamorig1_", "Bip01 ", "Armature|rig:", "Character1_"])
def test_any_prefix_is_ignored(tmp_path, prefix):
    assert_is_the_motion(read_joints(write_bvh(tmp_path / "a.bvh", rename=lambda n: prefix + n)))


@pytest.mark.slow
@for_each("world", [None, Z_UP])
def test_lying_for_a_while_does_not_turn_a_clip(tmp_path, world):
    for tilt, count in itertools.product((-90, 90), (1, 8)):
        tilts = tilt * (np.arange(10) < count)
        file = write_bvh(tmp_path / "a.bvh", world=world, tilts=tilts)
        assert_is_the_motion(read_joints(file), tilts)


@for_each(
    ("options", "axis"),
    [
        ({"tilts": 90}, "y"),
        ({"tilts": -90}, "y"),
        ({"tilts": -90, "world": Z_UP}, "z"),
        ({"world": Z_UP, "at_rest": Rotation.identity()}, "z"),  # SMPL in the poses of AMASS
        ({"at_rest": Z_UP}, "y"),
    ],
)
def test_the_floor_decides_if_a_clip_never_stands_like_its_rest_pose(tmp_path, options, axis):
    file = write_bvh(tmp_path / "a.bvh", **options)
    with pytest.warns(UserWarning, match=f"unclear, and {axis} is taken.*set up_axis"):
        assert_is_the_motion(read_joints(file), options.get("tilts", 0))


def test_a_horse_does_not_stand_on_its_tail(tmp_path):
    horse = read_skeleton("horse")

    def write(joint):
        parent = horse.parents[joint]
        offset = "OFFSET {} {} {}".format(*horse.rest[joint] - horse.rest[max(parent, 0)])
        children = (write(child) for child, above in enumerate(horse.parents) if above == joint)
        start, channels = ("JOINT", "0") if joint else ("ROOT", "1 Yrotation")
        lines = f"{start} {horse.names[joint]} {{", offset, f"CHANNELS {channels}", *children, "}\n"
        return "\n".join(lines)

    (tmp_path / "a.bvh").write_text(f"{write(0)}MOTION\nFrames: 1\nFrame Time: 1\n40\n")
    [joints] = read_joints(tmp_path / "a.bvh", horse)
    np.testing.assert_allclose(joints, horse.rest - horse.rest[0], atol=1e-6)


@for_each(
    ("axis", "change"),
    [
        ("z", lambda p: p[..., [2, 0, 1]]),
        ("x", lambda p: p[..., [1, 2, 0]]),
        ("-y", lambda p: p * (-1, -1, 1)),
        ("-z", lambda p: p[..., [0, 2, 1]] * (1, 1, -1)),
    ],
)
def test_an_array_has_y_up_unless_the_user_says_otherwise(tmp_path, axis, change):
    file = write_array(tmp_path / "a.npy", change)
    assert_is_the_motion(read_joints(file, up_axis=axis))
    with pytest.warns(
        UserWarning, match=f"y is taken for up, but the body is upright along {axis}"
    ):
        read_joints(file)


def test_the_user_names_the_joints_of_some_files(tmp_path):
    names = {"LeftLeg": "Knie_L", "RightLeg": "Knie_R"}
    names |= {"LeftHand": "Hand_links", "RightHand": "Hand_rechts"}
    file = write_bvh(tmp_path / "a.bvh", rename=lambda name: f"rig_{names.get(name, name)}")
    with pytest.raises(ConfigError, match=r"lacks the joints right_knee.*joint_names=right_knee:"):
        read_joints(file)
    assert_is_the_motion(read_joints(file, joint_names=GERMAN))
    other = write_bvh(tmp_path / "b.bvh", "mixamo")
    np.testing.assert_allclose(*read_pose_files([file, other], PERSON, None, GERMAN), atol=1e-6)
    for stated, message in (
        (GERMAN, "no file of poses has 'Knie_L' for left_knee"),
        ({"Knie_L": "left_knee"}, "'Knie_L' is no joint of the skeleton"),
        ("left_knee:Knie", "Name right_knee too"),
    ):
        with pytest.raises((ConfigError, ValueError), match=message):
            read_joints(other, joint_names=stated)


def test_the_user_numbers_the_columns_of_an_array(tmp_path):
    order = ("left_toes", *PERSON.keypoint_names[::-1])
    file = write_array(tmp_path / "a.npy", names=order)
    columns = [f"{name}:{order.index(name)}" for name in PERSON.keypoint_names]
    assert_is_the_motion(read_joints(file, joint_names=columns))


@pytest.mark.slow
@for_each("form", ["B{part}_{S}", "{S}.B{part}", "B{part}{S}", "{s}B{part}", "b{part}_{side}"])
def test_the_alias_of_a_left_joint_gives_that_of_the_right_one(tmp_path, form):
    def rename(name):
        if not (match := re.fullmatch("(Left|Right)(.*)", name)):
            return name
        side = match[1].lower()
        return form.format(part=match[2], side=side, s=side[0], S=side[0].upper())

    skeleton = yaml.safe_load(SHIPPED["person"].read_text())
    for joint in skeleton["joints"].values():
        joint["aliases"] = list(map(rename, joint.get("aliases", ())))
    (tmp_path / "mine.yaml").write_text(yaml.safe_dump(skeleton, sort_keys=False))
    file = write_bvh(tmp_path / "a.bvh", rename=rename)
    assert_is_the_motion(read_joints(file, read_skeleton(str(tmp_path / "mine.yaml"))))


def test_the_right_joint_never_takes_an_alias_without_a_side(tmp_path):
    (tmp_path / "mine.yaml").write_text(SHIPPED["person"].read_text().replace("LeftKnee", "Knie1"))
    names = {"LeftLeg": "Knie1", "RightLeg": "Knie2"}
    file = write_bvh(tmp_path / "a.bvh", rename=lambda name: names.get(name, name))
    with pytest.raises(ConfigError, match="lacks the joints right_knee;"):
        read_joints(file, read_skeleton(str(tmp_path / "mine.yaml")))


@for_each(
    ("stated", "message"),
    [
        ({"left_shoulder": "LeftShoulder"}, "left_shoulder is too near to right_shoulder"),
        ({"left_ankle": "RightFoot"}, "left_knee to left_ankle"),
        (
            {"left_hip": "RightUpLeg", "left_knee": "RightLeg", "left_ankle": "RightFoot"},
            "exchanged, at the hip, knee, ankle",
        ),
    ],
)
def test_joints_that_were_taken_for_others_are_noticed(tmp_path, stated, message):
    other_side = {"Left": "Right", "Right": "Left"}
    stated = stated | {
        joint.replace("left", "right"): re.sub("Left|Right", lambda m: other_side[m[0]], name)
        for joint, name in stated.items()
    }
    with pytest.warns(UserWarning, match=message):
        read_joints(write_bvh(tmp_path / "a.bvh"), joint_names=stated)


def test_a_mirror_image_and_a_copied_side_are_noticed_in_one_warning_for_all_files(tmp_path):
    files = [write_array(tmp_path / f"{i}.npy", lambda p: p * (1, 1, -1)) for i in range(5)]
    with pytest.warns(UserWarning, match="and 2 more files: .* left-handed axes") as caught:
        read_pose_files(files, PERSON)
    assert len(caught) == 1
    copied = [name.replace("right", "left") for name in PERSON.keypoint_names]
    with pytest.warns(UserWarning, match="right_wrist is always where left_wrist is"):
        read_joints(write_array(tmp_path / "a.npy", names=copied))


def test_the_picture_shows_each_file_and_a_skipped_one_is_named(tmp_path, capsys):
    write_bvh(tmp_path / "a.bvh", world=Z_UP)
    write_bvh(tmp_path / "b.bvh", world=Z_UP, tilts=90)
    (tmp_path / "c.fbx").touch()
    # A run draws it before its pipeline prepares the data, which takes minutes.
    datasets = {"train": Figures(poses=str(tmp_path), up_axis="+Z")}
    job = Mock(work_dir=tmp_path, cfg={"model": {}})
    job.datasets.side_effect, job.data.train = datasets.get, {}
    job.module.pipeline.prepare.side_effect = lambda *_: read_image(tmp_path / "poses.png")
    prepare_training_data(job, rank=0, world_size=1)
    assert "poses.png" in job.progress.say.call_args.args[0]
    image = read_image(tmp_path / "poses.png")
    assert "c.fbx" in capsys.readouterr().err
    front, lying = image[48 : 48 + SIDE, :SIDE], image[-SIDE:, -SIDE:]
    left, right = (np.argwhere((front == COLOURS[s]).all(axis=-1)) for s in ("left_", "right_"))
    assert right[:, 1].mean() < SIDE / 2 < left[:, 1].mean()  # as it faces us
    height, width = np.ptp(np.argwhere((lying != lying[0, 0]).any(axis=-1)), axis=0)
    assert np.ptp(left[:, 0]) > SIDE / 2
    assert width > 1.3 * height
    assert not Figures().write_preview(tmp_path / "none")


def test_the_configs_pass_on_axis_and_names():
    cfg = load_config("mocap_frames", {"up_axis": "z", "joint_names": "left_knee:Knie_L"})
    first_stage = cfg["origins"]["mocap_figures"]
    for node in (cfg["data"]["train"]["labelled"], first_stage["data"]["train"]):
        assert (node["up_axis"], node["joint_names"]) == ("z", "left_knee:Knie_L")
