"""datasets/poses reads what other tools save, in their units, and accounts for every pose."""

import json
from pathlib import Path

import numpy as np
import pytest

from components.data.formats.mirror_symmetry import flip_pairs_from_names
from components.datasets.poses import Poses
from registry import build
from tests.support.prior_poses import NAMES, SIZE, make_poses, read_all, write_poses, write_rows

PIXELS = make_poses()
FRACTIONS = (PIXELS + 0.5) / 64
EXPECTED = 2 * FRACTIONS - 1


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def with_columns(xy, *values):
    return np.dstack([xy, *(np.full(xy.shape[:2], value) for value in values)])


def assert_poses(prior, expected=EXPECTED):
    np.testing.assert_allclose(read_all(prior), expected, atol=1e-5)


def remarks(prior):
    return "\n".join(prior.list_remarks())


@pytest.mark.parametrize(
    ("values", "options"),
    [
        (PIXELS, {"size": SIZE}),
        (FRACTIONS, {}),
        (FRACTIONS, {"size": (640, 480)}),
        (100 * FRACTIONS, {"units": "percent"}),
        (EXPECTED, {"units": "normalized"}),
        (PIXELS * (1, -1) + (0, 63), {"size": SIZE, "y_up": True}),
    ],
)
def test_all_units_give_the_same_poses(values, options):
    assert_poses(Poses(source=write_poses(values), **options))


@pytest.mark.parametrize("scale", [1, 1000])
def test_world_coordinates_are_placed_in_a_box_with_a_warning(scale):
    prior = Poses(source=write_poses(scale * EXPECTED), size=SIZE)
    assert "world units" in remarks(prior)
    assert not remarks(Poses(source="poses.csv", fit="box"))
    assert_poses(prior, read_all(Poses(source=write_poses(PIXELS), fit="box")))


def test_fractions_of_a_wide_image_keep_their_proportions_in_a_box():
    prior = Poses(source=write_poses(FRACTIONS / (2, 1)), size=(128, 64), fit="box")
    assert_poses(prior, read_all(Poses(source=write_poses(PIXELS), fit="box")))


@pytest.mark.parametrize(
    ("title", "names", "axes"),
    [
        ("{name}_{axis}", NAMES, "x y z visibility presence"),
        ("{name}.{axis}", NAMES, "x y z presence visibility"),
        ("{name}_{axis}", NAMES, "x y z likelihood other"),
        ("{axis}_{name}", NAMES, "x y z vis p"),
        ("{name}{axis}", NAMES, "X Y Z Score Other"),
        ("{axis}{name}", range(1, 6), "x y z v p"),
        ("landmark_{name}_{axis}", range(5), "x y z visibility presence"),
    ],
)
def test_wide_tables_lose_their_unsure_poses(title, names, axes):
    values = with_columns(FRACTIONS, -0.3, 0.9, 0.9)
    values[:3, 3, 3] = 0.01
    prior = Poses(source=write_poses(values, names=names, axes=axes.split(), title=title))
    assert_poses(prior, EXPECTED[3:])
    assert "left out: 3 of the 20 poses, which have a score below" in remarks(prior)
    assert len(Poses(source="poses.csv", min_score=0)) == 20


@pytest.mark.parametrize("frame", ["frame_id", "timestamp", "class"])
@pytest.mark.parametrize("keypoint", ["landmark", "landmark_index", "id"])
def test_long_tables_with_two_people_in_a_frame(frame, keypoint):
    rows = [[n // 2, k, *FRACTIONS[n, k], 0.1, float(n > 0), 0] for n, k in np.ndindex(20, 5)]
    header = [frame, keypoint, "x", "y", "z", "visibility", "presence"]
    assert_poses(Poses(source=write_rows([header, *rows])), EXPECTED[1:])


def test_a_visibility_that_is_never_set_is_ignored():
    prior = Poses(source=write_poses(with_columns(PIXELS, 0), axes="xyv"), size=SIZE)
    assert (len(prior), remarks(prior)) == (20, "")


@pytest.mark.parametrize("first", [0, 1])
def test_the_numbers_of_mediapipe_become_names_unless_an_argument_uses_them(first):
    values = np.random.default_rng(0).uniform(0.4, 1, (4, 33, 4))
    file = write_poses(values, names=range(first, first + 33), axes="xyzv", title="{axis}{name}")
    prior = Poses(source=file, skeleton="auto")
    assert prior.keypoint_names[15::17] == ("left_wrist", "right_foot_index")
    assert (len(prior.flip_pairs), len(prior.edges)) == (16, 35)
    assert Poses(source=file, select=("11", "12")).keypoint_names == ("11", "12")


@pytest.mark.parametrize("pair", ["LEFT_HEEL RIGHT_HEEL", "L_ELBOW R_ELBOW", "lAnkle rAnkle"])
def test_sides_in_any_case(pair):
    names = ["NOSE", *pair.split()]
    file = write_poses(FRACTIONS[:, :3], names=names)
    assert Poses(source=file, skeleton="auto").flip_pairs == ((1, 2),)
    assert not flip_pairs_from_names(names)  # or a fit of 0.7.0 would not resume


@pytest.mark.parametrize(("score", "count", "kept"), [(0, 17, 3), (0.01, 17, 3), (0.01, 20, 20)])
def test_a_keypoint_that_spoils_most_poses_is_named_with_the_remedy(score, count, kept):
    values = with_columns(PIXELS, 0.9)
    values[:count, 0, 2] = score
    prior = Poses(source=write_poses(values, axes=("x", "y", "score")), size=SIZE)
    assert len(prior) == kept
    assert f"nose in {count}" in remarks(prior)
    assert f"To use 20 poses, add data.prior.select={','.join(NAMES[1:])}" in remarks(prior)


@pytest.mark.parametrize("source", ["all", "all/*.csv", ["all/1.csv", "all/2.csv", "all/1.csv"]])
def test_files_of_other_order_case_and_units_make_one_prior(source):
    write_poses(PIXELS[:8], "all/1.csv")
    write_poses(FRACTIONS[8:, ::-1], "all/2.csv", [name.upper() for name in NAMES[::-1]])
    prior = build({"type": "datasets/poses", "source": source, "size": SIZE})
    assert (prior.keypoint_names, len(prior.source_files)) == (NAMES, 2)
    assert_poses(prior)


def test_a_file_with_other_keypoints_is_named():
    write_poses(FRACTIONS, "all/1.csv")
    write_poses(FRACTIONS[:5, 1:], "all/2.csv", NAMES[1:])
    assert "2.csv' lacks nose" in remarks(Poses(source="all"))
    write_poses(FRACTIONS, "all/2.csv", "abcde")
    with pytest.raises(ValueError, match=r"2\.csv' has other keypoints"):
        Poses(source="all")


def write_openpose(frame, bodies):
    people = [{"pose_keypoints_2d": body.ravel().tolist()} for body in bodies]
    content = json.dumps({"version": 1.3, "people": people})
    Path(f"clip_{frame:012d}_keypoints.json").write_text(content)


@pytest.mark.parametrize(("count", "right_hip"), [(25, 9), (18, 8), (15, 8)])
def test_openpose_with_several_people_or_none(count, right_hip):
    bodies = np.random.default_rng(0).uniform((1, 1, 0.5), (60, 60, 1), (4, count, 3))
    bodies[3, 4] = 0
    for frame, people in enumerate((bodies[:2], [], bodies[2:])):
        write_openpose(frame, people)
    prior = Poses(source=".", size=SIZE)
    assert_poses(prior, (bodies[:3, :, :2] + 0.5) / 32 - 1)
    assert (prior.keypoint_names[right_hip], len(prior.edges)) == ("RHip", count - 1)
    assert "1 of the 3 files" in remarks(prior)
    assert "RWrist in 1" in remarks(prior)


@pytest.mark.parametrize(
    ("lengths", "error"), [((), "no body"), ((75, 54), "one model"), ((74,), "not as OpenPose")]
)
def test_unusable_files_of_openpose(lengths, error):
    write_openpose(0, map(np.ones, lengths))
    with pytest.raises(ValueError, match=error):
        Poses(source=".", size=SIZE)


def test_a_long_label_file_keeps_its_names_and_poses_beside_further_columns():
    header = ["frame", "keypoint", "x", "y", "visibility", "type", "tracking_state"]
    rows = [[n, NAMES[k], *PIXELS[n, k], int(n > 0), "joint", k % 2] for n, k in np.ndindex(20, 5)]
    assert_poses(Poses(source=write_rows([header, *rows]), size=SIZE, select=NAMES), EXPECTED[1:])


@pytest.mark.parametrize("score", ["visibility", "prob"])
def test_one_keypoint_that_is_never_visible_gets_a_warning(score):
    values = with_columns(FRACTIONS, 0.9)
    values[:, 0, 2] = 0
    assert "nose in 20" in remarks(Poses(source=write_poses(values, axes=("x", "y", score))))


def test_each_file_has_its_own_scale_of_scores():
    write_poses(with_columns(FRACTIONS[:8], 0.9), "all/1.csv", axes="xyc")
    write_poses(with_columns(FRACTIONS[8:], [[90]] * 11 + [[5]]), "all/2.csv", axes="xyc")
    assert_poses(Poses(source="all"), EXPECTED[:-1])


def test_a_size_is_for_those_of_several_files_that_state_none():
    header = ["width", "height", *(f"{name}_{axis}" for name in NAMES for axis in "xy")]
    write_rows([header, *([128, 128, *2 * xy.ravel() + 0.5] for xy in PIXELS[:8])], "all/1.csv")
    write_poses(PIXELS[8:], "all/2.csv")
    assert_poses(Poses(source="all", size=SIZE))
