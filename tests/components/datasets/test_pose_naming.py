"""The landmarks of MediaPipe and OpenPose get their names and sides, however they are saved."""

import json
from pathlib import Path

import numpy as np
import pytest

from components.datasets.poses import Poses
from tests.support.prior_poses import NAMES, make_body_25b, make_poses, read_all, write_poses

BODY = np.random.default_rng(0).uniform((0.2, 0.2, -1, 0.9), (0.8, 0.8, 0, 1), (6, 33, 4))
BODY[0, 15, 3] = 0.1
POINTS = [[dict(zip(("x", "y", "z", "visibility"), point)) for point in pose] for pose in BODY]
FRACTIONS = (make_poses() + 0.5) / 64


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_json(value, file="poses.json"):
    Path(file).write_text(json.dumps(value))
    return file


def write_numbered(values, first=0):
    names = range(first, first + values.shape[1])
    return write_poses(values, names=names, axes="xyzv"[: values.shape[2]], title="{axis}{name}")


def as_openpose(body):
    return {"people": [{"pose_keypoints_2d": body.ravel().tolist()}]}


def list_codes(prior):
    return [getattr(remark, "code", "") for remark in prior.list_remarks()]


def assert_point(prior, name, values):
    found = read_all(prior)[:, prior.keypoint_names.index(name)]
    np.testing.assert_allclose(found, 2 * values[:, :2] - 1, atol=1e-5)


def assert_body(source):
    prior = Poses(source=source)
    assert len(prior.keypoint_names) == 33
    assert_point(prior, "left_wrist", BODY[1:, 15])


@pytest.mark.parametrize("has_legs", [True, False])
@pytest.mark.parametrize(
    "order",
    [range(25), [0, 17, 6, 8, 10, 5, 7, 9, 11, 12, 14, 16, 11, 13, 15, 2, 1, 4, 3, *range(19, 25)]],
)
def test_both_orders_of_25_keypoints(order, has_legs):
    bodies = make_body_25b()
    bodies[:, [*range(13, 17), *range(19, 25)]] *= has_legs
    file = write_json([as_openpose(body[order]) for body in bodies])
    assert_point(Poses(source=file, select=("REye", "LWrist")), "LWrist", bodies[:, 9])


def test_options_overrule_the_limbs():
    bodies = make_body_25b()
    file = write_json(list(map(as_openpose, bodies)))
    assert_point(Poses(source=file, keypoint_order="body_25"), "Neck", bodies[:, 1])
    assert "openpose_doubted" in list_codes(Poses(source=file, select=("Neck", "Nose")))
    table = write_numbered(bodies)
    assert_point(Poses(source=table, keypoint_order="body_25b"), "LEye", bodies[:, 1])
    with pytest.raises(ValueError, match=r"poses\.csv.*has 15 keypoints"):
        Poses(source=table, keypoint_order="mpi")


def test_each_frame_of_controlnet_has_its_canvas():
    bodies = make_body_25b(2)
    frames = [{"people": [{"pose_keypoints_2d": None}]}]
    for body, (width, height) in zip(bodies, [(512, 768), (640, 480)]):
        pixels = body * (width, height, 1) - (0.5, 0.5, 0)
        frames.append({**as_openpose(pixels), "canvas_width": width, "canvas_height": height})
    prior = Poses(source=write_json(frames))
    assert_point(prior, "Nose", bodies[:, 0])
    assert "1 of the 3 frames" in prior.list_remarks()[0]


@pytest.mark.parametrize(("count", "start"), [(501, 0), (75, 0), (543, 489)])
def test_the_body_is_taken_from_holistic(count, start):
    values = np.tile((0.5, 0.4, 0, 0), (6, count, 1))
    values[:, start : start + 33] = BODY
    assert_body(write_numbered(values, first=1))
    assert len(Poses(source="poses.csv", keypoint_order="numbers").keypoint_names) == count
    assert Poses(source="poses.csv", select=(0, 40)).keypoint_names == ("1", "41")


@pytest.mark.parametrize("title", ["{name[0]}_{name[1]}_{axis}", "{name[0]}_{axis}{name[1]}"])
def test_holistic_with_titled_parts(title):
    names = [(part, k) for part, count in (("left_hand", 21), ("pose", 33)) for k in range(count)]
    values = np.hstack([BODY[:, 12:], BODY])
    assert_body(write_poses(values, names=names, axes="xyzv", title=title))


@pytest.mark.parametrize(("first", "end", "width"), [(0, 33, 2), (0, 23, 3), (11, 33, 3)])
def test_numbers_are_declared_as_those_of_mediapipe(first, end, width):
    file = write_numbered(BODY[:, first:end, :width], first)
    assert "numbered_keypoints" in list_codes(Poses(source=file))
    assert_point(Poses(source=file, keypoint_order="mediapipe"), "left_wrist", BODY[:, 15])


def test_selected_numbers_keep_their_sides_and_limbs():
    prior = Poses(source=write_numbered(BODY), select=("11", "12", "13", "14"), skeleton="auto")
    assert (prior.flip_pairs, prior.edges) == (((0, 1), (2, 3)), ((0, 1), (0, 2), (1, 3)))


@pytest.mark.parametrize(
    "content",
    [
        [None, [], *POINTS],
        BODY.tolist(),
        BODY.reshape(6, -1).tolist(),
        {f"{t}.jpg": dict(enumerate(pose)) for t, pose in enumerate(POINTS)},
        [{"world_landmarks": POINTS[0], "hand": pose[:21], "landmarks": [pose]} for pose in POINTS],
        [{"id": k, **pose[k]} for pose in POINTS for k in reversed(range(33))],
    ],
)
def test_landmarks_as_json(content):
    assert_body(write_json(content))


def test_landmarks_as_lines_and_arrays():
    Path("poses.jsonl").write_text("\n".join(map(json.dumps, POINTS)))
    np.save("poses.npy", BODY)
    np.savez("poses.npz", landmarks=BODY[:, None], world=-BODY, fps=30)
    for file in Path().glob("poses.*"):
        assert_body(str(file))


def test_a_flat_array_of_holistic_for_each_frame():
    for t, pose in enumerate([*BODY, 0 * BODY[0]]):
        np.save(f"{t}.npy", np.pad(pose.ravel(), (0, 1662 - pose.size)))
    assert_body(".")
    assert any("1 of the 7 files" in line for line in Poses(source=".").list_remarks())


def test_arrays_are_found_beside_a_file_of_settings():
    np.save("poses.npy", BODY)
    write_json({"fps": 30}, "settings.json")
    assert_body(".")
    np.savez("poses.npz", landmarks=BODY, edges=[[0, 1]])
    assert_body("poses.npz")


@pytest.mark.parametrize("frames", [POINTS[1:], list(map(as_openpose, make_body_25b(5)))])
def test_empty_and_cut_files_among_others_are_named_and_left_out(frames):
    Path("cut.json").write_text(json.dumps(frames[0])[:90])
    Path("empty.json").touch()
    with pytest.raises(ValueError, match=r"cut\.json' is not valid JSON"):
        Poses(source=".")
    for t, frame in enumerate(frames):
        write_json(frame, f"{t}.json")
    prior = Poses(source=".")
    assert (len(prior), list_codes(prior).count("damaged_file")) == (5, 2)


def test_a_person_of_controlnet_may_have_only_a_hand():
    frame = as_openpose(make_body_25b(1)[0])
    frame["people"].append({"hand_left_keypoints_2d": [0.5] * 63})
    assert len(Poses(source=write_json(frame))) == 1


def test_an_array_of_openpose_is_told_its_option():
    np.save("poses.npy", make_body_25b())
    assert any("set it to body_25b" in line for line in Poses(source="poses.npy").list_remarks())


def test_other_content_is_refused_with_the_layouts():
    np.save("shape.npy", np.ones((4, 7)))
    np.save("objects.npy", POINTS)
    for file in ("shape.npy", "objects.npy", write_json({"fps": 30})):
        with pytest.raises(ValueError, match=f"{file}.*the columns x0"):
            Poses(source=file)


@pytest.mark.parametrize(
    ("count", "options", "is_mirrored"),
    [
        (5, {"midpoints": (("neck", 1, 2),)}, True),
        (5, {"midpoints": (("elbow", 1, 3),)}, False),
        (5, {"select": NAMES[:4]}, False),
        (5, {"flip_pairs": ((1, 2),)}, False),
        (4, {}, False),
    ],
)
def test_a_keypoint_without_its_partner_is_never_mirrored(count, options, is_mirrored):
    shifts = np.linspace((-0.25, 0), (0.25, 0), 20)[:, None]
    file = write_poses(FRACTIONS[:, :count] + shifts, names=NAMES[:count])
    prior = Poses(source=file, skeleton="auto", mirror=True, **options)
    assert prior.is_mirrored == is_mirrored
    assert ("unpaired_keypoints" in list_codes(prior)) != is_mirrored


def test_the_advice_leaves_out_both_sides():
    values = np.dstack([FRACTIONS, np.ones((20, 5))])
    values[:15, 4, 2] = 0.1
    prior = Poses(source=write_poses(values, axes="xyv"), skeleton="auto")
    assert prior.list_remarks()[-1].endswith("select=nose,left_shoulder,right_shoulder")
