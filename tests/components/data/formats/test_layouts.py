"""The number of points alone never says what they are."""

import cv2
import numpy as np
import pytest

from components.data.formats.mirror_symmetry import flip_pairs_from_names
from components.data.formats.pts import FACE_NAMES
from components.data.store.reader import FrameStore
from components.data.store.writer import prepare
from components.datasets.poses import Poses
from registry import build
from tests.support.prior_poses import write_poses, write_rows

EYE_CORNERS = (36, 45)


def vary(shape, count=6):
    """Return turned and noisy copies (count, K, 2) in [0, 1] of complex points in the unit disc."""
    rng = np.random.default_rng(0)
    points = 0.4 * np.asarray(shape) * np.exp(1j * rng.uniform(0, 7, (count, 1))) + 0.5 + 0.5j
    return np.stack([points.real, points.imag], axis=-1) + rng.normal(0, 0.002, (*points.shape, 2))


def ring(count, width, center=0):
    angles = np.linspace(0, 2 * np.pi, count, endpoint=False)
    return center - width * (np.cos(angles) + 0.4j * np.sin(angles))


def face():
    jaw = -0.8 * np.exp(-1j * np.linspace(0, np.pi, 17))
    brows = np.r_[-0.6:-0.1:5j, 0.1:0.6:5j] - 0.3j
    nose = [*np.linspace(-0.15j, 0.15j, 4), *np.linspace(-0.15, 0.15, 5) + 0.25j]
    eyes = [*ring(6, 0.13, -0.35 - 0.1j), *ring(6, 0.13, 0.35 - 0.1j)]
    return vary([*jaw, *brows, *nose, *eyes, *ring(12, 0.3, 0.5j), *ring(8, 0.2, 0.5j)])


def body():
    head = np.array([0, 1, 2, 3, -1, -2, -3, 5, -5, 1 + 3j, -1 + 3j]) - 40j
    arm = [10 - 26j, 13 - 12j, 14, 15 + 3j, 14 + 4j, 12 + 2j]
    leg = [6 + 2j, 7 + 20j, 7 + 38j, 6 + 40j, 11 + 42j]
    limbs = [each for left in (*arm, *leg) for each in (left, -np.conj(left))]
    return vary(np.array([*head, *limbs]) / 45)


def worm(count):
    x = np.linspace(-0.9, 0.9, count)
    return vary(x + 0.2j * np.sin(5 * x))


def scattered(count):
    return vary(np.random.default_rng(1).uniform(-0.7, 0.7, (count, 2)) @ (1, 1j))


@pytest.mark.parametrize("poses", [worm(68), vary(ring(68, 1)), scattered(68), ()])
def test_other_68_points_are_paired_by_their_names(poses):
    names = [f"p{k}" for k in range(66)]
    assert flip_pairs_from_names([*names, "head", "tail"], poses) == ()
    assert flip_pairs_from_names([*names, "finL", "finR"], poses) == ((66, 67),)


def test_a_face_is_known_by_its_shape_or_its_names():
    partly_hidden = face()[:1]
    partly_hidden[:, 42:48] = np.nan
    for poses in (face(), partly_hidden):
        assert EYE_CORNERS in flip_pairs_from_names(list(map(str, range(68))), poses)
    assert EYE_CORNERS in flip_pairs_from_names(FACE_NAMES)


@pytest.mark.parametrize(("poses", "count"), [(face(), 29), (worm(68), 0)])
def test_sets_and_priors_look_at_their_poses(poses, count, tmp_path):
    (tmp_path / "images").mkdir()
    rows = [["file", *(f"{axis}{k}" for k in range(68) for axis in "xy")]]
    for index, pose in enumerate(poses):
        cv2.imwrite(str(tmp_path / f"images/{index}.png"), np.full((64, 64), index, np.uint8))
        rows.append([f"{index}.png", *64 * pose.ravel()])
    labels, root = write_rows(rows, str(tmp_path / "labels.csv")), tmp_path / "set"
    options = {"raw": str(tmp_path / "images"), "annotations": labels, "autocrop": False}
    reader = build({"type": "readers/video", **options})
    prepare(reader, root, origin={"reader": "video", "options": options}, image_size=32)
    prior = Poses(source=labels, size=(64, 64), skeleton="auto")
    for each in (FrameStore(root), FrameStore(root, annotations=labels), prior):
        assert len(each.flip_pairs) == count


@pytest.mark.parametrize(
    ("poses", "axes", "is_body"),
    [
        *((body(), axes, True) for axes in ("xyv", "xyz", "xyzv")),
        *((worm(33), axes, False) for axes in ("xyv", "xyz", "xyzv")),
        (scattered(33), "xyv", False),
    ],
)
def test_33_points_are_a_body_only_by_their_proportions(poses, axes, is_body, tmp_path):
    values = np.dstack([poses, np.full((*poses.shape[:2], len(axes) - 2), 0.9)])
    table = write_poses(values, str(tmp_path / "poses.csv"), range(33), axes, "{axis}{name}")
    np.save(tmp_path / "poses.npy", values)
    for source in (table, str(tmp_path / "poses.npy")):
        assert ("left_wrist" in Poses(source=source).keypoint_names) == is_body


def test_a_row_of_66_numbers_is_not_always_33_points(tmp_path):
    file = tmp_path / "poses.npy"
    np.save(file, body().reshape(-1, 66))
    assert len(Poses(source=str(file)).keypoint_names) == 33
    np.save(file, np.dstack([worm(22), np.zeros((6, 22))]).reshape(-1, 66))
    with pytest.raises(ValueError, match=r"shape \(poses, landmarks"):
        Poses(source=str(file))
