"""YOLO pose datasets in the layouts of Ultralytics and Roboflow."""

import shutil

import cv2
import numpy as np
import pandas as pd
import pytest
from PIL import Image

from components.data.formats.detect_format import read_labels
from components.data.formats.yolo import is_yolo, read_yolo_dataset
from components.readers.yolo import YOLO
from tests.support.readers import yolo as roboflow

CONFIG = "train: images/train\nkpt_shape: [2, 3]\n"
LINE = "0 0.5 0.5 1 1 0.25 0.5 2 0.75 1 2"


def dataset(root, config=CONFIG, labels=LINE, encoding="utf-8"):
    """Write one image of 40 x 20 in Ultralytics' layout."""
    for folder in ("images", "labels"):
        (root / folder / "train").mkdir(parents=True, exist_ok=True)
    Image.new("RGB", (40, 20)).save(root / "images/train/a.jpg")
    (root / "labels/train/a.txt").write_text(labels, encoding)
    (root / "data.yaml").write_text(config, encoding)
    return root


def test_roboflow_export(tmp_path):
    roboflow.write(tmp_path)
    reader = YOLO(raw=str(tmp_path))
    assert (reader.keypoint_names, reader.flip_pairs) == (("0", "1", "2"), ((1, 2),))
    assert "train/images/train5" in reader.notes[0]
    clips = list(reader.clips())
    assert [(c.name, c.split, len(c.frames)) for c in clips] == [
        ("train/0", "train", 6),
        ("val/0", "val", 2),
        ("test/0", "test", 2),
    ]
    np.testing.assert_allclose(
        np.nan_to_num(clips[0].xy)[:2, :2], [[[20, 20], [40, 60]], [[120, 20], [140, 60]]]
    )
    assert clips[0].visible[0].tolist() == [2, 1, 0]
    assert [image.shape for image in clips[1].images()] == [(100, 200, 3)] * 2


def test_missing_splits_and_images_are_reported(tmp_path):
    roboflow.write(tmp_path)
    shutil.rmtree(tmp_path / "test")
    next((tmp_path / "valid/images").iterdir()).unlink()
    with pytest.warns(match="'test' does not exist"), pytest.warns(match="1 label files .* no im"):
        assert read_yolo_dataset(tmp_path).splits == ("train",) * 6 + ("val",)


@pytest.mark.parametrize("dims", [2, 3])
def test_random_labels_written_by_pandas(tmp_path, dims):
    for seed in range(10):
        rng = np.random.default_rng(seed)
        xy, flags = rng.uniform(1, 19, (4, 3, 2)), rng.integers(0, 3, (4, 3))
        flags[:, 0] = 2
        xy[flags == 0] = 0
        points = np.dstack((xy / (40, 20), flags))[..., :dims].reshape(4, -1)
        table = pd.DataFrame(np.hstack((np.tile([0, 0.5, 0.5, 1, 1], (4, 1)), points)))
        labels = table.to_csv(sep=" \t"[seed % 2], header=False, index=False)
        config = CONFIG.replace("[2, 3]", f"[3, {dims}]")
        encoding = ("utf-8", "utf-8-sig", "utf-16")[seed % 3]
        found = read_labels(dataset(tmp_path, config, labels, encoding))
        assert found.files == ("images/train/a.jpg",) * 4
        np.testing.assert_allclose(np.nan_to_num(found.xy), xy, rtol=1e-6)
        np.testing.assert_array_equal(found.visible, flags if dims == 3 else 2 * (flags > 0))


@pytest.mark.parametrize(
    "paths",
    [
        "path: ../datasets/mice\ntrain: images/train\nval: images/train\ntest:\n",
        "path: C:\\mice\ntrain: [images\\train]\n",
        "train: /content/mice/images/train\n",
        "train: train.txt\n",
    ],
)
def test_ways_to_name_the_images(tmp_path, paths):
    (tmp_path / "train.txt").write_text("./images/train/a.jpg\n")
    found = read_labels(dataset(tmp_path, paths + "kpt_shape: [2, 3]") / "data.yaml")
    assert (found.files, found.xy.tolist()) == (("images/train/a.jpg",), [[[10, 10], [30, 20]]])


def test_classes_are_matched_by_keypoint_name(tmp_path):
    config = CONFIG + "kpt_names:\n  0: [no, tail]\n  1: [tail, fin]\n"
    found = read_labels(dataset(tmp_path, config, f"{LINE}\n1{LINE[1:]}"))
    assert found.names == ("no", "tail", "fin")
    assert np.nan_to_num(found.xy).tolist() == [
        [[10, 10], [30, 20], [0, 0]],
        [[0, 0], [10, 10], [30, 20]],
    ]


def test_exif_rotation_agrees_with_opencv(tmp_path):
    file = dataset(tmp_path) / "images/train/a.jpg"
    exif = Image.Exif()
    exif[274] = 6
    Image.new("RGB", (40, 20)).save(file, exif=exif)
    assert read_labels(tmp_path).sizes.tolist() == [list(cv2.imread(str(file)).shape[1::-1])]


def test_is_yolo(tmp_path):
    (tmp_path / "config.yaml").write_text("bodyparts: [nose]")
    assert not any(map(is_yolo, (tmp_path, tmp_path / "config.yaml", tmp_path / "gone.yaml")))
    assert is_yolo(dataset(tmp_path))
    assert is_yolo(tmp_path / "data.yaml")


@pytest.mark.parametrize(
    ("config", "labels", "message"),
    [
        (CONFIG, LINE[:-2], "line 1 has 10 values; .* needs 11"),
        (CONFIG, "\n" + LINE.replace("0.75", "30"), "line 2, column 9: 30 is not between 0 and 1"),
        (CONFIG, LINE.replace("0.75", "nan"), "line 1, column 9"),
        (CONFIG, LINE.replace("0.75", "x"), "line 1, column 9: 'x' is no number"),
        (CONFIG, "", "no image of .* has keypoints"),
        (CONFIG + "flip_idx: [1, 1]", LINE, "'flip_idx'"),
        (CONFIG + "kpt_names: [a]", LINE, "2 distinct names"),
        (CONFIG + "kpt_names: {1: [a, b]}", LINE, "class 0 has no 'kpt_names'"),
        (CONFIG + "a: " + "[" * 5000, LINE, "nested too deeply"),
        (CONFIG + "a: [", LINE, "not valid YAML"),
        ("train: images/train", LINE, "detection dataset"),
    ],
)
def test_errors(tmp_path, config, labels, message):
    with pytest.raises(ValueError, match=message):
        read_labels(dataset(tmp_path, config, labels) / "data.yaml")
