"""The poses and scenes from which the models of heads learn, made from generated inputs."""

import csv
import importlib

import numpy as np
import pytest

from tests.support.paths import ROOT
from tests.support.readers import ibug_300w
from zoo.tracking.parts.datasets.instance_patches import InstancePatches


@pytest.fixture
def tool(monkeypatch):
    monkeypatch.syspath_prepend(str(ROOT / "tools/zoo"))
    return importlib.import_module


def test_a_cat_of_awa_gets_the_sides_and_the_order_of_cat(tool, tmp_path):
    # AwA's right is the animal's, which is on the left of a picture.
    points = {"right_eye": (80, 100), "left_eye": (120, 100), "nose": (100, 126)}
    points |= {"right_earbase": (66, 68), "left_earbase": (134, 68), "upper_jaw": (100, 135)}
    points |= {"right_earend": (48, 36), "left_earend": (152, 36)}
    with (tmp_path / "cats.csv").open("w", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(f"{name}_{axis}" for name in points for axis in "xy")
        noise = np.random.default_rng(0).normal(0, 0.1, (40, 16))
        writer.writerows(np.ravel([*points.values()]) + noise)
    mean = tool("head_poses").read_cat_poses(tmp_path / "cats.csv", 8, np.random.default_rng(0))
    mean = mean.mean(axis=0)
    assert np.argsort(mean.real).tolist()[:4] == [4, 3, 0, 5]  # tip, outer corner, eye, inner one
    assert mean[[1, 2, 8, 7, 6]] == pytest.approx(-mean[[0, 2, 3, 4, 5]].conj(), abs=0.02)
    assert mean[4].imag == pytest.approx(-0.5, abs=0.02)  # the tips touch the top of the box


def test_faces_are_aligned_as_fairface_and_their_noses_turn_with_them(tool, tmp_path):
    flat = (ibug_300w.points(0) - ibug_300w.points(0).mean(axis=0)) * (0.1, -0.1)
    flat[[36, 39, 42, 45, 33]] = [(-4.6, 3.6), (-1.9, 3.4), (1.9, 3.4), (4.6, 3.6), (0, -1.6)]
    mean = np.column_stack((flat, np.zeros(68)))
    mean[30] = (0, 0, 4)
    none = np.zeros((1, 68, 3))
    np.savez(tmp_path / "a.npz", mean=mean, identity=none, expression=none, expression_names=["a"])
    poses = tool("head_poses").draw_face_poses(tmp_path / "a.npz", 300, np.random.default_rng(0))
    # dlib's template has the outer corners at (0.121, 0.214) and (0.860, 0.213), within a border.
    corners = (np.array([0.1305 + 0.2135j, 0.8695 + 0.2135j]) + 0.25 + 0.25j) / 1.5 - 0.5 - 0.5j
    assert poses[:, [36, 45]].mean(axis=0) == pytest.approx(corners, abs=0.015)
    assert poses[:, 30].real.std() > 5 * poses[:, 33].real.std()


def test_each_box_of_a_scene_has_a_head_in_its_middle(tool, tmp_path):
    scenes = tool("head_scenes")
    head = np.zeros((160, 160, 3), np.uint8)
    head[:, :80, 0] = head[:80, :, 1] = 255  # four colours meet in its middle
    room = np.full((90, 120, 3), 128, np.uint8)
    painter = scenes.Painter([scenes.Picture(head, 79.5, 79.5, 100.0)], (), (), [room])
    scene, middles = painter.draw(0)
    assert middles
    for x, y in np.rint(middles).astype(int):
        assert scene[[y - 5, y + 5], [x - 5, x + 5]] == pytest.approx(
            head[[0, -1], [0, -1]], abs=30
        )
    scenes.write_scenes(painter, 3, tmp_path / "scenes")
    assert len(InstancePatches(annotations=str(tmp_path / "scenes/instances.json"))) == 3
