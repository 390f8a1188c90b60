"""COCO keypoint files, compared with pycocotools."""

import json

import numpy as np
import pytest
from pycocotools.coco import COCO

from components.data.formats.coco import read_coco, write_coco
from components.data.formats.detect_format import read_labels
from components.data.formats.labels import make_labels

NOSE_TAIL = [[[1.5, 2.25], [np.nan] * 2], [[3, 4], [5.125, 6]]]  # nose, tail of two images


def coco():
    return {
        "images": [
            {"id": 4, "file_name": "a.png", "width": 8, "height": 6},
            {"id": 9, "file_name": "b.png"},
        ],
        "annotations": [
            {"id": 1, "image_id": 9, "category_id": 1, "keypoints": [3, 4, 2, 5.125, 6, 1]},
            {"id": 2, "image_id": 4, "category_id": 1, "keypoints": [1.5, 2.25, 2, 0, 0, 0]},
            {"id": 3, "image_id": 4, "category_id": 1, "keypoints": [0, 0, 0, 0, 0, 0]},
            {"id": 4, "image_id": 4, "category_id": 1, "bbox": [0, 0, 1, 1]},
        ],
        "categories": [
            {"id": 1, "name": "mouse", "keypoints": ["nose", "tail"], "skeleton": [[1, 2]]}
        ],
    }


def test_coco(tmp_path):
    (tmp_path / "a.json").write_text(json.dumps(coco()))
    found = read_coco(tmp_path / "a.json")
    assert found.boxes[2].tolist() == [0, 0, 1, 1]
    found = found.without_boxes()
    assert found.files == ("b.png", "a.png")  # an object without a keypoint is none
    assert found.edges == ((0, 1),)
    np.testing.assert_array_equal(found.xy, NOSE_TAIL[::-1])
    np.testing.assert_array_equal(found.visible, [[2, 1], [2, 0]])
    np.testing.assert_array_equal(found.sizes, [[8, 6], [0, 0]])


def test_coco_without_names(tmp_path):
    data = coco()
    data["categories"] = [{"id": 1, "name": "face", "keypoints": [], "skeleton": []}]
    (tmp_path / "a.json").write_text(json.dumps(data))
    assert read_coco(tmp_path / "a.json").names == ("0", "1")


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda d: d.pop("images"), "is not a COCO keypoint file"),
        (lambda d: d["annotations"][0].update(image_id=5), "is not a COCO keypoint file"),
        (lambda d: d["annotations"].__delitem__(slice(2)), "no row or object has the coordinates"),
        (lambda d: d["images"].append({"id": 4, "file_name": "c"}), "two images have the id 4"),
        (lambda d: d["categories"][0]["keypoints"].pop(), "names 1 keypoints, but .* have 2"),
        (lambda d: d["categories"][0].update(skeleton=[[1, 3]]), "two points, from 1 to 2"),
        (
            lambda d: d["annotations"][0].update(keypoints=[1, 2, 2, None, 4, 2]),
            r"point 2 of annotation 1 \(id 1\) has only one of x and y",
        ),
        (
            lambda d: d["annotations"][0]["keypoints"].extend([1, 1, 2]),
            "have different numbers of keypoints",
        ),
    ],
)
def test_coco_errors(tmp_path, change, message):
    data = coco()
    change(data)
    (tmp_path / "a.json").write_text(json.dumps(data))
    with pytest.raises(ValueError, match=message):
        read_labels(tmp_path / "a.json")
    (tmp_path / "a.json").write_text("[1, 2")
    with pytest.raises(ValueError, match="is not a COCO keypoint file"):
        read_coco(tmp_path / "a.json")


def test_random_categories_are_matched_by_name(tmp_path):
    for seed in range(20):
        rng = np.random.default_rng(seed)
        data = coco() | {"annotations": [], "categories": [{"id": 0, "name": "animals"}]}
        for key in (3, 1, 2):
            names = rng.choice(list("abcde"), rng.integers(2, 6), replace=False).tolist()
            data["categories"].append({"id": key, "keypoints": names, "skeleton": [[1, 2]]})
        for number in range(6):
            category = data["categories"][rng.integers(1, 4)]
            points = [n for _ in category["keypoints"] for n in (*rng.integers(99, size=2), 2)]
            instance = {"id": number, "image_id": 4, "category_id": category["id"]}
            data["annotations"].append(instance | {"keypoints": [int(n) for n in points]})
        (tmp_path / "a.json").write_text(json.dumps(data))
        found, reference = read_coco(tmp_path / "a.json"), COCO(tmp_path / "a.json")
        limbs = set()
        for row, instance in enumerate(reference.loadAnns(reference.getAnnIds())):
            names = reference.cats[instance["category_id"]]["keypoints"]
            expected = dict(zip(names, np.reshape(instance["keypoints"], (-1, 3))[:, :2].tolist()))
            present = np.flatnonzero(found.visible[row])
            assert {found.names[j]: found.xy[row, j].tolist() for j in present} == expected
            limbs.add(frozenset(names[:2]))
        assert {frozenset((found.names[a], found.names[b])) for a, b in found.edges} == limbs


def test_dialects_of_other_tools(tmp_path):
    data = coco()
    data["categories"][0].update(id=7, name="rodent", skeleton=[[0, 1]])
    data["categories"] += [{"id": 1, "supercategory": "rodent"}, {"id": 2, "keypoints": ["fin"]}]
    data["images"][1].update(id="9", file_name="day 1\\b.png")
    data["annotations"][0]["keypoints"][2] = 0.4  # a confidence
    (tmp_path / "a.json").write_text(json.dumps(data), "utf-16")
    found = read_coco(tmp_path / "a.json").without_boxes()
    assert (found.names, found.edges) == (("nose", "tail"), ((0, 1),))
    assert found.files == ("day 1/b.png", "a.png")
    assert found.visible.tolist() == [[2, 1], [2, 0]]


def test_absent_animal_has_an_image_but_no_annotation(tmp_path):
    xy = [[[np.nan, np.nan]], [[3, 4]]]
    made = make_labels(["nose"], "ab", xy, [[2], [2]], [[8, 6]] * 2, scores=np.array([[0], [0.5]]))
    write_coco(tmp_path / "a.json", made)
    reference = COCO(tmp_path / "a.json")
    assert [image["file_name"] for image in reference.imgs.values()] == ["a", "b"]
    (instance,) = reference.anns.values()
    assert reference.imgs[instance["image_id"]]["file_name"] == "b"
    assert (instance["keypoints"], instance["score"]) == ([3, 4, 2], 0.5)
