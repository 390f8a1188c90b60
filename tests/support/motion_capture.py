"""One seeded motion of a person, written as BVH with the names and habits of several programs."""

import numpy as np
from scipy.spatial.transform import Rotation

NUM_FRAMES = 10
# part -> its parent, its offset in centimetres in a T-pose, and the range of its angles about x
TRUNK = {
    "pelvis": (None, (0, 0, 0), (-10, 10)),
    "spine": ("pelvis", (0, 13, 0), (0, 20)),
    "chest": ("spine", (0, 20, 0), (0, 0)),
    "neck": ("chest", (0, 18, 0), (0, 0)),
    "head": ("neck", (0, 8, 0), (0, 0)),
    "top": ("head", (0, 16, 0), (0, 0)),
}
LIMBS = {
    "collar": ("chest", (3, 12, 0), (0, 0)),
    "shoulder": ("collar", (15, 0, 0), (-20, 20)),
    "elbow": ("shoulder", (29, 0, 0), (0, 0)),
    "wrist": ("elbow", (26, 0, 0), (0, 0)),
    "fingers": ("wrist", (9, 0, 0), (0, 0)),
    "hip": ("pelvis", (9, -6, 0), (-50, 10)),
    "knee": ("hip", (0, -43, 0), (20, 80)),
    "ankle": ("knee", (0, -42, 0), (-10, 10)),
    "toes": ("ankle", (0, -6, 14), (0, 0)),
}
# The names of the trunk and of the limbs, in that order. "-" is an End Site, and "0" one at its
# parent's place.
CONVENTIONS = {
    "cmu": (
        "Hips Spine Spine1 Neck1 Head -",
        "{Side}Shoulder {Side}Arm {Side}ForeArm {Side}Hand - {Side}UpLeg {Side}Leg {Side}Foot -",
    ),
    "cmu for daz": (
        "hip abdomen chest neck head -",
        "{s}Collar {s}Shldr {s}ForeArm {s}Hand - {s}Thigh {s}Shin {s}Foot -",
    ),
    "cmu from asf": (
        "root upperback thorax upperneck head -",
        "{s}clavicle {s}humerus {s}radius {s}wrist {s}hand {s}femur {s}tibia {s}foot {s}toes",
    ),
    "mixamo": (
        "Hips Spine Spine2 Neck Head HeadTop_End",
        "{Side}Shoulder {Side}Arm {Side}ForeArm {Side}Hand {Side}HandMiddle1 {Side}UpLeg "
        "{Side}Leg {Side}Foot {Side}ToeBase",
    ),
    "bandai namco": (
        "Hips Spine Chest Neck Head 0",
        "Shoulder_{S} UpperArm_{S} LowerArm_{S} Hand_{S} 0 UpperLeg_{S} LowerLeg_{S} Foot_{S} "
        "Toes_{S}",
    ),
    "smpl": (
        "pelvis spine1 spine3 neck head 0",
        "{side}_collar {side}_shoulder {side}_elbow {side}_wrist {side}_hand {side}_hip "
        "{side}_knee {side}_ankle {side}_foot",
    ),
    "smpl from fbx": (
        "Pelvis Spine1 Spine3 Neck Head -",
        "{S}_Collar {S}_Shoulder {S}_Elbow {S}_Wrist {S}_Hand {S}_Hip {S}_Knee {S}_Ankle {S}_Foot",
    ),
    "rigify": (
        "spine spine.001 spine.003 spine.004 spine.006 -",
        "shoulder.{S} upper_arm.{S} forearm.{S} hand.{S} - thigh.{S} shin.{S} foot.{S} toe.{S}",
    ),
}
PREFIXES = {"mixamo": "mixamorig:", "smpl from fbx": "m_avg_", "rigify": "DEF-"}
Z_UP = Rotation.from_euler("x", 90, degrees=True)


def make_body(convention="cmu"):
    """Return, for each part such as "left_knee", its name in a file, parent, offset and angles."""
    trunk, limbs = (text.split() for text in CONVENTIONS[convention])
    body = {part: (name, *TRUNK[part]) for part, name in zip(TRUNK, trunk, strict=True)}
    for side, x in (("left", 1), ("right", -1)):
        marks = {"side": side, "Side": side.title(), "s": side[0], "S": side[0].upper()}
        for (part, (parent, offset, angles)), name in zip(LIMBS.items(), limbs, strict=True):
            parent = parent if parent in TRUNK else f"{side}_{parent}"
            mirrored = np.multiply(offset, (x, 1, 1))
            body[f"{side}_{part}"] = name.format(**marks), parent, mirrored, angles
    return body


def make_motion(tilts=0):
    """Return each part's rotations and positions (N, 3) in the world, in centimetres with y up.

    Args:
        tilts: by how many degrees the body is tipped forward in each frame; its lowest joint is
            always on the floor.
    """
    rng, rotations, positions = np.random.default_rng(0), {}, {}
    for part, (_, parent, offset, angles) in make_body().items():
        own = Rotation.from_euler("x", rng.uniform(*angles, (NUM_FRAMES, 1)), degrees=True)
        if part.endswith(("shoulder", "elbow")):  # the arms hang, and the elbows bend forward
            axis, low, high = ("z", 50, 80) if part.endswith("shoulder") else ("y", 20, 80)
            bend = -np.sign(offset[0]) * rng.uniform(low, high, (NUM_FRAMES, 1))
            own = own * Rotation.from_euler(axis, bend, degrees=True)
        if parent is None:
            turns = np.c_[np.zeros(NUM_FRAMES) + tilts, rng.uniform(-15, 15, NUM_FRAMES)]
            rotations[part] = Rotation.from_euler("xy", turns, degrees=True) * own
            positions[part] = np.zeros((NUM_FRAMES, 3))
        else:
            rotations[part] = rotations[parent] * own
            positions[part] = positions[parent] + rotations[parent].apply(np.array(offset, float))
    floor = np.min([each[:, 1] for each in positions.values()], axis=0)[:, None] * (0, 1, 0)
    return rotations, {part: each - floor for part, each in positions.items()}


def write_bvh(
    file, convention="cmu", *, world=None, at_rest=None, unit=1, channels=3, tilts=0, rename=None
):
    """Write the motion, five frames a second, and return the file.

    Args:
        file, convention: where to write, and a key of CONVENTIONS.
        world, at_rest: turn the motion and the rest pose; the latter is by default like the former.
        unit: in centimetres.
        channels: of a joint below the root, 3 or 6.
        tilts: as for `make_motion`.
        rename: changes the name of each joint.
    """
    body, (rotations, positions) = make_body(convention), make_motion(tilts)
    world = Rotation.identity() if world is None else world
    rng, lines, columns = np.random.default_rng(1), ["HIERARCHY"], []
    rename = rename or (lambda name: PREFIXES.get(convention, "") + name)
    # Each joint of Bandai Namco has axes of its own, so that its rest pose is folded up.
    is_folded, at_rest = convention == "bandai namco", world if at_rest is None else at_rest
    axes = {part: Rotation.from_quat(rng.normal(size=4)) if is_folded else at_rest for part in body}

    def add(part):
        name, parent, offset, _ = body[part]
        offset = axes[parent or part].apply(np.array(offset, float)) * (name != "0") / unit
        is_end = name in ("-", "0")
        lines.append("End Site" if is_end else f"{'JOINT' if parent else 'ROOT'} {rename(name)}")
        lines.extend(["{", "OFFSET {:.8f} {:.8f} {:.8f}".format(*offset)])
        if not is_end:
            order = "".join(rng.permutation(list("XYZ")))
            names = [f"{axis}rotation" for axis in order]
            if parent is None or channels == 6:
                names = ["Xposition", "Yposition", "Zposition", *names]
                place = offset if parent else world.apply(positions[part]) / unit
                columns.append(np.broadcast_to(place, (NUM_FRAMES, 3)))
            lines.append(f"CHANNELS {len(names)} {' '.join(names)}")
            above = rotations[parent] * axes[parent].inv() if parent else world.inv()
            local = above.inv() * rotations[part] * axes[part].inv()
            columns.append(local.as_euler(order, degrees=True))
        for child in (child for child in body if body[child][1] == part):
            add(child)
        lines.append("}")

    add("pelvis")
    lines += ["MOTION", f"Frames: {NUM_FRAMES}", "Frame Time: 0.2"]
    lines += (" ".join(f"{value:.8f}" for value in row) for row in np.hstack(columns))
    file.write_text("\n".join(lines) + "\n")
    return file
